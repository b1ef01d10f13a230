//! A member's side of the certificates that edge nodes' clients have.
//!
//! An edge node proves a certificate once, and gets the ticket `ticket:CHAIN.MAC`. Each member verifies the chain in a
//! ticket by its own settings, and again when those change. Followed by `.KEY`, the ticket is the token of a forwarded
//! request. `KEY` comes from the edge node's secret, and counts only while that edge node is connected to this member.

use std::collections::HashMap;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD as BASE64;
use parking_lot::RwLock;
use quorate_auth::{AuthError, AuthState};
use quorate_proto::v1::CertificateProof;
use quorate_server_base::authority::now;
use ring::hmac;

use super::tokens::sha256;
use super::{Auth, Identity};
use crate::tls::{Acceptor, UserCertificate};

/// No token starts with it. Alone, it says that the edge node has no ticket yet.
pub(super) const PREFIX: &str = "ticket:";
/// In the place of a ticket that a member has denied.
pub(super) const DENIED: &str = "ticket:denied";
/// A ticket must fit into a header.
const MAX_CHAIN_BYTES: usize = 8 << 10;
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct CertificateTickets {
    port: OnceLock<Arc<Acceptor>>,
    /// By the text of the chain. An entry that no stream or edge node holds goes at the next sweep.
    verified: RwLock<HashMap<Box<str>, Arc<Verified>>>,
    /// The number of streams of each connected edge node, by its key. The hash is keyed, so lookups leak nothing.
    edges: RwLock<HashMap<String, usize>>,
}

struct Verified {
    certificate: Arc<UserCertificate>,
    chain: Vec<Vec<u8>>,
    /// Unix seconds.
    not_after: u64,
}

/// Lets an edge node forward requests with tickets, until it is dropped.
pub struct AttachedEdge(Auth, String);

impl Drop for AttachedEdge {
    fn drop(&mut self) {
        let mut edges = self.0.0.tokens.tickets.edges.write();
        match edges.get_mut(&self.1) {
            Some(streams) if *streams > 1 => *streams -= 1,
            _ => drop(edges.remove(&self.1)),
        }
    }
}

/// The key of the edge node that has this secret.
pub fn ticket_key(secret: &[u8]) -> String {
    sha256([PREFIX.as_bytes(), secret].concat())
}

impl CertificateTickets {
    /// The ticket for a proof, if that is signed. Only its use verifies the chain.
    pub(super) fn issue(state: &AuthState, proof: &CertificateProof) -> Option<String> {
        let bytes: usize = proof.chain.iter().map(|der| der.len() + 1).sum();
        if bytes > MAX_CHAIN_BYTES || !Acceptor::is_signed(proof) {
            return None;
        }
        let chain: Vec<_> = proof.chain.iter().map(|der| BASE64.encode(der)).collect();
        let claims = format!("{PREFIX}{}", chain.join("~"));
        let key = hmac::Key::new(hmac::HMAC_SHA256, state.token_key()?);
        let mac = BASE64.encode(hmac::sign(&key, claims.as_bytes()));
        Some(format!("{claims}.{mac}"))
    }

    pub(super) fn redeem(&self, state: &AuthState, ticket: &str) -> Result<Identity, AuthError> {
        let signed = || {
            let (claims, mac) = ticket.split_once('.')?;
            let key = hmac::Key::new(hmac::HMAC_SHA256, state.token_key()?);
            hmac::verify(&key, claims.as_bytes(), &BASE64.decode(mac).ok()?).ok()?;
            claims.strip_prefix(PREFIX)
        };
        let certificate = self.verify(signed().ok_or(AuthError::InvalidToken)?);
        certificate
            .map(Identity::Certificate)
            .ok_or(AuthError::CertificateRevoked)
    }

    /// The sender of a forwarded request.
    pub(super) fn identify(&self, state: &AuthState, token: &[u8]) -> Result<Identity, AuthError> {
        let parts = str::from_utf8(token)
            .ok()
            .and_then(|text| text.rsplit_once('.'));
        let parts = parts.filter(|(_, key)| self.edges.read().contains_key(*key));
        match parts.ok_or(AuthError::InvalidToken)?.0 {
            PREFIX => Err(AuthError::NotReady),
            DENIED => Err(AuthError::CertificateRevoked),
            ticket => self.redeem(state, ticket),
        }
    }

    fn verify(&self, text: &str) -> Option<Arc<UserCertificate>> {
        if let Some(known) = self.verified.read().get(text) {
            return Some(Arc::clone(&known.certificate));
        }
        let chain = text.split('~').map(|der| BASE64.decode(der).ok());
        let chain: Vec<_> = chain.collect::<Option<_>>()?;
        let certificate = Arc::new(self.port.get()?.user_of_chain(&chain)?);
        certificate.verdict.get_or_init(Arc::default);
        let new = Verified {
            certificate,
            not_after: quorate_tls::Certificate::parse(chain.first()?)?.not_after,
            chain,
        };
        let mut all = self.verified.write();
        let entry = all.entry(text.into()).or_insert_with(|| Arc::new(new));
        Some(Arc::clone(&entry.certificate))
    }

    /// Rejects the certificates that have expired, or that `port` no longer accepts. Returns whether there were any.
    fn sweep(&self, port: Option<&Acceptor>) -> bool {
        let all = self.verified.read().clone();
        let (now, mut rejected) = (now().as_secs(), Vec::new());
        for (text, one) in all {
            if now > one.not_after
                || port.is_some_and(|port| port.user_of_chain(&one.chain).is_none())
            {
                let verdict = one.certificate.verdict.get_or_init(Arc::default);
                verdict.is_rejected.store(true, Relaxed);
                rejected.push(text);
            }
        }
        let mut all = self.verified.write();
        for text in &rejected {
            all.remove(text);
        }
        all.retain(|_, one| Arc::strong_count(&one.certificate) > 1);
        !rejected.is_empty()
    }
}

impl Auth {
    pub fn attach_edge(&self, secret: &[u8]) -> AttachedEdge {
        let key = ticket_key(secret);
        *self
            .0
            .tokens
            .tickets
            .edges
            .write()
            .entry(key.clone())
            .or_default() += 1;
        AttachedEdge(self.clone(), key)
    }

    /// Judges the certificates of edge nodes' clients as this port would, until it is dropped.
    pub async fn verify_certificates_as(&self, port: Option<Arc<Acceptor>>) {
        let Some(port) = port else {
            return;
        };
        self.0.tokens.tickets.port.get_or_init(|| Arc::clone(&port));
        let (mut trust, mut has_changed) = (port.trust(), false);
        loop {
            tokio::time::sleep(SWEEP_INTERVAL).await;
            let before = std::mem::replace(&mut trust, port.trust());
            let is_new = before
                .iter()
                .zip(&trust)
                .any(|(old, new)| !Arc::ptr_eq(old, new));
            // Twice, for a chain that was being verified during the change.
            let verifies = std::mem::replace(&mut has_changed, is_new) || is_new;
            if self.0.tokens.tickets.verified.read().is_empty() {
                continue;
            }
            let (auth, port) = (self.clone(), verifies.then(|| Arc::clone(&port)));
            let sweeping =
                tokio::task::spawn_blocking(move || auth.0.tokens.tickets.sweep(port.as_deref()));
            if sweeping.await.unwrap_or(true) {
                self.0.feed.signal();
            }
        }
    }
}
