//! One job of a loop: carries out the table of [`crate::engine::job`] when the job ends, or is abandoned.

use std::fmt;
use std::sync::{Arc, Weak};
use std::time::Duration;

use antidote::Mutex;
use quorate_types::printable::printable;
use quorate_types::{Error, ErrorCode};
use tokio::sync::OwnedSemaphorePermit;
use tokio_util::sync::CancellationToken;

use super::{Guard, MAX_ABANDONED, Shared, Turn};
use crate::engine::job::{Action, End, Recipe, Standing, action};
use crate::fence::Fence;
use crate::kv::Txn;
use crate::lock::{LockGuard, WeakGuard};
use crate::notice::notice;

/// The most characters of one line of an error that are logged.
const MAX_LOGGED: usize = 4096;
/// A leader whose job has met a quota campaigns again after this time.
const QUOTA_PAUSE: Duration = Duration::from_secs(1);

/// How a job has ended, as its language sees that.
#[derive(Debug)]
pub enum Outcome {
    /// It has returned, or raised its language's request to exit with 0.
    Returned,
    /// It has raised an error, or panicked.
    Failed(Failure),
    /// The program has cut its `run` short, such as by cancelling its task. That stops the loop.
    Cancelled,
    /// No thread could be started for it.
    NotStarted(Failure),
}

/// An error of the program's function.
#[derive(Debug, Default)]
pub struct Failure {
    /// The code of the SDK's error that has caused it, if any.
    pub code: Option<ErrorCode>,
    /// The text for the dead letter or the record of the run.
    pub summary: String,
    /// The stack trace, for the log; may be empty.
    pub trace: String,
}

/// The summary on one line. The trace is indented, so that a job's text cannot pass for another record of the log.
impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&printable(&self.summary, MAX_LOGGED))?;
        let frames = self.trace.strip_prefix(&self.summary);
        for line in frames
            .unwrap_or(&self.trace)
            .trim_start_matches('\n')
            .lines()
        {
            f.write_str("\n    ")?;
            f.write_str(&printable(&line.replace('\t', "    "), MAX_LOGGED))?;
        }
        Ok(())
    }
}

impl From<String> for Failure {
    fn from(summary: String) -> Self {
        Self {
            summary,
            ..Self::default()
        }
    }
}

/// The place of a job in its loop.
enum Place {
    Lane(OwnedSemaphorePermit),
    /// It counts against [`MAX_ABANDONED`] for as long as this exists.
    Abandoned {
        _count: Option<OwnedSemaphorePermit>,
    },
}

/// A job in progress. Dropping it gives its lane back.
pub struct Job<G = super::Work> {
    shared: Arc<Shared<G>>,
    fence: Fence,
    /// Taken when the job ends.
    place: Arc<Mutex<Option<Place>>>,
    pub(super) abandoned: CancellationToken,
}

impl<G: Guard> Job<G> {
    pub(super) fn start(
        shared: &Arc<Shared<G>>,
        guard: &LockGuard,
        lane: OwnedSemaphorePermit,
    ) -> Self {
        let job = Self {
            shared: shared.clone(),
            fence: guard.fence(),
            place: Arc::new(Mutex::new(Some(Place::Lane(lane)))),
            abandoned: CancellationToken::new(),
        };
        job.fence.set_job();
        let (place, abandoned) = (Arc::downgrade(&job.place), job.abandoned.clone());
        let watchdog = shared.clone().abandon(guard.downgrade(), place, abandoned);
        shared.client.inner.runtime.spawn(watchdog);
        job
    }

    /// Whether the loop was stopped, or the guard lost, since the turn was handed out. A lane that was kept from
    /// running meanwhile, such as by a blocked event loop, drops such a turn.
    #[must_use]
    pub fn is_stale(&self) -> bool {
        self.shared.stopped.is_cancelled() || self.fence.hold.standing() != Standing::Held
    }

    /// Ends the guard as the outcome says, and waits for the lane's next turn. `None` ends the lane.
    ///
    /// `guard` is `None` if the job has completed or released it itself.
    pub async fn complete(self, guard: Option<LockGuard>, outcome: Outcome) -> Option<Turn<G>> {
        let shared = self.shared.clone();
        let is_last = matches!(outcome, Outcome::NotStarted(_));
        self.fence.hold.verdict.lock().continues = !is_last
            && !matches!(outcome, Outcome::Cancelled)
            && !shared.stopped.is_cancelled()
            && !self.abandoned.is_cancelled();
        let lane = self.end(guard, outcome).await?;
        // The next partition needs a lane of its own, whether or not this one waits.
        if is_last || shared.recipe == Recipe::Partitions {
            return None;
        }
        // The loop's end waits for the lane, so it cannot miss an error.
        let guard = shared.or_end(shared.acquire(true).await)?;
        Some(shared.begin(guard, lane))
    }

