//! Ordinary life: what happens to healthy programs whatever their version. Times are seconds.

use std::ops::Range;

use fastrand::Rng;

use super::scenario::{DURATION, Event, RELEASE_AT, Scenario, Truth, pick};

/// How one program's hosts and calls differ from each other.
#[derive(Clone, Debug, Default)]
pub(crate) struct Life {
    /// The latency of a usual call on a usual host, in ms.
    pub(crate) latency_ms: f64,
    /// The share of the hosts that are five times as slow, as in a zone that is far from the database.
    pub(crate) far_hosts: f64,
    /// Each host's rate of failures is up to so many times higher or lower than the program's.
    pub(crate) failure_spread: f64,
    /// The share of calls that take a second longer.
    pub(crate) slow_calls: f64,
    /// Trouble of the first host that begins before the release: its share of failed calls, and its factor of latency.
    pub(crate) old_trouble: Option<(Range<u64>, f64, f64)>,
    /// Times at which a dependency makes every host four times as slow.
    pub(crate) slowdown: Range<u64>,
    /// A worker ends in good order after about this time, and its parent starts another.
    pub(crate) recycling: Option<u64>,
}

impl Life {
    pub(crate) fn uneventful() -> Self {
        Self {
            latency_ms: 2.0,
            failure_spread: 1.0,
            ..Self::default()
        }
    }

    /// A host's factor of failures, and its usual latency in ms. `host` is a seed that stands for it.
    pub(crate) fn of_host(&self, host: u64) -> (f64, f64) {
        let mut random = Rng::with_seed(host);
        let distance = if random.f64() < self.far_hosts {
            5.0
        } else {
            1.0
        };
        let failures = self.failure_spread.powf(2.0 * random.f64() - 1.0);
        (failures, self.latency_ms * distance)
    }
}

impl Scenario {
    /// The same programs and faults with ordinary life. Half of the faulty versions become slow ones.
    pub(crate) fn with_ordinary_life(mut self) -> Self {
        let random = &mut Rng::with_seed(self.seed.rotate_left(32) ^ 0x11fe);
        if self.truth == Truth::Faulty && random.bool() {
            self.truth = Truth::Slow;
        }
        for (index, program) in self.programs.iter_mut().enumerate() {
            let time = |random: &mut Rng| RELEASE_AT - 120 + random.u64(..120 + DURATION);
            let (onset, start) = (RELEASE_AT - random.u64(40..600), time(random));
            let end = pick(random, &[u64::MAX, u64::MAX, start + 120]);
            let (failures, factor) = pick(random, &[(0.08, 1.0), (0.3, 1.0), (0.0, 10.0)]);
            program.life = Life {
                latency_ms: 4.0 * 25_f64.powf(random.f64()),
                far_hosts: pick(random, &[0.0, 0.0, 0.1, 0.3]),
                failure_spread: pick(random, &[1.0, 1.5, 2.0]),
                slow_calls: pick(random, &[0.0, 0.000_5, 0.002, 0.01]),
                old_trouble: (program.hosts > 2 && random.u8(..5) == 0).then_some((
                    onset..end,
                    failures,
                    factor,
                )),
                slowdown: start..start + u64::from(random.u8(..10) == 0) * random.u64(3..200),
                recycling: (program.workers > 1 && random.bool()).then(|| random.u64(180..1_800)),
            };
            // An autoscaler follows the load with several hosts at once.
            if random.u8(..5) == 0 {
                let event = pick(random, &[Event::ScaleOut(index), Event::ScaleIn(index)]);
                self.events
                    .extend(vec![(time(random), event); program.hosts.div_ceil(3)]);
            }
        }
        self
    }
}
