//! A histogram of durations with fixed buckets. An observation is two relaxed atomic additions.
//!
//! `prometheus_client`'s histogram takes a mutex for each observation, and a scrape holds that mutex while it encodes.

use std::ops::AddAssign;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// The most buckets that a scale has, with the one that has no bound.
const BUCKETS: usize = 17;

/// A set of buckets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Scale {
    /// From 100 µs to 10 s in steps of 1, 2.5 and 5. From 5 ms on, these are Prometheus' default buckets.
    #[default]
    Decimal,
    /// Doubling from 1 ms to 8.192 s, as in etcd's disk metrics.
    EtcdDisk,
    /// Doubling from 100 µs to 3.2768 s, as in etcd's peer round-trip metric.
    EtcdNetwork,
}

impl Scale {
    /// The buckets' inclusive upper bounds in microseconds. One more bucket has no bound.
    #[inline]
    fn bounds(self) -> &'static [u64] {
        match self {
            Self::Decimal => &[
                100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000,
                500_000, 1_000_000, 2_500_000, 5_000_000, 10_000_000,
            ],
            Self::EtcdDisk => &const { doubling::<14>(1_000) },
            Self::EtcdNetwork => &const { doubling::<16>(100) },
        }
    }
}

const fn doubling<const N: usize>(first: u64) -> [u64; N] {
    let (mut bounds, mut index) = ([first; N], 0);
    while index < N {
        bounds[index] <<= index;
        index += 1;
    }
    bounds
}

/// Counts durations in the buckets of a [`Scale`].
#[derive(Debug, Default)]
pub struct Histogram {
    scale: Scale,
    counts: [AtomicU64; BUCKETS],
    /// In nanoseconds, 10,000 waiting requests would overflow it in three weeks.
    sum_micros: AtomicU64,
}

/// The counts of a [`Histogram`] at one moment, or the sum of several with the same scale.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Distribution {
    scale: Scale,
    counts: [u64; BUCKETS],
    sum_micros: u64,
}

impl Histogram {
    /// An empty histogram.
    #[must_use]
    pub fn new(scale: Scale) -> Self {
        Self {
            scale,
            ..Self::default()
        }
    }

    /// Counts one duration, truncated to microseconds.
    #[inline]
    pub fn observe(&self, duration: Duration) {
        let micros = u64::try_from(duration.as_micros()).unwrap_or(u64::MAX);
        let bucket = self.scale.bounds().partition_point(|bound| *bound < micros);
        self.counts[bucket].fetch_add(1, Relaxed);
        self.sum_micros.fetch_add(micros, Relaxed);
    }

    /// The counts so far. A concurrent observation may be in its bucket and not yet in the sum, or the reverse.
    #[must_use]
    pub fn read(&self) -> Distribution {
        Distribution {
            scale: self.scale,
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
    pub fn buckets(&self) -> Vec<(f64, u64)> {
        let bounds = self.scale.bounds().iter();
        let seconds = bounds.map(|micros| *micros as f64 / 1e6);
        seconds.chain([f64::INFINITY]).zip(self.counts).collect()
    }
}

impl AddAssign for Distribution {
    fn add_assign(&mut self, other: Self) {
        debug_assert_eq!(self.scale, other.scale);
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
    fn the_longest_duration_has_a_bucket_on_every_scale() {
        for (scale, last_bound) in [(Scale::EtcdDisk, 8.192), (Scale::EtcdNetwork, 3.2768)] {
            let histogram = Histogram::new(scale);
            histogram.observe(Duration::MAX);
            let buckets = histogram.read().buckets();
            assert!(buckets.ends_with(&[(last_bound, 0), (f64::INFINITY, 1)]));
        }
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
