//! The callers that wait for a change of a registration, which either cluster may acknowledge.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Instant;

use crate::engine::session::Ticket;
use crate::engine::session::deadlines::Deadlines;
use crate::engine::session::registrations::Name;

#[derive(Debug)]
pub(super) struct Caller {
    name: Name,
    /// The change's version in the backup's session.
    pub(super) version: u64,
    pub(super) deadline: Instant,
    /// Set when the backup has acknowledged the change.
    pub(super) revision: Option<u64>,
    /// The primary's session had nothing to send, so only the backup is awaited.
    pub(super) is_held: bool,
}

#[derive(Debug, Default)]
pub(super) struct Waiting {
    callers: HashMap<Ticket, Caller>,
    by_name: BTreeSet<(Name, Ticket)>,
    /// When each caller that the backup has served stops waiting for the primary.
    pub(super) served: Deadlines<Ticket>,
    /// When each held caller times out.
    pub(super) held: Deadlines<Ticket>,
}

impl Waiting {
    pub(super) fn insert(&mut self, ticket: Ticket, name: &Name, version: u64, deadline: Instant) {
        let caller = Caller {
            name: Arc::clone(name),
            version,
            deadline,
            revision: None,
            is_held: false,
        };
        self.callers.insert(ticket, caller);
        self.by_name.insert((Arc::clone(name), ticket));
    }

    pub(super) fn get(&mut self, ticket: Ticket) -> Option<&mut Caller> {
        self.callers.get_mut(&ticket)
    }

    pub(super) fn of(&self, name: &Name) -> Vec<Ticket> {
        let range = (Arc::clone(name), Ticket::MIN)..=(Arc::clone(name), Ticket::MAX);
        self.by_name.range(range).map(|entry| entry.1).collect()
    }

    pub(super) fn remove(&mut self, ticket: Ticket) -> Option<Caller> {
        let caller = self.callers.remove(&ticket)?;
        self.by_name.remove(&(Arc::clone(&caller.name), ticket));
        self.served.clear(&ticket);
        self.held.clear(&ticket);
        Some(caller)
    }
}
