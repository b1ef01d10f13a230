//! The loop behind the `run` of a queue, a schedule and partitions: a [`WorkerLoop`] that outlasts its function's errors.
//!
//! A binding starts [`Runner::lanes`] threads or tasks. Each repeats this until `next` returns `None` or fails:
//!
//! | step | on success | on an error of the function |
//! |---|---|---|
//! | [`Runner::next`], then the function | | [`Runner::failed`] |
//! | end the guard | `finish` | `unlock` |
//! | if that fails | [`Runner::unconfirmed`] | nothing |
//!
//! If the runner [is open-ended](Runner::is_open_ended), its one lane only calls `next`, and starts a thread or task for
//! the rest of each turn.

use std::fmt::{self, Display};
use std::ops::Deref;
use std::time::SystemTime;

use futures::StreamExt;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use quorate_types::{Error, ErrorCode};

use crate::fence::Fence;
use crate::lock::LockGuard;
use crate::notice::notice;
use crate::partitions::{Partition, Tenure};
use crate::queue::{Item, UndeliveredClaim};
use crate::schedule::ScheduledRun;
use crate::worker_loop::{Failure, Guard, WorkerLoop};

/// One call of the function, on its way to the program. If it is dropped, it does not count.
#[derive(Debug)]
pub enum Turn {
    /// An item of a queue.
    Claim(UndeliveredClaim),
    /// A time of a schedule.
    Run(ScheduledRun),
    /// An owned partition.
    Partition(Partition),
}

/// The item, time or partition that a turn works on.
#[derive(Debug)]
pub enum Subject {
    /// An item of a queue.
    Item(Item),
    /// A time of a schedule.
    Time(SystemTime),
    /// An owned partition.
    Partition(Tenure),
}

impl Turn {
    /// Delivers the turn. The guard's `finish` completes it.
    pub fn into_parts(self) -> (LockGuard, Subject) {
        match self {
            Self::Claim(claim) => {
                let (guard, item) = claim.into_parts();
                (guard, Subject::Item(item))
            }
            Self::Run(run) => {
                let time = run.scheduled();
                (run.into(), Subject::Time(time))
            }
            Self::Partition(partition) => {
                let tenure = partition.tenure.clone();
                (partition.into(), Subject::Partition(tenure))
            }
        }
    }
}

impl From<UndeliveredClaim> for Turn {
    fn from(claim: UndeliveredClaim) -> Self {
        Self::Claim(claim)
    }
}

impl From<ScheduledRun> for Turn {
    fn from(run: ScheduledRun) -> Self {
        Self::Run(run)
    }
}

impl From<Partition> for Turn {
    fn from(partition: Partition) -> Self {
        Self::Partition(partition)
    }
}

impl Guard for Turn {
    fn fence(&self) -> Fence {
        match self {
            Self::Claim(claim) => Guard::fence(claim),
            Self::Run(run) => Guard::fence(run),
            Self::Partition(partition) => Guard::fence(partition),
        }
    }

    async fn release(self) -> Result<(), Error> {
        self.into_parts().0.unlock().await
    }
}

/// Hands out the turns of one call of `run`. Dropping it stops it.
pub struct Runner<G = Turn> {
    pub(crate) turns: WorkerLoop<G>,
    /// `None` if it is open-ended.
    pub(crate) lanes: Option<usize>,
    /// Whether an error completes the turn for good, so that one from an outage must not count.
    pub(crate) errors_are_final: bool,
}

impl<G: Guard> Runner<G> {
    /// The number of threads or tasks that call [`Runner::next`].
    #[must_use]
    pub fn lanes(&self) -> usize {
        self.lanes.unwrap_or(1)
    }

    /// Whether every turn needs a thread or task of its own, because it lasts until the runner ends it.
    #[must_use]
    pub fn is_open_ended(&self) -> bool {
        self.lanes.is_none()
    }

    /// Starts no more turns. Those in progress keep their guards.
    pub fn stop(&self) {
        self.turns.stop();
    }

