//! Decides when one replica of a schedule starts a run. The runs have the keys of [`super::once`], and these join them:
//!
//! | Key | Value |
//! |---|---|
//! | `schedule` | the [`StoredSchedule`] that is in force |
//! | `replicas/ID/LEASE`, leased | empty; a replica that states the schedule with this id |
//! | `unfinished/T` | [`Unfinished`]; it outlives the lease of a run, so that another replica takes over |
//!
//! After each read, the first row that applies decides:
//!
//! | The replica finds | It |
//! |---|---|
//! | no schedule, or another one without replicas | stores its own |
//! | another schedule | stands by |
//! | a run in progress, and runs may not overlap | waits for its end |
//! | an unfinished time without a run | takes it over if it saw that run, or the time is within the grace period; otherwise, or after [`MAX_ATTEMPTS`], it records the time as interrupted |
//! | that the latest time is not done | runs it, if it has waited for that time, or the time is within the grace period |
//! | anything else | waits for the next time |

use std::collections::BTreeSet;

use quorate_timetable::Timetable;
use quorate_timetable::records::{
    DONE, Outcome, REPLICAS, RUNNING, RunRecord, SCHEDULE, StoredSchedule, UNFINISHED, Unfinished,
    decode, encode, time_of,
};
use xxhash_rust::xxh3::xxh3_64;

use super::once::Occurrence;
use super::protocol::{field, ranges, unchanged};
use crate::kv::{
    Compare, KeyValue, Op, Order, PutOptions, RangeOptions, RangeResult, SortBy, Txn, TxnResult,
};

/// A job that crashes its host starts no more often than this for one time.
pub const MAX_ATTEMPTS: u32 = 5;
/// A time that a replica has waited for is not missed until so many milliseconds later, as after a change of leader.
const PUNCTUAL: i64 = 10_000;
/// The most runs and unfinished times that are read.
const MAX_READ: u32 = 256;

/// The replica's next action. After each but the last, it calls [`Planner::read`].
#[derive(Debug)]
pub(crate) enum Step {
    /// Nothing but the read.
    Read,
    /// Somebody has deleted the replica's key: [`Planner::join`] again.
    Join,
    /// Send this, which may be repeated.
    Send(Txn),
    /// Grant a lease, and pass it to [`Planner::decide`] from now on.
    Lease,
    /// Send this. If it succeeds, the run of this time has its revision as its token.
    Claim(i64, Txn),
    /// Wait for a change of the job's keys, or until this is no longer the next scheduled time.
    Wait(Option<i64>),
    /// Wait for a change of the job's keys: other replicas follow this schedule.
    StandBy(StoredSchedule),
    /// A claim whose response was lost has this time and token.
    Claimed(i64, i64),
}

/// One replica. Its times are Unix milliseconds on its own clock.
pub(crate) struct Planner {
    job: Occurrence,
    pub(crate) timetable: Timetable,
    id: String,
    grace: i64,
    overlaps: bool,
    kept: u32,
    /// The id of the schedule that was stored at the last read.
    stored_id: String,
    /// Since when its own schedule has been in force.
    active_since: Option<i64>,
    /// The time for which it has been waiting, with nothing in its way.
    awaited: Option<i64>,
    /// The unfinished times whose runs it has seen.
    seen: BTreeSet<i64>,
    /// The time that the last read has checked.
    latest: Option<i64>,
    /// Whether all records are of its future, so that it cannot tell which times are done.
    pub(crate) is_behind: bool,
}

fn times(range: &RangeResult) -> impl Iterator<Item = i64> {
    range.kvs.iter().filter_map(|kv| time_of(&kv.key))
}

/// Holds while a key is as it was read, or still missing.
fn as_read(key: String, kv: Option<&KeyValue>) -> Compare {
    kv.map_or_else(|| Compare::missing(key), unchanged)
}

