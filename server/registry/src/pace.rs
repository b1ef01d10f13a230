//! How often subscribers are told of a service: at once when it has been quiet, and else after an
//! interval that grows while the service changes without pause.
//!
//! So a single change is never late, and when a thousand instances restart, a thousand subscribers
//! are not told a thousand times each. A push that costs little needs no such wait: the interval
//! ends when its [`price`] has passed, unless the node is busy with the pushes of other services.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use parking_lot::Mutex;
use quorate_types::ServiceKey;
use tokio::sync::Notify;

use crate::plane::{Plane, publish};
use crate::service::Service;
use crate::subscription::Wake;

/// The longest interval, in milliseconds, unless the shortest is longer.
const LONGEST: u64 = 1_000;
/// The price of a push to one subscriber, in milliseconds. From 200 subscribers on, no interval is shortened.
const PER_SUBSCRIBER: u64 = 5;
/// A subscriber's work grows with the service. This many instances cost as much as the push itself.
const INSTANCES_PER_PUSH: u64 = 1_000;
/// This many services can push as often as their prices allow: 5,000 small pushes a second.
const BUSY_SERVICES: u64 = 25;

/// When the subscribers of one service are told. In milliseconds of this process: a stall is no
/// reason to tell them later still.
#[derive(Debug, Default)]
pub(crate) struct Pace {
    /// Not before.
    next: u64,
    interval: u64,
    /// They have not been told of the last change.
    is_behind: bool,
    /// When the first change that they lack happened, in microseconds.
    changed_at: Option<u64>,
}

/// When to tell of a change.
#[derive(Debug, PartialEq, Eq)]
enum When {
    Now,
    At(u64),
    /// With others, for which a time is set.
    Included,
}

/// Services whose subscribers wait, by when they are told.
#[derive(Default)]
pub(crate) struct Behind {
    services: Mutex<BTreeSet<(u64, Arc<ServiceKey>)>>,
    /// One has come that is earlier than all others.
    earlier: Notify,
    /// When the node's pushes so far are paid for, in microseconds.
    busy_until: Mutex<u64>,
}

// === impl Pace ===

impl Pace {
    fn changed(&mut self, now: u64, shortest: u64) -> When {
        if self.is_behind {
            return When::Included;
        }
        if now < self.next {
            self.is_behind = true;
            return When::At(self.next);
        }
        // A whole interval has passed without a change.
        self.interval = shortest;
        self.next = now + self.interval;
        When::Now
    }

    /// Whether to tell subscribers now of what has changed since they were told.
    fn is_due(&mut self, now: u64) -> bool {
        if !self.is_behind || now < self.next {
            return false;
        }
        self.is_behind = false;
        self.interval = (2 * self.interval).min(LONGEST).max(self.interval);
        self.next = now + self.interval;
        true
    }
}

// === impl Behind ===

impl Behind {
    fn add(&self, at: u64, key: &Arc<ServiceKey>) {
        let mut services = self.services.lock();
        let is_first = services.first().is_none_or(|(first, _)| at < *first);
        services.insert((at, key.clone()));
        drop(services);
        if is_first {
            self.earlier.notify_one();
        }
    }

    fn take_due(&self, now: u64) -> Option<Arc<ServiceKey>> {
        let mut services = self.services.lock();
        if services.first()?.0 > now {
            return None;
        }
        services.pop_first().map(|(_, key)| key)
    }

    fn next(&self) -> Option<u64> {
        self.services.lock().first().map(|(at, _)| *at)
    }

    /// Resolves when somebody is to be told earlier than was known before.
    pub(crate) async fn earlier(&self) {
        self.earlier.notified().await;
    }
}

// === impl Plane ===

impl Plane {
    /// A service has changed: whom to wake, if it is not too early.
    pub(crate) fn changed(&self, service: &mut Service) -> Option<Wake> {
        self.regions.exports.note_change(service.key());
        let now = self.lease.elapsed_micros();
        service.pace.changed_at.get_or_insert(now);
        let shortest = self.options.push_interval.as_millis() as u64;
        if shortest == 0 || service.subscriber_count() == 0 {
            return Some(wake(service));
        }
        match service.pace.changed(now / 1_000, shortest) {
            When::Now => Some(self.begin_interval(service)),
            When::At(at) => {
                self.behind.add(at, service.key());
                None
            }
            When::Included => None,
        }
    }

