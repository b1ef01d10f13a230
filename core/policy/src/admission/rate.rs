//! The generic cell rate algorithm (GCRA): a token bucket that is stored as the time at which it is full again.

use std::time::Duration;

use quorate_balance::Moment;

/// Bounds times in nanoseconds (146 years), so that their sums cannot overflow.
const MAX_NANOS: u64 = u64::MAX / 4;
/// A share of 0 is taken as this, which keeps the interval finite.
const MIN_SHARE: f64 = 1e-6;

/// A rate and a burst, in nanoseconds.
#[derive(Clone, Copy, Debug)]
pub(super) struct Rate {
    /// The time in which one call is earned.
    interval: u64,
    /// The time in which the whole burst is earned.
    capacity: u64,
}

impl Rate {
    /// A share scales rate and burst alike, but leaves a burst of at least one call.
    pub(super) fn new(per_second: f64, burst: u32, share: f64) -> Self {
        let interval = |rate: f64| ((1e9 / rate).round() as u64).clamp(1, MAX_NANOS);
        let capacity = interval(per_second).saturating_mul(burst.into());
        let interval = interval(per_second * share.max(MIN_SHARE));
        let capacity = capacity.clamp(interval, MAX_NANOS);
        Self { interval, capacity }
    }
}

/// The state of one key. The default is full.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Bucket {
    /// GCRA's theoretical arrival time.
    full_at: u64,
    /// The [`Rate::capacity`] that `full_at` refers to.
    capacity: u64,
}

impl Bucket {
    pub(super) fn is_full(self, now: Moment) -> bool {
        self.full_at <= now.as_nanos()
    }

    /// The time until a call is admitted, or `None` if one is now.
    pub(super) fn wait(&mut self, rate: Rate, now: Moment) -> Option<Duration> {
        let excess = (self.debt(rate, now) + rate.interval).saturating_sub(rate.capacity);
        (excess > 0).then(|| Duration::from_nanos(excess))
    }

    pub(super) fn take(&mut self, rate: Rate, now: Moment) {
        let debt = self.debt(rate, now) + rate.interval;
        self.full_at = now.as_nanos().saturating_add(debt);
    }

    /// The time until the bucket is full. A new rate keeps the used fraction of the bucket, so that a change neither
    /// grants a new burst nor makes callers wait at the old rate.
    fn debt(&mut self, rate: Rate, now: Moment) -> u64 {
        let mut debt = self.full_at.saturating_sub(now.as_nanos());
        if self.capacity != rate.capacity {
            let used = (debt as f64 / self.capacity.max(1) as f64).min(1.0);
            debt = (used * rate.capacity as f64) as u64;
            self.full_at = now.as_nanos().saturating_add(debt);
            self.capacity = rate.capacity;
        }
        debt
    }
}
