//! One registry on many nodes: what they tell each other, and how it heals.
//!
//! The node a client is connected to is the truth for what it registered. It tells the replicas of the slot at once,
//! in batches, and every few seconds what all of that comes to, as one number for each slot; where a replica comes to
//! something else, it is told again as a whole. A node with subscribers of a service that it does not keep has a mirror
//! of it, which a replica feeds and repairs in the same way. So whatever was lost, late, or said twice is mended within
//! seconds, and nothing waits for a quorum.
//!
//! - `nodes`: who is there and answers, and which slots that gives this one;
//! - `runs`: the nodes that keep instances alive; `silence`: what becomes of those when one is not heard any more;
//! - `relay`: what is to be said; `receipt`: who waits for replicas to have it; `wire`: facts as messages;
//! - `replicator`: what one other node is told, and asked; `answer`: the other side of that;
//! - `merging`: what such facts do here; `mirror`: services that are kept elsewhere;
//! - `cadence`: how often nodes check and compare with each other;
//! - `screening`, `from_edge`: what an edge may send and receive; `run_users`: whose instances it may keep alive.
//!
//! Which of two facts counts is said in [`fact`](crate::fact).

mod answer;
mod cadence;
mod from_edge;
mod merging;
mod mirror;
mod nodes;
mod receipt;
mod relay;
mod replicator;
mod run_users;
mod runs;
mod screening;
mod silence;
mod wire;

pub(crate) use self::cadence::Cadence;
pub(crate) use self::mirror::Mirror;
pub(crate) use self::nodes::Nodes;
pub(crate) use self::receipt::Receipts;
pub(crate) use self::relay::{Relay, Telling};
pub use self::replicator::Replicator;
pub(crate) use self::runs::{Run, Runs, fingerprint};
pub use self::screening::{EdgeRights, Screening, screen, screen_for_edge};

/// Between two comparisons, in milliseconds.
const ROUND: u64 = 3_000;
