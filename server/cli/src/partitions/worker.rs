//! `quorate partitions run`: a worker that runs a command for each partition that it owns.

use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use futures::future::select;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use quorate::lock::{HoldLimits, LockGuard};
use quorate::partitions::{Partition, Partitions};
use quorate::runner::{Runner, Turn};
use quorate::{ErrorCode, Registration};
use quorate_server_base::failure::{Failure, warn};
use quorate_types::input;
use rustix::process::Signal;
use tokio_util::sync::CancellationToken;

use super::{GROUP_VARIABLE, Group, NAME_VARIABLE, TOKEN_VARIABLE};
use crate::command::{self, Ended, Lease, Signals};
use crate::job::reap_orphans;
use crate::register::instance::{address, pair};
use crate::{Context, Ending, failure, held, seconds, seconds_or_zero};

pub(super) const HELP: &str = "\
Examples:
  quorate partitions run pollers --count 16 --worker \"$HOSTNAME\" -- ./poll.sh
      If this worker is back within 30 seconds of a restart, it gets the same partitions
  quorate partitions run carts --count 64 --register carts --address 8080 -- ./load.sh
      Calls to the service carts that have a key go to the owner of the key's partition

The command receives QUORATE_PARTITION_GROUP, QUORATE_PARTITION_NAME, a fencing token in QUORATE_PARTITION_TOKEN, and \
the last checkpoint in QUORATE_PARTITION_CHECKPOINT, which is empty if there is none. A checkpoint that is not text is \
exact only on the command's stdin. The worker's connection flags become the command's variables, so \
'quorate partitions save' needs none; a password must be in a file or in QUORATE_PASSWORD.

A handover sends SIGTERM to the command and every process that it has started. They can still save a checkpoint, and \
the next owner starts when they have all exited. After --handover-timeout, or if the lease cannot be renewed, the \
partition is lost and they are killed as under 'quorate lock'. They are also killed if this process is.

A command that exits by itself starts again, with a new token: after 1 second if its exit code is 0, and otherwise \
after a delay that doubles from 250 ms to 30 seconds. Its background processes are terminated first.

On a signal, the worker hands all its partitions over and exits with 0. A second Ctrl-C leaves the commands at most \
5 more seconds. If the command cannot be started, the worker hands over and exits with 127.";

#[derive(Args, Debug)]
pub struct RunArguments {
    #[command(flatten)]
    group: Group,
    /// Number of partitions, from 1 to 16384; all workers must pass the same [default: the names that are added]
    #[arg(long, value_name = "COUNT", value_parser = input::count::<u32>)]
    count: Option<u32>,
    /// Relative share of the partitions, from 1 to 65535
    #[arg(long, default_value_t = 100, value_parser = input::count::<u16>)]
    weight: u16,
    /// Stable name of this worker; a second process with the name stands by [default: none]
    #[arg(long, value_name = "NAME")]
    worker: Option<String>,
    /// How long the partitions wait for a named worker that has gone, up to a day; 0 moves them at once [default: 30]
    #[arg(long, value_name = "DURATION", requires = "worker", value_parser = seconds_or_zero)]
    grace: Option<Duration>,
    /// How long a command may run after the SIGTERM of a handover
    #[arg(long, value_name = "DURATION", default_value = "30", value_parser = seconds)]
    handover_timeout: Duration,
    /// Terminate a command that has run this long, as after a loss, and start it again [default: no limit]
    #[arg(long, value_name = "DURATION", value_parser = seconds)]
    max_hold: Option<Duration>,
    /// TTL of the worker's lease: how long its partitions stay with this process if it dies
    #[arg(long, value_name = "DURATION", default_value = "10", value_parser = seconds)]
    ttl: Duration,
    #[command(flatten)]
    instance: Instance,
    /// Command to run, with its arguments
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<String>,
}

#[derive(Args, Debug)]
struct Instance {
    /// Register the worker in this service, so that a call with a key reaches the owner of its partition
    #[arg(long, value_name = "SERVICE", requires = "address")]
    register: Option<String>,
    /// Address at which consumers reach the instance, or a port alone
    #[arg(long, value_name = "HOST:PORT", requires = "register", value_parser = address)]
    address: Option<String>,
    /// Zone of the instance, such as a rack or availability zone
    #[arg(long, requires = "register")]
    zone: Option<String>,
    /// Version of the application
    #[arg(long, value_name = "VERSION", requires = "register")]
    instance_version: Option<String>,
    /// Metadata entry of the instance; can be repeated
    #[arg(long, value_name = "KEY=VALUE", requires = "register", value_parser = pair)]
    metadata: Vec<(String, String)>,
}

