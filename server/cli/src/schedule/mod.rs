//! `quorate schedule`: runs a command at its scheduled times, and shows or fires jobs.

mod list;
mod replica;

use std::process::ExitCode;
use std::time::{Duration, SystemTime};

use clap::Subcommand;
use quorate::kv::RangeOptions;
use quorate::schedule::JobRun;
use quorate_server_base::failure::{Exit, Failure};
use quorate_timetable::millis;
use quorate_timetable::records::{Outcome, RunState};
use quorate_types::input;

use super::output::{Field, Format, object, objects};
use super::{Context, Ending, Required, failed, progress, seconds};

pub(super) const EXAMPLES: &str = "\
Examples:
  quorate schedule run backup '30 2 * * *' --time-zone Europe/London -- ./backup.sh
      On several hosts: one of them runs backup.sh at 02:30 each night
  quorate schedule run reports/refresh 15m -- ./refresh.sh
  quorate schedule list
  quorate schedule status backup
      Show the next run, and the outcome and host of the last ones
  quorate schedule fire backup
      Run the job now in one of its processes, and wait for the outcome

The SDKs' schedules are the same jobs. If cron or another scheduler starts the command, use 'quorate once'.";

#[derive(Debug, Subcommand)]
pub enum ScheduleCommand {
    /// Join a job: run a command at each scheduled time that no other process takes
    #[command(after_help = replica::HELP)]
    Run(replica::RunArguments),
    /// List the jobs, each with its next run and its last one
    List {
        /// Only the jobs whose name starts with this [default: all]
        prefix: Option<String>,
    },
    /// Show a job's schedule, processes, next run and last runs; exits with 6 if there is no such job
    Status {
        /// Job name
        name: String,
        /// Number of completed runs to show, up to 1000
        #[arg(long, value_name = "COUNT", default_value = "10", value_parser = input::count::<u32>)]
        runs: u32,
    },
    /// Run a job now in one of its processes; exits with 1 if the run fails, and with 6 if the job has no process
    Fire {
        /// Job name
        name: String,
        /// How long to wait for the end of the run, which still takes place after that [default: no limit]
        #[arg(long, value_name = "DURATION", value_parser = seconds)]
        timeout: Option<Duration>,
    },
}

pub(super) async fn run(context: &Context, arguments: Required<ScheduleCommand>) -> Ending {
    match arguments.action {
        ScheduleCommand::Run(arguments) => return Box::pin(replica::run(context, arguments)).await,
        ScheduleCommand::List { prefix } => {
            Box::pin(list::run(context, &prefix.unwrap_or_default())).await?
        }
        ScheduleCommand::Status { name, runs } => Box::pin(status(context, &name, runs)).await?,
        ScheduleCommand::Fire { name, timeout } => Box::pin(fire(context, &name, timeout)).await?,
    }
    Ok(ExitCode::SUCCESS)
}

/// Named as the fields of `GET /v1/jobs`, like [`RUN_COLUMNS`].
const JOB_COLUMNS: [&str; 5] = ["name", "schedule", "zone", "replicas", "next_at_ms"];
const RUN_FIELDS: [Field<JobRun>; 6] = [
    ("scheduled_at_ms", |run| run.scheduled_ms.into()),
    ("outcome", |run| run.state.name().into()),
    ("host", |run| run.record.host.clone().into()),
    ("started_at_ms", |run| run.record.started.into()),
    ("duration_ms", |run| run.record.duration_ms.into()),
    ("error", |run| run.record.error.clone().into()),
];

async fn status(context: &Context, name: &str, runs: u32) -> Result<(), Failure> {
    let (client, printer, now) = (&context.client, &context.printer, SystemTime::now());
    let mut status = context.call(client.job_status(name, runs)).await?;
    let keys = RangeOptions::prefix(client.once(name, now).directory());
    if context.call(client.range(keys.count_only())).await?.count == 0 {
        let message = format!("there is no job {name:?} (not_found): see 'quorate schedule list'");
        return Err(Failure::new(Exit::NotFound, message));
    }
    // At least one completed run is read.
    status
        .runs
        .retain(|run| runs > 0 || !matches!(run.state, RunState::Done(_)));
    let schedule = status.schedule.as_ref();
    let next = schedule.and_then(|stored| stored.timetable()?.next_after(millis(now)));
    let job = vec![
        name.into(),
        schedule.map(|stored| &*stored.when).into(),
        schedule.map(|stored| &*stored.zone).into(),
        status.replicas.into(),
        next.into(),
    ];
    if printer.format() == Format::Json {
        let mut job = object(&JOB_COLUMNS, job);
        job["runs"] = objects(&RUN_FIELDS, &status.runs);
        return printer.json(&job);
    }
    printer.rows(&JOB_COLUMNS, vec![job])?;
    printer.section(&RUN_FIELDS, &status.runs)
}

async fn fire(context: &Context, name: &str, timeout: Option<Duration>) -> Result<(), Failure> {
    let (client, printer) = (&context.client, &context.printer);
    if context.call(client.job_status(name, 1)).await?.replicas == 0 {
        let message = format!(
            "job {name:?} has no process (not_found): start one with 'quorate schedule run'"
        );
        return Err(Failure::new(Exit::NotFound, message));
    }
    let firing = Box::pin(client.fire_schedule(name, Some(SystemTime::now()), timeout));
    let run = progress::during(|| "waiting for the run".to_owned(), context.call(firing)).await?;
    printer.record(&RUN_FIELDS, &run)?;
    let cause = match run.state {
        RunState::Done(Outcome::Succeeded) => return Ok(()),
        RunState::Done(Outcome::Interrupted) => "was interrupted",
        _ => "failed",
    };
    Err(failed(format!("the run of {name:?} {cause}")))
}
