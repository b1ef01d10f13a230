//! `quorate lock`: a command that runs while a lock is held.

use std::time::Duration;

use clap::Args;
use quorate_types::input;

use super::command::{Lease, Signals};
use super::{Context, Ending, held, seconds, seconds_or_zero};

pub(crate) const EXAMPLES: &str = concat!("\
Examples:
  quorate lock nightly -- ./backup.sh
      Wait for the lock, run backup.sh, then release the lock
  quorate lock nightly --timeout 0 -- ./backup.sh
      Exit with 8 immediately if the lock is held
  quorate lock schema --shared -- ./report.sh
      Run beside other shared holders, but never beside an exclusive one
  quorate lock deploys --limit 3 -- ./deploy.sh
      Run at most 3 commands at a time

The command receives the lock's name in QUORATE_LOCK_NAME and a fencing token, which increases in order of \
arrival, in QUORATE_LOCK_TOKEN.

", held::job_help!("the lock"));

#[derive(Args, Debug)]
pub struct LockArguments {
    /// Lock name
    name: String,
    /// Hold the lock together with other shared holders
    #[arg(long)]
    shared: bool,
    /// Take one of this many permits of a semaphore, from 1 to 10000; all its users must pass the same number
    #[arg(long, value_name = "COUNT", conflicts_with = "shared", value_parser = input::count::<u32>)]
    limit: Option<u32>,
    /// How long to wait for the lock; 0 tries once [default: no limit]
    #[arg(long, value_name = "DURATION", value_parser = seconds_or_zero)]
    timeout: Option<Duration>,
    /// TTL of the lock's lease: how long the lock stays held if this process dies
    #[arg(long, value_name = "DURATION", default_value = "10", value_parser = seconds)]
    ttl: Duration,
    #[command(flatten)]
    background: crate::command::Background,
    /// Command to run, with its arguments
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<String>,
}

pub(super) async fn run(context: &Context, arguments: LockArguments) -> Ending {
    let mut signals = Signals::catch()?;
    let (client, name) = (&context.client, &arguments.name);
    let (kind, request) = match arguments.limit {
        Some(limit) => ("a permit of semaphore", client.semaphore(name, limit)),
        None if arguments.shared => ("shared lock", client.lock(name).shared()),
        None => ("lock", client.lock(name)),
    };
    let mut request = request.ttl(arguments.ttl);
    if let Some(timeout) = arguments.timeout {
        request = request.timeout(timeout);
    }
    let what = format!("{kind} {name:?}");
    let guard = held::acquire(&what, &mut signals, request.acquire()).await?;
    let environment = [
        ("QUORATE_LOCK_NAME", arguments.name.clone()),
        ("QUORATE_LOCK_TOKEN", guard.token().to_string()),
    ];
    let lease = Lease::of(&guard, arguments.ttl, arguments.background);
    let code = held::run(&what, &mut signals, &arguments.command, &environment, lease).await?;
    held::release(&what, guard).await;
    Ok(code)
}
