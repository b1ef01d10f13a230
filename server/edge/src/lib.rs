//! Edge nodes: servers without a disk that hold sessions, and are no members. `docs/internals/edge.md` has the design.
//!
//! - `node`: an edge node's side of its stream; `upstream`: a member's side; `outbox`: what both send with;
//! - `gate`: which requests an edge node serves itself; `forward`: how it passes the others on.

#![allow(missing_docs, reason = "only the server's own crates use this one")]

mod forward;
pub mod gate;
pub mod node;
mod outbox;
pub mod upstream;

use quorate_proto::v1::{RegistryAnswer, RegistryRequest};
use quorate_registry::Replicator;
use quorate_server_base::authority::sha256;

/// The pairs of a service and a caller whose subscriptions one edge node reports. They fit into one message.
const MAX_SUBSCRIBERS: usize = 10_000;

/// The id of the edge node that has this secret.
fn id_of(secret: &[u8]) -> u64 {
    let hash = sha256(secret);
    hash[..8]
        .iter()
        .fold(0, |id, byte| id << 8 | u64::from(*byte))
}

/// Sends a replicator's requests one at a time, until the future is dropped.
async fn replicate<F>(mut replicator: Replicator, send: impl Fn(RegistryRequest) -> F)
where
    F: Future<Output = Option<RegistryAnswer>>,
{
    loop {
        match replicator.next_request() {
            Ok(request) => replicator.answered(send(request).await),
            Err(wait) => drop(tokio::time::timeout(wait, replicator.news()).await),
        }
    }
}
