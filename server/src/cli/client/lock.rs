//! `quorate lock`: a command that runs while a lock is held.

use std::time::Duration;

use clap::Args;
use quorate::ErrorCode;

use super::command::{Ended, Signals, run as run_command};
use super::{Context, Ending, failure, seconds};
use crate::failure::{Exit, Failure};

pub(crate) const EXAMPLES: &str = "\
Examples:
  quorate lock nightly -- ./backup.sh
      Wait for the lock, run backup.sh, then release the lock
  quorate lock nightly --timeout 0 -- ./backup.sh
      Exit with 8 immediately if the lock is held

The command receives the lock's name in QUORATE_LOCK_NAME and a fencing token, which increases with each \
holder, in QUORATE_LOCK_TOKEN.

If the lock is lost, the command receives SIGTERM, then SIGKILL after 5 seconds, and the exit code is 9. \
Otherwise the exit code is the command's. The command's child processes are not signalled, so a shell script \
should start its work with exec.";

#[derive(Args, Debug)]
pub(crate) struct LockArguments {
    /// Lock name
    name: String,
    /// How long to wait for the lock, in seconds; 0 tries once [default: no limit]
    #[arg(long, value_name = "SECONDS", value_parser = seconds_or_zero)]
    timeout: Option<Duration>,
    /// TTL of the lock's lease, in seconds: how long the lock stays held if this process dies
    #[arg(long, value_name = "SECONDS", default_value = "10", value_parser = seconds)]
    ttl: Duration,
    /// Command to run, with its arguments
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<String>,
}

fn seconds_or_zero(text: &str) -> Result<Duration, String> {
    match text {
        "0" => Ok(Duration::ZERO),
        _ => seconds(text),
    }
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
        () = signals.next() => return Err(Failure::new(Exit::Failed, "interrupted while waiting for the lock")),
    };
    let environment = [
        ("QUORATE_LOCK_NAME", arguments.name.clone()),
        ("QUORATE_LOCK_TOKEN", guard.token().to_string()),
    ];
    match run_command(&arguments.command, &environment, &mut signals, guard.lost()).await? {
        Ended::Itself(code) => {
            match guard.unlock().await {
                Ok(()) => Ok(code),
                // The command has had the lock; that it is gone by now changes nothing.
                Err(error) if error.code() == ErrorCode::LockLost => Ok(code),
                Err(error) => {
                    eprintln!(
                        "quorate: cannot release the lock, which will expire after its TTL: {error}"
                    );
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
