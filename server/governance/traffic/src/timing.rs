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

/// The difference between two clocks, to be added to a time on the first.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Offset(i64);

impl Offset {
    /// From readings that were taken about together. It is a multiple of `unit`, so that the delay of a message does not
    /// count. A reading of 0 is from a member that sends none, and its clock is taken to be equal.
    pub(crate) fn between(from: u64, to: u64, unit: u64) -> Self {
        let units = (to as f64 - from as f64) / unit as f64;
        Self(if from == 0 || to == 0 {
            0
        } else {
            (units.round() as i64).saturating_mul(unit as i64)
        })
    }

    pub(crate) fn apply(self, time: u64) -> u64 {
        time.saturating_add_signed(self.0)
    }

    pub(crate) fn undo(self, time: u64) -> u64 {
        time.saturating_add_signed(self.0.saturating_neg())
    }
}
