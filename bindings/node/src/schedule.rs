//! The handle of a schedule, and scheduled times.

use std::time::{SystemTime, UNIX_EPOCH};

use napi::{Env, sys};
use napi_derive::napi;
use quorate::schedule::{self, JobRun};
use quorate_bridge::Optional;

use crate::arguments::{Text, milliseconds};
use crate::delivery::{IntoJs, give};
use crate::errors::{Result, invalid, raise};
use crate::limits::{self, Limits};
use crate::runner::Runner;

pub(crate) fn unix_milliseconds(time: SystemTime) -> f64 {
    let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    since.as_millis() as f64
}

pub(crate) fn scheduled_time(unix_ms: f64) -> Result<SystemTime> {
    let time = milliseconds(unix_ms).ok();
    let time = time.and_then(|since| UNIX_EPOCH.checked_add(since));
    time.ok_or_else(|| {
        invalid(format!(
            "the scheduled time must be a valid Date or milliseconds since 1970, got {unix_ms}"
        ))
    })
}

/// The options of a schedule.
#[napi(object, object_to_js = false)]
pub struct ScheduleSettings {
    /// The IANA name of the time zone.
    #[napi(ts_type = "string")]
    pub zone: Option<Text>,
    /// How late a missed time still runs.
    pub grace_ms: Option<f64>,
    /// Whether a run may start while earlier ones go on.
    pub overlap: Option<bool>,
    /// The time to live of a run.
    pub ttl_ms: Option<f64>,
}

/// The end of a run that a sandbox has asked for.
#[napi(object, object_from_js = false)]
pub struct Fired {
    /// The scheduled time in Unix milliseconds.
    pub scheduled_ms: f64,
    /// `succeeded`, `failed` or `interrupted`.
    pub outcome: Option<String>,
    /// The error of a failed job.
    pub error: Option<String>,
}

impl IntoJs for JobRun {
    fn into_js(self, env: &Env) -> Result<sys::napi_value> {
        let fired = Fired {
            scheduled_ms: self.scheduled_ms as f64,
            outcome: Some(self.state.name().to_owned()),
            error: self.record.error,
        };
        give(env, fired)
    }
}

/// A job and its times.
#[napi]
pub struct Schedule(schedule::Schedule);

impl Schedule {
    pub(crate) fn new(schedule: schedule::Schedule, settings: ScheduleSettings) -> Result<Self> {
        let schedule = schedule
            .with(settings.zone, schedule::Schedule::zone)
            .try_with(settings.grace_ms, milliseconds, schedule::Schedule::grace)?
            .with_flag(settings.overlap == Some(true), schedule::Schedule::overlap)
            .try_with(settings.ttl_ms, milliseconds, schedule::Schedule::ttl)?;
        schedule.check().map_err(raise)?;
        Ok(Self(schedule))
    }
}

#[napi]
impl Schedule {
    /// The loop of one call of `run`.
    #[napi]
    pub fn runner(&self, limits: Option<&mut Limits>) -> Result<Runner> {
        Runner::new(self.0.clone().limits(limits::take(limits)).runner())
    }
}