impl Planner {
    pub(crate) fn new(
        job: Occurrence,
        timetable: Timetable,
        grace: i64,
        overlaps: bool,
        kept: u32,
    ) -> Self {
        let id = format!(
            "{:016x}",
            xxh3_64(format!("{} {}", timetable.when(), timetable.zone()).as_bytes())
        );
        Self {
            job,
            timetable,
            stored_id: id.clone(),
            id,
            grace,
            overlaps,
            kept,
            active_since: None,
            awaited: None,
            seen: BTreeSet::new(),
            latest: None,
            is_behind: false,
        }
    }

    fn replicas(&self, id: &str) -> String {
        self.job.key(&format!("{REPLICAS}{id}/"))
    }

    /// Announces this replica, for as long as the lease lasts. It comes before the first read.
    pub(crate) fn join(&self, lease: i64) -> Txn {
        let key = format!("{}{lease:x}", self.replicas(&self.id));
        Txn::new().then([Op::put_with(key, "", PutOptions::new().lease(lease))])
    }

    pub(crate) fn read(&mut self, now: i64) -> Txn {
        let window = self.grace.max(PUNCTUAL);
        self.latest = self
            .timetable
            .latest(now.saturating_sub(window).max(1), now);
        let latest = self.job.at(self.latest.unwrap_or(0));
        let directory = |name| RangeOptions::prefix(self.job.key(name));
        let newest = directory(DONE).sort(SortBy::Key, Order::Descending);
        let ranges = [
            RangeOptions::prefix(self.replicas(&self.stored_id)).count_only(),
            directory(RUNNING).keys_only().limit(MAX_READ),
            directory(UNFINISHED).limit(MAX_READ),
            RangeOptions::key(latest.done()).count_only(),
            newest.keys_only().limit(1),
        ];
        Txn::new()
            .then([self.job.key(SCHEDULE), self.job.horizon()].map(Op::get))
            .then([self.job.oldest()])
            .then(ranges.map(Op::range))
    }

    /// `lease` is for the next run, and `run` its record.
    pub(crate) fn decide(
        &mut self,
        result: &TxnResult,
        now: i64,
        lease: Option<i64>,
        run: &RunRecord,
    ) -> Step {
        let [
            schedule,
            horizon,
            oldest,
            replicas,
            running,
            unfinished,
            latest_done,
            newest,
        ] = ranges(result);
        let (schedule, horizon) = (schedule.kvs.first(), horizon.kvs.first());
        if let Some(own) = running.kvs.iter().find(|kv| Some(kv.lease) == lease) {
            return Step::Claimed(time_of(&own.key).unwrap_or(0), own.create_revision);
        }
        let under_way = BTreeSet::from_iter(times(running));
        let begun = BTreeSet::from_iter(times(unfinished));
        self.seen = &(&self.seen | &under_way) & &begun;
        let is_in_force = as_read(self.job.key(SCHEDULE), schedule);
        let stored = match schedule.and_then(|kv| decode::<StoredSchedule>(&kv.value)) {
            Some(stored) if stored.id == self.id => stored,
            other => {
                (self.active_since, self.awaited) = (None, None);
                let last_begun = times(newest).chain(begun).max();
                return self.replace(other, is_in_force, replicas.count, last_begun, now);
            }
        };
        if std::mem::replace(&mut self.stored_id, stored.id) == self.id && replicas.count == 0 {
            return Step::Join;
        }
        let since = stored.since.min(*self.active_since.get_or_insert(now));
        let forgotten = horizon.and_then(|kv| field(kv, "time"));
        self.is_behind = forgotten > Some(now);
        if !self.overlaps && !under_way.is_empty() {
            self.awaited = None;
            return Step::Wait(None);
        }

        let is_orphan = |(time, _): &(i64, _)| !under_way.contains(time);
        let mut orphans = (unfinished
            .kvs
            .iter()
            .filter_map(|kv| Some((time_of(&kv.key)?, kv))))
        .filter(is_orphan);
        let (time, earlier) = match orphans.next() {
            Some((time, kv)) => (time, Some(kv)),
            None => {
                let is_awaited = |time| self.awaited.is_some_and(|awaited| awaited <= time);
                let is_due = |time: &i64| {
                    (now - time <= self.grace || (is_awaited(*time) && now - time <= PUNCTUAL))
                        && *time >= since
                        && latest_done.count == 0
                        && !under_way.contains(time)
                        && forgotten < Some(*time)
                };
                let Some(time) = self.latest.filter(is_due) else {
                    // A time may have come since the read was sent.
                    let checked = self
                        .latest
                        .unwrap_or(i64::MIN)
                        .max(now - self.grace.max(PUNCTUAL));
                    if self
                        .timetable
                        .next_after(checked)
                        .is_some_and(|next| next <= now)
                    {
                        return Step::Read;
                    }
                    self.awaited = self.timetable.next_after(now);
                    return Step::Wait(self.awaited);
                };
                (time, None)
            }
        };
        let occurrence = self.job.at(time);
        let mut state: Unfinished = earlier.and_then(|kv| decode(&kv.value)).unwrap_or_default();
        let is_as_read = as_read(occurrence.entry(UNFINISHED), earlier);
        let is_wanted = state.requested || self.seen.contains(&time) || now - time <= self.grace;
        if earlier.is_some() && (!is_wanted || state.attempts >= MAX_ATTEMPTS) {
            return Step::Send(give_up(&occurrence, state.run).when([is_as_read]));
        }
        let Some(lease) = lease else {
            return Step::Lease;
        };
        (state.attempts, state.run) = (state.attempts + 1, run.clone());
        let is_alone = Compare::missing(self.job.key(RUNNING)).prefix();
        // Stored by a `run_once` of release 0.4.0: a completed time that still has its key.
        let tidy = Txn::new()
            .when([Compare::exists(occurrence.done())])
            .then([Op::delete(occurrence.entry(UNFINISHED))]);
        let claim = (occurrence.claim(lease, run, horizon, oldest, self.kept))
            .when([is_in_force, is_as_read])
            .when((!self.overlaps).then_some(is_alone))
            .then([Op::put(occurrence.entry(UNFINISHED), encode(&state))])
            .otherwise([Op::txn(tidy)]);
        Step::Claim(time, claim)
    }

