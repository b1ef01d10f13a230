//! Acquiring and completing the run of one scheduled time.
//!
//! The keys are under the name's [`state_prefix`]. T is the time in Unix milliseconds, in 15 digits.
//!
//! | Key | Value |
//! |---|---|
//! | `running/T`, leased | empty |
//! | `done/T` | `{"token": <create revision of the run that completed>}` |
//! | `horizon` | `{"time": <T of the newest deleted record>}` |
//!
//! The transaction that deletes old records also moves the horizon, so a completed time is always either recorded or
//! known to be too old.

use std::time::{Duration, SystemTime};

use quorate_types::{Error, ErrorCode};

use super::layout::{check_name, state_prefix};
use super::protocol::{Protocol, Step, field, first, object, ranges};
use crate::kv::{Compare, Comparison, KeyValue, Op, PutOptions, RangeOptions, Txn, TxnResult};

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
    time: i64,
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
            return Err(Error::new(ErrorCode::InvalidArgument, message));
        };
        Ok(Self {
            name: name.to_owned(),
            prefix: directory(name),
            time,
        })
    }

    pub(crate) fn running(&self) -> String {
        format!("{}running/{:015}", self.prefix, self.time)
    }

    fn done(&self) -> String {
        format!("{}done/{:015}", self.prefix, self.time)
    }

    fn horizon(&self) -> String {
        format!("{}horizon", self.prefix)
    }

    /// Records the run with this token as done, if it is still the current one. Idempotent.
    ///
    /// The lease is compared too, since a restored cluster can give the same token to another run.
    pub(crate) fn complete(&self, token: i64, lease: i64) -> Txn {
        let is_current = Compare::create_revision(self.running(), Comparison::Equal, token);
        Txn::new()
            .when([is_current])
            .when([Compare::lease(self.running(), Comparison::Equal, lease)])
            .then([Op::put(self.done(), object("token", token))])
            .then([Op::delete(self.running())])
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
    is_claiming: bool,
}

impl Acquisition {
    pub(crate) fn new(occurrence: Occurrence, lease: i64, kept: u32) -> Self {
        Self {
            occurrence,
            lease,
            kept,
            is_claiming: false,
        }
    }

    /// Takes the run if the state is still the one that was read, and deletes the `excess` records.
    fn claim(&self, horizon: Option<&KeyValue>, excess: &[KeyValue]) -> Txn {
        let keys = &self.occurrence;
        let seen = horizon.map_or(0, |horizon| horizon.mod_revision);
        let leased = PutOptions::new().lease(self.lease);
        let times = excess.iter().filter_map(time_of);
        let newest = times.chain(horizon.and_then(|kv| field(kv, "time"))).max();
        let moved = newest.filter(|_| !excess.is_empty());
        Txn::new()
            .when([keys.running(), keys.done()].map(Compare::missing))
            .when([Compare::mod_revision(
                keys.horizon(),
                Comparison::Equal,
                seen,
            )])
            .then([Op::put_with(keys.running(), "", leased)])
            .then(excess.iter().map(|record| Op::delete(record.key.to_vec())))
            .then(moved.map(|time| Op::put(keys.horizon(), object("time", time))))
    }

    fn too_old(&self) -> Error {
        let (name, kept) = (&self.occurrence.name, self.kept);
        let message = format!(
            "job {name:?}: the scheduled time is older than the last {kept} completed runs, so it is unknown whether it has run"
        );
        Error::new(ErrorCode::OutOfRange, message)
    }
}

fn time_of(record: &KeyValue) -> Option<i64> {
    let (_, time) = str::from_utf8(&record.key).ok()?.rsplit_once('/')?;
    time.parse().ok()
}

impl Protocol for Acquisition {
    type Outcome = Option<i64>;

    fn read(&mut self) -> Txn {
        self.is_claiming = false;
        let keys = &self.occurrence;
        let records = RangeOptions::prefix(format!("{}done/", keys.prefix));
        Txn::new()
            .then([keys.done(), keys.running(), keys.horizon()].map(Op::get))
            .then([Op::range(records.limit(MAX_PRUNED).keys_only())])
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
                Step::watch(running.key.to_vec(), result)
            });
        }
        if horizon.and_then(|horizon| field(horizon, "time")) >= Some(self.occurrence.time) {
            return Err(self.too_old());
        }
        let [_, _, _, records] = ranges(result);
        let excess = records.count.saturating_sub(self.kept.into());
        let excess = records.kvs.get(..excess as usize).unwrap_or(&records.kvs);
        self.is_claiming = true;
        Ok(Step::Send(self.claim(horizon, excess)))
    }
}

#[cfg(test)]
#[path = "once_tests.rs"]
mod tests;
