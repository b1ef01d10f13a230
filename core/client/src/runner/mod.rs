//! The loop behind the `run` of an election, a queue, a schedule and a group of partitions.
//!
//! A *lane* is a thread or task that works on one job at a time. A binding does this, and decides nothing:
//!
//! ```text
//! while let Some(turn) = runner.next().await? {      // a lane is free, and has a job
//!     spawn(loop { turn = turn.job.complete(guard, call(turn)).await? })
//! }
//! ```
//!
//! [`Runner::next`] returns `None` or fails only when no job is left but abandoned ones.

mod job;
mod tasks;
mod work;

use std::fmt;
use std::sync::{Arc, OnceLock};

use antidote::Mutex;
use futures::future::BoxFuture;
use quorate_types::{Backoff, Error, ErrorCode};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_util::sync::CancellationToken;

pub use self::job::{Failure, Job, Outcome};
pub use self::tasks::panic_message;
pub use self::work::{Subject, Work};
use crate::Client;
pub(crate) use crate::engine::job::Recipe;
use crate::error::is_outage;
use crate::holding::HoldLimits;
use crate::lock::LockGuard;
use crate::notice::notice;
use crate::waiting::{may_pass, pause};
use quorate_types::recipe::state_prefix;

/// A loop fails when more of its jobs than this run on after they were abandoned.
pub const MAX_ABANDONED: usize = 16;

/// The guard of a turn.
pub trait Guard: AsRef<LockGuard> + Send + 'static {}

impl<G: AsRef<LockGuard> + Send + 'static> Guard for G {}

/// One call of the program's function. If it is dropped, it does not count.
#[derive(Debug)]
pub struct Turn<G = Work> {
    /// The guard, with the subject of the work.
    pub guard: G,
    /// Keeps the lane until the job is completed.
    pub job: Job<G>,
}

/// The options of a loop.
pub(crate) struct Plan<'a> {
    pub(crate) client: &'a Client,
    pub(crate) recipe: Recipe,
    pub(crate) name: &'a str,
    pub(crate) lanes: u32,
    pub(crate) limits: &'a HoldLimits,
    /// The loop's own token, which its end cancels.
    pub(crate) stopped: CancellationToken,
}

/// The state that the lanes of one `run` share.
struct Shared<G> {
    client: Client,
    recipe: Recipe,
    name: String,
    acquire: Box<dyn Fn() -> BoxFuture<'static, Result<G, Error>> + Send + Sync>,
    free_lanes: Arc<Semaphore>,
    /// An abandoned job has one of these permits instead of its lane's.
    abandoned: Arc<Semaphore>,
    stopped: CancellationToken,
    /// Unset after a stop.
    ending: OnceLock<Result<(), Error>>,
    /// The code of the refusal that the loop is waiting out, once that is logged.
    obstacle: Mutex<Option<ErrorCode>>,
}

/// Hands out the turns of one call of `run`. Dropping it stops it.
pub struct Runner<G = Work> {
    shared: Arc<Shared<G>>,
    lanes: u32,
    is_serial: bool,
    /// Gives back the guards that were acquired for no job.
    settling: Mutex<Option<BoxFuture<'static, ()>>>,
}

