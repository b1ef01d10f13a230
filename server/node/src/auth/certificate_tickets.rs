//! A member's side of the certificates that edge nodes' clients have.
//!
//! An edge node proves a certificate, and gets the ticket `ticket:END~CHAIN.MAC`, which ends with the challenge of that
//! handshake. Each member verifies the chain in a ticket by its own settings, and again when those change. Followed by
//! `.KEY`, the ticket is the token of a forwarded request. `KEY` comes from the edge node's secret. The MAC covers it, and it
//! counts only while that edge node is connected to this member.

use std::collections::HashMap;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD as BASE64;
use parking_lot::RwLock;
use quorate_auth::{AuthError, AuthState};
use quorate_proto::v1::{CertificateProof, EdgeChallenge};
use quorate_server_base::authority::now;
use quorate_share::Tally;
use ring::hmac;
use subtle::ConstantTimeEq as _;

use super::{Auth, Identity};
use crate::tls::challenge::{INTERVAL, LIFETIME};
use crate::tls::{Acceptor, UserCertificate};

/// No token starts with it. Alone, it says that the edge node has no ticket yet.
pub(super) const PREFIX: &str = "ticket:";
/// In the place of a ticket that a member has denied.
pub(super) const DENIED: &str = "ticket:denied";
/// Maximum size of a certificate chain. A ticket must fit into a header.
const MAX_CHAIN_BYTES: usize = 8 << 10;
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct CertificateTickets {
    port: OnceLock<Arc<Acceptor>>,
    /// Verified chains, by a ticket's `END~CHAIN` text. An entry that no stream or edge node holds goes at the next
    /// sweep.
    verified: RwLock<HashMap<Box<str>, Arc<Verified>>>,
    /// The number of streams of each connected edge node, by its key. The hash is keyed, so lookups leak nothing.
    pub(super) edges: RwLock<Tally<String>>,
}

struct Verified {
    certificate: Arc<UserCertificate>,
    chain: Vec<Vec<u8>>,
    /// The expiry of the certificate or of the ticket, whichever is earlier, in Unix seconds.
    not_after: u64,
}

/// Signs and checks the challenges and the tickets of one edge node. Times are Unix seconds.
pub(super) struct Signer<'a> {
    token_key: hmac::Key,
    edge_key: &'a str,
}

impl<'a> Signer<'a> {
    /// `None` while authentication is disabled.
    pub(super) fn new(state: &AuthState, edge_key: &'a str) -> Option<Self> {
        Some(Self {
            token_key: hmac::Key::new(hmac::HMAC_SHA256, state.token_key()?),
            edge_key,
        })
    }

    /// Each kind of text has its own start, and a token's input starts with a number.
    fn mac(&self, text: &str) -> String {
        let input = format!("edge {} {text}", self.edge_key);
        BASE64.encode(hmac::sign(&self.token_key, input.as_bytes()))
    }

    fn has_signed(&self, text: &str, mac: &str) -> bool {
        self.mac(text).as_bytes().ct_eq(mac.as_bytes()).into()
    }

    /// The same at all members during an interval, which starts at another moment for each edge node.
    pub(super) fn challenge(&self, now: u64) -> EdgeChallenge {
        let phase = self
            .edge_key
            .bytes()
            .fold(0, |sum, byte| (sum * 61 + u64::from(byte)) % INTERVAL);
        let issued = now.saturating_sub((now + phase) % INTERVAL);
        EdgeChallenge {
            issued,
            mac: self.mac(&format!("challenge {issued}")),
            key_id: self.mac("key"),
        }
    }

