//! The certificate authority (CA) of a cluster that runs with `--secure`.
//!
//! The CA and its key are in the catalog, and each member keeps a copy in its data directory. A member therefore
//! renews its own certificate without a quorum, and a restored snapshot accepts the certificates of its cluster.
//!
//! - `ca`: creating, loading and replacing the CA, and signing with it; `holder`: what a certificate says;
//! - `certificate`: reading certificates, and key files; `serial`: serial numbers;
//! - `records`: the CA, join tokens and issued certificates in the catalog; `join_token`: the token as a string;
//! - `files`: the member's own credentials in its data directory; `succession`: how one CA vouches for the next;
//! - `pinned`: finding a cluster's CA by the pin in a token.

mod ca;
pub mod certificate;
pub mod files;
mod holder;
mod join_token;
pub mod pinned;
pub mod records;
pub mod serial;
pub mod succession;
#[cfg(test)]
mod tests;

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use quorate_types::{Error, ErrorCode};
use ring::digest::{SHA256, digest};
use ring::rand::SystemRandom;

use crate::service_error::invalid;

pub use self::ca::Authority;
pub use self::holder::{
    EDGE_URI_PREFIX, Holder, MEMBER_URI_PREFIX, User, canonical_host, is_host_name,
};
pub use self::join_token::JoinToken;
pub use crate::bytes_json::to_hex as hex;

pub const DAY: Duration = Duration::from_secs(24 * 3600);
/// The lifetime of a CA, and the longest of any certificate.
pub const CA_LIFETIME: Duration = DAY.saturating_mul(3650);
/// The lifetime of a root credential.
pub const ROOT_LIFETIME: Duration = DAY.saturating_mul(365);

/// The longest lifetime of an edge node's certificate.
pub const MAX_EDGE_LIFETIME: Duration = DAY.saturating_mul(7);

/// The wall clock, as the time since the Unix epoch.
pub fn now() -> Duration {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    now.unwrap_or_default()
}

pub fn sha256(bytes: &[u8]) -> Vec<u8> {
    digest(&SHA256, bytes).as_ref().to_vec()
}

/// Bytes from the operating system's generator.
pub fn random<const N: usize>() -> Result<[u8; N], Error> {
    use ring::rand::SecureRandom as _;
    let mut bytes = [0; N];
    let filled = SystemRandom::new().fill(&mut bytes);
    filled.map_err(|_| Error::new(ErrorCode::Io, "the system has no random numbers"))?;
    Ok(bytes)
}
