//! The thread that writes the store to disk, so that applying never waits for it: one job at a time, from the applier.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, mpsc};
use std::thread::{self, JoinHandle};

use quorate_store::{AppliedMark, Store};

use super::queue::ApplyQueue;
use crate::fault::Fault;
use crate::log::LogStore;

/// The memtable size at which it is written before its checkpoint. Usually the checkpoint comes first: after a commit
/// without sync, and until the next with one, redb locks all 131 parts of its write buffer for each page that misses its cache.
pub(super) const FLUSH_BYTES: usize = 12 << 20;

/// The last entry that a job made durable, if it was a checkpoint.
type JobResult = Result<Option<AppliedMark>, Fault>;

/// Work on the store's file. Every job begins with a compaction step, so that a steady load cannot starve compaction.
#[derive(Clone, Copy)]
pub(super) enum Job {
    /// Writes a full memtable, without sync unless compaction needs one.
    Flush,
    /// Makes everything durable that is applied.
    Checkpoint,
}

impl Job {
    /// Blocks for the disk.
    pub(super) fn run(self, store: &Store, log: &LogStore) -> JobResult {
        store.compaction_step()?;
        let checkpoint =
            || store.checkpoint_after(|mark| log.wait_flushed(mark.index).map_err(Fault::Log));
        match self {
            // It is not announced: a restored store may not have applied an entry yet.
            Self::Flush if store.compaction_needs_checkpoint() => checkpoint().map(|_| None),
            Self::Flush => Ok(store.flush(FLUSH_BYTES).map(|()| None)?),
            Self::Checkpoint => checkpoint().map(Some),
        }
    }
}

/// The thread's handle. Dropping it waits for the job in flight.
pub(super) struct Flusher {
    jobs: Option<mpsc::Sender<Job>>,
    results: mpsc::Receiver<JobResult>,
    is_busy: bool,
    thread: Option<JoinHandle<()>>,
}

impl Flusher {
    /// Starts the thread. It wakes `queue` after each job.
    pub(super) fn start(store: Store, log: LogStore, queue: Arc<ApplyQueue>) -> io::Result<Self> {
        let (jobs, submitted) = mpsc::channel::<Job>();
        let (finished, results) = mpsc::channel();
        let work = move || {
            for job in submitted {
                let result = catch_unwind(AssertUnwindSafe(|| job.run(&store, &log)));
                let panicked = |_| Err(Fault::Consensus("the flush thread panicked".to_owned()));
                // The receiver outlives this thread.
                let _ = finished.send(result.unwrap_or_else(panicked));
                queue.wake();
            }
        };
        let thread = thread::Builder::new().name("quorate-flush".to_owned());
        Ok(Self {
            jobs: Some(jobs),
            results,
            is_busy: false,
            thread: Some(thread.spawn(work)?),
        })
    }

    /// Whether a job was submitted and its result not collected yet.
    pub(super) fn is_busy(&self) -> bool {
        self.is_busy
    }

    pub(super) fn submit(&mut self, job: Job) {
        self.is_busy = self
            .jobs
            .as_ref()
            .is_some_and(|jobs| jobs.send(job).is_ok());
    }

    /// The result of the job in flight, if it has finished; with `wait`, blocks until it has.
    pub(super) fn collect(&mut self, wait: bool) -> JobResult {
        let result = if wait && self.is_busy {
            self.results.recv().ok()
        } else {
            self.results.try_recv().ok()
        };
        self.is_busy &= result.is_none();
        result.unwrap_or(Ok(None))
    }
}

impl Drop for Flusher {
    fn drop(&mut self) {
        self.jobs = None;
        if let Some(thread) = self.thread.take() {
            // Its panics are caught.
            let _ = thread.join();
        }
    }
}
