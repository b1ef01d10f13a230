//! The core's loops behind the `run` of an election, a queue, a schedule and a group of partitions.

use std::sync::Arc;

use quorate::election::{Election, Leadership};
use quorate::runner::{Runner, Turn};
use quorate::worker_loop::{Failure, WorkerLoop};

use crate::error::{Result, code_named};
use crate::guard::{RawGuard, guard_value};
use crate::operation::operation;
use crate::value::Value;

/// The turns of one call of `run`. Java repeats `next`, the job and `end` in each lane.
#[derive(uniffi::Object)]
pub(crate) struct RawRunner(Turns);

enum Turns {
    Leader(WorkerLoop<Leadership>, Box<Election>),
    Worker(Runner),
}

/// An exception of a job.
#[derive(uniffi::Record)]
pub(crate) struct RawJobFailure {
    /// The code of the SDK's error among its causes.
    code: Option<String>,
    summary: String,
    stack_trace: String,
}

impl RawRunner {
    pub(crate) fn leader(election: Election, value: Vec<u8>) -> Self {
        let turns = election.worker_loop(value);
        Self(Turns::Leader(turns, Box::new(election)))
    }

    pub(crate) fn worker(runner: Runner) -> Self {
        Self(Turns::Worker(runner))
    }
}

#[uniffi::export]
impl RawRunner {
    fn lanes(&self) -> i32 {
        match &self.0 {
            Turns::Leader(..) => 1,
            Turns::Worker(runner) => runner.lanes().try_into().unwrap_or(i32::MAX),
        }
    }

    /// Whether the lane asks for its next turn without waiting for the job.
    fn is_open_ended(&self) -> bool {
        matches!(&self.0, Turns::Worker(runner) if runner.is_open_ended())
    }

    /// Starts no more turns. A leader also sees a loss, since its turn has no other end.
    fn stop(&self) {
        match &self.0 {
            Turns::Leader(_, election) => election.cancel(),
            Turns::Worker(runner) => runner.stop(),
        }
    }

    /// The guard of the next turn. After a stop, a worker gets `Empty` and a leader `Cancelled`.
    fn next(self: Arc<Self>) -> Result<i64> {
        operation(async move {
            match &self.0 {
                Turns::Leader(turns, _) => turns.next().await.map(Next::Leadership),
                Turns::Worker(runner) => runner.next().await.map(Next::Turn),
            }
        })
    }

    /// Ends a turn's guard as the job's outcome says. The result is `false` if that outcome ends the `run`.
    fn end(self: Arc<Self>, guard: Arc<RawGuard>, failure: Option<RawJobFailure>) -> Result<i64> {
        let fence = guard.fence()?;
        let code = failure.as_ref().and_then(|failure| failure.code.as_deref());
        let code = code.and_then(code_named);
        operation(async move {
            let mut continues = true;
            match (&self.0, failure) {
                (Turns::Leader(turns, _), failure) => {
                    let failure = failure.map(|failure| Failure {
                        code,
                        // An outage needs no stack trace.
                        message: code.map_or(failure.stack_trace, |_| failure.summary),
                    });
                    continues = turns.continues(&fence, failure).await;
                }
                (Turns::Worker(runner), Some(failure)) => {
                    let (message, summary) = (failure.stack_trace, failure.summary);
                    let failure = Failure { code, message };
                    runner.failed(&fence, failure, &summary).await;
                }
                (Turns::Worker(runner), None) => {
                    // The job may have completed or released the guard itself.
                    let holding = guard.lock()?;
                    let is_held = holding.ask(|_| ())?.is_some();
                    if let Err(error) = holding.finish(None)?.await
                        && is_held
                    {
                        runner.unconfirmed(&fence, &error);
                    }
                }
            }
            // A release that fails goes on in the background.
            let _ = guard.give_up()?.await;
            Ok(continues)
        })
    }
}

/// A turn that Java has not taken yet. If it is dropped, it does not count.
#[allow(clippy::large_enum_variant, reason = "an operation boxes its result")]
enum Next {
    Leadership(Leadership),
    Turn(Option<Turn>),
}

impl From<Next> for Value {
    fn from(next: Next) -> Self {
        match next {
            Next::Leadership(leadership) => leadership.into(),
            Next::Turn(turn) => turn.into(),
        }
    }
}

impl From<Turn> for Value {
    fn from(turn: Turn) -> Self {
        let (guard, subject) = turn.into_parts();
        guard_value(guard, Some(subject))
    }
}
