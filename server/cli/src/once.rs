//! `quorate once`: runs a command on one of the hosts that fire for the same scheduled time.

use std::io::{IsTerminal, stderr};
use std::process::ExitCode;
use std::time::{Duration, SystemTime};

use chrono::Utc;
use clap::{ArgGroup, Args};
use futures::FutureExt;
use quorate_server_base::failure::{Exit, Failure};
use quorate_server_base::readable;

use serde_json::json;

use super::command::Signals;
use super::output::Format;
use super::{Context, Ending, date, held, seconds, seconds_or_zero};

pub(super) const EXAMPLES: &str = concat!("\
Examples:
  quorate once backup --period 1h -- ./backup.sh
      In the crontab of several hosts: one of those that fire in the same hour runs backup.sh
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
    /// Use the current time, rounded down to a multiple of this duration since 1970 in UTC
    #[arg(long, value_name = "DURATION", group = "scheduled", value_parser = seconds)]
    period: Option<Duration>,
    /// How long to wait while another host runs the command; 0 tries once [default: no limit]
    #[arg(long, value_name = "DURATION", value_parser = seconds_or_zero)]
    timeout: Option<Duration>,
    /// TTL of the run's lease: how long it takes until another host takes over if this process dies
    #[arg(long, value_name = "DURATION", default_value = "10", value_parser = seconds)]
    ttl: Duration,
    /// Command to run, with its arguments
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<String>,
}

pub(super) async fn run(context: &Context, arguments: OnceArguments) -> Ending {
    let OnceArguments { name, ttl, .. } = &arguments;
    let now = || period_start(SystemTime::now(), arguments.period.unwrap_or_default());
    let scheduled = arguments.at.unwrap_or_else(now);
    let shown = i64::try_from(since_epoch(scheduled).as_millis()).ok();
    let shown = shown.and_then(readable::time).unwrap_or_default();
    let mut once = context.client.once(name, scheduled).ttl(*ttl);
    if let Some(timeout) = arguments.timeout {
        once = once.timeout(timeout);
    }
    // A second listener also sees the signals that are passed on to the command.
    let (mut interruptions, mut signals) = (Signals::catch()?, Signals::catch()?);
    let what = format!("the run of {name:?} for {shown}");
    let Some(run) = held::acquire(&what, &mut signals, once.acquire()).await? else {
        // cron mails any output, so only a person or a program that asked for JSON gets some.
        if context.printer.format() == Format::Json || stderr().is_terminal() {
            let json = json!({ "name": name, "scheduled": shown, "result": "already_done" });
            let text = format!("already done for {shown}");
            context.printer.step(&[&text], &json)?;
        }
        return Ok(ExitCode::SUCCESS);
    };
    let line = &arguments.command;
    let variables = [
        ("QUORATE_ONCE_NAME", name.clone()),
        ("QUORATE_ONCE_TIME", shown),
        ("QUORATE_ONCE_TOKEN", run.token().to_string()),
    ];
    let code = held::run_guarded(&what, &mut signals, line, &variables, &run, *ttl).await?;
    if code != ExitCode::SUCCESS {
        held::release(&what, run.into_guard()).await;
    } else if interruptions.next().now_or_never().is_some() {
        // A command that shuts down cleanly exits with 0 without having done its work.
        held::release(&what, run.into_guard()).await;
        let message = format!("{what} was interrupted, so it is not recorded as done");
        return Err(Failure::new(Exit::Failed, message));
    } else {
        held::finish(&what, &mut signals, run.into_guard(), None).await?;
    }
    Ok(code)
}

fn since_epoch(time: SystemTime) -> Duration {
    time.duration_since(SystemTime::UNIX_EPOCH)
        .unwrap_or_default()
}

/// Rounds down and not to the nearest: a scheduler fires at or after its time by the same clock, whatever its skew.
fn period_start(now: SystemTime, period: Duration) -> SystemTime {
    let excess = since_epoch(now).as_nanos().checked_rem(period.as_nanos());
    now - Duration::from_nanos(excess.and_then(|nanos| nanos.try_into().ok()).unwrap_or(0))
}

/// Parses RFC 3339 and its usual abbreviations, or Unix seconds. The time only identifies a run, so one without an
/// offset is read as UTC, which is the same on every host.
fn time(text: &str) -> Result<SystemTime, &'static str> {
    let millis = date::unix_ms(text, &Utc).ok_or(
        "expected a time since 1970, such as 2030-01-31, 2030-01-31T02:00:00+01:00 or 1896048000",
    )?;
    Ok(SystemTime::UNIX_EPOCH + Duration::from_millis(millis))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_period_includes_its_start_but_not_its_end() {
        let at = |millis| SystemTime::UNIX_EPOCH + Duration::from_millis(millis);
        for (now, start) in [(60_000, 60_000), (119_999, 60_000), (120_000, 120_000)] {
            assert_eq!(period_start(at(now), Duration::from_secs(60)), at(start));
        }
    }
}
