//! The buckets of the latency histograms that clients report.
//!
//! They are those of OpenTelemetry's exponential histogram of seconds at scale 3: eight buckets per doubling, so a
//! bucket's midpoint is within 4.4 % of every value in it. The scale is fixed, so histograms merge by addition.

use std::time::Duration;

/// The number of buckets. The first ends at 103 µs, and the last begins at 108 s and has no upper bound.
pub const BUCKETS: usize = 162;

/// The bucket whose upper bound is one second.
const ONE_SECOND: i64 = 106;

/// 2^(i/8): the bounds within one doubling.
const STEPS: [f64; 8] = [
    1.0,
    1.090_507_732_665_257_7,
    1.189_207_115_002_721,
    1.296_839_554_651_009_6,
    std::f64::consts::SQRT_2,
    1.542_210_825_407_940_7,
    1.681_792_830_507_429,
    1.834_008_086_409_342_4,
];

/// The bucket of a latency, below [`BUCKETS`]. A bucket includes its upper bound.
#[inline]
#[must_use]
pub fn bucket(latency: Duration) -> usize {
    let bits = latency.as_secs_f64().to_bits();
    let exponent = (bits >> 52) as i64 - 1023;
    let mantissa = f64::from_bits(bits & ((1 << 52) - 1) | 1f64.to_bits());
    let step = STEPS.iter().filter(|step| **step < mantissa).count() as i64;
    (ONE_SECOND + 8 * exponent + step).clamp(0, BUCKETS as i64 - 1) as usize
}

/// A bucket's upper bound in seconds. The last bucket also holds everything above its bound.
#[must_use]
pub fn upper_bound(bucket: usize) -> f64 {
    ((bucket as f64 - ONE_SECOND as f64) / 8.0).exp2()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn the_buckets_never_change() {
        let buckets = [0, 102, 103, 1_000, 1_000_000, 1_000_001, u64::MAX]
            .map(|micros| bucket(Duration::from_micros(micros)));
        assert_eq!(buckets, [0, 0, 1, 27, 106, 107, 161]);
    }

    proptest! {
        #[test]
        fn a_latency_is_within_the_bounds_of_its_bucket(exponent in -13.0..6.7f64) {
            let latency = Duration::from_secs_f64(exponent.exp2());
            let (bucket, seconds) = (bucket(latency), latency.as_secs_f64());
            prop_assert!(upper_bound(bucket - 1) < seconds && seconds <= upper_bound(bucket));
        }
    }
}
