//! How long the log's syncs take.

use std::collections::VecDeque;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_histogram::{Distribution, Histogram, Scale};

/// How many of the latest durations are kept.
const RECENT: usize = 128;

/// The durations of the `fdatasync` calls on the active segment.
#[derive(Debug)]
pub struct SyncTimes {
    all: Histogram,
    in_etcd_buckets: Histogram,
    /// Only the writer thread and a rare reader take this lock.
    recent: Mutex<VecDeque<Duration>>,
}

impl Default for SyncTimes {
    fn default() -> Self {
        Self {
            all: Histogram::default(),
            in_etcd_buckets: Histogram::new(Scale::EtcdDisk),
            recent: Mutex::default(),
        }
    }
}

impl SyncTimes {
    pub(crate) fn observe(&self, duration: Duration) {
        self.all.observe(duration);
        self.in_etcd_buckets.observe(duration);
        let mut recent = self.recent.lock();
        if recent.len() == RECENT {
            recent.pop_front();
        }
        recent.push_back(duration);
    }

    /// The durations of all syncs since the log was opened.
    #[must_use]
    pub fn all(&self) -> Distribution {
        self.all.read()
    }

    /// The same as [`all`](Self::all), in etcd's buckets.
    #[must_use]
    pub fn in_etcd_buckets(&self) -> Distribution {
        self.in_etcd_buckets.read()
    }

    /// The latest 128 at most, shortest first.
    #[must_use]
    pub fn recent(&self) -> Vec<Duration> {
        let mut recent = Vec::from(self.recent.lock().clone());
        recent.sort_unstable();
        recent
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_latest_are_recent() {
        let times = SyncTimes::default();
        for millis in (0..200).rev() {
            times.observe(Duration::from_millis(millis));
        }
        let latest: Vec<_> = (0..128).map(Duration::from_millis).collect();
        assert_eq!(times.recent(), latest);
        assert_eq!(times.all().count(), 200);
    }
}
