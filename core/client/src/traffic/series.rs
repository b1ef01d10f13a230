//! The counters of one route and subset. A successful call costs one atomic addition.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use antidote::Mutex;
use quorate_balance::Outcome;
use quorate_proto::v1;
use quorate_types::latency::{BUCKETS, bucket};

use super::details::Details;

/// A bucket holds its number of calls in these low bits, and the sum of their latencies above them.
const COUNT_BITS: u32 = 26;
/// The largest latency of one call in its bucket's unit, so that the sum cannot overflow before the count does.
const MAX_UNITS: u64 = (1 << (64 - 2 * COUNT_BITS)) - 1;

/// A bucket's unit is 2^this nanoseconds. It doubles with the buckets' bounds, so a latency is 1,500 to 3,000 units.
fn unit_shift(bucket: usize) -> usize {
    6 + bucket / 8
}

pub(super) struct Series {
    /// Calls that ended with ok, fail or timeout.
    buckets: [AtomicU64; BUCKETS],
    /// Call counts, indexed by [`Outcome::number`]. Successes are not counted here: they are the rest of the histogram.
    outcomes: [AtomicU64; 6],
    /// Failures that were taken before their bucket had them.
    early: AtomicU64,
    pub(super) no_endpoints: AtomicU64,
    pub(super) retries: AtomicU64,
    pub(super) fallbacks: AtomicU64,
    pub(super) refused: AtomicU64,
    pub(super) with_status: AtomicU64,
    pub(super) overdue: AtomicU64,
    pub(super) details: Mutex<Details>,
}

impl Default for Series {
    fn default() -> Self {
        Self {
            buckets: [const { AtomicU64::new(0) }; BUCKETS],
            outcomes: Default::default(),
            early: AtomicU64::new(0),
            no_endpoints: AtomicU64::new(0),
            retries: AtomicU64::new(0),
            fallbacks: AtomicU64::new(0),
            refused: AtomicU64::new(0),
            with_status: AtomicU64::new(0),
            overdue: AtomicU64::new(0),
            details: Mutex::default(),
        }
    }
}

impl Series {
    #[inline]
    pub(super) fn record(&self, outcome: Outcome, latency: Duration) {
        if outcome != Outcome::Ok {
            self.outcomes[usize::from(outcome.number())].fetch_add(1, Ordering::Relaxed);
        }
        if matches!(outcome, Outcome::Ok | Outcome::Fail | Outcome::Timeout) {
            let bucket = bucket(latency);
            let nanos = u64::try_from(latency.as_nanos()).unwrap_or(u64::MAX);
            let units = (nanos >> (unit_shift(bucket) - 1)).div_ceil(2);
            // Release: whoever takes a failure from its bucket also finds it in `outcomes`.
            self.buckets[bucket]
                .fetch_add((units.min(MAX_UNITS) << COUNT_BITS) | 1, Ordering::Release);
        }
    }

    /// Takes the counts since the last call, if there are any. Only one thread may call it at a time.
    pub(super) fn take(&self) -> Option<v1::TrafficCounts> {
        let mut counts = v1::TrafficCounts::default();
        let mut nanos = 0;
        for (bucket, counter) in self.buckets.iter().enumerate() {
            let word = take(counter);
            if word == 0 {
                continue;
            }
            if counts.latency.is_empty() {
                counts.first_bucket = bucket as u32;
            }
            counts
                .latency
                .resize(bucket - counts.first_bucket as usize, 0);
            counts.latency.push(word & ((1 << COUNT_BITS) - 1));
            nanos += u128::from(word >> COUNT_BITS) << unit_shift(bucket);
        }
        counts.latency_sum_us = u64::try_from((nanos + 500) / 1000).unwrap_or(u64::MAX);
        [
            _,
            counts.fail,
            counts.timeout,
            counts.connect_fail,
            counts.overloaded,
            counts.cancelled,
        ] = self.outcomes.each_ref().map(take);
        let timed: u64 = counts.latency.iter().sum();
        let failed = counts.fail + counts.timeout + take(&self.early);
        counts.ok = timed.saturating_sub(failed);
        self.early
            .store(failed.saturating_sub(timed), Ordering::Relaxed);
        counts.no_endpoints = take(&self.no_endpoints);
        counts.retries = take(&self.retries);
        counts.fallbacks = take(&self.fallbacks);
        counts.overdue = take(&self.overdue);
        counts.refused = take(&self.refused);
        counts.with_status = take(&self.with_status);
        std::mem::take(&mut *self.details.lock()).write(&mut counts);
        (counts != v1::TrafficCounts::default()).then_some(counts)
    }
}

/// Resets a counter. Most are zero, and reading those leaves their cache line shared.
fn take(counter: &AtomicU64) -> u64 {
    match counter.load(Ordering::Relaxed) {
        0 => 0,
        _ => counter.swap(0, Ordering::Acquire),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn counts_are_exact_and_the_latency_sum_is_close(
            calls in prop::collection::vec((0..6u8, -13.0..6.7f64), 1..200),
        ) {
            let series = Series::default();
            let (mut outcomes, mut buckets, mut sum) = ([0; 6], [0; BUCKETS], 0.0);
            for (number, exponent) in calls {
                let latency = Duration::from_secs_f64(exponent.exp2());
                series.record(Outcome::from_number(number, None).unwrap(), latency);
                outcomes[usize::from(number)] += 1;
                if number <= Outcome::Timeout.number() {
                    buckets[bucket(latency)] += 1;
                    sum += latency.as_secs_f64() * 1e6;
                }
            }
            let c = series.take().unwrap();
            prop_assert_eq!([c.ok, c.fail, c.timeout, c.connect_fail, c.overloaded, c.cancelled], outcomes);
            let mut dense = [vec![0; c.first_bucket as usize], c.latency].concat();
            dense.resize(BUCKETS, 0);
            prop_assert_eq!(dense, buckets);
            prop_assert!((c.latency_sum_us as f64 - sum).abs() <= 1.0 + sum * 0.0005);
            prop_assert_eq!(series.take(), None);
        }
    }

    #[test]
    fn an_absurd_latency_counts_as_one_call() {
        let series = Series::default();
        series.record(Outcome::Ok, Duration::MAX);
        let counts = series.take().unwrap();
        assert_eq!((counts.ok, counts.first_bucket), (1, BUCKETS as u32 - 1));
    }

    #[test]
    fn failures_that_race_a_report_never_count_as_successes() {
        let series = Series::default();
        let (mut ok, mut fail) = (0, 0);
        std::thread::scope(|threads| {
            let record = || (0..100_000).for_each(|_| series.record(Outcome::Fail, Duration::ZERO));
            threads.spawn(record);
            while fail < 100_000 {
                let counts = series.take().unwrap_or_default();
                (ok, fail) = (ok + counts.ok, fail + counts.fail);
            }
        });
        assert_eq!(ok + series.take().unwrap_or_default().ok, 0);
    }
}
