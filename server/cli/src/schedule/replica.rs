//! `quorate schedule run`: a process that runs a command at the scheduled times that fall to it.

use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use futures::FutureExt;
use futures::future::join_all;
use quorate::lock::LockGuard;
use quorate::runner::{Runner, Turn};
use quorate::schedule::ScheduledRun;
use quorate_server_base::failure::{Exit, Failure, warn};
use quorate_server_base::readable;
use quorate_timetable::millis;

use crate::command::{self, Ended, Lease, Signals};
use crate::job::reap_orphans;
use crate::{Context, Ending, failure, held, seconds, seconds_or_zero};

pub(super) const HELP: &str = "\
Examples:
  quorate schedule run backup '30 2 * * mon-fri' --time-zone Europe/London --grace 6h -- ./backup.sh
      At 02:30 on weekdays; if no process of the job is up then, as soon as one is, until 08:30
  quorate schedule run poll 30s --grace 0 -- ./poll.sh
      Twice a minute, and never late

Start the same command on several hosts. It receives QUORATE_SCHEDULE_NAME, the scheduled time in \
QUORATE_SCHEDULE_TIME, and a fencing token in QUORATE_SCHEDULE_TOKEN. An exit code other than 0 is recorded as the \
run's error, and the time is not repeated. If the host dies or the run is lost, another process starts the run again; a lost \
run's command is terminated as under 'quorate lock'.

A time of day that summer time skips runs right after the gap, and one that it repeats runs once. A process whose \
schedule or zone differs from that of the running ones prints a warning, and stands by until they have all stopped.

The process ends on a signal, which it passes to the command. That run is not recorded as done, so another process \
takes it over, and the exit code is the command's, or 1 instead of 0. Between runs, the exit code is 0.";

#[derive(Args, Debug)]
pub struct RunArguments {
    /// Job name
    name: String,
    /// A cron expression of five fields, or of six with seconds first; or a period such as 15m, which counts from 1970
    when: String,
    /// Time zone of the schedule, such as Europe/London
    #[arg(long, value_name = "ZONE", default_value = "UTC")]
    time_zone: String,
    /// The grace period: the latest of the missed times still runs if it is no older than this; 0 skips them all
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = seconds_or_zero)]
    grace: Duration,
    /// Start a run even while earlier ones go on; otherwise a time that comes during a run counts as missed
    #[arg(long)]
    overlap: bool,
    /// TTL of a run's lease: how long it takes until another process takes over if this one dies
    #[arg(long, value_name = "DURATION", default_value = "60", value_parser = seconds)]
    ttl: Duration,
    #[command(flatten)]
    background: crate::command::Background,
    /// Command to run, with its arguments
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<String>,
}

pub(super) async fn run(context: &Context, arguments: RunArguments) -> Ending {
    let mut schedule = (context.client.schedule(&arguments.name, &arguments.when))
        .zone(&arguments.time_zone)
        .grace(arguments.grace)
        .ttl(arguments.ttl);
    if arguments.overlap {
        schedule = schedule.overlap();
    }
    let runner = schedule.runner().map_err(|error| failure(&error))?;
    let mut lanes = Vec::new();
    for _ in 0..runner.lanes() {
        let lane = Box::pin(lane(&runner, Signals::catch_all()?, &arguments));
        lanes.push(lane.inspect(|_| runner.stop()));
    }
    // The loop outlasts any outage, and so would hide a wrong address.
    context
        .call(context.client.job_status(&arguments.name, 1))
        .await?;
    let endings = join_all(lanes).await;
    let failed = endings.into_iter().find(|ending| *ending != Ok(0));
    failed.unwrap_or(Ok(0)).map(ExitCode::from)
}

/// Runs one time after another until a signal, and returns the exit code.
async fn lane(
    runner: &Runner<ScheduledRun>,
    mut stop: Signals,
    arguments: &RunArguments,
) -> Result<u8, Failure> {
    loop {
        let run = tokio::select! {
            biased;
            _ = stop.next() => None,
            run = runner.next() => run.map_err(|error| failure(&error))?,
        };
        let Some(Turn {
            guard: run,
            job: _lane,
        }) = run
        else {
            return Ok(0);
        };
        let time = readable::time(millis(run.scheduled())).unwrap_or_default();
        let what = format!("the run of {:?} for {time}", arguments.name);
        let guard = LockGuard::from(run);
        let ended = execute(&guard, time, arguments).await;
        // The command has a listener of its own, so this one has also seen the signals that were passed on.
        let is_interrupted = stop.next().now_or_never().is_some();
        let exit = match ended {
            Ok(Ended::Itself(code)) if !is_interrupted => {
                record(&what, guard, code).await;
                continue;
            }
            Ok(Ended::Itself(code)) => {
                warn(format!(
                    "{what} was interrupted, so it is not recorded as done"
                ));
                // A command that shuts down cleanly exits with 0 without having done its work.
                Some(Ok(code.max(Exit::Failed as u8)))
            }
            Ok(Ended::Lost) => {
                warn(format!("{what} was lost; the command was terminated"));
                is_interrupted.then_some(Ok(Exit::Lost as u8))
            }
            // Another host may be able to run the command.
            Err(cannot_run) => Some(Err(cannot_run)),
        };
        // Or another worker of this process would take the run over.
        if exit.is_some() {
            runner.stop();
        }
        held::release(&what, guard).await;
        if let Some(exit) = exit {
            return exit;
        }
    }
}

async fn execute(
    guard: &LockGuard,
    time: String,
    arguments: &RunArguments,
) -> Result<Ended, Failure> {
    let environment = [
        ("QUORATE_SCHEDULE_NAME", arguments.name.clone()),
        ("QUORATE_SCHEDULE_TIME", time),
        ("QUORATE_SCHEDULE_TOKEN", guard.token().to_string()),
    ];
    let lease = Some(Lease::of(guard, arguments.ttl, arguments.background));
    let (line, signals) = (&arguments.command, &mut Signals::catch()?);
    let ended = command::run(line, &environment, None, signals, lease, async {}).await;
    reap_orphans();
    ended
}

async fn record(what: &str, guard: LockGuard, code: u8) {
    if code != 0 {
        let error = command::exit_error(code);
        warn(format!("{what}: {error}"));
        guard.fence().set_error(&error);
    }
    if let Err(error) = guard.finish(None).await {
        warn(format!("{what} may be repeated: {}", error.message()));
    }
}
