//! Running a command for as long as a lock, a leadership or another recipe's guard is held.

use std::future::Future;
use std::process::ExitCode;
use std::time::Duration;

use quorate::ErrorCode;
use quorate::lock::LockGuard;
use quorate_server_base::failure::{Exit, Failure, warn};

use super::command::{self, Ended, Lease, Signals};
use super::{failed, failure};

/// The help's last paragraph, for "the lock" or "leadership".
macro_rules! job_help {
    ($held:literal) => {
        concat!(
            "The job is the command and every process that it starts. If ",
            $held,
            " is lost, the job receives SIGTERM, then SIGKILL after at most 5 seconds, and the exit code is 9. If the \
             lease cannot be renewed, SIGTERM comes a fifth of the TTL (at most 5 seconds) before it expires, and \
             SIGKILL just before it expires. A signal that ends this process ends the job first. Otherwise the exit \
             code is the command's. If the command exits by itself with a code of at most 128, the job lasts \
             until its background processes have exited too, unless you pass --detach."
        )
    };
}
pub(super) use job_help;

/// Waits for `what`, unless a signal comes first.
pub async fn acquire<T>(
    what: &str,
    signals: &mut Signals,
    acquisition: impl Future<Output = Result<T, quorate::Error>>,
) -> Result<T, Failure> {
    let interrupted = || failed(format!("interrupted while waiting for {what}"));
    let held = signals.interrupt(Box::pin(acquisition)).await;
    held.ok_or_else(interrupted)?
        .map_err(|error| failure(&error))
}

/// Runs the command, and returns its exit code unless `what` was lost.
pub(super) async fn run(
    what: &str,
    signals: &mut Signals,
    line: &[String],
    environment: &[(&str, String)],
    lease: Lease<'_>,
) -> Result<ExitCode, Failure> {
    match command::run(line, environment, None, signals, Some(lease), async {}).await? {
        Ended::Itself(code) => Ok(code.into()),
        Ended::Lost => Err(Failure::new(
            Exit::Lost,
            format!("{what} was lost; the command was terminated"),
        )),
    }
}

/// Completes a guard's recipe after its command. It never exits with 8, which means that the command has not run.
pub(super) async fn finish(
    what: &str,
    signals: &mut Signals,
    guard: LockGuard,
    timeout: Option<Duration>,
) -> Result<(), Failure> {
    let finished = acquire(what, signals, guard.finish(timeout)).await;
    finished.map_err(|failure| {
        let exit = match failure.exit() {
            Exit::NotAcquired => Exit::Failed,
            exit => exit,
        };
        Failure::new(exit, format!("the command succeeded, but then: {failure}"))
    })
}

/// Releases a guard after its command. A loss no longer matters then.
pub(super) async fn release(what: &str, guard: LockGuard) {
    if let Err(error) = guard.unlock().await
        && error.code() != ErrorCode::LockLost
    {
        warn(format!(
            "cannot release {what}, which will expire after its TTL: {error}"
        ));
    }
}
