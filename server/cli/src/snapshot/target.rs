//! The flags that say where a restore stops.

use chrono::{Local, NaiveTime};
use clap::Args;
use quorate_server_archive::Target;
use quorate_server_base::clock::now_ms;
use quorate_server_base::failure::Failure;
use quorate_server_base::readable;
use quorate_types::input;

use crate::{date, usage};

#[derive(Args, Clone, Copy, Debug, Default)]
pub(super) struct TargetFlags {
    /// Replay the archived log, and stop just before the change that follows this revision [default: the end of the
    /// archive; for one backup, no replay]
    #[arg(long, value_name = "REVISION", value_parser = parse_revision, allow_negative_numbers = true)]
    to_revision: Option<i64>,
    /// Replay the archived log up to this time: 2030-01-31T14:05:00+01:00, '2030-01-31 14:05' or 14:05 in local time,
    /// or '10m ago'
    #[arg(long, value_name = "TIME", value_parser = parse_time, conflicts_with = "to_revision")]
    to_time: Option<Time>,
}

#[derive(Clone, Copy, Debug)]
struct Time {
    unix_ms: u64,
    is_relative: bool,
}

impl TargetFlags {
    pub(super) fn target(self) -> Option<Target> {
        let time = self.to_time.map(|time| Target::Time(time.unix_ms));
        self.to_revision.map(Target::Revision).or(time)
    }

    /// Rejects a target that would differ among the members of the new cluster.
    pub(super) fn require_fixed(self) -> Result<(), Failure> {
        let Some(time) = self.to_time.filter(|time| time.is_relative) else {
            return Ok(());
        };
        let time = readable::time(time.unix_ms.cast_signed()).unwrap_or_default();
        let message = format!(
            "a relative time would differ among the members; give each of them --to-time {time}"
        );
        Err(usage(message))
    }
}

fn parse_revision(text: &str) -> Result<i64, &'static str> {
    let revision = input::count(text).ok().filter(|revision| *revision > 0);
    revision.ok_or("expected a revision, which is a whole number from 1")
}

fn parse_time(text: &str) -> Result<Time, &'static str> {
    let text = input::trim(text).to_lowercase();
    let ago = text.strip_suffix("ago");
    let is_of_today = NaiveTime::parse_and_remainder(&text, "%H:%M").is_ok();
    let unix_ms = match ago {
        Some(ago) => input::duration(input::trim(ago), None)
            .ok()
            .and_then(|ago| now_ms().checked_sub(ago.as_millis().try_into().ok()?)),
        None if is_of_today => {
            date::unix_ms(&format!("{} {text}", Local::now().date_naive()), &Local)
        }
        None => date::unix_ms(&text, &Local),
    };
    let unix_ms = unix_ms.ok_or(
        "expected a time such as 2030-01-31T14:05:00+01:00, '2030-01-31 14:05', 14:05 or '10m ago'; a local time that \
         summer time skips or repeats needs its offset",
    )?;
    Ok(Time {
        unix_ms,
        is_relative: ago.is_some(),
    })
}
