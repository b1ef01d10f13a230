//! What end-to-end tests and benchmarks share: real server processes, and measuring them.
//!
//! - [`server`]: a `quorate serve` process on a data directory of its own, to be killed and
//!   restarted;
//! - [`cluster`]: several of them that found a cluster;
//! - [`etcd`]: real etcd processes to compare with;
//! - [`pki`]: certificate authorities, certificates and revocation lists;
//! - [`credentials`]: connecting with TLS, a certificate or a password;
//! - [`accidents`]: wiping, rolling back and damaging a member's data directory;
//! - [`process`]: CPU time and memory of a process, and ending it without leaving it behind;
//! - [`proxy`]: a network between client and server that can be cut;
//! - [`linearizability`]: whether what clients saw of a key can be explained;
//! - [`conformance`]: scenarios that must come out the same in every language.

pub mod accidents;
pub mod cluster;
pub mod conformance;
pub mod credentials;
pub mod etcd;
pub mod linearizability;
pub mod pki;
pub mod process;
pub mod proxy;
mod readiness;
pub mod server;
