//! The server's TLS: what its ports accept, and how it dials other members and probe targets.
//!
//! - `setup`: from the settings to the loaded files, with the checks and warnings of the start;
//! - `acceptor`, `verifier`, `source`: a handshake, and who is admitted; `failures`: the log of those who are not;
//! - `proof`, `challenge`, `transcript`: how an edge node shows a member that a client has a certificate;
//! - `revocation`: CRLs; `protocol`: versions and cipher suites; `self_signed`: auto-TLS;
//! - `certificate`: the fields of a certificate; `status`, `outlook`: expiry and reload errors, for metrics and `doctor`.

mod acceptor;
pub(crate) mod challenge;
mod failures;
mod outlook;
mod proof;
mod protocol;

mod self_signed;
mod setup;
mod slow_keys;
mod source;
mod status;
mod transcript;
mod verifier;

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use quorate_proto::v1::{CertificateProof, ListenerStatus};
use quorate_server_base::authority::{EDGE_URI_PREFIX, records};
use quorate_server_base::dial::Outgoing;
use quorate_tls::Connector;
use tokio::sync::watch;

pub use self::acceptor::{Acceptor, Handshake};
pub(crate) use self::status::deciding;

/// How soon a changed file is noticed without a new connection.
const REFRESH_INTERVAL: Duration = Duration::from_secs(1);

/// All of a server's TLS. The default has none.
#[derive(Debug, Default)]
pub struct Tls {
    /// Also for metrics.
    pub client: Option<Arc<Acceptor>>,
    pub peer: Option<Arc<Acceptor>>,
    /// For dialling other members.
    pub to_peers: Option<Outgoing>,
    /// For the probes of persistent instances.
    pub(crate) to_probes: Connector,
    /// For dialling a standby that has no CA of its own.
    pub(crate) to_standbys: Connector,
    /// Whether a client's certificate passes at the peer port.
    pub(crate) admits_clients_as_members: bool,
    pub(crate) listeners: Vec<ListenerStatus>,
    startup_files: Vec<(&'static str, std::path::PathBuf)>,
    unsaved: Vec<self_signed::Unsaved>,
}

/// The identity of the remote side, as established by a TLS handshake.
#[derive(Clone, Debug, Default)]
pub struct Session {
    /// Set under `--client-cert-auth`, if the verified certificate has a common name.
    pub certificate: Option<Arc<UserCertificate>>,
}

impl Session {
    /// Resolves when an edge node needs a new proof of the certificate. The connection fails a second later.
    pub fn until_outdated(&self) -> impl Future<Output = ()> + use<> {
        let certificate = self.certificate.as_ref();
        let binding = certificate.and_then(|one| one.binding.clone());
        async move {
            match binding {
                // Most connections have none.
                Some(binding) => Box::pin(binding.until_outdated()).await,
                None => std::future::pending().await,
            }
        }
    }
}

/// A verified client certificate that stands for a user.
#[derive(Debug, Default)]
pub struct UserCertificate {
    /// The common name; never empty.
    pub(crate) user: String,
    /// Big-endian, without leading zeros.
    pub(crate) serial: Vec<u8>,
    /// The serial number under which the join token is revoked, if this is an edge node's own certificate.
    pub(crate) token_serial: Option<Vec<u8>>,
    /// The URI that names the join token, if this is an edge node's own certificate.
    pub(crate) token_uri: Option<String>,
    /// Only on an edge node.
    pub(crate) proof: Option<CertificateProof>,
    pub(crate) binding: Option<Arc<challenge::Binding>>,
    /// Only if its holder is a client of an edge node.
    pub(crate) verdict: OnceLock<Arc<Verdict>>,
}

/// A member's latest judgement of a certificate that was presented to an edge node.
#[derive(Default)]
pub(crate) struct Verdict {
    pub(crate) is_rejected: AtomicBool,
    /// Only on an edge node. `None` until the first try to get one has ended, and empty if that has failed.
    pub(crate) ticket: watch::Sender<Option<Arc<str>>>,
}

/// Leaves the ticket out.
impl std::fmt::Debug for Verdict {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Verdict(..)")
    }
}

impl UserCertificate {
    /// `None` if it names no user.
    fn of(der: &[u8]) -> Option<Self> {
        let leaf =
            quorate_tls::Certificate::parse(der).filter(|leaf| !leaf.common_name.is_empty())?;
        let uris = quorate_tls::uri_names(der);
        let token = uris
            .iter()
            .find_map(|uri| uri.strip_prefix(EDGE_URI_PREFIX));
        Some(Self {
            user: leaf.common_name.clone(),
            serial: leaf.serial.to_vec(),
            token_serial: token.map(records::token_serial),
            token_uri: token.map(|id| format!("{EDGE_URI_PREFIX}{id}")),
            ..Self::default()
        })
    }
}

/// Which of the two sets of flags a port has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Side {
    Client,
    Peer,
}

impl Side {
    fn name(self) -> &'static str {
        match self {
            Self::Client => "client",
            Self::Peer => "peer",
        }
    }

    /// The prefix of this port's flags, as in `--cert-file` and `--peer-cert-file`.
    fn flag_prefix(self) -> &'static str {
        match self {
            Self::Client => "",
            Self::Peer => "peer-",
        }
    }
}

impl Tls {
    fn acceptors(&self) -> impl Iterator<Item = &Acceptor> {
        self.client.iter().chain(&self.peer).map(Arc::as_ref)
    }

    /// Follows the files, so that a bad one is logged and a revocation takes effect without a new connection.
    pub async fn refresh(self: Arc<Self>) {
        while !self.files().is_empty() {
            let dialled = self.to_peers.iter().map(|to| &to.revocations);
            let accepted = self.client.iter().map(|port| &port.revocations);
            for revocations in dialled.chain(accepted).flatten() {
                revocations.enforce();
            }
            tokio::time::sleep(REFRESH_INTERVAL).await;
        }
    }
}
