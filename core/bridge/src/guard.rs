//! The guard of any recipe as a binding has it, and the completion of its job.

use std::future::Future;

use antidote::Mutex;
use quorate::lock::{Fence, LockGuard};
use quorate::runner::{Job, Outcome, Subject, Turn, Work};
use quorate_types::Error;

use crate::fork::Inherited;
use crate::holding::Holding;

/// A guard on its way to a caller that may still be cancelled. If it is dropped, it does not count as a delivery.
#[derive(Debug)]
pub struct Granted(Work, Option<Job>);

impl Granted {
    /// A guard that the program has acquired itself.
    pub fn new(guard: impl Into<Work>) -> Self {
        Self(guard.into(), None)
    }

    /// Whether its job must not start; see [`Job::is_stale`].
    #[must_use]
    pub fn is_stale(&self) -> bool {
        self.1.as_ref().is_some_and(Job::is_stale)
    }

    /// The guard for the program, and its item, time or partition.
    #[must_use]
    pub fn deliver(self) -> (Guard, Subject) {
        let (guard, subject) = self.0.into_parts();
        let lost = guard.lost();
        let guard = Guard {
            name: guard.name().to_owned(),
            key: guard.key().to_vec(),
            token: guard.token(),
            fence: Inherited::new(guard.fence()),
            job: Inherited::new(Mutex::new(self.1)),
            holding: Holding::new(guard, lost),
        };
        (guard, subject)
    }
}

impl From<Turn> for Granted {
    fn from(turn: Turn) -> Self {
        Self(turn.guard, Some(turn.job))
    }
}

/// A lock, permit, leadership, claim, run, partition, barrier or participation.
#[derive(Debug)]
pub struct Guard {
    /// The recipe's name.
    pub name: String,
    /// The key that stands for this holder.
    pub key: Vec<u8>,
    /// The fencing token.
    pub token: i64,
    /// Its loss, its release and its completion.
    pub holding: Holding<LockGuard>,
    fence: Inherited<Fence>,
    job: Inherited<Mutex<Option<Job>>>,
}

impl Guard {
    /// A guard without an item, a time or a partition.
    pub fn new(guard: impl Into<Work>) -> Self {
        Granted::new(guard).deliver().0
    }

    /// The handle for fenced writes.
    ///
    /// # Errors
    /// `Forked` in a child process.
    pub fn fence(&self) -> Result<&Fence, Error> {
        self.fence.get()
    }

    /// Releases it unfinished; see [`Holding::give_up`].
    ///
    /// # Errors
    /// The same.
    pub fn unlock(
        &self,
    ) -> Result<impl Future<Output = Result<(), Error>> + Send + 'static, Error> {
        self.holding.give_up(LockGuard::unlock)
    }

    /// Ends the guard of a job as its outcome says, and waits for the next one of its lane. `None` ends the lane.
    ///
    /// # Errors
    /// `Forked` in a child process.
    pub fn complete(
        &self,
        outcome: Outcome,
    ) -> Result<impl Future<Output = Result<Option<Granted>, Error>> + Send + use<>, Error> {
        let (job, guard) = (self.job.get()?.lock().take(), self.holding.take()?);
        Ok(Box::pin(async move {
            let Some(job) = job else { return Ok(None) };
            Ok(job.complete(guard.await, outcome).await.map(Granted::from))
        }))
    }
}
