//! The server's TLS.

use std::sync::Arc;

/// What a handshake has established about a client.
#[derive(Clone, Debug, Default)]
pub(crate) struct Session {
    /// Set under `--client-cert-auth`, if the verified certificate has a common name.
    pub(crate) certificate: Option<Arc<UserCertificate>>,
}

/// A verified client certificate that stands for a user.
#[derive(Debug)]
pub(crate) struct UserCertificate {
    /// The common name; never empty.
    pub(crate) user: String,
    /// Big-endian, without leading zeros.
    pub(crate) serial: Vec<u8>,
}
