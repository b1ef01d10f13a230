//! Reads a page from the page cache, or else from the disk.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use quorate_disk::{Cached, DiskFile};

use super::cold;
use crate::read_ahead;

/// A read that takes longer than this, plus a nanosecond for each byte, has probably waited for the disk.
const SLOW: Duration = Duration::from_micros(100);
/// The number of fast reads that outweigh a slow one.
const SLOW_WEIGHT: u32 = 32;
/// A single slow read may just have lost its processor.
const COLD_SCORE: u32 = 4 * SLOW_WEIGHT;
const MAX_SCORE: u32 = 32 * SLOW_WEIGHT;

/// The reader of one file.
pub(crate) struct Pages {
    file: Arc<dyn DiskFile>,
    /// Only where the system does not tell whether a page is cached.
    estimate: Option<Estimate>,
}

impl Pages {
    pub(crate) fn of(file: &Arc<dyn DiskFile>) -> Self {
        Self {
            file: Arc::clone(file),
            estimate: (file.read_cached(0, &mut [0]) == Cached::Unknown).then(Estimate::default),
        }
    }

    pub(crate) fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        let file = self.file.as_ref();
        if let Some(estimate) = &self.estimate {
            if estimate.is_cold() {
                cold::before_blocking();
            }
            read_ahead::on_miss(file, offset);
            let began = Instant::now();
            file.read_at(offset, out)?;
            estimate.observe(began.elapsed(), out.len());
        } else if file.read_cached(offset, out) != Cached::Hit {
            cold::before_blocking();
            read_ahead::on_miss(file, offset);
            file.read_at(offset, out)?;
        }
        read_ahead::on_read(offset, out);
        Ok(())
    }
}

/// Guesses from the latest reads' durations whether the next one will miss the cache.
#[derive(Default)]
struct Estimate(AtomicU32);

impl Estimate {
    fn is_cold(&self) -> bool {
        self.0.load(Ordering::Relaxed) > COLD_SCORE
    }

    /// Threads may overwrite each other's updates, which a guess can bear.
    fn observe(&self, took: Duration, bytes: usize) {
        let score = self.0.load(Ordering::Relaxed);
        if took > SLOW + Duration::from_nanos(bytes as u64) {
            self.0
                .store(MAX_SCORE.min(score + SLOW_WEIGHT), Ordering::Relaxed);
        } else if score > 0 {
            self.0.store(score - 1, Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_counts_as_cold_while_many_reads_are_slow() {
        let estimate = Estimate::default();
        let is_cold_with_one_slow_in = |period: u32| {
            for read in 0..5000 {
                let micros = if read % period == 0 { 900 } else { 5 };
                estimate.observe(Duration::from_micros(micros), 4096);
            }
            estimate.is_cold()
        };
        assert_eq!(
            [100, 10, 100].map(is_cold_with_one_slow_in),
            [false, true, false]
        );
    }
}
