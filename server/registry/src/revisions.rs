//! What orders the versions of a record, whichever node gives them.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Gives each version of a record its revision: Unix microseconds, or one more than the record or
/// this node has seen, if the clock lags or was set back.
///
/// One for all services, so that no two acts of a node have the same.
#[derive(Debug)]
pub(crate) struct Revisions {
    last: AtomicU64,
    /// The wall clock counts up to here. Replicas reject the revisions of an edge whose clock is far ahead.
    ceiling: AtomicU64,
}

impl Revisions {
    pub(crate) fn new(is_edge: bool) -> Self {
        Self {
            last: AtomicU64::new(0),
            ceiling: AtomicU64::new(if is_edge { 0 } else { u64::MAX }),
        }
    }

    /// Returns whether this is the first that an edge hears of the cluster's clock.
    pub(crate) fn raise_ceiling(&self, to: u64) -> bool {
        self.ceiling.fetch_max(to, Ordering::AcqRel) == 0
    }

    /// The cluster's clock goes on while an edge does not hear it.
    pub(crate) fn advance_ceiling(&self, micros: u64) {
        let advance = |ceiling: u64| ceiling.checked_add(micros).filter(|_| ceiling > 0);
        let _ = self
            .ceiling
            .fetch_update(Ordering::AcqRel, Ordering::Acquire, advance);
    }

    /// A revision above `previous`, and above all this node has given.
    pub(crate) fn next(&self, previous: u64, unix: Duration) -> u64 {
        let time = (unix.as_micros() as u64).min(self.ceiling.load(Ordering::Acquire));
        let least = (previous + 1).max(time);
        let above = |last: u64| (last + 1).max(least);
        let last = self
            .last
            .fetch_update(Ordering::AcqRel, Ordering::Acquire, |last| {
                Some(above(last))
            });
        above(last.unwrap_or_else(|last| last))
    }

    /// The newest that was given or observed.
    pub(crate) fn last(&self) -> u64 {
        self.last.load(Ordering::Acquire)
    }

    /// Another node has given this one: what happens here from now on comes after it, whatever the
    /// clocks say.
    pub(crate) fn observe(&self, revision: u64) {
        self.last.fetch_max(revision, Ordering::AcqRel);
    }
}

/// Above any revision of the next two centuries: what is newer is a defect, and would put off all
/// that comes after it.
pub(crate) const LATEST: u64 = 1 << 53;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn they_grow_whatever_the_clock_does() {
        let revisions = Revisions::new(false);
        let at = Duration::from_micros;
        assert_eq!(revisions.next(0, at(100)), 100);
        assert_eq!(revisions.next(0, at(100)), 101);
        assert_eq!(revisions.next(7, at(50)), 102);
        assert_eq!(revisions.next(200, at(50)), 201);
        assert_eq!(revisions.next(0, at(300)), 300);
        revisions.observe(400);
        assert_eq!(revisions.next(0, at(301)), 401);
    }
}
