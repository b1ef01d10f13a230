//! The periods that follow from the report interval.

use std::ops::RangeInclusive;
use std::time::Duration;

/// How long history is kept, in milliseconds.
pub(crate) const RETENTION: u64 = 3_600_000;

/// A report interval, and the tick at which nodes exchange batches.
#[derive(Clone, Copy, Debug)]
pub struct Timing {
    pub(crate) interval: u64,
    pub(crate) tick: u64,
}

impl Timing {
    /// The report intervals that are supported.
    pub const INTERVALS: RangeInclusive<Duration> =
        Duration::from_millis(100)..=Duration::from_secs(60);

    /// The timing for a report interval, which is clamped to [`INTERVALS`](Self::INTERVALS).
    #[must_use]
    pub fn new(interval: Duration) -> Self {
        let interval = interval.clamp(*Self::INTERVALS.start(), *Self::INTERVALS.end());
        let interval = interval.as_millis() as u64;
        Self {
            interval,
            tick: interval.min(1_000),
        }
    }

    /// How often clients report.
    #[must_use]
    pub fn interval(self) -> Duration {
        Duration::from_millis(self.interval)
    }

    /// The time until the next tick. Ticks lie midway between multiples of their period, so that replicas with slightly
    /// different clocks put a batch into the same frame.
    #[must_use]
    pub fn until_tick(self, now: u64) -> Duration {
        Duration::from_millis(self.tick - (now + self.tick / 2) % self.tick)
    }

    /// The start of the interval that contains a time.
    pub(crate) fn floor(self, time: u64) -> u64 {
        time - time % self.interval
    }

    /// The start of the next interval.
    pub(crate) fn next(self, time: u64) -> u64 {
        self.floor(time).saturating_add(self.interval)
    }
}
