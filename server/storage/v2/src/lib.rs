//! The tree of etcd's v2 keys API, on a flat key-value store. Pure and deterministic.
//!
//! The nodes, their expiry times, the index and the last events are ordinary keys below one prefix ([`layout`]). The
//! state machine calls [`plan`] for each [`V2Write`] in the log, and writes the resulting changes as one revision. So
//! writers on different members never conflict, and the tree is in every snapshot and mirror.
//!
//! - `path`: a node's name; `read`: nodes, listings and the history; `write`: the rules of each action;
//! - `wait`: the events that a watcher gets; `rights`: the permissions that a path needs; `error`: etcd's codes.

mod error;
pub mod layout;
mod path;
pub mod read;
pub mod rights;
#[cfg(test)]
mod tests;
mod wait;
mod write;

pub use error::Code;
pub use path::{MAX_DEPTH, MAX_PATH_BYTES, Path};
pub use quorate_proto::log::v2_outcome::Outcome;
pub use quorate_proto::log::{V2Action, V2Error, V2Event, V2Node, V2Outcome, V2Write};
pub use wait::{Wait, index_of, removes};
pub use write::{Change, Plan, plan};

/// One revision of the key-value store.
pub trait Keys {
    /// The store cannot be read.
    type Error;

    /// The value of a key.
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Self::Error>;

    /// Visits the first `limit` keys with a prefix, and their values, in key order.
    fn scan(
        &self,
        prefix: &[u8],
        limit: usize,
        visit: &mut dyn FnMut(&[u8], &[u8]),
    ) -> Result<(), Self::Error>;
}
