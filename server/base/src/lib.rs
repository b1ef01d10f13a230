//! The parts that the server and the command line share. None of them holds a member's state.
//!
//! - `service_error`: why a request failed; `status`: the same in gRPC; `failure`: why a process ends;
//! - `readable`: times and sizes for people; `*_json`, `instance_event`: shared JSON documents;
//! - `address`, `dial`, `peer_client`, `cluster_identity`: outgoing connections; `certificate`, `revocation`: their checks;
//! - `probe`: health checks of persistent instances; `receivers`: where alerts go; `resolver`: a DNS client;
//! - `authority`: the certificate authority of `--secure`; `replacement`: how a file is rewritten;
//! - `version`, `voters`, `group`, `quota`, `standby_lag`: rules about a cluster;
//! - `quota_terms`: the subjects and resources of quotas;
//! - `extensions`: the functions that front ends add to a member; `turns`: queues by key; `blocking`, `clock`.

#![allow(missing_docs, reason = "only the server's own crates use this one")]

pub mod address;
pub mod authority;
pub mod blocking;
pub mod bytes_json;
pub mod certificate;
pub mod clock;
pub mod cluster_identity;
pub mod commit;
pub mod dial;
pub mod edge_json;
pub mod extensions;
pub mod failure;
pub mod group;
pub mod instance_event;
pub mod links;
pub mod peer_client;
pub mod peer_state;
pub mod policy_json;
pub use quorate_types::printable;
pub mod probe;
pub mod quota;
pub mod quota_json;
pub mod quota_terms;
pub mod readable;
pub mod receivers;
pub mod replacement;
pub mod resolver;
pub mod revocation;
pub mod role_json;
pub mod secret_keys;
pub mod service_error;
pub mod standby_lag;
pub mod status;
pub mod turns;
pub mod version;
pub mod voters;
