//! Consul's keys, sessions and transactions, on the store's keys and leases.
//!
//! A key's flags, lock index and holder are attributes of its row, so they are copied wherever the row is. A session is
//! a lease with a catalog document, and the keys that it holds are attached to that lease.
//!
//! - `txn`: plans a transaction; `rights`: who may send one;
//! - `sessions`: their start and end, and lock delays;
//! - `prefixes`: reads, and the index of a prefix.

mod prefixes;
mod rights;
mod sessions;
#[cfg(test)]
mod tests;
mod txn;

use std::sync::Arc;

use quorate_proto::log::ConsulOutcome;
use quorate_proto::log::consul_write::Change;

pub use self::prefixes::{Found, Scope};
pub(crate) use self::rights::may_send;
pub use self::rights::{is_owner, may_run};
pub use self::sessions::{delays, holder, new_session_id, session, session_count, sessions};
pub(crate) use self::sessions::{is_session_lease, session_of_lease};
pub use self::txn::{is_put, is_read_only};
use crate::catalog::Catalog;
use crate::error::Stop;
use crate::writing::Writing;

/// This document exists once a row has had attributes. Members of release 0.5.0 choose their formats by it.
const HAS_ATTRIBUTES: &str = "consul-attributes";

pub(crate) fn mark_attributes(catalog: &mut Catalog) {
    if catalog.get(HAS_ATTRIBUTES).is_none() {
        catalog.advance_quietly(vec![(HAS_ATTRIBUTES.to_owned(), Some(Vec::new()))]);
    }
}

impl Writing<'_> {
    pub(crate) fn write_consul(
        &mut self,
        change: Change,
        user: Option<Arc<str>>,
    ) -> Result<ConsulOutcome, Stop> {
        match change {
            Change::Txn(txn) => return self.consul_txn(&txn),
            Change::CreateSession(session) => self.create_session(session, user)?,
            Change::EndDelays(ended) => self.end_delays(ended),
            Change::TrackPrefix(prefix) => self.track_prefix(&prefix),
        }
        Ok(ConsulOutcome::default())
    }
}
