//! An endpoint's latest calls, for as long as all were slow.

use crate::waiting::IN_A_ROW;

/// The latency that stands for a timeout, in milliseconds.
pub(crate) const TIMED_OUT: f32 = u16::MAX as f32;

/// Up to `IN_A_ROW` latencies in 16 bits each, with the latest lowest. It fits into one atomic.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SlowRow(pub(crate) u64);

impl SlowRow {
    /// Adds a slow call's latency, or a timeout.
    pub(crate) fn with(self, latency: Option<f32>) -> Self {
        let latency = latency.map_or(TIMED_OUT, |latency| latency.min(TIMED_OUT - 1.0));
        Self(self.0 << u16::BITS | latency as u64)
    }

    fn latencies(self) -> impl Iterator<Item = u16> {
        (0..u32::from(IN_A_ROW)).map(move |place| (self.0 >> (place * u16::BITS)) as u16)
    }

    #[inline]
    pub(crate) fn is_empty(self) -> bool {
        self.0 == 0
    }

    pub(crate) fn len(self) -> usize {
        self.latencies().filter(|latency| *latency > 0).count()
    }

    pub(crate) fn is_full(self) -> bool {
        self.lowest() > 0.0
    }

    /// Whether it is full of timeouts.
    pub(crate) fn is_hung(self) -> bool {
        self.0 == u64::MAX
    }

    pub(crate) fn latest(self) -> f32 {
        f32::from(self.0 as u16)
    }

    /// 0 unless it is full.
    pub(crate) fn lowest(self) -> f32 {
        f32::from(self.latencies().min().unwrap_or(0))
    }
}
