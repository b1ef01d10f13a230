//! Keeps an output that stalls, such as a full pipe, from stopping the threads that log.
//!
//! Each output has a thread. While it keeps up, the caller waits for its line, so that a crash loses none and an audit
//! record precedes its response. tracing-appender's queue never waits, and bounds lines instead of bytes.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex, MutexGuard};

/// Maximum size of an output's queue. Further lines are dropped.
const MAX_QUEUED_BYTES: u64 = 4 << 20;
/// Callers wait for an output for at most this part of each [`PERIOD`].
pub(crate) const MAX_WAIT: Duration = Duration::from_millis(100);
const PERIOD: Duration = Duration::from_secs(1);

/// The lines that this process has dropped, once for each output.
pub(crate) static DROPPED: AtomicU64 = AtomicU64::new(0);

#[derive(Default)]
pub(crate) struct Queue {
    state: Mutex<State>,
    has_lines: Condvar,
    has_written: Condvar,
}

#[derive(Default)]
struct State {
    lines: Vec<Vec<u8>>,
    /// Totals in bytes.
    queued: u64,
    written: u64,
    /// The lines dropped since the last warning.
    dropped: u64,
    /// A wait has timed out, and the output has not caught up since.
    is_behind: bool,
    period_end: Option<Instant>,
    waited: Duration,
}

impl Queue {
    pub(crate) fn start(
        mut write: impl FnMut(&[u8]) -> io::Result<()> + Send + 'static,
    ) -> io::Result<Arc<Self>> {
        let queue = Arc::new(Self::default());
        let (own, thread) = (Arc::clone(&queue), std::thread::Builder::new());
        thread
            .name("log-output".to_owned())
            .spawn(move || own.run(&mut write))?;
        Ok(queue)
    }

    pub(crate) fn push(&self, line: &[u8]) {
        let (mut state, now) = (self.state.lock(), Instant::now());
        if state.queued - state.written >= MAX_QUEUED_BYTES {
            state.dropped += 1;
            DROPPED.fetch_add(1, Ordering::Relaxed);
            return;
        }
        state.lines.push(line.to_vec());
        state.queued += line.len() as u64;
        self.has_lines.notify_one();
        if state.period_end.is_none_or(|end| end <= now) {
            (state.period_end, state.waited) = (Some(now + PERIOD), Duration::ZERO);
        }
        if !state.is_behind {
            let left = MAX_WAIT.saturating_sub(state.waited);
            state.is_behind = !self.wait(&mut state, left);
            state.waited += now.elapsed();
        }
    }

    /// Waits for at most a second until the queued lines are written.
    pub(crate) fn flush(&self) {
        self.wait(&mut self.state.lock(), PERIOD);
    }

    fn wait(&self, state: &mut MutexGuard<'_, State>, timeout: Duration) -> bool {
        let end = state.queued;
        self.has_written
            .wait_while_for(state, |state| state.written < end, timeout);
        state.written >= end
    }

    fn run(&self, write: &mut dyn FnMut(&[u8]) -> io::Result<()>) {
        let mut state = self.state.lock();
        loop {
            state.is_behind &= !state.lines.is_empty();
            self.has_lines
                .wait_while(&mut state, |state| state.lines.is_empty());
            for line in std::mem::take(&mut state.lines) {
                if MutexGuard::unlocked(&mut state, || write(&line)).is_err() {
                    DROPPED.fetch_add(1, Ordering::Relaxed);
                }
                state.written += line.len() as u64;
                self.has_written.notify_all();
            }
            if state.dropped > 0 && state.queued - state.written < MAX_QUEUED_BYTES / 2 {
                let lines = std::mem::take(&mut state.dropped);
                MutexGuard::unlocked(&mut state, || {
                    tracing::warn!(
                        lines,
                        "log lines were dropped, because their output had stalled"
                    );
                });
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stalled_output_gets_the_first_lines_later_and_the_rest_are_counted() {
        let (output, reader) = std::sync::mpsc::sync_channel(0);
        let queue =
            Queue::start(move |line| output.send(line[0]).map_err(io::Error::other)).unwrap();
        for number in 0..7 {
            queue.push(&vec![number; MAX_QUEUED_BYTES as usize / 4]);
        }
        assert_eq!(DROPPED.load(Ordering::Relaxed), 3);
        assert_eq!(Vec::from_iter(reader.iter().take(4)), [0, 1, 2, 3]);
        queue.push(&[7]);
        assert_eq!(reader.recv(), Ok(7));
    }
}
