//! The keys and JSON values in a job's directory, which `docs/reference/recipes.md` describes.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::Timetable;

/// The key of the [`StoredSchedule`].
pub const SCHEDULE: &str = "schedule";
/// The directory of the [`RunRecord`]s of runs in progress, by scheduled time.
pub const RUNNING: &str = "running/";
/// The directory of the [`RunRecord`]s of completed times.
pub const DONE: &str = "done/";
/// The directory of the replicas that follow a schedule, by its id.
pub const REPLICAS: &str = "replicas/";

/// The schedule that is in force.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub struct StoredSchedule {
    /// The name of its directory among the [`REPLICAS`].
    pub id: String,
    /// The cron expression or period, from [`Timetable::when`].
    pub when: String,
    /// The time zone's name.
    pub zone: String,
    /// No earlier time counts as missed.
    pub since: i64,
}

impl StoredSchedule {
    /// `None` if this release or this host cannot read it.
    #[must_use]
    pub fn timetable(&self) -> Option<Timetable> {
        Timetable::parse(&self.when, &self.zone).ok()
    }
}

/// How a scheduled time has ended.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// The job has returned.
    Succeeded,
    /// The job has failed, and is not repeated.
    Failed,
    /// The time's runs were cut off, and it was too late or too often for another.
    Interrupted,
}

impl Outcome {
    /// The name in JSON.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Succeeded => "succeeded",
            Self::Failed => "failed",
            Self::Interrupted => "interrupted",
        }
    }
}

/// One run. Release 0.4.0 stores only the token of a completed one.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize)]
#[serde(default)]
pub struct RunRecord {
    /// The fencing token of the run that has completed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<i64>,
    /// `None` while it runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outcome: Option<Outcome>,
    /// The name of its host.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// The run's start, on that host's clock.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub started: Option<i64>,
    /// How long it took.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub duration_ms: Option<u64>,
    /// The error of a failed job.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// The scheduled time in the key of a run.
#[must_use]
pub fn time_of(key: &[u8]) -> Option<i64> {
    str::from_utf8(key).ok()?.rsplit_once('/')?.1.parse().ok()
}

/// Reads a stored value, and ignores the fields that it does not know.
#[must_use]
pub fn decode<T: DeserializeOwned>(value: &[u8]) -> Option<T> {
    serde_json::from_slice(value).ok()
}

/// The inverse of [`decode`].
#[must_use]
pub fn encode(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).unwrap_or_default()
}
