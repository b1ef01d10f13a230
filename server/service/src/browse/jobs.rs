//! Lists scheduled jobs with their latest runs. docs/reference/recipes.md describes their keys.

use std::time::SystemTime;

use bytes::Bytes;
use quorate_alert::Problem;
use quorate_proto::etcdserverpb::range_request::SortOrder;
use quorate_server_base::service_error::ServiceError;
use quorate_server_diagnosis::{USUAL_RUNS, schedule_problems};
use quorate_store::{EtcdError, Store};
use quorate_timetable::millis;
use quorate_timetable::records::{
    DONE, REPLICAS, RUNNING, Run, RunState, SCHEDULE, StoredSchedule, UNFINISHED, decode, join,
};
use serde::Serialize;
use utoipa::ToSchema;

use super::search::{MAX_RECORD_BYTES, Recipe, Search, count, under};
use crate::{Caller, Service};

/// Maximum number of runs on a page, of all its jobs together.
const MAX_RUNS: usize = 1_000;

/// A page of scheduled jobs.
#[derive(Serialize, ToSchema)]
pub struct JobPage {
    /// The jobs, sorted by name.
    jobs: Vec<Job>,
    /// Pass it as `after` for the next page; null on the last.
    #[schema(required)]
    next: Option<String>,
    /// Whether there were too many keys to search them all. A longer prefix can find more jobs.
    incomplete: bool,
    /// Whether this is the member's own copy, which no quorum has confirmed.
    stale: bool,
}

/// A job that a schedule or run-once runs.
#[derive(Serialize, ToSchema)]
pub struct Job {
    pub name: String,
    /// The start of its keys.
    state_prefix: String,
    /// The job's cron expression or period; null if another scheduler starts it through run-once.
    #[schema(required)]
    schedule: Option<String>,
    /// The time zone of the schedule.
    #[schema(required)]
    zone: Option<String>,
    /// The live replicas of its schedule, including those that stand by with another one.
    pub replicas: u64,
    /// The next scheduled time in Unix milliseconds, by the server's clock. It runs only if there is a replica.
    #[schema(required)]
    next_at_ms: Option<i64>,
    /// How long its oldest run in progress has lasted; 0 without one.
    pub running_ms: u64,
    /// The runs in progress, the unfinished and requested ones, and the completed ones, each newest first.
    runs: Vec<JobRun>,
    /// Outages first.
    pub problems: Vec<Problem>,
}

/// A run of a job. SDKs of release 0.4.0 record no host, start or duration.
#[derive(Serialize, ToSchema)]
struct JobRun {
    /// The scheduled time, in Unix milliseconds.
    scheduled_at_ms: i64,
    /// `requested`, `running`, `succeeded` or `failed`. A run that was cut off is `unfinished` until a replica takes it
    /// over, and `interrupted` if it is not repeated.
    outcome: &'static str,
    /// The name of the host that runs it, or has run it.
    #[schema(required)]
    host: Option<String>,
    /// The run's start in Unix milliseconds, by that host's clock.
    #[schema(required)]
    started_at_ms: Option<i64>,
    /// Null unless it has succeeded or failed.
    #[schema(required)]
    duration_ms: Option<u64>,
    /// The error of a failed run.
    #[schema(required)]
    error: Option<String>,
}

impl Service {
    /// For a user who may read any key; shows the jobs whose keys are all readable, each with up to `runs` runs.
    pub async fn list_jobs(
        &self,
        caller: &Caller,
        mut search: Search,
        runs: usize,
    ) -> Result<JobPage, ServiceError> {
        let runs = runs.clamp(1, MAX_RUNS);
        search.limit = search.limit.min(MAX_RUNS / runs);
        let describe = move |store: &Store, name: &str| Ok((describe(store, name, runs)?, 0));
        let found = self.search(caller, Recipe::Job, search, describe).await?;
        Ok(JobPage {
            jobs: found.entries,
            next: found.next,
            incomplete: found.incomplete,
            stale: found.stale,
        })
    }
}

pub(super) fn describe(store: &Store, name: &str, most_runs: usize) -> Result<Job, EtcdError> {
    let (state_prefix, now_ms) = (Recipe::Job.state_prefix(name), millis(SystemTime::now()));
    let key = |part: &str| format!("{state_prefix}{part}");
    // In this order, a run that ends between the reads is in at least one of them.
    let [running, unfinished, done] = [RUNNING, UNFINISHED, DONE]
        .map(|part| newest(store, &state_prefix, part, most_runs.max(USUAL_RUNS)));
    let runs = join([running?, unfinished?, done?]);
    let stored: Option<StoredSchedule> = decode(&record(store, key(SCHEDULE).as_bytes())?);
    let replicas = count(store, under(key(REPLICAS)))?.unsigned_abs();
    let problems = schedule_problems(stored.as_ref(), replicas, &runs, now_ms);
    let timetable = stored.as_ref().and_then(StoredSchedule::timetable);
    let (schedule, zone) = stored.map(|stored| (stored.when, stored.zone)).unzip();
    let running = runs.iter().filter(|run| run.state == RunState::Running);
    let started = running.filter_map(|run| run.record.started).min();
    Ok(Job {
        name: name.to_owned(),
        schedule,
        zone,
        replicas,
        next_at_ms: timetable.and_then(|times| times.next_after(now_ms)),
        running_ms: started.map_or(0, |started| {
            now_ms.saturating_sub(started).max(0).unsigned_abs()
        }),
        runs: runs.into_iter().take(most_runs).map(JobRun::from).collect(),
        problems,
        state_prefix,
    })
}

/// The last runs in one of a job's directories.
fn newest(
    store: &Store,
    prefix: &str,
    directory: &str,
    most: usize,
) -> Result<Vec<Run>, EtcdError> {
    let mut range = under(format!("{prefix}{directory}"));
    (range.keys_only, range.limit) = (true, most as i64);
    range.set_sort_order(SortOrder::Descend);
    let mut runs = Vec::new();
    for kv in store.range(&range)?.kvs {
        if let Some(current) = store.key_at(&kv.key, 0)? {
            runs.extend(Run::read(directory, &kv.key, &bounded(current.value)));
        }
    }
    Ok(runs)
}

impl From<Run> for JobRun {
    fn from(run: Run) -> Self {
        Self {
            scheduled_at_ms: run.scheduled_ms,
            outcome: run.state.name(),
            host: run.record.host,
            started_at_ms: run.record.started,
            duration_ms: run.record.duration_ms,
            error: run.record.error,
        }
    }
}

/// A key's value; empty if there is none.
pub(super) fn record(store: &Store, key: &[u8]) -> Result<Bytes, EtcdError> {
    Ok(store
        .key_at(key, 0)?
        .map(|kv| bounded(kv.value))
        .unwrap_or_default())
}

/// A user can store anything in a job's keys, so values are read one at a time, and a long one counts as empty.
fn bounded(value: Bytes) -> Bytes {
    if value.len() <= MAX_RECORD_BYTES {
        value
    } else {
        Bytes::new()
    }
}
