//! Instances known to be gone, each with its reason: an older record of one must not bring it
//! back, whichever server it comes from.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use quorate_types::{Instance, RemovalReason};

/// Tombstones kept per service; the oldest go first.
const MOST: usize = 1024;
/// How long a tombstone is kept: far longer than one server lags behind another.
const KEPT: Duration = Duration::from_secs(600);

#[derive(Clone, Copy, Debug)]
struct Tombstone {
    revision: u64,
    reason: RemovalReason,
    learned: Instant,
}

/// The tombstones of one service, by instance id.
#[derive(Debug, Default)]
pub(crate) struct Tombstones {
    by_id: BTreeMap<String, Tombstone>,
    by_age: BTreeSet<(Instant, String)>,
}

impl Tombstones {
    /// Takes one in; an older one than known changes nothing.
    pub(crate) fn add(&mut self, id: &str, revision: u64, reason: RemovalReason, now: Instant) {
        let tombstone = Tombstone {
            revision,
            reason,
            learned: now,
        };
        if self
            .by_id
            .get(id)
            .is_some_and(|known| known.revision > revision)
        {
            return;
        }
        if let Some(old) = self.by_id.insert(id.to_owned(), tombstone) {
            self.by_age.remove(&(old.learned, id.to_owned()));
        }
        self.by_age.insert((now, id.to_owned()));
        if self.by_id.len() > MOST {
            self.expire(now);
        }
    }

    /// Why it went, if this record is of a time before its tombstone.
    pub(crate) fn covers(&self, instance: &Instance) -> Option<RemovalReason> {
        let tombstone = self.by_id.get(&instance.id)?;
        (tombstone.revision >= instance.revision).then_some(tombstone.reason)
    }

    /// Forgets those that are too old or too many.
    pub(crate) fn expire(&mut self, now: Instant) {
        while let Some((learned, id)) = self.by_age.first()
            && (self.by_id.len() > MOST || now.saturating_duration_since(*learned) >= KEPT)
        {
            self.by_id.remove(id);
            self.by_age.pop_first();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(id: &str, revision: u64) -> Instance {
        let mut instance = Instance::new("h:1");
        instance.id = id.to_owned();
        instance.revision = revision;
        instance
    }

    #[test]
    fn only_older_records_are_covered() {
        let now = Instant::now();
        let mut tombstones = Tombstones::default();
        let gone = RemovalReason::Deregistered;
        tombstones.add("a", 7, gone, now);
        tombstones.add("a", 5, RemovalReason::Operator, now);
        assert_eq!(tombstones.covers(&record("a", 7)), Some(gone));
        assert_eq!(tombstones.covers(&record("a", 6)), Some(gone));
        assert_eq!(tombstones.covers(&record("a", 8)), None);
        assert_eq!(tombstones.covers(&record("b", 1)), None);
    }

    #[test]
    fn they_are_bounded_in_number_and_time() {
        let now = Instant::now();
        let mut tombstones = Tombstones::default();
        for n in 0..MOST as u64 + 10 {
            let at = now + Duration::from_millis(n);
            tombstones.add(&n.to_string(), 1, RemovalReason::Operator, at);
        }
        assert_eq!(tombstones.by_id.len(), MOST);
        assert_eq!(tombstones.covers(&record("0", 1)), None);
        assert!(tombstones.covers(&record("1030", 1)).is_some());
        tombstones.expire(now + KEPT + Duration::from_secs(5));
        assert!(tombstones.by_id.is_empty());
    }
}
