//! An edge node's side of its clients' certificates: it proves each to a member, for as long as a connection has it.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_proto::v1::client_credentials::Kind;
use quorate_proto::v1::{CertificateProof, EdgeChallenge};
use quorate_server_base::authority::EDGE_URI_PREFIX;
use quorate_server_base::printable::printable;
use tokio::runtime::Handle;
use tokio::time::timeout;

use super::Auth;
use super::certificate_tickets::{DENIED, PREFIX};
use super::delegation::Delegate;
use crate::tls::{UserCertificate, Verdict};

/// How soon a change of the members' CA file or revocation list reaches the requests that an edge node serves itself.
const RECHECK_INTERVAL: Duration = Duration::from_secs(30);
/// Interval between tries while no member responds. Each try also waits for a connection.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// A chain and a challenge.
type Key = (Vec<Vec<u8>>, Option<EdgeChallenge>);

fn key(proof: &CertificateProof) -> Key {
    (proof.chain.clone(), proof.challenge.clone())
}

pub(super) struct Proofs {
    /// The verdicts on the certificates that a connection has, or has had since the last check. Each has a task.
    verdicts: Mutex<HashMap<Key, Arc<Verdict>>>,
    runtime: Handle,
}

impl Proofs {
    pub(super) fn new() -> Self {
        Self {
            verdicts: Mutex::default(),
            runtime: Handle::current(),
        }
    }
}

impl Auth {
    /// On an edge node, the ticket for the certificate of a client's connection. Only a certificate's first request waits
    /// for a member; if none responds, the edge node's own verification stands until one does.
    pub async fn prove(&self, certificate: &UserCertificate) -> Option<Arc<str>> {
        let (delegate, proof) = self.0.delegate.as_ref().zip(certificate.proof.as_ref())?;
        let verdict = certificate.verdict.get_or_init(|| {
            let mut all = delegate.proofs.verdicts.lock();
            let verdict = all.entry(key(proof)).or_insert_with(|| {
                let verdict = Arc::<Verdict>::default();
                let proving = self.clone().keep_proven(
                    certificate.user.clone(),
                    proof.clone(),
                    Arc::clone(&verdict),
                );
                delegate.proofs.runtime.spawn(proving);
                verdict
            });
            Arc::clone(verdict)
        });
        let mut changes = verdict.ticket.subscribe();
        let ticket = changes.wait_for(Option::is_some).await.ok()?;
        if verdict.is_rejected.load(Relaxed)
            && let Some(binding) = &certificate.binding
        {
            binding.rejected.cancel();
        }
        (*ticket).clone()
    }

    async fn keep_proven(self, user: String, proof: CertificateProof, verdict: Arc<Verdict>) {
        let Some(delegate) = &self.0.delegate else {
            return;
        };
        // A ticket ends with the token key, and an upstream forgets a user that is deleted.
        let basis = || {
            let state = self.state();
            let created = state.user(&user).map(|user| user.created());
            (state.token_key().map(<[u8]>::to_vec), created)
        };
        let mut changes = self.changes();
        loop {
            let before = basis();
            let is_settled = !self.state().is_enabled()
                || self.request_ticket(delegate, &user, &proof, &verdict).await;
            verdict.ticket.send_modify(|ticket| {
                ticket.get_or_insert_with(|| PREFIX.into());
            });
            let pause = if is_settled {
                RECHECK_INTERVAL
            } else {
                RETRY_INTERVAL
            };
            let changed = async { while basis() == before && changes.changed().await.is_ok() {} };
            drop(timeout(pause, changed).await);
            let mut all = delegate.proofs.verdicts.lock();
            // The map's and this task's.
            if Arc::strong_count(&verdict) <= 2 {
                all.remove(&key(&proof));
                return;
            }
        }
    }

    /// False if no member has responded.
    async fn request_ticket(
        &self,
        delegate: &Delegate,
        user: &str,
        proof: &CertificateProof,
        verdict: &Verdict,
    ) -> bool {
        let Ok(client) = delegate
            .verifier
            .identify(Kind::Certificate(proof.clone()))
            .await
        else {
            return false;
        };
        let is_rejected = client.is_none();
        if verdict.is_rejected.swap(is_rejected, Relaxed) != is_rejected {
            self.0.feed.signal();
            if is_rejected {
                tracing::warn!(
                    user = %printable(user, 128),
                    "a member rejects a client's certificate; check that this edge node's --cert-file has a URI that \
                     starts with {EDGE_URI_PREFIX}, and the members' --client-cert-auth, --trusted-ca-file, \
                     --client-crl-file and allowed names"
                );
            }
        }
        let ticket = client.map_or_else(|| DENIED.into(), |client| client.ticket.into());
        verdict.ticket.send_replace(Some(ticket));
        true
    }
}