    /// The ticket for a proof, if that is signed. Only its use verifies the chain.
    pub(super) fn ticket(&self, proof: &CertificateProof, now: u64) -> Result<String, AuthError> {
        let is_valid = |one: &&EdgeChallenge| {
            self.has_signed(&format!("challenge {}", one.issued), &one.mac)
                && now <= one.issued + LIFETIME
        };
        // No fault of the client's: the edge node closes that connection when it has the next challenge.
        let challenge = proof
            .challenge
            .as_ref()
            .filter(is_valid)
            .ok_or(AuthError::EdgeUnproven)?;
        let bytes: usize = proof.chain.iter().map(|der| der.len() + 1).sum();
        if bytes > MAX_CHAIN_BYTES || !Acceptor::is_signed(proof, &challenge.mac) {
            return Err(AuthError::AuthFailed);
        }
        let chain: Vec<_> = proof.chain.iter().map(|der| BASE64.encode(der)).collect();
        let claims = format!(
            "{PREFIX}{}~{}",
            challenge.issued + LIFETIME,
            chain.join("~")
        );
        Ok(format!("{claims}.{}", self.mac(&claims)))
    }

    /// The claims of a ticket that has not ended, and its end.
    fn claims<'t>(&self, ticket: &'t str, now: u64) -> Option<(&'t str, u64)> {
        let (claims, mac) = ticket.split_once('.')?;
        let end: u64 = claims
            .strip_prefix(PREFIX)?
            .split_once('~')?
            .0
            .parse()
            .ok()?;
        (self.has_signed(claims, mac) && now <= end).then_some((claims, end))
    }
}

impl CertificateTickets {
    pub(super) fn redeem(
        &self,
        state: &AuthState,
        edge_key: &str,
        ticket: &str,
    ) -> Result<Identity, AuthError> {
        let signed =
            Signer::new(state, edge_key).and_then(|signer| signer.claims(ticket, now().as_secs()));
        let (claims, end) = signed.ok_or(AuthError::InvalidToken)?;
        self.verify(claims, end)
            .map(Identity::Certificate)
            .ok_or(AuthError::CertificateRevoked)
    }

    /// The sender of a forwarded request.
    pub(super) fn identify(&self, state: &AuthState, token: &[u8]) -> Result<Identity, AuthError> {
        let parts = str::from_utf8(token)
            .ok()
            .and_then(|text| text.rsplit_once('.'));
        let parts = parts.filter(|(_, key)| self.edges.read().usage(*key, false).held > 0);
        let (ticket, key) = parts.ok_or(AuthError::InvalidToken)?;
        match ticket {
            PREFIX => Err(AuthError::EdgeUnproven),
            DENIED => Err(AuthError::CertificateRevoked),
            ticket => self.redeem(state, key, ticket),
        }
    }

    fn verify(&self, text: &str, end: u64) -> Option<Arc<UserCertificate>> {
        if let Some(known) = self.verified.read().get(text) {
            return Some(Arc::clone(&known.certificate));
        }
        let chain = text.split('~').skip(1).map(|der| BASE64.decode(der).ok());
        let chain: Vec<_> = chain.collect::<Option<_>>()?;
        let certificate = Arc::new(self.port.get()?.user_of_chain(&chain)?);
        certificate.verdict.get_or_init(Arc::default);
        let new = Verified {
            certificate,
            not_after: quorate_tls::Certificate::parse(chain.first()?)?
                .not_after
                .min(end),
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn challenges_and_tickets_end_after_a_day() {
        let signer = Signer {
            token_key: hmac::Key::new(hmac::HMAC_SHA256, b"key"),
            edge_key: "edge",
        };
        let challenge = signer.challenge(10 * LIFETIME);
        let end = challenge.issued + LIFETIME;
        assert_eq!(signer.challenge(challenge.issued + INTERVAL - 1), challenge);
        let mut proof = CertificateProof {
            challenge: Some(challenge),
            ..CertificateProof::default()
        };
        // Only the signature is missing.
        assert_eq!(signer.ticket(&proof, end), Err(AuthError::AuthFailed));
        assert_eq!(signer.ticket(&proof, end + 1), Err(AuthError::EdgeUnproven));
        proof.challenge.as_mut().unwrap().issued = u64::MAX;
        assert_eq!(signer.ticket(&proof, end), Err(AuthError::EdgeUnproven));

        let claims = format!("{PREFIX}{end}~chain");
        let ticket = format!("{claims}.{}", signer.mac(&claims));
        assert!(signer.claims(&ticket, end).is_some() && signer.claims(&ticket, end + 1).is_none());
    }
}
