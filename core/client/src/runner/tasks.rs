//! The `run` of the Rust SDK, whose lanes are futures in the caller's task. An abandoned job's future is dropped.

use std::any::Any;
use std::fmt::Display;
use std::ops::Deref;
use std::panic::AssertUnwindSafe;

use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use quorate_types::{Error, ErrorCode};

use super::{Failure, Guard, Outcome, Runner, Turn};
use crate::election::Leadership;
use crate::lock::LockGuard;
use crate::trace;

/// `E` does not show its cause, so an outage during the job counts as that.
fn outcome<T, E: Display>(result: &Result<T, E>) -> Outcome {
    result.as_ref().err().map_or(Outcome::Returned, |error| {
        Outcome::Failed(Failure {
            code: Some(ErrorCode::LockLost),
            ..error.to_string().into()
        })
    })
}

/// The message of a panic.
#[must_use]
pub fn panic_message(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().copied();
    let text = text.or_else(|| panic.downcast_ref().map(String::as_str));
    format!("panic: {}", text.unwrap_or("unknown cause"))
}

impl<G: Guard> Runner<G> {
    /// Each job runs in the trace that `traceparent` names for its guard.
    pub(crate) async fn run<T, E: Display>(
        &self,
        deliver: impl Fn(G) -> T,
        traceparent: fn(&T) -> Option<String>,
        work: impl AsyncFn(&T) -> Result<(), E>,
    ) -> Result<(), Error>
    where
        T: Deref<Target = LockGuard> + Into<LockGuard>,
    {
        let (mut lanes, mut next) = (FuturesUnordered::new(), Box::pin(self.next()));
        loop {
            tokio::select! {
                Some(()) = lanes.next() => {}
                turn = &mut next => {
                    let Some(turn) = turn? else { return Ok(()) };
                    lanes.push(Box::pin(Self::lane(turn, &deliver, traceparent, &work)));
                    next.set(self.next());
                }
            }
        }
    }

    async fn lane<T, E: Display>(
        first: Turn<G>,
        deliver: &impl Fn(G) -> T,
        traceparent: fn(&T) -> Option<String>,
        work: &impl AsyncFn(&T) -> Result<(), E>,
    ) where
        T: Deref<Target = LockGuard> + Into<LockGuard>,
    {
        let mut turn = Some(first);
        while let Some(Turn { guard, job }) = turn.filter(|turn| !turn.job.is_stale()) {
            let guard = deliver(guard);
            let working = AssertUnwindSafe(trace::continuing(traceparent(&guard), work(&guard)))
                .catch_unwind();
            let outcome = match job.abandoned.run_until_cancelled(working).await {
                Some(Ok(result)) => outcome(&result),
                Some(Err(panic)) => Outcome::Failed(panic_message(&*panic).into()),
                None => return,
            };
            turn = job.complete(Some(guard.into()), outcome).await;
        }
    }
}

impl Runner<Leadership> {
    /// Returns the result of the job that concludes the loop.
    pub(crate) async fn lead<T, E: From<Error> + Display>(
        &self,
        mut work: impl AsyncFnMut(&Leadership) -> Result<T, E>,
    ) -> Result<T, E> {
        let mut last = None;
        while let Some(Turn { guard, job }) = self.next().await? {
            if let Some(result) = job.abandoned.run_until_cancelled(work(&guard)).await {
                let outcome = outcome(last.insert(result));
                job.end(Some(guard.into()), outcome).await;
            }
        }
        last.ok_or_else(|| self.shared.cancelled())?
    }
}