    /// Wakes the subscribers of at most `limit` services that have waited long enough; returns in
    /// how many milliseconds there is more to do, if anybody waits.
    pub(crate) fn catch_up(&self, limit: usize) -> Option<u64> {
        let now = self.lease.elapsed();
        for _ in 0..limit {
            let Some(key) = self.behind.take_due(now) else {
                break;
            };
            let mut slot = self.slots.lock(&key);
            let subscribers = slot.get_mut(&key).and_then(|service| {
                service
                    .pace
                    .is_due(now)
                    .then(|| self.begin_interval(service))
            });
            drop(slot);
            publish(subscribers);
        }
        self.behind.next().map(|at| at.saturating_sub(now))
    }

    /// Returns the subscribers to push to.
    fn begin_interval(&self, service: &mut Service) -> Wake {
        if self.options.paces_by_cost {
            let (now, price) = (self.lease.elapsed_micros(), price(service) * 1_000);
            let mut busy_until = self.behind.busy_until.lock();
            *busy_until = (now.max(*busy_until) + price / BUSY_SERVICES).min(now + LONGEST * 1_000);
            service.pace.next = service
                .pace
                .next
                .min((now + price).max(*busy_until) / 1_000);
        }
        wake(service)
    }
}

/// The milliseconds for which a push makes the service's next one wait.
fn price(service: &Service) -> u64 {
    let base = service.subscriber_count() as u64 * PER_SUBSCRIBER;
    let price = base + base * service.len() as u64 / INSTANCES_PER_PUSH;
    let has_feed = || {
        service
            .subscribers()
            .iter()
            .any(|one| one.is_feed.load(Relaxed))
    };
    if price >= LONGEST || has_feed() {
        LONGEST
    } else {
        price
    }
}

fn wake(service: &mut Service) -> Wake {
    Wake {
        subscribers: service.subscribers(),
        changed_at: service.pace.changed_at.take(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_comes_after_a_pause_is_told_at_once() {
        let mut pace = Pace::default();
        for now in [0, 50, 100, 1_000] {
            assert_eq!(pace.changed(now, 50), When::Now);
            assert!(!pace.is_due(now + 49));
        }
    }

    #[test]
    fn what_trails_is_told_once_at_the_end_of_the_interval() {
        let mut pace = Pace::default();
        assert_eq!(pace.changed(100, 50), When::Now);
        assert_eq!(pace.changed(101, 50), When::At(150));
        assert_eq!(pace.changed(149, 50), When::Included);
        assert!(!pace.is_due(149));
        assert!(pace.is_due(150));
        assert!(!pace.is_due(150));
    }

    #[test]
    fn the_interval_grows_while_changes_go_on_and_no_longer() {
        let mut pace = Pace::default();
        let mut told = Vec::new();
        for now in 0..6_000 {
            if pace.is_due(now) || pace.changed(now, 50) == When::Now {
                told.push(now);
            }
        }
        let intervals: Vec<_> = told.windows(2).map(|pair| pair[1] - pair[0]).collect();
        assert_eq!(intervals[..6], [50, 100, 200, 400, 800, 1_000]);
        assert!(intervals[6..].iter().all(|interval| *interval == 1_000));
        // What waited still is told; after a pause it begins anew.
        assert!(pace.is_due(7_000));
        assert_eq!(pace.changed(8_000, 50), When::Now);
        assert_eq!(pace.changed(8_001, 50), When::At(8_050));
    }

    #[test]
    fn an_interval_longer_than_the_longest_stays() {
        let mut pace = Pace::default();
        pace.changed(0, 3_000);
        assert_eq!(pace.changed(1, 3_000), When::At(3_000));
        assert!(pace.is_due(3_000));
        assert_eq!(pace.changed(3_001, 3_000), When::At(6_000));
    }
}
