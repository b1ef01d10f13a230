//! The threads on which small reads wait for the disk. They start on demand.
//!
//! A runtime's blocking threads are few, and large reads of cached rows need them.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::thread;

use parking_lot::{Condvar, Mutex, MutexGuard};

/// The most reads that wait for the disk at a time, in the whole process.
const MAX_THREADS: usize = 32;

type Job = Box<dyn FnOnce() + Send>;

struct Pool {
    /// In order of arrival; at most one for each waiting request or watch stream.
    jobs: BTreeMap<u64, Job>,
    last: u64,
    threads: usize,
}

static POOL: Mutex<Pool> = Mutex::new(Pool {
    jobs: BTreeMap::new(),
    last: 0,
    threads: 0,
});
static ARRIVED: Condvar = Condvar::new();

thread_local! {
    static IS_WORKER: Cell<bool> = const { Cell::new(false) };
}

/// Dropping it withdraws a read that has not begun.
pub(crate) struct Queued(u64);

impl Queued {
    fn withdraw(&self) -> Option<Job> {
        POOL.lock().jobs.remove(&self.0)
    }
}

impl Drop for Queued {
    fn drop(&mut self) {
        drop(self.withdraw());
    }
}

/// Whether this thread is one of the pool's.
pub(crate) fn is_worker() -> bool {
    IS_WORKER.get()
}

/// Runs `read` and then `done` in the pool; on this thread if the system refuses a new one.
pub(crate) fn run<R>(
    read: impl FnOnce() -> R + Send + 'static,
    done: impl FnOnce(thread::Result<R>) + Send + 'static,
) -> Queued {
    submit(Box::new(move || done(catch_unwind(AssertUnwindSafe(read)))))
}

fn submit(job: Job) -> Queued {
    let mut pool = POOL.lock();
    pool.last += 1;
    let queued = Queued(pool.last);
    pool.jobs.insert(queued.0, job);
    if ARRIVED.notify_one() || pool.threads == MAX_THREADS {
        return queued;
    }
    let builder = thread::Builder::new().name("cold-read".to_owned());
    if builder.spawn(work).is_ok() {
        pool.threads += 1;
    } else {
        drop(pool);
        if let Some(job) = queued.withdraw() {
            job();
        }
    }
    queued
}

fn work() {
    IS_WORKER.set(true);
    let mut pool = POOL.lock();
    loop {
        match pool.jobs.pop_first() {
            Some((_, job)) => MutexGuard::unlocked(&mut pool, job),
            None => ARRIVED.wait(&mut pool),
        }
    }
}
