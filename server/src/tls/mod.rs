//! The server's TLS.

use std::sync::Arc;

/// What a handshake has established about a client.
#[derive(Clone, Debug, Default)]
pub(crate) struct Session {
    /// The common name of its verified certificate, under `--client-cert-auth`.
    pub(crate) user: Option<Arc<str>>,
}
