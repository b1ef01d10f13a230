//! Latencies in milliseconds, and the limits that derive from them.

use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// A limit that grows with the usual latency. The margin covers the jitter of calls that take about a millisecond.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limit {
    factor: f32,
    margin: f32,
}

/// A call above this limit is slow. With exponential latencies one in 20 is, and so four in a row almost never are.
pub(crate) const SLOW: Limit = Limit {
    factor: 3.0,
    margin: 5.0,
};
/// The limit that a faster minority sets. It may be a canary that responds to everything with 404.
pub(crate) const FAR_BEHIND: Limit = Limit {
    factor: 6.0,
    margin: 150.0,
};
/// A caller who cancels later than this has timed out. The margin allows for a pause of the caller's own process.
pub(crate) const OVERDUE: Limit = Limit {
    factor: 2.0,
    margin: 25.0,
};

/// A new endpoint whose mean is within this limit has warmed up.
pub(crate) const WARM: Limit = Limit {
    factor: 1.5,
    margin: 1.0,
};

/// The service's lowest latency may rise to this with each response, so that it forgets an endpoint that has left or slowed down.
pub(crate) const CREEP: Limit = Limit {
    factor: 1.02,
    margin: 0.01,
};

impl Limit {
    #[inline]
    pub(crate) fn above(self, usual: f32) -> f32 {
        self.factor * usual + self.margin
    }
}

#[inline]
pub(crate) fn millis(duration: Duration) -> f32 {
    duration.as_secs_f32() * 1000.0
}

#[derive(Debug, Default)]
pub(crate) struct AtomicF32(AtomicU32);

impl AtomicF32 {
    pub(crate) fn new(value: f32) -> Self {
        Self(value.to_bits().into())
    }

    #[inline]
    pub(crate) fn get(&self) -> f32 {
        f32::from_bits(self.0.load(Relaxed))
    }

    #[inline]
    pub(crate) fn set(&self, value: f32) {
        self.0.store(value.to_bits(), Relaxed);
    }
}
