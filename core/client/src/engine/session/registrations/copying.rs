//! Lets the registrations in a backup cluster follow those in the primary.
//!
//! Callers and their rollbacks act on the original alone. The copy has no callers: it only sends what the original wants.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::{Entry, Name, Owner, Registrations, Ticket};

impl Registrations {
    /// Registrations that record which of them have changed.
    pub(crate) fn journaled(is_copy: bool) -> Self {
        Self {
            journal: Some(BTreeSet::new()),
            is_copy,
            ..Self::default()
        }
    }

    pub(super) fn touch(&mut self, name: &Name) {
        if let Some(journal) = &mut self.journal {
            journal.insert(Arc::clone(name));
        }
    }

    /// Puts every registration in the journal.
    pub(crate) fn touch_all(&mut self) {
        if let Some(journal) = &mut self.journal {
            journal.extend(self.entries.keys().cloned());
        }
    }

    /// The registrations that may have changed since the last call; in a copy, also those that were acknowledged.
    pub(crate) fn take_journal(&mut self) -> BTreeSet<Name> {
        self.journal
            .as_mut()
            .map(std::mem::take)
            .unwrap_or_default()
    }

    /// The owner, if the instance is to be registered.
    pub(crate) fn owner(&self, name: &Name) -> Option<Owner> {
        let entry = self.entries.get(name)?;
        entry.wanted.as_ref().map(|_| entry.owner)
    }

    /// Copies the desired state of the registration `name` from `original`.
    pub(crate) fn copy(&mut self, original: &Self, name: &Name) {
        let entry = original
            .entries
            .get(name)
            .filter(|entry| !entry.is_displaced);
        let wanted = entry.and_then(|entry| Some((entry.owner, entry.wanted.as_ref()?)));
        let Some((owner, instance)) = wanted else {
            if let Some(owner) = self.owner(name) {
                self.deregister(name, owner, None);
            }
            return;
        };
        let entry = self.entries.entry(Arc::clone(name));
        let entry = entry.or_insert_with(|| Entry::new(owner));
        let is_same = |ours: &Arc<_>| Arc::ptr_eq(ours, instance);
        if entry.owner != owner || !entry.wanted.as_ref().is_some_and(is_same) {
            entry.owner = owner;
            entry.want(Some(Arc::clone(instance)));
            self.retries.clear(name);
            self.enqueue(name);
        }
    }

    /// The version that is wanted now; 0 if there is nothing to send.
    pub(crate) fn version(&self, name: &Name) -> u64 {
        self.entries.get(name).map_or(0, |entry| entry.version)
    }

    /// The instance's revision, if a server has acknowledged `version` or a later one.
    pub(crate) fn acknowledged_revision(&self, name: &Name, version: u64) -> Option<u64> {
        let entry = self.entries.get(name)?;
        let (_, _, revision) = entry.accepted.as_ref()?;
        (entry.acknowledged >= version).then_some(*revision)
    }

    /// The number of instances that the last session has accepted.
    pub(crate) fn accepted(&self) -> usize {
        let is_accepted = |entry: &&Entry| {
            entry.wanted.is_some() && entry.acknowledged > 0 && !entry.is_displaced
        };
        self.entries.values().filter(is_accepted).count()
    }

    /// Lets a caller succeed before a server has responded. Its change is still sent.
    pub(crate) fn succeed(&mut self, ticket: Ticket, revision: u64) {
        let Some(caller) = self.tickets.get(&ticket) else {
            return;
        };
        if let Some(entry) = self.entries.get_mut(&caller.name) {
            entry.waiting.retain(|(_, waiting)| *waiting != ticket);
        }
        self.answer(Some(ticket), Ok(revision));
    }
}
