//! Acquiring and completing the run of one scheduled time.
//!
//! The keys are under the name's [`state_prefix`]. T is the time in Unix milliseconds, in 15 digits.
//!
//! | Key | Value |
//! |---|---|
//! | `running/T`, leased | a [`RunRecord`] |
//! | `done/T` | a [`RunRecord`], with the create revision of the run that completed as its token |
//! | `horizon` | `{"time": <T of the newest deleted record>}` |
//!
//! The transaction that deletes old records also moves the horizon, so a completed time is always either recorded or
//! known to be too old.

use std::time::{Duration, SystemTime};

use quorate_timetable::records::{
    DONE, HORIZON, RUNNING, RunRecord, UNFINISHED, encode, entry, time_of,
};
use quorate_types::{Error, ErrorCode};

use super::protocol::{Protocol, Step, Wake, field, first, object, ranges};
use crate::kv::{Compare, KeyValue, Op, PutOptions, RangeOptions, RangeResult, Txn, TxnResult};
use quorate_types::recipe::{check_name, state_prefix};

/// The start of the year 10000, in Unix milliseconds.
const END_OF_TIME: i64 = 253_402_300_800_000;
/// The records that one acquisition may delete. More than one, to catch up with concurrent runs.
const MAX_PRUNED: u32 = 8;

/// The prefix of a job's keys.
pub(crate) fn directory(name: &str) -> String {
    state_prefix("once", name)
}

/// One scheduled time of one job.
#[derive(Clone, Debug)]
pub(crate) struct Occurrence {
    name: String,
    prefix: String,
    pub(crate) time: i64,
}

impl Occurrence {
    /// Rounds the time to the nearest millisecond, so that languages with floating-point times agree on it.
    pub(crate) fn new(name: &str, scheduled: SystemTime) -> Result<Self, Error> {
        check_name("job", name)?;
        let since_epoch = scheduled.duration_since(SystemTime::UNIX_EPOCH).ok();
        let rounded = since_epoch.map(|time| time.saturating_add(Duration::from_micros(500)));
        let time = rounded.and_then(|time| i64::try_from(time.as_millis()).ok());
        let Some(time) = time.filter(|&time| time < END_OF_TIME) else {
            let message = format!(
                "job {name:?}: the scheduled time is not between the years 1970 and 9999; check its unit"
            );
            return Err(Error::invalid(message));
        };
        Ok(Self {
            name: name.to_owned(),
            prefix: directory(name),
            time,
        })
    }

    /// Another time of the same job.
    pub(crate) fn at(&self, time: i64) -> Self {
        Self {
            time,
            ..self.clone()
        }
    }

    /// A key or a directory of the job.
    pub(crate) fn key(&self, part: &str) -> String {
        format!("{}{part}", self.prefix)
    }

    /// This time's key in one of the job's directories.
    pub(crate) fn entry(&self, directory: &str) -> String {
        self.key(&entry(directory, self.time))
    }

    pub(crate) fn running(&self) -> String {
        self.entry(RUNNING)
    }

    pub(crate) fn done(&self) -> String {
        self.entry(DONE)
    }

    pub(crate) fn horizon(&self) -> String {
        self.key(HORIZON)
    }

    /// Reads the oldest records, for [`Occurrence::claim`].
    pub(crate) fn oldest(&self) -> Op {
        Op::range(
            RangeOptions::prefix(self.key(DONE))
                .limit(MAX_PRUNED)
                .keys_only(),
        )
    }

