//! Runs the long steps of the snapshot commands, so that they show progress and a signal can cancel them.

use std::future::Future;
use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;
use quorate_server_base::failure::Failure;
use quorate_server_base::readable::size;
use quorate_store::snapshot::{HashCheck, Progress, SnapshotSummary, inspect_snapshot};
use rustix::process::Signal;

use super::super::command::Signals;
use super::super::{Ending, progress};
use super::failure;
use crate::failed;

/// Such as `saving: 40% of 2GiB`.
pub(super) fn describe(action: &str, progress: Option<Progress>) -> String {
    match progress {
        Some(Progress { done, total }) => {
            format!("{action}: {}", progress::share(done, total, &size(total)))
        }
        None => action.to_owned(),
    }
}

/// Runs blocking work on another thread. If the future is dropped, the thread ends with the process.
pub(super) async fn blocking<T: Send + 'static>(
    action: &str,
    work: impl FnOnce(&mut dyn FnMut(Progress)) -> T + Send + 'static,
) -> T {
    let latest = Arc::new(Mutex::new(None));
    let shared = Arc::clone(&latest);
    let thread =
        tokio::task::spawn_blocking(move || work(&mut |progress| *shared.lock() = Some(progress)));
    let joined = progress::during(|| describe(action, *latest.lock()), thread).await;
    joined.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()))
}

pub(super) async fn verify(file: &Path, check: HashCheck) -> Result<SnapshotSummary, Failure> {
    let file = file.to_owned();
    let verified = blocking("verifying", move |report| {
        inspect_snapshot(&file, check, report)
    })
    .await;
    verified.map_err(|error| failure(&error))
}

/// Turns the signals that would end the process into a failure, so that unfinished files are removed.
pub(super) struct Cancellation {
    signals: Signals,
    caught: Option<Signal>,
}

impl Cancellation {
    pub(super) fn new() -> Result<Self, Failure> {
        Ok(Self {
            signals: Signals::catch_all()?,
            caught: None,
        })
    }

    /// Awaits `work`, or drops it at the first signal.
    pub(super) async fn run<T>(
        &mut self,
        work: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        tokio::select! {
            biased;
            signal = self.signals.next() => {
                self.caught = Some(signal);
                Err(failed("interrupted; nothing was written"))
            }
            result = Box::pin(work) => result,
        }
    }

    /// After a signal, the exit code is the one that a shell reports for it.
    pub(super) fn ending(&self, outcome: Result<(), Failure>) -> Ending {
        match (outcome, self.caught) {
            (Err(failure), Some(signal)) => {
                failure.report();
                Ok((128 + signal.as_raw() as u8).into())
            }
            (outcome, _) => outcome.map(|()| 0.into()),
        }
    }
}
