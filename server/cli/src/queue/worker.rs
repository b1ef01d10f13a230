//! `quorate queue run`: a worker that runs a command for each item.

use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use futures::StreamExt;
use futures::future::OptionFuture;
use futures::stream::FuturesUnordered;
use quorate::queue::UndeliveredClaim;
use quorate::runner::{Runner, Turn};
use quorate_server_base::failure::{Exit, Failure, warn};
use quorate_types::input;

use super::{Consumer, Context, Ending, Signals, held, seconds_or_zero};
use crate::command::{Ended, Lease};
use crate::job::reap_orphans;
use crate::{command, failure};

pub(super) const HELP: &str = "\
The command reads the item from stdin. It also receives QUORATE_QUEUE_NAME, a fencing token in QUORATE_QUEUE_TOKEN, \
QUORATE_ITEM_ID, QUORATE_ITEM_NAME, QUORATE_ITEM_PRIORITY, QUORATE_ITEM_DELIVERIES, and in TRACEPARENT the value that \
this variable had at the put. Exit code 0 acknowledges the item; any other \
returns it to the queue, or sets it aside after its last delivery, with the exit code as its last error. If the \
claim is lost, the command is terminated as under 'quorate lock'.

A failed item returns after --retry-delay, while the worker goes on. That delay doubles with each delivery, and a \
random part of up to half is taken off. With --retry-delay 0, the item returns to the front of the queue at once.

The worker ends after --count deliveries, when no command runs and no item comes within --timeout, even if some are \
delayed, or on a signal, which it passes to the commands. A delivery that a signal interrupts counts like any other. \
The worker's exit code is 0 if every delivery succeeded, and otherwise that of the last failure: the command's, or 9 \
for a lost claim.";

#[derive(Args, Debug)]
pub struct RunArguments {
    #[command(flatten)]
    consumer: Consumer,
    /// Exit after this many deliveries [default: no limit]
    #[arg(long, value_name = "COUNT", value_parser = input::count::<u64>)]
    count: Option<u64>,
    /// Maximum number of commands that run at once, up to 1024
    #[arg(long, value_name = "COUNT", default_value = "1", value_parser = input::count::<u32>)]
    concurrency: u32,
    /// A failed item's first delay; 0 keeps the order of the queue
    #[arg(long, value_name = "DURATION", default_value = "1", value_parser = seconds_or_zero)]
    retry_delay: Duration,
    /// Longest delay of a failed item
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = seconds_or_zero)]
    max_retry_delay: Duration,
    /// Exit code with which the command sets its item aside at once
    #[arg(long, value_name = "CODE", value_parser = clap::value_parser!(u8).range(1..))]
    reject_on: Option<u8>,
    /// Exit code with which the command returns its item after the retry delay, without using a delivery
    #[arg(long, value_name = "CODE", value_parser = clap::value_parser!(u8).range(1..))]
    postpone_on: Option<u8>,
    #[command(flatten)]
    background: crate::command::Background,
    /// Command to run, with its arguments
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<String>,
}

pub(super) async fn run(context: &Context, arguments: RunArguments) -> Ending {
    let timeout = arguments.consumer.timeout;
    let queue = (arguments.consumer.open(context))
        .concurrency(arguments.concurrency)
        .retry_delay(arguments.retry_delay)
        .max_retry_delay(arguments.max_retry_delay)
        .idle_timeout(timeout);
    let runner: &Runner<UndeliveredClaim> = &queue.runner().map_err(|error| failure(&error))?;
    let claim = |is_alone: bool| async move { (runner.try_next().await, is_alone) };
    // Each command has a listener of its own, so this one also sees the signals that are passed on.
    let mut stop = Signals::catch_all()?;
    // One claim at a time is in flight, so that --count is exact.
    let (mut claiming, mut running) = (None, FuturesUnordered::new());
    let (mut left, mut ending) = (arguments.count.unwrap_or(u64::MAX), Ok(0));
    let mut is_empty = false;
    loop {
        if left == 0 || ending.is_err() {
            claiming = None;
        } else if claiming.is_none() && !is_empty && running.len() < runner.lanes() {
            claiming = Some(Box::pin(claim(running.is_empty())));
        }
        if claiming.is_none() && running.is_empty() {
            runner.settle().await;
            return ending.map(ExitCode::from);
        }
        tokio::select! {
            biased;
            _ = stop.next() => left = 0,
            Some(delivered) = running.next() => {
                is_empty = false;
                if delivered != Ok(0) {
                    ending = ending.and(delivered);
                }
            }
            Some((claim, is_alone)) = OptionFuture::from(claiming.as_mut()) => {
                claiming = None;
                match claim {
                    Ok(Some(claim)) => {
                        left -= 1;
                        running.push(deliver(claim, Signals::catch_all()?, &arguments));
                    }
                    Ok(None) if is_alone => left = 0,
                    // A command may still return its item, or add others. Without a wait, ask again when one ends.
                    Ok(None) => is_empty = timeout == Some(Duration::ZERO) && !running.is_empty(),
                    Err(error) => ending = Err(failure(&error)),
                }
            }
        }
    }
}

/// Runs the command and ends the claim. Fails only if the worker cannot continue.
async fn deliver(
    turn: Turn<UndeliveredClaim>,
    mut signals: Signals,
    arguments: &RunArguments,
) -> Result<u8, Failure> {
    let (guard, item) = turn.guard.into_parts();
    let what = format!("delivery {} from queue {:?}", item.deliveries, guard.name());
    let name = item.name.unwrap_or_default().replace('\0', "");
    let environment = [
        ("QUORATE_QUEUE_NAME", guard.name().to_owned()),
        ("QUORATE_QUEUE_TOKEN", guard.token().to_string()),
        ("QUORATE_ITEM_ID", item.id.replace('\0', "")),
        (
            "TRACEPARENT",
            item.traceparent.unwrap_or_default().replace('\0', ""),
        ),
        ("QUORATE_ITEM_NAME", name),
        ("QUORATE_ITEM_PRIORITY", item.priority.to_string()),
        ("QUORATE_ITEM_DELIVERIES", item.deliveries.to_string()),
    ];
    let (ttl, background) = (arguments.consumer.ttl, arguments.background);
    let lease = Some(Lease::of(&guard, ttl, background));
    let (line, input, signals) = (&arguments.command, Some(item.value), &mut signals);
    let ended = command::run(line, &environment, input, signals, lease, async {}).await;
    reap_orphans();
    let fence = guard.fence();
    let ended = ended.inspect_err(|cause| fence.set_error(&cause.to_string()));
    let (code, cause) = match ended? {
        Ended::Itself(0) => {
            let Err(error) = guard.finish(None).await else {
                return Ok(0);
            };
            let exit = failure(&error).exit();
            warn(format!("{what} may be repeated: {}", error.message()));
            return Ok(exit as u8);
        }
        Ended::Itself(code) if Some(code) == arguments.postpone_on => {
            fence.set_postponed();
            held::release("the claim", guard).await;
            return Ok(0);
        }
        Ended::Itself(code) => {
            if Some(code) == arguments.reject_on {
                fence.set_rejected();
            }
            fence.set_error(&command::exit_error(code));
            (code, "the command failed")
        }
        Ended::Lost => {
            let cause = "the claim was lost";
            fence.set_error(cause);
            (Exit::Lost as u8, cause)
        }
    };
    warn(format!("{what}: {cause}"));
    held::release("the claim", guard).await;
    Ok(code)
}
