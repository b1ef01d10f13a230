//! A histogram of durations with fixed buckets. An observation is two relaxed atomic additions.
//!
//! `prometheus_client`'s histogram takes a mutex for each observation, and a scrape holds that mutex while it encodes.

use std::ops::AddAssign;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// The buckets' inclusive upper bounds in microseconds. One more bucket has no bound.
const BOUNDS: [u64; 16] = [
    100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000,
    1_000_000, 2_500_000, 5_000_000, 10_000_000,
];
const BUCKETS: usize = BOUNDS.len() + 1;

/// Counts durations in buckets from 100 µs to 10 s.
#[derive(Debug, Default)]
pub struct Histogram {
    counts: [AtomicU64; BUCKETS],
    /// In nanoseconds, 10,000 waiting requests would overflow it in three weeks.
    sum_micros: AtomicU64,
}

/// The counts of a [`Histogram`] at one moment, or the sum of several.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Distribution {
    counts: [u64; BUCKETS],
    sum_micros: u64,
}

impl Histogram {
    /// Counts one duration, truncated to microseconds.
    #[inline]
    pub fn observe(&self, duration: Duration) {
        let micros = u64::try_from(duration.as_micros()).unwrap_or(u64::MAX);
        let bucket = BOUNDS.partition_point(|bound| *bound < micros);
        self.counts[bucket].fetch_add(1, Relaxed);
        self.sum_micros.fetch_add(micros, Relaxed);
    }

    /// The counts so far. A concurrent observation may be in its bucket and not yet in the sum, or the reverse.
    #[must_use]
    pub fn read(&self) -> Distribution {
        Distribution {
            counts: self.counts.each_ref().map(|count| count.load(Relaxed)),
            sum_micros: self.sum_micros.load(Relaxed),
        }
    }
}

impl Distribution {
    /// The number of observations.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.counts.iter().sum()
    }

    /// The sum of all observations.
    #[must_use]
    pub fn sum(&self) -> Duration {
        Duration::from_micros(self.sum_micros)
    }

    /// Each bucket's upper bound in seconds and its own count, which is not cumulative. The last bound is infinite.
    #[must_use]
    pub fn buckets(&self) -> [(f64, u64); BUCKETS] {
        std::array::from_fn(|bucket| {
            let bound = BOUNDS.get(bucket);
            let seconds = bound.map_or(f64::INFINITY, |micros| *micros as f64 / 1e6);
            (seconds, self.counts[bucket])
        })
    }
}

impl AddAssign for Distribution {
    fn add_assign(&mut self, other: Self) {
        for (count, more) in self.counts.iter_mut().zip(other.counts) {
            *count += more;
        }
        self.sum_micros = self.sum_micros.wrapping_add(other.sum_micros);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(micros: &[u64]) -> Distribution {
        let histogram = Histogram::default();
        for micros in micros {
            histogram.observe(Duration::from_micros(*micros));
        }
        histogram.read()
    }

    #[test]
    fn a_bound_belongs_to_its_bucket() {
        let buckets = of(&[0, 100, 101, 10_000_000, 10_000_001]).buckets();
        let used: Vec<_> = buckets.into_iter().filter(|(_, n)| *n > 0).collect();
        let expected = [(0.0001, 2), (0.00025, 1), (10.0, 1), (f64::INFINITY, 1)];
        assert_eq!(used, expected);
    }

    #[test]
    fn distributions_add_up() {
        let mut both = of(&[1, 300]);
        both += of(&[300, 70_000]);
        assert_eq!(both, of(&[1, 300, 300, 70_000]));
        assert_eq!(both.count(), 4);
        assert_eq!(both.sum(), Duration::from_micros(70_601));
    }
}
