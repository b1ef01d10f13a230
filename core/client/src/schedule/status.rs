//! Reading a job's state, and asking for a run: for the command line and the sandboxes.

use std::time::{Duration, SystemTime};

use quorate_timetable::millis;
use quorate_timetable::records::{
    DONE, REPLICAS, RUNNING, Run, RunState, SCHEDULE, StoredSchedule, UNFINISHED, Unfinished,
    decode, join,
};
use quorate_types::{Error, ErrorCode};

use crate::Client;
use crate::engine::once::Occurrence;
use crate::engine::protocol::{Wake, first, ranges};
use crate::kv::{Compare, KeyValue, Op, Order, RangeOptions, SortBy, Txn, prefix_end};
use crate::once::KEPT_RUNS;
use crate::waiting::{event, patient_txn, within};

/// The state of a job that a schedule or `run_once` runs.
#[derive(Clone, Debug)]
pub struct JobStatus {
    /// `None` if only `run_once` runs it.
    pub schedule: Option<StoredSchedule>,
    /// The replicas that are alive, also those that stand by.
    pub replicas: u64,
    /// The runs in progress, the unfinished ones, and the latest completed ones, each newest first.
    pub runs: Vec<Run>,
}

/// For the command line and the bindings' sandboxes. Not a stable API.
#[doc(hidden)]
impl Client {
    /// The job's schedule, and its latest `runs` completed times.
    ///
    /// # Errors
    /// [`ErrorCode::InvalidArgument`] for an invalid name; `Unavailable`, `Timeout`.
    pub async fn job_status(&self, name: &str, runs: u32) -> Result<JobStatus, Error> {
        let job = Occurrence::new(name, SystemTime::UNIX_EPOCH)?;
        let directory = |part| RangeOptions::prefix(job.key(part));
        let newest = |part, most| {
            directory(part)
                .sort(SortBy::Key, Order::Descending)
                .limit(most)
        };
        let reads = [
            directory(REPLICAS).count_only(),
            newest(RUNNING, KEPT_RUNS),
            newest(UNFINISHED, KEPT_RUNS),
            newest(DONE, runs.clamp(1, KEPT_RUNS)),
        ];
        let txn = Txn::new().then([Op::get(job.key(SCHEDULE))]);
        let result = self.txn(txn.then(reads.map(Op::range))).await?;
        let [schedule, replicas, running, unfinished, done] = ranges(&result);
        let runs =
            [(RUNNING, running), (UNFINISHED, unfinished), (DONE, done)].map(|(part, range)| {
                Vec::from_iter(
                    range
                        .kvs
                        .iter()
                        .filter_map(|kv| Run::read(part, &kv.key, &kv.value)),
                )
            });
        Ok(JobStatus {
            schedule: schedule.kvs.first().and_then(|kv| decode(&kv.value)),
            replicas: replicas.count,
            runs: join(runs),
        })
    }

    /// Lets a replica of the schedule run `time` now, and returns its record; if it is done already, that record. The
    /// default is the first scheduled time after the present and all recorded ones. It waits for a first replica.
    ///
    /// # Errors
    /// [`ErrorCode::Timeout`] after `timeout`; a run that was asked for still takes place. `InvalidArgument`.
    pub async fn fire_schedule(
        &self,
        name: &str,
        time: Option<SystemTime>,
        timeout: Option<Duration>,
    ) -> Result<Run, Error> {
        let job = Occurrence::new(name, time.unwrap_or(SystemTime::UNIX_EPOCH))?;
        let inner = &self.inner;
        let decode = |kv: &KeyValue| decode::<StoredSchedule>(&kv.value);
        let started = self.await_record(&job, job.key(SCHEDULE), decode);
        let failure = format!("job {name:?}: no replica has called run()");
        let stored = within(inner, timeout, &failure, Box::pin(started)).await?;
        let occurrence = match time {
            Some(_) => job.clone(),
            None => job.at(self.next_unrecorded(name, &stored).await?),
        };
        let request = Txn::new()
            .when([occurrence.done(), occurrence.entry(UNFINISHED)].map(Compare::missing))
            .then([Op::put(occurrence.entry(UNFINISHED), Unfinished::request())]);
        let done = async {
            patient_txn(inner, &request.into_wire()?, true).await?;
            let decode = |kv: &KeyValue| Run::read(DONE, &kv.key, &kv.value);
            self.await_record(&job, occurrence.done(), decode).await
        };
        let failure = format!("job {name:?}: the run was asked for, but has not ended");
        within(inner, timeout, &failure, Box::pin(done)).await
    }

    /// Waits until one of the job's keys has a value that `decode` accepts.
    async fn await_record<T>(
        &self,
        job: &Occurrence,
        key: String,
        decode: impl Fn(&KeyValue) -> Option<T>,
    ) -> Result<T, Error> {
        let (read, directory) = (Txn::new().then([Op::get(key)]).into_wire()?, job.key(""));
        loop {
            let result = patient_txn(&self.inner, &read, true).await?;
            if let Some(record) = first(&result, 0).and_then(&decode) {
                return Ok(record);
            }
            let wake = Wake::after(&*directory, result.revision);
            event(&self.inner, wake.up_to(prefix_end(directory.as_bytes()))).await?;
        }
    }

    async fn next_unrecorded(&self, name: &str, stored: &StoredSchedule) -> Result<i64, Error> {
        let runs = self.job_status(name, 1).await?.runs;
        let begun = runs.iter().filter(|run| run.state != RunState::Requested);
        let after = begun.fold(millis(SystemTime::now()), |after, run| {
            after.max(run.scheduled_ms)
        });
        let next = stored.timetable().and_then(|times| times.next_after(after));
        let none = || format!("job {name:?}: its schedule has no more times");
        next.ok_or_else(|| Error::new(ErrorCode::FailedPrecondition, none()))
    }
}
