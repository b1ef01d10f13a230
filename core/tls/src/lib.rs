//! TLS as both the SDK and the server use it.
//!
//! - `files`, `pem`: certificates, keys and CAs from PEM files, checked so that a mistake shows before any connection;
//! - `reloading`: a value that follows its files;
//! - `x509`: which chains are valid, for both sides; `signature`, `signer`: the cryptography of certificates;
//! - `legacy`: counts or forbids the certificates that need more than webpki;
//! - `tcp`, `connector`, `verifier`, `stream`: the client's side of a connection;
//! - `explain`: the cause and the fix of a failure.
//!
//! Nothing here takes a lock, so a process that uses it can fork.

mod connector;
mod explain;
mod files;
pub mod legacy;
pub mod pem;
mod reloading;
mod signature;
mod signer;
mod stream;
pub mod tcp;
mod verifier;
mod x509;

use std::sync::Arc;

use rustls::crypto::CryptoProvider;

pub use self::connector::{ClientOptions, Connector};
pub use self::explain::{TLS_REQUIRED, certificate_defect, explain};
pub use self::files::{
    Usage, identity_from_pem, read_certificates, read_file, read_key, read_roots,
};
pub use self::reloading::{Reloading, read_together};
pub use self::signature::{signature_schemes, verify_handshake, verify_signature};
pub use self::signer::rsa_pair;
pub use self::stream::Stream;
pub use self::verifier::{ServerCheck, has_uri_prefix, uri_names};
pub use self::x509::{CLUSTER_CA_PREFIX, Certificate, Roots};

/// The cryptography of every connection.
#[must_use]
#[allow(
    deprecated,
    reason = "ring has no post-quantum key exchange, but unlike aws-lc it is safe across a fork"
)]
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}
