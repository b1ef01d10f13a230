//! Bounds the instances that clients may register again beyond a quota. A member cannot check that they existed.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

/// The instances that a subject may still have from before its limit. The number only falls, so false claims cannot raise it.
pub(super) struct EarlierInstances {
    /// The most in the current period; unknown in the first.
    peak: AtomicU64,
    lowest_peak: AtomicU64,
}

impl Default for EarlierInstances {
    fn default() -> Self {
        Self {
            peak: u64::MAX.into(),
            lowest_peak: u64::MAX.into(),
        }
    }
}

impl EarlierInstances {
    /// The limit has changed.
    pub(super) fn forget(&self) {
        self.peak.store(u64::MAX, Relaxed);
        self.lowest_peak.store(u64::MAX, Relaxed);
    }

    pub(super) fn observe(&self, used: u64) {
        self.peak.fetch_max(used, Relaxed);
    }

    pub(super) fn end_period(&self) {
        self.lowest_peak
            .fetch_min(self.peak.swap(0, Relaxed), Relaxed);
    }

    /// Twice as many, because an instance that has failed over may still count at its former member too.
    pub(super) fn may_resume(&self, used: u64, limit: u64) -> bool {
        used / 2 < limit.max(self.lowest_peak.load(Relaxed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_preceded_a_limit_may_resume_but_false_claims_gain_no_more_over_time() {
        let earlier = EarlierInstances::default();
        let period = |used| {
            earlier.observe(used);
            earlier.end_period();
            (0..10_000)
                .take_while(|used| earlier.may_resume(*used, 10))
                .count()
        };
        assert_eq!(
            [0, 100, 200, 200, 5, 20].map(period),
            [10_000, 200, 200, 200, 20, 20]
        );
        earlier.forget();
        assert_eq!([20, 50].map(period), [10_000, 100]);
    }
}
