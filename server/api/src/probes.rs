//! Spaces out the probes of waiting clients, so that they cost a server little however many there are.

use std::hash::{BuildHasher as _, RandomState};
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use quorate_proto::probe::{Advice, MAX_INTERVAL, MIN_INTERVAL};
use tonic::metadata::MetadataMap;

/// The server's time between two probes, of any clients. Up to 300 clients get the shortest interval.
const SPACING: Duration = Duration::from_millis(1);

/// The time that was given to the latest client for its next probe. Counting connections would miss clients behind a proxy.
struct Schedule(Instant);

impl Schedule {
    fn next_interval(&mut self, now: Instant) -> Duration {
        self.0 = (self.0.max(now) + SPACING).min(now + MAX_INTERVAL);
        (self.0 - now).max(MIN_INTERVAL)
    }
}

/// Adds this process's advice to the metadata of a probe's response.
pub fn advise(metadata: &mut MetadataMap) {
    static PROCESS: LazyLock<u64> = LazyLock::new(|| RandomState::new().hash_one(0));
    static SCHEDULE: LazyLock<Mutex<Schedule>> =
        LazyLock::new(|| Mutex::new(Schedule(Instant::now())));
    let advice = Advice {
        process: *PROCESS,
        interval: SCHEDULE.lock().next_interval(Instant::now()),
    };
    advice.write(metadata);
}

#[cfg(test)]
mod tests {
    use std::cmp::Reverse;
    use std::collections::BinaryHeap;

    use super::*;

    #[test]
    fn few_clients_probe_often_and_many_share_a_fixed_rate() {
        for (clients, expected) in [(1, 300), (300, 300), (1_000, 1_000), (10_000, 10_000)] {
            let start = Instant::now();
            let (mut schedule, mut interval) = (Schedule(start), Duration::ZERO);
            let mut due = BinaryHeap::from(vec![Reverse(start); clients]);
            for _ in 0..10 * clients {
                let Reverse(now) = due.pop().unwrap();
                interval = schedule.next_interval(now);
                due.push(Reverse(now + interval));
            }
            assert_eq!(interval.as_millis(), expected, "{clients} clients");
        }
    }
}
