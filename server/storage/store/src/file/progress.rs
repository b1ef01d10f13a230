//! Logs the progress of a pass over the file at a start.

use std::time::{Duration, Instant};

const INTERVAL: Duration = Duration::from_secs(5);

/// Silent for a pass that ends within [`INTERVAL`].
pub(crate) struct Progress {
    pass: &'static str,
    bytes: u64,
    file_bytes: u64,
    logged: Instant,
}

impl Progress {
    /// A pass reads at most `file_bytes`.
    pub(crate) fn new(pass: &'static str, file_bytes: u64) -> Self {
        Self {
            pass,
            bytes: 0,
            file_bytes,
            logged: Instant::now(),
        }
    }

    pub(crate) fn add(&mut self, bytes: usize) {
        let before = self.bytes >> 20;
        self.bytes += bytes as u64;
        let read_mib = self.bytes >> 20;
        if read_mib > before && self.logged.elapsed() >= INTERVAL {
            self.logged = Instant::now();
            tracing::info!(read_mib, file_mib = self.file_bytes >> 20, "{}", self.pass);
        }
    }
}