impl<G: Guard> Runner<G> {
    /// `acquire` waits for the guard of one turn. Its error `Cancelled` counts as a stop.
    pub(crate) fn new<F>(plan: Plan<'_>, acquire: impl Fn() -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<G, Error>> + Send + 'static,
    {
        let shared = Shared {
            client: plan.client.clone(),
            recipe: plan.recipe,
            name: plan.name.to_owned(),
            acquire: Box::new(move || Box::pin(acquire())),
            free_lanes: Arc::new(Semaphore::new(plan.lanes as usize)),
            abandoned: Arc::new(Semaphore::new(MAX_ABANDONED)),
            stopped: plan.stopped,
            ending: OnceLock::new(),
            obstacle: Mutex::default(),
        };
        Self {
            shared: Arc::new(shared),
            lanes: plan.lanes,
            is_serial: plan.lanes == 1 && plan.limits.max_hold.is_none(),
            settling: Mutex::default(),
        }
    }

    pub(crate) fn settled_by(self, settling: BoxFuture<'static, ()>) -> Self {
        *self.settling.lock() = Some(settling);
        self
    }

    /// Ends a loop that has no jobs left, as [`next`](Self::next) does before it returns `None`.
    pub async fn settle(&self) {
        self.stop();
        let settling = self.settling.lock().take();
        futures::future::OptionFuture::from(settling).await;
    }

    /// The most jobs at a time.
    #[must_use]
    pub fn lanes(&self) -> usize {
        self.lanes as usize
    }

    /// Whether the caller of `run` can be its only lane: there is one job at a time, and no longest hold.
    #[must_use]
    pub fn is_serial(&self) -> bool {
        self.is_serial
    }

    /// Starts no more jobs. Those in progress keep their guards; a leader sees a loss, since its job has no other end.
    pub fn stop(&self) {
        self.shared.stopped.cancel();
    }

    /// Waits for a free lane and its first turn, through any outage. `None` after a stop, or when a leader's job has
    /// concluded the loop.
    ///
    /// # Errors
    /// `Closed`; an error of the settings or the rights; `ResourceExhausted` if abandoned jobs pile up. An election that
    /// was stopped has no result, so it fails with `Cancelled`.
    pub async fn next(&self) -> Result<Option<Turn<G>>, Error> {
        let shared = &self.shared;
        if let Some(turn) = shared.or_end(self.acquire(true).await) {
            return Ok(Some(turn));
        }
        drop(shared.free_lanes.acquire_many(self.lanes).await);
        self.settle().await;
        match shared.ending.get() {
            None if shared.recipe == Recipe::Election => Err(shared.cancelled()),
            ending => ending.cloned().transpose().map(|_| None),
        }
    }

    /// For the command line: as [`next`](Self::next), but it waits for no job, and fails if its queue's `claim` would
    /// for an outage. After `None`, a later call may get a turn.
    ///
    /// # Errors
    /// Those of [`Queue::claim`](crate::queue::Queue::claim).
    pub async fn try_next(&self) -> Result<Option<Turn<G>>, Error> {
        match self.acquire(false).await {
            Err(error) if error.code() == ErrorCode::Cancelled => Ok(None),
            turn => turn.map(Some),
        }
    }

    async fn acquire(&self, outlasts_outage: bool) -> Result<Turn<G>, Error> {
        let shared = &self.shared;
        let lane = shared.free_lanes.clone().acquire_owned();
        let Some(Ok(lane)) = shared.stopped.run_until_cancelled(lane).await else {
            return Err(shared.cancelled());
        };
        Ok(shared.begin(shared.acquire(outlasts_outage).await?, lane))
    }
}

impl<G: Guard> Shared<G> {
    async fn acquire(&self, outlasts_outage: bool) -> Result<G, Error> {
        let (inner, mut backoff) = (&self.client.inner, Backoff::default());
        let guard = loop {
            let attempt = self.stopped.run_until_cancelled((self.acquire)());
            let error = match attempt.await.ok_or_else(|| self.cancelled())? {
                Ok(guard) => break guard,
                Err(error) => error,
            };
            if !may_pass(inner, &error) || (is_outage(&error) && !outlasts_outage) {
                return Err(self.explain(error));
            }
            if !is_outage(&error)
                && self.obstacle.lock().replace(error.code()) != Some(error.code())
            {
                notice!("{self}: retrying: {error}");
            }
            let pause = pause(inner, &mut backoff);
            self.stopped.run_until_cancelled(pause).await;
        };
        self.obstacle.lock().take();
        Ok(guard)
    }

    fn begin(self: &Arc<Self>, guard: G, lane: OwnedSemaphorePermit) -> Turn<G> {
        let job = Job::start(self, guard.as_ref(), lane);
        Turn { guard, job }
    }
}

impl<G> Shared<G> {
    /// Ends the loop after a failed acquisition.
    fn or_end<T>(&self, result: Result<T, Error>) -> Option<T> {
        let end = |error: Error| match error.code() {
            ErrorCode::Cancelled => self.stopped.cancel(),
            _ => self.end(Err(error)),
        };
        result.map_err(end).ok()
    }

    /// The first end counts, and a stop is one.
    fn end(&self, ending: Result<(), Error>) {
        if !self.stopped.is_cancelled() {
            let _ = self.ending.set(ending);
        }
        self.stopped.cancel();
    }

    fn cancelled(&self) -> Error {
        Error::new(ErrorCode::Cancelled, format!("{self} was cancelled"))
    }

    /// Adds the recipe and its rights to a denial, since etcd's API names neither.
    fn explain(&self, error: Error) -> Error {
        if error.code() != ErrorCode::PermissionDenied {
            return error;
        }
        let (name, own) = (&self.name, format!("{}/", self.name));
        let prefixes = match self.recipe {
            Recipe::Election => format!("{own:?}"),
            Recipe::Queue => format!("{own:?} and {:?}", state_prefix("queue", name)),
            Recipe::Schedule => format!("{:?}", state_prefix("once", name)),
            Recipe::Partitions => format!("{:?}", state_prefix("partitions", name)),
        };
        let message =
            format!("{self} needs the right readwrite on the keys under {prefixes}: {error}");
        Error::new(error.code(), message)
    }
}

impl<G> fmt::Display for Shared<G> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = match self.recipe {
            Recipe::Election => "election",
            Recipe::Queue => "queue",
            Recipe::Schedule => "job",
            Recipe::Partitions => "partition group",
        };
        write!(f, "{kind} {:?}", self.name)
    }
}

impl<G> Drop for Runner<G> {
    fn drop(&mut self) {
        self.shared.stopped.cancel();
    }
}

impl<G> fmt::Debug for Runner<G> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Runner({})", self.shared)
    }
}
