//! How long leases still have: deadlines on the leader's monotonic clock. Pure: time is passed in.
//!
//! Expiry is only a proposal: [`LeaseClock::take_expired`] names leases to revoke through the log,
//! and names them again until they are gone. A new leader gives every lease at least its
//! extension more, and the time this process itself was stalled is credited to all of them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_proto::v1::LockHolder;

/// How long a proposed revoke may take before it is proposed again.
const REVOKE_RETRY: Duration = Duration::from_secs(3);
/// Deadlines that are looked at in one go. After a change of leaders all of them come together.
const LOOKED_AT: usize = 4096;

#[derive(Debug)]
struct Timer {
    ttl: Duration,
    deadline: Duration,
    /// Where it is among the deadlines: at this one, or at one before, since renewals leave it there.
    filed: Duration,
    /// A revoke is on its way; the lease can't be renewed any more.
    expired: bool,
    /// The log holds, or may soon, that less is left than a renewal gives.
    checkpointed: bool,
    /// It was renewed since: what is written next is that it has all of its time.
    renewed: bool,
    next_checkpoint: Option<Duration>,
    /// The last announcement of the process that holds a lock with this lease, and its time of arrival.
    holder: Option<Box<(LockHolder, Duration)>>,
}

impl Timer {
    fn file(&mut self, id: i64, deadlines: &mut BTreeSet<(Duration, i64)>) {
        deadlines.remove(&(self.filed, id));
        self.filed = self.deadline;
        deadlines.insert((self.filed, id));
    }
}

/// Deadlines of all leases while this node is the leader; empty otherwise.
///
/// Deadlines are on the clock minus what was credited, so crediting all leases is one addition.
#[derive(Debug, Default)]
pub(crate) struct LeaseClock {
    primary: bool,
    /// On a standby: time does not pass, whoever leads.
    paused: bool,
    credited: Duration,
    checkpoint_interval: Duration,
    timers: BTreeMap<i64, Timer>,
    deadlines: BTreeSet<(Duration, i64)>,
    checkpoints: BTreeSet<(Duration, i64)>,
}

/// A lease as [`LeaseClock::become_primary`] takes it over: id, TTL, and the time left at the
/// last checkpoint, if there was one.
pub(crate) type Inherited = (i64, Duration, Option<Duration>);

impl LeaseClock {
    pub(crate) fn new(checkpoint_interval: Duration) -> Self {
        Self {
            checkpoint_interval,
            ..Self::default()
        }
    }

    pub(crate) fn is_primary(&self) -> bool {
        self.primary
    }

    pub(crate) fn is_paused(&self) -> bool {
        self.paused
    }

    pub(crate) fn set_paused(&mut self, paused: bool) {
        self.paused = paused;
    }

    /// Ends a pause: every lease gets its full TTL, and `extension` on top.
    pub(crate) fn resume(&mut self, now: Duration, extension: Duration) {
        self.paused = false;
        let ttls: Vec<_> = (self.timers.iter().map(|(&id, timer)| (id, timer.ttl))).collect();
        for (id, ttl) in ttls {
            self.start(id, ttl, ttl.saturating_add(extension), false, now);
        }
    }

    /// Takes over: every lease gets what it had left, and `extension` on top.
    pub(crate) fn become_primary(
        &mut self,
        now: Duration,
        extension: Duration,
        leases: impl Iterator<Item = Inherited>,
    ) {
        self.step_down();
        self.primary = true;
        for (id, ttl, left) in leases {
            let time = left.unwrap_or(ttl).saturating_add(extension);
            self.start(id, ttl, time, left.is_some(), now);
        }
    }

    /// Forgets every deadline: another node keeps them now.
    pub(crate) fn step_down(&mut self) {
        self.primary = false;
        self.credited = Duration::ZERO;
        self.timers.clear();
        self.deadlines.clear();
        self.checkpoints.clear();
    }

    pub(crate) fn granted(&mut self, id: i64, ttl: Duration, now: Duration) {
        if self.primary {
            self.start(id, ttl, ttl, false, now);
        }
    }

    fn start(&mut self, id: i64, ttl: Duration, time: Duration, checkpointed: bool, now: Duration) {
        self.revoked(id);
        let now = now.saturating_sub(self.credited);
        let deadline = now.saturating_add(time);
        let next_checkpoint =
            (ttl > self.checkpoint_interval).then(|| now.saturating_add(self.checkpoint_interval));
        self.deadlines.insert((deadline, id));
        self.checkpoints.extend(next_checkpoint.map(|at| (at, id)));
        let timer = Timer {
            ttl,
            deadline,
            filed: deadline,
            expired: false,
            checkpointed,
            renewed: false,
            next_checkpoint,
            holder: None,
        };
        self.timers.insert(id, timer);
    }

    pub(crate) fn revoked(&mut self, id: i64) {
        if let Some(timer) = self.timers.remove(&id) {
            self.deadlines.remove(&(timer.filed, id));
            if let Some(at) = timer.next_checkpoint {
                self.checkpoints.remove(&(at, id));
            }
        }
    }

