//! The keys and JSON values in a job's directory, which `docs/reference/recipes.md` describes.

use std::collections::BTreeSet;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::Timetable;

/// The key of the [`StoredSchedule`].
pub const SCHEDULE: &str = "schedule";
/// The directory of the [`RunRecord`]s of runs in progress, by scheduled time.
pub const RUNNING: &str = "running/";
/// The directory of the [`RunRecord`]s of completed times.
pub const DONE: &str = "done/";
/// The directory of the [`Unfinished`] times.
pub const UNFINISHED: &str = "unfinished/";
/// The key of the [`Horizon`].
pub const HORIZON: &str = "horizon";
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

/// A time that a schedule has begun or was asked to run, and has not completed.
#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Unfinished {
    /// The runs that have begun.
    pub attempts: u32,
    /// Whether somebody has asked for this run, whatever the time is.
    pub requested: bool,
    /// The latest of those runs.
    pub run: RunRecord,
}

impl Unfinished {
    /// The value that asks a replica for a run.
    #[must_use]
    pub fn request() -> Vec<u8> {
        encode(&Self {
            requested: true,
            ..Self::default()
        })
    }
}

/// The end of a job's memory.
#[derive(Deserialize)]
pub struct Horizon {
    /// The newest time whose record has been deleted.
    pub time: i64,
}

/// The state of a scheduled time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RunState {
    /// A replica has its run.
    Running,
    /// The time's run was cut off, and no replica has taken it over.
    Unfinished,
    /// Somebody has asked for its run, which has not begun.
    Requested,
    /// The time is not run again.
    Done(Outcome),
}

impl RunState {
    /// The name in JSON and tables.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Running => "running",
            Self::Unfinished => "unfinished",
            Self::Requested => "requested",
            Self::Done(outcome) => outcome.name(),
        }
    }
}

/// A scheduled time with its latest run.
#[derive(Clone, Debug)]
pub struct Run {
    /// In Unix milliseconds.
    pub scheduled_ms: i64,
    /// Whether it is in progress, and how it has ended.
    pub state: RunState,
    /// The stored record.
    pub record: RunRecord,
}

impl Run {
    /// Reads a key of the directory [`RUNNING`], [`UNFINISHED`] or [`DONE`].
    #[must_use]
    pub fn read(directory: &str, key: &[u8], value: &[u8]) -> Option<Self> {
        let (state, record) = match directory {
            RUNNING => (RunState::Running, decode(value).unwrap_or_default()),
            UNFINISHED => match decode(value).unwrap_or_default() {
                Unfinished {
                    attempts: 0, run, ..
                } => (RunState::Requested, run),
                Unfinished { run, .. } => (RunState::Unfinished, run),
            },
            _ => {
                let record: RunRecord = decode(value).unwrap_or_default();
                // Release 0.4.0 records only successes, without an outcome.
                (
                    RunState::Done(record.outcome.unwrap_or(Outcome::Succeeded)),
                    record,
                )
            }
        };
        Some(Self {
            scheduled_ms: time_of(key)?,
            state,
            record,
        })
    }
}

/// Joins the runs of the three directories. A time that is in several of them counts as done, or else as running.
#[must_use]
pub fn join([mut running, mut unfinished, done]: [Vec<Run>; 3]) -> Vec<Run> {
    let mut times = BTreeSet::from_iter(done.iter().map(|run| run.scheduled_ms));
    running.retain(|run| times.insert(run.scheduled_ms));
    unfinished.retain(|run| times.insert(run.scheduled_ms));
    [running, unfinished, done].concat()
}

/// The key of a scheduled time in a directory.
#[must_use]
pub fn entry(directory: &str, time: i64) -> String {
    format!("{directory}{time:015}")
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