    /// Takes the run if the horizon is still the one that was read, and deletes the `oldest` records beyond `kept`.
    pub(crate) fn claim(
        &self,
        lease: i64,
        run: &RunRecord,
        horizon: Option<&KeyValue>,
        oldest: &RangeResult,
        kept: u32,
    ) -> Txn {
        let excess = oldest.count.saturating_sub(kept.into());
        let excess = oldest.kvs.get(..excess as usize).unwrap_or(&oldest.kvs);
        let seen = horizon.map_or(0, |horizon| horizon.mod_revision);
        let times = excess.iter().filter_map(|record| time_of(&record.key));
        let newest = times.chain(horizon.and_then(|kv| field(kv, "time"))).max();
        let moved = newest.filter(|_| !excess.is_empty());
        let lease = PutOptions::new().lease(lease);
        Txn::new()
            .when([self.running(), self.done()].map(Compare::missing))
            .when([Compare::written_at(self.horizon(), seen)])
            .then([Op::put_with(self.running(), encode(run), lease)])
            .then(excess.iter().map(|record| Op::delete(record.key.to_vec())))
            .then(moved.map(|time| Op::put(self.horizon(), object("time", time))))
    }

    /// Records the run with this token as done, if it is still the current one. Idempotent.
    ///
    /// The lease is compared too, since a restored cluster can give the same token to another run.
    pub(crate) fn complete(&self, token: i64, lease: i64, mut run: RunRecord) -> Txn {
        run.token = Some(token);
        Txn::new()
            .when(Compare::held(self.running().as_bytes(), token, lease))
            .then([Op::put(self.done(), encode(&run))])
            .then([self.running(), self.entry(UNFINISHED)].map(Op::delete))
            .otherwise([Op::get(self.done())])
    }
}

/// Whether [`Occurrence::complete`] has recorded this run, now or in an attempt whose response was lost.
pub(crate) fn is_completed(result: &TxnResult, token: i64) -> bool {
    result.succeeded || first(result, 0).and_then(|done| field(done, "token")) == Some(token)
}

/// Ends with the run's fencing token, or with `None` once the time is done.
#[derive(Debug)]
pub(crate) struct Acquisition {
    occurrence: Occurrence,
    lease: i64,
    /// How many records are kept.
    kept: u32,
    run: RunRecord,
    is_claiming: bool,
}

impl Acquisition {
    pub(crate) fn new(occurrence: Occurrence, lease: i64, kept: u32, run: RunRecord) -> Self {
        Self {
            occurrence,
            lease,
            kept,
            run,
            is_claiming: false,
        }
    }

    fn too_old(&self) -> Error {
        let (name, kept) = (&self.occurrence.name, self.kept);
        let message = format!(
            "job {name:?}: the scheduled time is older than the last {kept} completed runs, so it is unknown whether it has run"
        );
        Error::new(ErrorCode::OutOfRange, message)
    }
}

impl Protocol for Acquisition {
    type Outcome = Option<i64>;

    fn read(&mut self) -> Txn {
        self.is_claiming = false;
        let keys = &self.occurrence;
        Txn::new()
            .then([keys.done(), keys.running(), keys.horizon()].map(Op::get))
            .then([keys.oldest()])
    }

    fn next(&mut self, result: &TxnResult) -> Result<Step<Option<i64>>, Error> {
        if self.is_claiming {
            return Ok(if result.succeeded {
                Step::End(Some(result.revision))
            } else {
                Step::Send(self.read())
            });
        }
        let [done, running, horizon] = [0, 1, 2].map(|index| first(result, index));
        if done.is_some() {
            return Ok(Step::End(None));
        }
        if let Some(running) = running {
            return Ok(if running.lease == self.lease {
                Step::End(Some(running.create_revision))
            } else {
                Step::Watch(Wake::after(running.key.to_vec(), result.revision))
            });
        }
        if horizon.and_then(|horizon| field(horizon, "time")) >= Some(self.occurrence.time) {
            return Err(self.too_old());
        }
        let [_, _, _, oldest] = ranges(result);
        self.is_claiming = true;
        let claim = (self.occurrence).claim(self.lease, &self.run, horizon, oldest, self.kept);
        Ok(Step::Send(claim))
    }
}

#[cfg(test)]
#[path = "once_tests.rs"]
mod tests;
