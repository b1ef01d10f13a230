//! Lists scheduled jobs with their latest runs. docs/reference/recipes.md describes their keys.

use std::time::SystemTime;

use quorate_proto::etcdserverpb::range_request::SortOrder;
use quorate_server_base::service_error::ServiceError;
use quorate_store::{EtcdError, Store};
use quorate_timetable::millis;
use quorate_timetable::records::{
    DONE, Outcome, REPLICAS, RUNNING, RunRecord, SCHEDULE, StoredSchedule, decode, time_of,
};
use serde::Serialize;
use serde::de::DeserializeOwned;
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
struct Job {
    name: String,
    /// The start of its keys.
    state_prefix: String,
    /// The job's cron expression or period; null if another scheduler starts it through run-once.
    #[schema(required)]
    schedule: Option<String>,
    /// The time zone of the schedule.
    #[schema(required)]
    zone: Option<String>,
    /// The live replicas of its schedule, including those that stand by with another one.
    replicas: i64,
    /// The next scheduled time in Unix milliseconds, by the server's clock. It runs only if there is a replica.
    #[schema(required)]
    next_at_ms: Option<i64>,
    /// The runs in progress, and then the completed ones, each newest first.
    runs: Vec<JobRun>,
}

/// A run of a job. SDKs of release 0.4.0 record no host, start or duration.
#[derive(Serialize, ToSchema)]
struct JobRun {
    /// The scheduled time, in Unix milliseconds.
    scheduled_at_ms: i64,
    /// `running`, `succeeded`, `failed`, or `interrupted` if it was cut off and is not repeated.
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

fn describe(store: &Store, name: &str, most_runs: usize) -> Result<Job, EtcdError> {
    let state_prefix = Recipe::Job.state_prefix(name);
    let key = |part: &str| format!("{state_prefix}{part}");
    let mut runs = newest(store, key(RUNNING), most_runs, "running")?;
    // Release 0.4.0 records only successes, without an outcome.
    let done = newest(store, key(DONE), most_runs, Outcome::Succeeded.name())?;
    // A run may have ended between the reads.
    runs.retain(|run| {
        done.iter()
            .all(|ended| ended.scheduled_at_ms != run.scheduled_at_ms)
    });
    runs.extend(done);
    runs.truncate(most_runs);
    let stored: Option<StoredSchedule> = read(store, key(SCHEDULE).as_bytes())?;
    let timetable = stored.as_ref().and_then(StoredSchedule::timetable);
    let (schedule, zone) = stored.map(|stored| (stored.when, stored.zone)).unzip();
    Ok(Job {
        name: name.to_owned(),
        schedule,
        zone,
        replicas: count(store, under(key(REPLICAS)))?,
        next_at_ms: timetable.and_then(|times| times.next_after(millis(SystemTime::now()))),
        runs,
        state_prefix,
    })
}

/// The last runs in a directory. `outcome` is for the records that have none.
fn newest(
    store: &Store,
    directory: String,
    most: usize,
    outcome: &'static str,
) -> Result<Vec<JobRun>, EtcdError> {
    let mut range = under(directory);
    (range.keys_only, range.limit) = (true, most as i64);
    range.set_sort_order(SortOrder::Descend);
    let mut runs = Vec::new();
    for kv in store.range(&range)?.kvs {
        let Some(scheduled_at_ms) = time_of(&kv.key) else {
            continue;
        };
        let record: RunRecord = read(store, &kv.key)?.unwrap_or_default();
        runs.push(JobRun {
            scheduled_at_ms,
            outcome: record.outcome.map_or(outcome, Outcome::name),
            host: record.host,
            started_at_ms: record.started,
            duration_ms: record.duration_ms,
            error: record.error,
        });
    }
    Ok(runs)
}

/// Values are read one at a time, because a user can store anything in a job's keys.
fn read<T: DeserializeOwned>(store: &Store, key: &[u8]) -> Result<Option<T>, EtcdError> {
    let kv = store
        .key_at(key, 0)?
        .filter(|kv| kv.value.len() <= MAX_RECORD_BYTES);
    Ok(kv.and_then(|kv| decode(&kv.value)))
}
