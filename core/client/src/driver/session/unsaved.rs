//! The views that wait to be written to the disk cache. A file is replaced whole, so a large one is written less often.

use std::collections::{BTreeMap, BTreeSet};

use quorate_types::ServiceKey;

/// The instances of one service that may be written each tick, on average.
const INSTANCES_PER_TICK: usize = 2_000;
/// The longest pause between two writes, in ticks.
const MAX_PAUSE: u64 = 30;

#[derive(Default)]
pub(super) struct Unsaved {
    changed: BTreeSet<ServiceKey>,
    /// The tick from which a view may be written again.
    paused: BTreeMap<ServiceKey, u64>,
}

impl Unsaved {
    pub(super) fn insert(&mut self, service: ServiceKey) {
        self.changed.insert(service);
    }

    /// Takes the services whose views have changed, and may be written at this tick.
    pub(super) fn take(&mut self, tick: u64) -> BTreeSet<ServiceKey> {
        self.paused.retain(|_, until| tick < *until);
        let changed = std::mem::take(&mut self.changed).into_iter();
        let (due, waiting) = changed.partition(|service| !self.paused.contains_key(service));
        self.changed = waiting;
        due
    }

    pub(super) fn note_write(&mut self, service: &ServiceKey, instances: usize, tick: u64) {
        let pause = MAX_PAUSE.min(instances.div_ceil(INSTANCES_PER_TICK) as u64);
        self.paused.insert(service.clone(), tick + pause);
    }

    /// For a client that closes.
    pub(super) fn end_pauses(&mut self) {
        self.paused.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The ticks at which a service is written that changes before each of the first 25.
    fn writes(instances: usize) -> Vec<u64> {
        let (mut unsaved, service) = (Unsaved::default(), ServiceKey::new("", "web").unwrap());
        let is_written = |&tick: &u64| {
            if tick < 25 {
                unsaved.insert(service.clone());
            }
            let is_due = !unsaved.take(tick).is_empty();
            if is_due {
                unsaved.note_write(&service, instances, tick);
            }
            is_due
        };
        (0..100).filter(is_written).collect()
    }

    #[test]
    fn a_large_view_is_written_less_often_and_its_last_change_too() {
        assert_eq!(writes(2_000), Vec::from_iter(0..25));
        assert_eq!(writes(20_000), [0, 10, 20, 30]);
        assert_eq!(writes(1_000_000), [0, 30]);
    }

    #[test]
    fn a_client_that_closes_writes_every_change() {
        let (mut unsaved, service) = (Unsaved::default(), ServiceKey::new("", "web").unwrap());
        unsaved.note_write(&service, 20_000, 0);
        unsaved.insert(service.clone());
        assert!(unsaved.take(1).is_empty());
        unsaved.end_pauses();
        assert_eq!(unsaved.take(1), [service].into());
    }
}