    /// Waits for the next turn, through any outage; `None` after a stop.
    ///
    /// # Errors
    /// `Closed`, or an error that a retry cannot cure. It stops the other lanes.
    pub async fn next(&self) -> Result<Option<G>, Error> {
        self.ended(self.turns.next().await)
    }

    /// For the command line: as [`next`](Self::next), but it also fails if its queue's `claim` would.
    ///
    /// # Errors
    /// Those of [`Queue::claim`](crate::queue::Queue::claim).
    pub async fn try_next(&self) -> Result<Option<G>, Error> {
        self.ended(self.turns.next_turn(false).await)
    }

    fn ended(&self, turn: Result<G, Error>) -> Result<Option<G>, Error> {
        match turn {
            Err(error) if error.code() == ErrorCode::Cancelled => Ok(None),
            turn => turn.map(Some).inspect_err(|_| self.stop()),
        }
    }

    /// Logs the function's error, and notes its one-line `summary` for the dead letter or the record of the run.
    pub async fn failed(&self, turn: &Fence, failure: Failure, summary: &str) {
        let (hold, message) = (&turn.hold, failure.message);
        // A worker loses all its partitions at once, and logs that once.
        if self.is_open_ended() && hold.is_lost() && failure.code.is_some() {
            return;
        }
        if self.errors_are_final
            && (self.turns.met_outage(turn, failure.code).await || hold.is_lost())
        {
            notice!("the work under the {hold} was interrupted, and may start again: {message}");
            return;
        }
        turn.set_error(summary);
        notice!("the work under the {hold} failed: {message}");
    }

    /// Logs that a turn's completion has failed.
    pub fn unconfirmed(&self, turn: &Fence, error: &dyn Display) {
        notice!("the work under the {} may be repeated: {error}", turn.hold);
    }

    /// Runs all lanes in this task. `E` does not show its cause, so an outage during the turn counts as that.
    pub(crate) async fn run<T, E: Display>(
        &self,
        deliver: impl Fn(G) -> T,
        work: impl AsyncFn(&T) -> Result<(), E>,
    ) -> Result<(), Error>
    where
        T: Deref<Target = LockGuard> + Into<LockGuard>,
    {
        if !self.is_open_ended() {
            let lanes = (0..self.lanes()).map(|_| self.lane(&deliver, &work));
            return join_all(lanes).await.into_iter().collect();
        }
        let mut running = FuturesUnordered::new();
        let result = loop {
            tokio::select! {
                Some(()) = running.next() => {}
                turn = self.next() => match turn {
                    Ok(Some(turn)) => running.push(self.work_on(deliver(turn), &work)),
                    end => break end.map(drop),
                },
            }
        };
        while running.next().await.is_some() {}
        result
    }

    async fn lane<T, E: Display>(
        &self,
        deliver: &impl Fn(G) -> T,
        work: &impl AsyncFn(&T) -> Result<(), E>,
    ) -> Result<(), Error>
    where
        T: Deref<Target = LockGuard> + Into<LockGuard>,
    {
        while let Some(turn) = self.next().await? {
            self.work_on(deliver(turn), work).await;
        }
        Ok(())
    }

    async fn work_on<T, E: Display>(&self, turn: T, work: &impl AsyncFn(&T) -> Result<(), E>)
    where
        T: Deref<Target = LockGuard> + Into<LockGuard>,
    {
        let fence = turn.fence();
        // A task can close the client beside this future, so it does not own the guard.
        fence.set_worker(None);
        let result = work(&turn).await.map_err(|error| error.to_string());
        let guard: LockGuard = turn.into();
        if let Err(summary) = result {
            let (code, message) = (Some(ErrorCode::LockLost), summary.clone());
            self.failed(&fence, Failure { code, message }, &summary)
                .await;
            // A release that fails goes on in the background.
            let _ = guard.unlock().await;
        } else if let Err(error) = guard.finish(None).await {
            self.unconfirmed(&fence, &error);
        }
    }
}

impl<G> Drop for Runner<G> {
    fn drop(&mut self) {
        self.turns.stopped.cancel();
    }
}

impl<G> fmt::Debug for Runner<G> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        (f.debug_struct("Runner").field("lanes", &self.lanes)).finish_non_exhaustive()
    }
}
