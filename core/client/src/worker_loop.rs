//! The loop behind every `run` that repeats: it acquires a guard for each turn, and judges the turn's outcome.
//!
//! A *lane* is a thread or task that calls [`WorkerLoop::next`], runs the program's function, calls
//! [`WorkerLoop::continues`], and releases the guard. Several lanes give concurrent turns. [`WorkerLoop::run`] is one.

use std::fmt::{self, Display};
use std::sync::Arc;

use futures::future::BoxFuture;
use quorate_types::{Error, ErrorCode};
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

use crate::Client;
use crate::engine::backoff::Backoff;
use crate::engine::hold::State;
use crate::fence::Fence;
use crate::holding::HoldLimits;
use crate::kv::Txn;
use crate::notice::notice;
use crate::waiting::{may_pass, pause};

/// The guard of a turn.
pub trait Guard: Send + 'static {
    /// The guard's fence.
    fn fence(&self) -> Fence;

    /// Releases the guard.
    fn release(self) -> impl Future<Output = Result<(), Error>> + Send;
}

/// An error of the program's function.
#[derive(Debug)]
pub struct Failure {
    /// The code of the SDK's error that has caused it, if any.
    pub code: Option<ErrorCode>,
    /// The error's text, for the log.
    pub message: String,
}

type Acquire<G> = Box<dyn Fn() -> BoxFuture<'static, Result<G, Error>> + Send + Sync>;

/// Hands out scoped guards, one for each turn.
pub struct WorkerLoop<G> {
    client: Client,
    acquire: Acquire<G>,
    /// A turn has a permit until its guard is released, so work that outlives its function delays the next turn.
    turns: Arc<Semaphore>,
    pub(crate) stopped: CancellationToken,
}

impl<G: Guard> WorkerLoop<G> {
    /// `acquire` waits for a guard with these `limits`. Stopping them stops the loop, and signals the loss to its turns.
    pub fn new<F>(
        client: &Client,
        concurrency: usize,
        limits: &HoldLimits,
        acquire: impl Fn() -> F + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output = Result<G, Error>> + Send + 'static,
    {
        Self::until(client, concurrency, &limits.stopped, acquire)
    }

    /// A loop that also stops with `stop`.
    pub(crate) fn until<F>(
        client: &Client,
        concurrency: usize,
        stop: &CancellationToken,
        acquire: impl Fn() -> F + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output = Result<G, Error>> + Send + 'static,
    {
        Self {
            client: client.clone(),
            acquire: Box::new(move || Box::pin(acquire())),
            turns: Arc::new(Semaphore::new(concurrency)),
            stopped: stop.child_token(),
        }
    }

    /// Starts no more turns. Those in progress keep their guards.
    pub fn stop(&self) {
        self.stopped.cancel();
    }

    /// Waits for the guard of the next turn, through any outage.
    ///
    /// # Errors
    /// `Cancelled` after a stop; `Closed`; any error of the acquisition that a retry cannot cure.
    pub async fn next(&self) -> Result<G, Error> {
        self.next_turn(true).await
    }

    pub(crate) async fn next_turn(&self, retries: bool) -> Result<G, Error> {
        let (inner, mut backoff) = (&self.client.inner, Backoff::default());
        let next = async {
            let permit = self.turns.clone().acquire_owned();
            let permit = inner.closing.run_until_cancelled(permit).await;
            let guard = loop {
                match (self.acquire)().await {
                    Err(error) if retries && may_pass(inner, &error) => {
                        pause(inner, &mut backoff).await
                    }
                    result => break result?,
                }
            };
            let fence = guard.fence();
            fence.set_scoped();
            inner.runtime.spawn(async move {
                fence.hold.until(State::has_ended).await;
                drop(permit);
            });
            Ok(guard)
        };
        let stopped = || Err(Error::new(ErrorCode::Cancelled, "the run was cancelled"));
        self.stopped
            .run_until_cancelled(next)
            .await
            .unwrap_or_else(stopped)
    }

    /// Whether only the turn has ended. If not, the function's result or failure is that of the loop.
    pub async fn continues(&self, turn: &Fence, failure: Option<Failure>) -> bool {
        let hold = &turn.hold;
        let is_interrupted = || hold.is_lost() || self.stopped.is_cancelled();
        let Some(Failure { code, message }) = failure else {
            return is_interrupted();
        };
        let is_outage = self.met_outage(turn, code).await;
        if is_interrupted() {
            if code.is_none() {
                notice!("the work under the {hold} failed while it was being stopped: {message}");
            }
            return true;
        }
        if is_outage {
            notice!("the work under the {hold} met an outage, and starts again: {message}");
        }
        is_outage
    }

    /// Whether an outage has caused a turn's error with this code. It also finds out whether the turn is lost.
    pub(crate) async fn met_outage(&self, turn: &Fence, code: Option<ErrorCode>) -> bool {
        let is_loss = matches!(code, Some(ErrorCode::LockLost | ErrorCode::SessionExpired));
        if is_loss {
            // Another guard may only have been the first to go. An empty fenced write reveals a loss or an outage.
            let _ = turn.txn(Txn::new()).await;
        }
        (is_loss || matches!(code, Some(ErrorCode::Unavailable | ErrorCode::Timeout)))
            && self.client.inner.calls.outages() > turn.hold.earlier_outages
    }

    /// Calls `work` for turn after turn. `E` does not show its cause, so an outage during the turn counts as that.
    ///
    /// # Errors
    /// The function's, or those of [`WorkerLoop::next`].
    pub async fn run<T, E: From<Error> + Display>(
        &self,
        mut work: impl AsyncFnMut(&G) -> Result<T, E>,
    ) -> Result<T, E> {
        loop {
            let guard = self.next().await?;
            // A task can close the client beside this future, so it does not own the guard.
            guard.fence().set_worker(None);
            let result = work(&guard).await;
            let failure = result.as_ref().err().map(|error| Failure {
                code: Some(ErrorCode::LockLost),
                message: error.to_string(),
            });
            let continues = self.continues(&guard.fence(), failure).await;
            // A release that fails goes on in the background.
            let _ = guard.release().await;
            if !continues {
                return result;
            }
        }
    }
}

impl<G> fmt::Debug for WorkerLoop<G> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WorkerLoop").finish_non_exhaustive()
    }
}
