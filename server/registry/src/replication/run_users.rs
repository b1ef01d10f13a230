//! The users of another node's instances, and since when an edge has lacked proof of each.
//!
//! An edge is not trusted to remove the instances of a user whose password has changed or whose certificate was revoked.
//! Its heartbeats no longer count for them, so they expire like those of a node that has stopped.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use parking_lot::Mutex;
use quorate_proto::v1;

use crate::holders::User;

/// Times are milliseconds on the lease clock. Nothing is locked under it.
#[derive(Default)]
pub(crate) struct RunUsers(Mutex<HashMap<Arc<str>, Entry>>);

#[derive(Default)]
struct Entry {
    instances: usize,
    unproven_since: Option<u64>,
}

impl RunUsers {
    /// An update of an instance has passed the upstream's screening, so it proves its user too.
    pub(crate) fn add_instance(&self, user: &User) {
        let mut all = self.0.lock();
        let entry = all.entry(Arc::clone(&user.name)).or_default();
        entry.instances += 1;
        entry.unproven_since = None;
    }

    pub(crate) fn remove_instance(&self, user: &User) {
        let mut all = self.0.lock();
        if let Some(entry) = all.get_mut(&user.name) {
            entry.instances -= 1;
            if entry.instances == 0 {
                all.remove(&user.name);
            }
        }
    }

    /// `None`: no proof is needed.
    pub(super) fn set_proven(&self, proven: Option<&v1::RegistryEdgeUsers>, now: u64) {
        let proven: Option<HashSet<&str>> =
            proven.map(|users| users.names.iter().map(String::as_str).collect());
        for (name, entry) in &mut *self.0.lock() {
            let is_unproven = proven.as_ref().is_some_and(|all| !all.contains(&**name));
            entry.unproven_since = is_unproven.then(|| entry.unproven_since.unwrap_or(now));
        }
    }

    /// For how long this user has been unproven, or 0.
    pub(crate) fn unproven_for(&self, user: &User, now: u64) -> u64 {
        let since = self
            .0
            .lock()
            .get(&user.name)
            .and_then(|entry| entry.unproven_since);
        since.map_or(0, |since| now.saturating_sub(since))
    }

    /// The longest such time of any user.
    pub(super) fn longest_unproven(&self, now: u64) -> u64 {
        let all = self.0.lock();
        let since = all.values().filter_map(|entry| entry.unproven_since).min();
        since.map_or(0, |since| now.saturating_sub(since))
    }
}
