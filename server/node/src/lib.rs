//! One member of a cluster: its state, its connections to the other members, and its background loops.
//!
//! - `member`: the Raft node, the store, leases and traffic statistics; `executor`: batches proposals;
//! - `peers`: member-to-member traffic; `tls`: the certificates and handshakes of its ports;
//! - `edge`: what an edge node has in the place of a member; `agent`: its host's checks; `host`: a server's own address;
//! - `quotas`: the quotas of users and namespaces, and their use;
//! - `auth`: passwords, tokens, and the checks that the service makes with them; `tasks`: background loops.

#![allow(missing_docs, reason = "only the server's own crates use this one")]

pub mod agent;
pub mod auth;
pub mod edge;
pub mod executor;
pub mod host;
pub mod member;
pub mod peers;
pub mod process;
pub mod quotas;
pub mod tasks;
pub mod tls;
