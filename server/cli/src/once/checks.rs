//! Warns when `--period` does not give each firing of a schedule exactly one run.
//!
//! The checks read the job's keys, which `docs/reference/recipes.md` describes. They never change the outcome.

use std::time::{Duration, SystemTime};

use quorate::kv::RangeOptions;
use quorate::lock::LockGuard;
use quorate::{Client, Error};
use quorate_server_base::failure::warn;
use quorate_timetable::period::{CLOCK_CHANGE, Period};
use serde::{Deserialize, Serialize};

use super::{from_millis, millis, shown};

/// How many times of each kind are compared with the period.
const MAX_COMPARED: u32 = 8;

/// The value of the key `started`, in Unix milliseconds.
#[derive(Deserialize, Serialize)]
struct Started {
    time: u64,
    started: u64,
}

/// One start of `quorate once --period`.
pub(super) struct Firing<'a> {
    pub(super) client: &'a Client,
    pub(super) name: &'a str,
    /// The prefix of the job's keys.
    pub(super) directory: String,
    pub(super) period: Period,
    pub(super) now: SystemTime,
}

impl Firing<'_> {
    /// For the host that has the run, before its command.
    pub(super) async fn running(&self, run: &LockGuard) {
        self.report(self.record_start(run).await.map(|()| None));
        self.report(self.other_schedule().await);
    }

    /// For a host that finds the period done.
    pub(super) async fn skipping(&self) {
        self.report(self.earlier_firing().await);
    }

    fn report(&self, finding: Result<Option<String>, Error>) {
        let name = self.name;
        match finding {
            Ok(None) => {}
            Ok(Some(finding)) => warn(format!("job {name:?} {finding}")),
            Err(error) => warn(format!("cannot check the period of job {name:?}: {error}")),
        }
    }

    fn scheduled(&self) -> SystemTime {
        self.period.start(self.now)
    }

    fn started_key(&self) -> String {
        format!("{}started", self.directory)
    }

    /// A change of the clocks moves the firings of a shorter period by whole periods.
    fn can_skip(&self) -> bool {
        self.period.length > CLOCK_CHANGE
    }

    async fn record_start(&self, run: &LockGuard) -> Result<(), Error> {
        if self.can_skip() {
            let (time, started) = (millis(self.scheduled()), millis(self.now));
            let value = serde_json::to_vec(&Started { time, started }).unwrap_or_default();
            run.put(self.started_key(), value).await?;
        }
        Ok(())
    }

    /// Finds out whether the period's run was that of the previous firing, and not of another host at this one.
    async fn earlier_firing(&self) -> Result<Option<String>, Error> {
        if !self.can_skip() {
            return Ok(None);
        }
        let (scheduled, length) = (self.scheduled(), self.period.length);
        let record = self.client.get(self.started_key()).await?;
        let record = record.and_then(|kv| serde_json::from_slice::<Started>(&kv.value).ok());
        let is_skipped = record
            .filter(|record| record.time == millis(scheduled))
            .and_then(|record| self.now.duration_since(from_millis(record.started)).ok())
            .is_some_and(|age| age >= length - (length / 2).min(2 * CLOCK_CHANGE));
        Ok(is_skipped.then(|| {
            format!(
                "is skipped: an earlier firing has already completed the period that began at {}; if the schedule \
                 follows local time, give every host its zone with --time-zone, or use a shorter --period",
                shown(scheduled)
            )
        }))
    }

    /// Finds a recent run at a time that this period never gives. Such runs do not exclude this host's.
    async fn other_schedule(&self) -> Result<Option<String>, Error> {
        let scheduled = millis(self.scheduled());
        let length = u64::try_from(self.period.length.as_millis()).unwrap_or(u64::MAX);
        let from = scheduled.saturating_sub(length.saturating_mul(2));
        let to = scheduled.saturating_add(length);
        for kind in ["running", "done"] {
            let key = |time: u64| format!("{}{kind}/{time:015}", self.directory);
            let range = RangeOptions::between(key(from), key(to)).limit(MAX_COMPARED);
            let found = self.client.range(range.keys_only()).await?;
            let mut times = found.kvs.iter().filter_map(|kv| {
                let (_, time) = str::from_utf8(&kv.key).ok()?.rsplit_once('/')?;
                time.parse().ok().map(from_millis)
            });
            // A key is rounded to milliseconds.
            let start = |time| self.period.start(time + Duration::from_micros(500));
            if let Some(other) = times.find(|&time| millis(start(time)) != millis(time)) {
                return Ok(Some(format!(
                    "may run twice: it also has a run for {}, which is not the start of a period on this host; give \
                     every host the same --period and --time-zone",
                    shown(other)
                )));
            }
        }
        Ok(None)
    }
}