    /// Gives a lease its full TTL again; `None` if it is unknown or being revoked. If the log still
    /// [says less](Self::says_less), that is due to be corrected now.
    pub(crate) fn renew(&mut self, id: i64, now: Duration) -> Option<Duration> {
        let now = now.saturating_sub(self.credited);
        let timer = self.timers.get_mut(&id)?;
        // A deadline that passed is an expiry even before the sweep has seen it.
        if timer.expired || timer.deadline <= now {
            return None;
        }
        timer.deadline = now.saturating_add(timer.ttl);
        if timer.deadline < timer.filed {
            timer.file(id, &mut self.deadlines);
        }
        let ttl = timer.ttl;
        if timer.checkpointed {
            timer.renewed = true;
            self.checkpoint_at(id, now);
        }
        Some(ttl)
    }

    fn checkpoint_at(&mut self, id: i64, at: Duration) {
        if let Some(timer) = self.timers.get_mut(&id) {
            if let Some(before) = timer.next_checkpoint.replace(at) {
                self.checkpoints.remove(&(before, id));
            }
            self.checkpoints.insert((at, id));
        }
    }

    /// Whether a later leader might give a lease less time than it has by its last renewal, because the log says so.
    pub(crate) fn says_less(&self, id: i64) -> bool {
        self.timers.get(&id).is_some_and(|timer| timer.renewed)
    }

    /// What is left; `None` if the lease is unknown, over, or being revoked.
    pub(crate) fn remaining(&self, id: i64, now: Duration) -> Option<Duration> {
        let now = now.saturating_sub(self.credited);
        let timer = self.timers.get(&id)?;
        if self.paused {
            return Some(timer.ttl);
        }
        (!timer.expired && timer.deadline > now).then(|| timer.deadline - now)
    }

    pub(crate) fn set_holder(&mut self, holder: LockHolder, now: Duration) {
        if let Some(timer) = self.timers.get_mut(&holder.lease) {
            timer.holder = Some(Box::new((holder, now)));
        }
    }

    /// A lease's holder, with its time held as of `now`. A stall of this process counts as held.
    pub(crate) fn holder(&self, id: i64, now: Duration) -> Option<LockHolder> {
        let (mut holder, arrived) = self.timers.get(&id)?.holder.as_deref()?.clone();
        let held = Duration::from_millis(holder.held_ms) + now.saturating_sub(arrived);
        holder.held_ms = u64::try_from(held.as_millis()).unwrap_or(u64::MAX);
        Some(holder)
    }

    /// Time until the first deadline, or less; zero if one has passed.
    pub(crate) fn until_next_deadline(&self, now: Duration) -> Option<Duration> {
        let now = now.saturating_sub(self.credited);
        let (deadline, _) = self.deadlines.first().filter(|_| !self.paused)?;
        Some(deadline.saturating_sub(now))
    }

    /// Up to `limit` leases to revoke. Each is named again after a while, if it is still there.
    pub(crate) fn take_expired(&mut self, now: Duration, limit: usize) -> Vec<i64> {
        let now = now.saturating_sub(self.credited);
        let mut expired = Vec::new();
        for _ in 0..LOOKED_AT {
            let Some(&(deadline, id)) = self.deadlines.first() else {
                break;
            };
            if self.paused || deadline > now || expired.len() == limit {
                break;
            }
            self.deadlines.pop_first();
            if let Some(timer) = self.timers.get_mut(&id) {
                if timer.deadline <= now {
                    timer.expired = true;
                    timer.deadline = now.saturating_add(REVOKE_RETRY);
                    expired.push(id);
                }
                timer.file(id, &mut self.deadlines);
            }
        }
        expired
    }

    /// Whether the time left of a lease is due to be written to the log.
    pub(crate) fn checkpoint_is_due(&self, now: Duration) -> bool {
        let now = now.saturating_sub(self.credited);
        !self.paused && self.checkpoints.first().is_some_and(|&(at, _)| at <= now)
    }

    /// Up to `limit` leases whose time left is due to be written to the log, with that time. Write them in the order
    /// in which they are taken, and [say](Self::checkpointed) what became of it.
    pub(crate) fn take_checkpoints(&mut self, now: Duration, limit: usize) -> Vec<(i64, Duration)> {
        let now = now.saturating_sub(self.credited);
        let mut due = Vec::new();
        while let Some(&(at, id)) = self.checkpoints.first() {
            if at > now || due.len() == limit {
                break;
            }
            self.checkpoints.pop_first();
            let Some(timer) = self.timers.get_mut(&id) else {
                continue;
            };
            let left = if timer.renewed {
                timer.ttl
            } else {
                timer.deadline.saturating_sub(now)
            };
            timer.checkpointed |= left < timer.ttl;
            timer.next_checkpoint = (timer.ttl > self.checkpoint_interval)
                .then(|| now.saturating_add(self.checkpoint_interval));
            self.checkpoints
                .extend(timer.next_checkpoint.map(|at| (at, id)));
            if !timer.expired {
                due.push((id, left));
            }
        }
        due
    }

    /// What was [taken](Self::take_checkpoints) for a lease is in the log by now; or nobody knows whether it is.
    pub(crate) fn checkpointed(&mut self, id: i64, left: Duration, made: bool, now: Duration) {
        let now = now.saturating_sub(self.credited);
        let Some(timer) = self.timers.get_mut(&id) else {
            return;
        };
        if !made {
            self.checkpoint_at(id, now);
        } else if left >= timer.ttl {
            timer.checkpointed = false;
            timer.renewed = false;
        }
    }

    /// Gives every lease this much more: the node itself was stalled for so long.
    pub(crate) fn credit(&mut self, stall: Duration) {
        self.credited = self.credited.saturating_add(stall);
    }
}

#[cfg(test)]
mod tests;
