//! `quorate barrier`: sets, removes and waits for barriers, and runs a command behind one or inside a double barrier.

use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, Subcommand};
use futures::FutureExt;
use quorate::lock::LockGuard;
use quorate_server_base::failure::Exit;
use quorate_types::input;
use serde_json::json;

use super::command::{Lease, Signals};
use super::{Context, Ending, Required, held, seconds, seconds_or_zero};

pub(super) const EXAMPLES: &str = "\
Examples:
  quorate barrier hold migration -- ./migrate.sh
  quorate barrier wait migration && ./serve.sh
      Start serving only while no migration runs
  quorate barrier set launch
  quorate barrier remove launch
      Block every 'quorate barrier wait launch', then let them all pass
  quorate barrier enter load-test --count 3 -- ./load.sh
      On three hosts: start load.sh together, and exit when all three have finished";

const HOLD_HELP: &str = concat!("\
The exit code is 8 if the barrier is already set or held. The barrier is removed however the command ends. The \
command receives QUORATE_BARRIER_NAME and a fencing token in QUORATE_BARRIER_TOKEN.

", held::job_help!("the barrier"));

const ENTER_HELP: &str = concat!("\
Participants beyond the count wait for the next round. If the command fails or is interrupted, this process leaves \
without waiting for the others. The exit code is 8 after a timeout before the command, or if the oldest participant has \
another count. It is 1 after a timeout that follows the command. The command receives \
QUORATE_BARRIER_NAME and a fencing token in QUORATE_BARRIER_TOKEN.

", held::job_help!("the participant's lease"));

#[derive(Debug, Subcommand)]
pub enum BarrierCommand {
    /// Block waiters until the barrier is removed
    Set(Name),
    /// Let the waiters pass; exits with 6 if the barrier is not set
    Remove(Name),
    /// Wait until the barrier is removed; exits with 8 after the timeout
    Wait {
        #[command(flatten)]
        name: Name,
        /// How long to wait; 0 checks once [default: no limit]
        #[arg(long, value_name = "DURATION", value_parser = seconds_or_zero)]
        timeout: Option<Duration>,
    },
    /// Block waiters while a command runs
    #[command(after_help = HOLD_HELP)]
    Hold(Wrapped),
    /// Run a command when enough participants have entered, then wait until all have finished
    #[command(after_help = ENTER_HELP)]
    Enter {
        /// Number of participants in a round
        #[arg(long, value_name = "COUNT", value_parser = input::count::<u32>)]
        count: u32,
        /// How long to wait for the others before the command, and again after it [default: no limit]
        #[arg(long, value_name = "DURATION", value_parser = seconds_or_zero)]
        timeout: Option<Duration>,
        #[command(flatten)]
        wrapped: Wrapped,
    },
}

#[derive(Args, Debug)]
pub struct Name {
    /// Barrier name
    name: String,
}

#[derive(Args, Debug)]
pub struct Wrapped {
    /// Barrier name
    name: String,
    /// TTL of the lease: how long others keep waiting for this process if it dies
    #[arg(long, value_name = "DURATION", default_value = "10", value_parser = seconds)]
    ttl: Duration,
    #[command(flatten)]
    background: crate::command::Background,
    /// Command to run, with its arguments
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<String>,
}

pub(super) async fn run(context: &Context, arguments: Required<BarrierCommand>) -> Ending {
    let barrier = |name: &str| context.client.barrier(name);
    let report = |name: &str, result: &str| {
        let json = json!({ "name": name, "result": result });
        context.printer.step(&[result], &json)
    };
    match arguments.action {
        BarrierCommand::Set(Name { name }) => {
            context.call(barrier(&name).set()).await?;
            report(&name, "set")?;
        }
        BarrierCommand::Remove(Name { name }) => {
            if !context.call(barrier(&name).remove()).await? {
                report(&name, "absent")?;
                return Ok((Exit::NotFound as u8).into());
            }
            report(&name, "removed")?;
        }
        BarrierCommand::Wait { name, timeout } => {
            let (what, barrier) = (format!("barrier {:?}", name.name), barrier(&name.name));
            held::acquire(&what, &mut Signals::catch()?, barrier.wait(timeout)).await?;
            report(&name.name, "passed")?;
        }
        BarrierCommand::Hold(wrapped) => return hold(context, wrapped).await,
        BarrierCommand::Enter {
            count,
            timeout,
            wrapped,
        } => return enter(context, wrapped, count, timeout).await,
    }
    Ok(ExitCode::SUCCESS)
}

async fn hold(context: &Context, wrapped: Wrapped) -> Ending {
    let Wrapped { name, ttl, .. } = &wrapped;
    let mut signals = Signals::catch()?;
    let (what, barrier) = (format!("barrier {name:?}"), context.client.barrier(name));
    let guard = held::acquire(&what, &mut signals, barrier.hold(*ttl)).await?;
    let ending = wrapped.run(&what, &mut signals, &guard).await;
    held::release(&what, guard).await;
    ending
}

async fn enter(
    context: &Context,
    wrapped: Wrapped,
    count: u32,
    timeout: Option<Duration>,
) -> Ending {
    let Wrapped { name, ttl, .. } = &wrapped;
    // A second listener also sees the signals that are passed on to the command.
    let (mut interruptions, mut signals) = (Signals::catch()?, Signals::catch()?);
    let what = format!("double barrier {name:?}");
    let mut barrier = context.client.double_barrier(name, count).ttl(*ttl);
    if let Some(timeout) = timeout {
        barrier = barrier.timeout(timeout);
    }
    let guard = held::acquire(&what, &mut signals, barrier.enter()).await?;
    let guard = guard.into_guard();
    let ending = wrapped.run(&what, &mut signals, &guard).await;
    let was_interrupted = interruptions.next().now_or_never().is_some();
    if !was_interrupted && matches!(ending, Ok(code) if code == ExitCode::SUCCESS) {
        held::finish(&what, &mut signals, guard, timeout).await?;
    } else {
        held::release(&what, guard).await;
    }
    ending
}

impl Wrapped {
    /// Runs the command under the barrier's guard.
    async fn run(&self, what: &str, signals: &mut Signals, guard: &LockGuard) -> Ending {
        let variables = [
            ("QUORATE_BARRIER_NAME", guard.name().to_owned()),
            ("QUORATE_BARRIER_TOKEN", guard.token().to_string()),
        ];
        let lease = Lease::of(guard, self.ttl, self.background);
        held::run(what, signals, &self.command, &variables, lease).await
    }
}