impl Instance {
    fn registration(&self) -> Option<Registration> {
        let mut registration = Registration::new(self.register.as_ref()?, self.address.as_ref()?);
        if let Some(zone) = &self.zone {
            registration = registration.zone(zone);
        }
        if let Some(version) = &self.instance_version {
            registration = registration.version(version);
        }
        for (key, value) in &self.metadata {
            registration = registration.metadata(key, value);
        }
        Some(registration)
    }
}

impl RunArguments {
    fn open(&self, context: &Context) -> Partitions {
        let mut group = (self.group.open(context))
            .ttl(self.ttl)
            .weight(self.weight)
            .handover_timeout(self.handover_timeout);
        if let Some(count) = self.count {
            group = group.count(count);
        }
        if let Some(name) = &self.worker {
            group = group.worker(name);
        }
        if let Some(grace) = self.grace {
            group = group.grace(grace);
        }
        if let Some(max_hold) = self.max_hold {
            group = group.limits(HoldLimits::new().max_hold(max_hold));
        }
        match self.instance.registration() {
            Some(registration) => group.register(registration),
            None => group,
        }
    }
}

pub(super) async fn run(context: &Context, arguments: &RunArguments) -> Ending {
    let group = arguments.open(context);
    group.check().map_err(|error| failure(&error))?;
    // The loop outlasts any outage, and so would hide a wrong address.
    if let Err(error) = group.status().await
        && error.code() != ErrorCode::NotFound
    {
        return Err(failure(&error));
    }
    let mut signals = Signals::catch_all()?;
    let runner: Runner<Partition> = group.runner().map_err(|error| failure(&error))?;
    let (mut next, mut running) = (Box::pin(runner.next().fuse()), FuturesUnordered::new());
    let (mut ending, mut is_joined, mut was_signalled) = (Ok(ExitCode::SUCCESS), true, false);
    let hurry = CancellationToken::new();
    while is_joined || !running.is_empty() {
        tokio::select! {
            biased;
            signal = signals.next() => {
                if was_signalled && signal == Signal::INT {
                    hurry.cancel();
                }
                was_signalled = true;
                runner.stop();
            }
            Some(worked) = running.next() => {
                if let Err(cannot_run) = worked {
                    // Another host may be able to run the command.
                    ending = ending.and(Err(cannot_run));
                    runner.stop();
                }
            }
            partition = &mut next => match partition {
                Ok(Some(partition)) => {
                    running.push(work(context, arguments, partition, hurry.clone()));
                    next.set(runner.next().fuse());
                }
                Ok(None) => is_joined = false,
                Err(error) => (ending, is_joined) = (ending.and(Err(failure(&error))), false),
            }
        }
    }
    ending
}

/// Runs the command and releases the partition. Fails only if the worker cannot continue.
async fn work(
    context: &Context,
    arguments: &RunArguments,
    turn: Turn<Partition>,
    hurry: CancellationToken,
) -> Result<(), Failure> {
    let Turn {
        guard: partition,
        job: _lane,
    } = turn;
    let (group, name) = (&arguments.group.name, partition.name());
    let what = format!("partition {name:?} of {group:?}");
    let checkpoint = partition.checkpoint().unwrap_or_default();
    // A variable cannot hold every byte. An empty one would read as no checkpoint.
    let text = String::from_utf8_lossy(&checkpoint).replace('\0', "\u{fffd}");
    let mut environment = context.connection.variables();
    environment.extend([
        (GROUP_VARIABLE, group.clone()),
        (NAME_VARIABLE, name.to_owned()),
        (TOKEN_VARIABLE, partition.token().to_string()),
        ("QUORATE_PARTITION_CHECKPOINT", text),
    ]);
    let hurry = Box::pin(hurry.cancelled_owned());
    let lease = Lease {
        ttl: arguments.ttl,
        background: command::Background::default(),
        remaining: Box::new(|| partition.remaining()),
        lost: select(Box::pin(partition.lost()), hurry).map(drop).boxed(),
    };
    let (line, handover) = (&arguments.command, partition.stopping());
    let ended = command::run_until(line, &environment, checkpoint.into(), lease, handover).await;
    reap_orphans();
    let is_stopping = partition.is_stopping();
    let guard = LockGuard::from(partition);
    match ended {
        Ok(Ended::Itself(0)) => {
            // A release that fails goes on in the background.
            let _ = guard.finish(None).await;
            return Ok(());
        }
        // A command that has no handler ends with the signal's code.
        Ok(Ended::Itself(code))
            if is_stopping && i32::from(code) == 128 + Signal::TERM.as_raw() => {}
        Ok(Ended::Itself(code)) => {
            let error = command::exit_error(code);
            warn(format!("{what}: {error}"));
            guard.fence().set_error(&error);
        }
        Ok(Ended::Lost) => warn(format!("{what} was lost; the command was terminated")),
        Err(_) => {}
    }
    held::release(&what, guard).await;
    ended.map(drop)
}
