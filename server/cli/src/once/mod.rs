//! `quorate once`: runs a command on one of the hosts that fire for the same scheduled time.

mod checks;

use std::io::{IsTerminal, stderr};
use std::process::ExitCode;
use std::time::{Duration, SystemTime};

use chrono::Utc;
use clap::{ArgGroup, Args};
use futures::FutureExt;
use quorate_server_base::readable;
use quorate_timetable::period::{self, Period, TimeZone};

use serde_json::json;

use self::checks::Firing;
use super::command::{Lease, Signals};
use super::output::Format;
use super::{Context, Ending, date, failed, held, seconds, seconds_or_zero};

pub(super) const EXAMPLES: &str = concat!("\
Examples:
  quorate once backup --period 1h -- ./backup.sh
      In the crontab of several hosts: one of those that fire in the same hour runs backup.sh
  quorate once nightly --period 1d --time-zone Europe/London -- ./nightly.sh
      Once for each day in London, also when summer time begins or ends
  quorate once report --at 2030-01-31 -- ./report.sh
      Run report.sh, unless it has succeeded for that date

The other hosts wait. They exit with 0 once the command has exited with 0, and if it fails or its host dies, one of \
them runs it again. A command that is interrupted by a signal to this process is not done even if it exits with 0; \
the exit code is then 1. The last 1000 completed times of a name are remembered, and an older time is an error. The \
command receives QUORATE_ONCE_NAME, the scheduled time in QUORATE_ONCE_TIME, and a fencing token in QUORATE_ONCE_TOKEN.

", held::job_help!("the run"));

#[derive(Args, Debug)]
#[command(group = ArgGroup::new("scheduled").required(true))]
pub struct OnceArguments {
    /// Job name
    name: String,
    /// Scheduled time: a date, a date and time (UTC unless it has an offset), or Unix seconds
    #[arg(long, value_name = "TIME", group = "scheduled", value_parser = time)]
    at: Option<SystemTime>,
    /// Use the current time, rounded down to a multiple of this duration since 1970, in UTC or --time-zone
    #[arg(long, value_name = "DURATION", group = "scheduled", value_parser = seconds)]
    period: Option<Duration>,
    /// Time zone whose clock --period follows, such as Europe/London; the same on every host [default: UTC]
    #[arg(long, value_name = "ZONE", conflicts_with = "at", value_parser = period::time_zone)]
    time_zone: Option<TimeZone>,
    /// How long to wait while another host runs the command; 0 tries once [default: no limit]
    #[arg(long, value_name = "DURATION", value_parser = seconds_or_zero)]
    timeout: Option<Duration>,
    /// TTL of the run's lease: how long it takes until another host takes over if this process dies
    #[arg(long, value_name = "DURATION", default_value = "10", value_parser = seconds)]
    ttl: Duration,
    #[command(flatten)]
    background: crate::command::Background,
    /// Command to run, with its arguments
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<String>,
}

pub(super) async fn run(context: &Context, arguments: OnceArguments) -> Ending {
    let OnceArguments { name, ttl, .. } = &arguments;
    let now = SystemTime::now();
    let zone = arguments.time_zone.clone().unwrap_or(TimeZone::UTC);
    let period = arguments.period.map(|length| Period { length, zone });
    let start = period.as_ref().map(|period| period.start(now));
    let scheduled = arguments.at.or(start).unwrap_or(now);
    let shown = shown(scheduled);
    let mut once = context.client.once(name, scheduled).ttl(*ttl);
    if let Some(timeout) = arguments.timeout {
        once = once.timeout(timeout);
    }
    let firing = period.map(|period| Firing {
        client: &context.client,
        name,
        directory: once.directory(),
        period,
        now,
    });
    // A second listener also sees the signals that are passed on to the command.
    let (mut interruptions, mut signals) = (Signals::catch()?, Signals::catch()?);
    let what = format!("the run of {name:?} for {shown}");
    let Some(run) = held::acquire(&what, &mut signals, once.acquire()).await? else {
        if let Some(firing) = &firing {
            Box::pin(firing.skipping()).await;
        }
        // cron mails any output, so only a person or a program that asked for JSON gets some.
        if context.printer.format() == Format::Json || stderr().is_terminal() {
            let json = json!({ "name": name, "scheduled": shown, "result": "already_done" });
            let text = format!("already done for {shown}");
            context.printer.step(&[&text], &json)?;
        }
        return Ok(ExitCode::SUCCESS);
    };
    if let Some(firing) = &firing {
        let checks = firing.running(&run).map(Ok);
        if let Err(interrupted) = held::acquire(&what, &mut signals, checks).await {
            held::release(&what, run.into_guard()).await;
            return Err(interrupted);
        }
    }
    let line = &arguments.command;
    let variables = [
        ("QUORATE_ONCE_NAME", name.clone()),
        ("QUORATE_ONCE_TIME", shown),
        ("QUORATE_ONCE_TOKEN", run.token().to_string()),
    ];
    let lease = Lease::of(&run, *ttl, arguments.background);
    let code = held::run(&what, &mut signals, line, &variables, lease).await?;
    if code != ExitCode::SUCCESS {
        held::release(&what, run.into_guard()).await;
    } else if interruptions.next().now_or_never().is_some() {
        // A command that shuts down cleanly exits with 0 without having done its work.
        held::release(&what, run.into_guard()).await;
        let message = format!("{what} was interrupted, so it is not recorded as done");
        return Err(failed(message));
    } else {
        held::finish(&what, &mut signals, run.into_guard(), None).await?;
    }
    Ok(code)
}

/// Unix milliseconds, rounded to the nearest as in a job's keys.
fn millis(time: SystemTime) -> u64 {
    let since_epoch = time.duration_since(SystemTime::UNIX_EPOCH);
    let micros = since_epoch.unwrap_or_default().as_micros();
    u64::try_from((micros + 500) / 1000).unwrap_or(u64::MAX)
}

fn from_millis(millis: u64) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_millis(millis)
}

fn shown(time: SystemTime) -> String {
    let millis = i64::try_from(millis(time)).ok();
    millis.and_then(readable::time).unwrap_or_default()
}

/// Parses RFC 3339 and its usual abbreviations, or Unix seconds. The time only identifies a run, so one without an
/// offset is read as UTC, which is the same on every host.
fn time(text: &str) -> Result<SystemTime, &'static str> {
    let millis = date::unix_ms(text, &Utc).ok_or(
        "expected a time since 1970, such as 2030-01-31, 2030-01-31T02:00:00+01:00 or 1896048000",
    )?;
    Ok(from_millis(millis))
}
