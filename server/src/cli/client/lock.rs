//! `quorate lock`: a command that runs while a lock is held.

use std::time::Duration;

use clap::Args;
use quorate::ErrorCode;
use quorate_types::input;

use super::command::{Ended, Lease, Signals, run as run_command};
use super::{Context, Ending, failure, seconds};
use crate::failure::{Exit, Failure, warn};

pub(crate) const EXAMPLES: &str = "\
Examples:
  quorate lock nightly -- ./backup.sh
      Wait for the lock, run backup.sh, then release the lock
  quorate lock nightly --timeout 0 -- ./backup.sh
      Exit with 8 immediately if the lock is held

The command receives the lock's name in QUORATE_LOCK_NAME and a fencing token, which increases with each \
holder, in QUORATE_LOCK_TOKEN.

The job is the command and every process that it starts. If the lock is lost, the job receives SIGTERM, then \
SIGKILL after at most 5 seconds, and the exit code is 9. If the lease cannot be renewed, SIGTERM comes a fifth of \
the TTL (at most 5 seconds) before it expires, and SIGKILL just before it expires. A signal that ends this process \
ends the job first. Otherwise the exit code is the command's. If the command exits by itself with a code of at \
most 128, its background processes keep running.";

#[derive(Args, Debug)]
pub(crate) struct LockArguments {
    /// Lock name
    name: String,
    /// How long to wait for the lock; 0 tries once [default: no limit]
    #[arg(long, value_name = "DURATION", value_parser = seconds_or_zero)]
    timeout: Option<Duration>,
    /// TTL of the lock's lease: how long the lock stays held if this process dies
    #[arg(long, value_name = "DURATION", default_value = "10", value_parser = seconds)]
    ttl: Duration,
    /// Command to run, with its arguments
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<String>,
}

pub(super) fn seconds_or_zero(text: &str) -> Result<Duration, quorate::Error> {
    input::duration(text, Some(Duration::from_secs(1)))
}

pub(super) async fn run(context: &Context, arguments: LockArguments) -> Ending {
    let mut signals = Signals::catch()?;
    let mut request = context.client.lock(&arguments.name).ttl(arguments.ttl);
    let tries_once = arguments.timeout == Some(Duration::ZERO);
    if let Some(timeout) = arguments.timeout.filter(|_| !tries_once) {
        request = request.timeout(timeout);
    }
    let acquire = async {
        if tries_once {
            request.try_acquire().await
        } else {
            request.acquire().await
        }
    };
    let guard = tokio::select! {
        guard = acquire => guard.map_err(|error| failure(&error))?,
        _ = signals.next() => return Err(Failure::new(Exit::Failed, "interrupted while waiting for the lock")),
    };
    let environment = [
        ("QUORATE_LOCK_NAME", arguments.name.clone()),
        ("QUORATE_LOCK_TOKEN", guard.token().to_string()),
    ];
    let lease = Lease {
        ttl: arguments.ttl,
        remaining: &|| guard.remaining(),
        lost: Box::pin(guard.lost()),
    };
    let ended = run_command(
        &arguments.command,
        &environment,
        &mut signals,
        Some(lease),
        async {},
    )
    .await?;
    match ended {
        Ended::Itself(code) => {
            match guard.unlock().await {
                Ok(()) => Ok(code),
                // The command has had the lock; that it is gone by now changes nothing.
                Err(error) if error.code() == ErrorCode::LockLost => Ok(code),
                Err(error) => {
                    warn(format!(
                        "cannot release the lock, which will expire after its TTL: {error}"
                    ));
                    Ok(code)
                }
            }
        }
        Ended::Lost => Err(Failure::new(
            Exit::Lost,
            format!(
                "lock {:?} was lost; the command was terminated",
                arguments.name
            ),
        )),
    }
}
