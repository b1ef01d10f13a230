//! `quorate queue run`: a worker that runs a command for each item.

use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use quorate::ErrorCode;
use quorate::queue::{Claim, Queue};
use quorate_server_base::failure::{Exit, Failure, warn};
use quorate_types::input;

use super::{Consumer, Context, Ending, Signals, held, seconds_or_zero};
use crate::command::{Ended, Lease};
use crate::job::reap_orphans;
use crate::{command, failure};

pub(super) const HELP: &str = "\
The command reads the item from stdin. It also receives QUORATE_QUEUE_NAME, a fencing token in QUORATE_QUEUE_TOKEN, \
QUORATE_ITEM_NAME, QUORATE_ITEM_PRIORITY and QUORATE_ITEM_DELIVERIES. Exit code 0 acknowledges the item; any other \
returns it to the queue, or sets it aside after its last delivery. If the claim is lost, the command is terminated \
as under 'quorate lock'.

The worker ends after --count deliveries, when no item comes within --timeout, or on a signal, which it passes to the \
command. A delivery that a signal interrupts counts like any other. \
The worker's exit code is 0 if every delivery succeeded, and otherwise that of the last failure: the command's, or 9 \
for a lost claim.";

#[derive(Args, Debug)]
pub(super) struct RunArguments {
    #[command(flatten)]
    consumer: Consumer,
    /// Exit after this many deliveries [default: no limit]
    #[arg(long, value_name = "COUNT", value_parser = input::count::<u64>)]
    count: Option<u64>,
    /// Pause after a failed delivery
    #[arg(long, value_name = "DURATION", default_value = "1", value_parser = seconds_or_zero)]
    retry_delay: Duration,
    /// Command to run, with its arguments
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<String>,
}

pub(super) async fn run(context: &Context, arguments: RunArguments) -> Ending {
    let queue = arguments.consumer.open(context);
    // Each command has a listener of its own, so this one also sees the signals that are passed on.
    let mut stop = Signals::catch()?;
    stop.catch_fatal()?;
    let (mut exit_code, mut delay) = (ExitCode::SUCCESS, None);
    for _ in 0..arguments.count.unwrap_or(u64::MAX) {
        let next = async {
            if let Some(delay) = delay {
                tokio::time::sleep(delay).await;
            }
            next_claim(&queue, arguments.consumer.timeout).await
        };
        let claim = tokio::select! {
            biased;
            _ = stop.next() => None,
            claim = Box::pin(next) => claim.map_err(|error| failure(&error))?,
        };
        let Some(claim) = claim else { break };
        let code = deliver(claim, &arguments).await?;
        delay = None;
        if code != ExitCode::SUCCESS {
            (exit_code, delay) = (code, Some(arguments.retry_delay));
        }
    }
    Ok(exit_code)
}

async fn next_claim(
    queue: &Queue,
    timeout: Option<Duration>,
) -> Result<Option<Claim>, quorate::Error> {
    let is_timeout = |error: &quorate::Error| error.code() == ErrorCode::Timeout;
    let mut result = queue.claim(timeout).await;
    // A slow cluster must not pass for an empty queue, so the last attempt has no deadline.
    if result.as_ref().is_err_and(is_timeout) && timeout.is_some_and(|time| !time.is_zero()) {
        result = queue.claim(Some(Duration::ZERO)).await;
    }
    match result {
        // Nor must an outage.
        Err(error) if is_timeout(&error) && timeout.is_some() => queue.status().await.map(|_| None),
        result => result.map(Some),
    }
}

/// Runs the command and ends the claim. Fails only if the worker cannot continue.
async fn deliver(claim: Claim, arguments: &RunArguments) -> Result<ExitCode, Failure> {
    let (guard, item) = claim.into_parts();
    let what = format!("delivery {} from queue {:?}", item.deliveries, guard.name());
    let name = item.name.unwrap_or_default().replace('\0', "");
    let environment = [
        ("QUORATE_QUEUE_NAME", guard.name().to_owned()),
        ("QUORATE_QUEUE_TOKEN", guard.token().to_string()),
        ("QUORATE_ITEM_NAME", name),
        ("QUORATE_ITEM_PRIORITY", item.priority.to_string()),
        ("QUORATE_ITEM_DELIVERIES", item.deliveries.to_string()),
    ];
    let lease = Some(Lease {
        ttl: arguments.consumer.ttl,
        remaining: &|| guard.remaining(),
        lost: Box::pin(guard.lost()),
    });
    let (line, input, signals) = (&arguments.command, Some(item.value), &mut Signals::catch()?);
    let ended = command::run_with_input(line, &environment, input, signals, lease, async {}).await;
    reap_orphans();
    let (code, cause) = match ended? {
        Ended::Itself(code) if code == ExitCode::SUCCESS => {
            let Err(error) = guard.finish(None).await else {
                return Ok(code);
            };
            let exit = failure(&error).exit();
            warn(format!("{what} may be repeated: {}", error.message()));
            return Ok((exit as u8).into());
        }
        Ended::Itself(code) => (code, "the command failed"),
        Ended::Lost => ((Exit::Lost as u8).into(), "the claim was lost"),
    };
    warn(format!("{what}: {cause}"));
    held::release("the claim", guard).await;
    Ok(code)
}
