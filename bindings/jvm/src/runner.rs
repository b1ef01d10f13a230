//! The core's loop behind every `run`.

use std::sync::Arc;

use quorate::runner::{Failure, Outcome, Runner};
use quorate_bridge::Granted;

use crate::error::{Result, code_named};
use crate::guard::RawGuard;
use crate::operation::operation;

/// The turns of one call of `run`.
#[derive(uniffi::Object)]
pub(crate) struct RawRunner(pub(crate) Runner);

/// An exception of a job.
#[derive(uniffi::Record)]
pub(crate) struct RawJobFailure {
    /// The code of the SDK's error among its causes.
    code: Option<String>,
    summary: String,
    stack_trace: String,
}

#[uniffi::export]
impl RawRunner {
    fn stop(&self) {
        self.0.stop();
    }

    /// The guard of a new lane's first job; `Empty` once the loop has ended.
    fn next(self: Arc<Self>) -> Result<i64> {
        operation(async move { Ok(self.0.next().await?.map(Granted::from)) })
    }
}

#[uniffi::export]
impl RawGuard {
    /// Ends a job, and gives the guard of its lane's next one, or `Empty`. If the `run` is cancelled, the failure is not
    /// the job's.
    fn complete(&self, failure: Option<RawJobFailure>, is_cancelled: bool) -> Result<i64> {
        operation(self.guard()?.complete(match failure {
            None => Outcome::Returned,
            Some(_) if is_cancelled => Outcome::Cancelled,
            Some(failure) => Outcome::Failed(Failure {
                code: failure.code.as_deref().and_then(code_named),
                summary: failure.summary,
                trace: failure.stack_trace,
            }),
        })?)
    }
}