    /// Notes that this replica has the run of `time`.
    pub(crate) fn claimed(&mut self, time: i64) {
        self.seen.insert(time);
        self.awaited = self.awaited.filter(|_| self.overlaps);
    }

    /// Stores the replica's own schedule, unless the `stored` one has replicas.
    fn replace(
        &mut self,
        stored: Option<StoredSchedule>,
        is_as_read: Compare,
        replicas: u64,
        last_begun: Option<i64>,
        now: i64,
    ) -> Step {
        let mut txn = Txn::new().when([is_as_read]);
        let mut since = now;
        if let Some(stored) = stored {
            if std::mem::replace(&mut self.stored_id, stored.id.clone()) != stored.id {
                return Step::Read;
            }
            if replicas > 0 {
                return Step::StandBy(stored);
            }
            txn = txn.when([Compare::missing(self.replicas(&stored.id)).prefix()]);
            // A past time counts as missed only if the old schedule has missed one too. Otherwise a job that is moved to
            // a later hour would run twice on that day.
            let from = last_begun.unwrap_or(0).max(stored.since - 1);
            let missed = stored.timetable().and_then(|old| old.next_after(from));
            since = missed.map_or(now, |missed| missed.min(now));
        }
        let own = StoredSchedule {
            id: self.id.clone(),
            when: self.timetable.when().to_owned(),
            zone: self.timetable.zone().to_owned(),
            since,
        };
        Step::Send(txn.then([Op::put(self.job.key(SCHEDULE), encode(&own))]))
    }
}

/// Records an unfinished time as interrupted, unless it has a run.
fn give_up(occurrence: &Occurrence, mut run: RunRecord) -> Txn {
    run.outcome = Some(Outcome::Interrupted);
    let record = Txn::new()
        .when([Compare::missing(occurrence.done())])
        .then([Op::put(occurrence.done(), encode(&run))]);
    Txn::new()
        .when([Compare::missing(occurrence.running())])
        .then([Op::delete(occurrence.entry(UNFINISHED)), Op::txn(record)])
}

#[cfg(test)]
#[path = "schedule_tests.rs"]
mod tests;