    /// Returns the job's lane, unless the job was abandoned.
    pub(super) async fn end(
        self,
        guard: Option<LockGuard>,
        outcome: Outcome,
    ) -> Option<OwnedSemaphorePermit> {
        let (shared, fence) = (&self.shared, &self.fence);
        let Some(Place::Lane(lane)) = self.place.lock().take() else {
            return None;
        };
        let (end, failure) = match outcome {
            Outcome::Returned => (End::Succeeded, None),
            Outcome::Cancelled => (End::Cancelled, None),
            Outcome::NotStarted(failure) => (End::NotStarted, Some(failure)),
            Outcome::Failed(failure) => (shared.classify(fence, failure.code).await, Some(failure)),
        };
        let code = failure.as_ref().and_then(|failure| failure.code);
        shared.apply(fence, guard, end, failure).await;
        if end == End::Cancelled || shared.ending.get().is_some() {
            shared.stopped.cancel();
        } else if end == End::Interrupted && code == Some(ErrorCode::ResourceExhausted) {
            let pause = tokio::time::sleep(QUOTA_PAUSE);
            shared.stopped.run_until_cancelled(pause).await;
        }
        Some(lane)
    }
}

impl<G: Guard> Shared<G> {
    fn standing(&self, fence: &Fence) -> Standing {
        match fence.hold.standing() {
            // The stop may not have reached the guard yet.
            Standing::Held if self.recipe == Recipe::Election && self.stopped.is_cancelled() => {
                Standing::Lost
            }
            standing => standing,
        }
    }

    /// Whether an error with this code is the job's own.
    async fn classify(&self, fence: &Fence, code: Option<ErrorCode>) -> End {
        use ErrorCode::{
            FailedPrecondition, LockLost, ResourceExhausted, SessionExpired, Timeout, Unavailable,
        };
        if matches!(code, Some(LockLost | SessionExpired)) {
            // Another guard may only have been the first to go. An empty fenced write reveals a loss or an outage.
            let _ = fence.txn(Txn::new()).await;
        }
        let is_interrupted = match code {
            None => false,
            Some(_) if self.standing(fence) != Standing::Held => true,
            Some(LockLost | SessionExpired | Unavailable | Timeout | FailedPrecondition) => {
                self.client.inner.calls.outages() > fence.hold.earlier_outages
            }
            // Any other loop outlasts the job's failure anyway.
            Some(code) => code == ResourceExhausted && self.recipe == Recipe::Election,
        };
        if is_interrupted {
            End::Interrupted
        } else {
            End::Failed
        }
    }

    async fn apply(
        &self,
        fence: &Fence,
        guard: Option<LockGuard>,
        end: End,
        failure: Option<Failure>,
    ) {
        let (hold, standing) = (&fence.hold, self.standing(fence));
        let action = action(self.recipe, end, standing);
        let mut failure = failure.unwrap_or_default();
        if end == End::Interrupted {
            failure.trace.clear();
        }
        match action {
            Action::Fail if standing == Standing::Overdue => {
                fence.set_error("the job has exceeded its longest hold");
            }
            Action::Fail => fence.set_error(&failure.summary),
            // The loop stops only after the resignation, which must not count as a loss.
            Action::Conclude => _ = self.ending.set(Ok(())),
            Action::Abort => {
                let message = format!("{self}: {failure}");
                self.end(Err(Error::new(ErrorCode::ResourceExhausted, message)));
            }
            Action::Finish | Action::Release => {}
        }
        // These guards end in a loss as a rule, and a worker logs one loss for all its partitions.
        let is_routine = matches!(self.recipe, Recipe::Election | Recipe::Partitions)
            && standing != Standing::Held;
        match (action, end) {
            (_, End::Succeeded | End::Cancelled) | (Action::Conclude | Action::Abort, _) => {}
            (Action::Release, End::Interrupted) if is_routine => {}
            (Action::Release, _) => {
                notice!("the work under the {hold} was interrupted, and may start again: {failure}")
            }
            _ => notice!("the work under the {hold} failed: {failure}"),
        }
        let Some(guard) = guard.filter(LockGuard::is_open) else {
            return;
        };
        if action != Action::Finish {
            // A release that fails goes on in the background.
            let _ = guard.unlock().await;
        } else if let Err(error) = guard.finish(None).await {
            notice!("the work under the {hold} may be repeated: {error}");
        }
    }

    /// Ends the guard of a job that has outlasted one of its limits by a TTL, and gives its lane back.
    async fn abandon(
        self: Arc<Self>,
        guard: WeakGuard,
        place: Weak<Mutex<Option<Place>>>,
        abandoned: CancellationToken,
    ) {
        let fence = guard.fence.clone();
        fence.hold.settled.cancelled().await;
        let Some(cause) = fence.hold.outlasted() else {
            return;
        };
        let guard = guard.take();
        let count = self.abandoned.clone().try_acquire_owned().ok();
        let is_too_many = count.is_none();
        let lane = place.upgrade().and_then(|place| {
            let mut place = place.lock();
            let lane = place.take()?;
            *place = Some(Place::Abandoned { _count: count });
            Some(lane)
        });
        abandoned.cancel();
        if is_too_many && lane.is_some() {
            let message = format!(
                "{self}: more than {MAX_ABANDONED} abandoned jobs still run; restart the process, and give the job's calls timeouts"
            );
            self.end(Err(Error::new(ErrorCode::ResourceExhausted, message)));
        }
        let failure = format!("the job was abandoned: {cause}").into();
        self.apply(&fence, guard, End::Interrupted, Some(failure))
            .await;
        drop(lane);
    }
}

impl<G> fmt::Debug for Job<G> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Job").field(&self.fence).finish()
    }
}
