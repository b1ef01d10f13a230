//! The leases from outside: renewals, questions, and what the leader's sweep needs.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use quorate_auth::{Access, Rights};
use quorate_proto::log::{LeaseCheckpoint, LeaseRemaining};
use quorate_proto::v1::LockHolder;

use crate::error::EtcdError;
use crate::lease_table::Lease;
use crate::operations::Counter;
use crate::store::Shared;

/// What is known of a lease.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaseInfo {
    /// The TTL it was granted, in seconds.
    pub granted: i64,
    /// Seconds left, rounded down. On a node that is not the leader: as of the last checkpoint.
    pub remaining: i64,
    /// The keys that go with it, in order.
    pub keys: Vec<Bytes>,
}

/// A handle on a store's leases; from [`crate::Store::leases`].
///
/// A grant or revoke may show here a moment before its batch is readable elsewhere: it is
/// committed in the log by then, so nothing that is shown can be taken back.
#[derive(Clone, Copy)]
pub struct Leases<'a> {
    pub(crate) shared: &'a Shared,
}

/// Remaining times to be proposed. Dropped before they are [in the log](Self::made), they are due again.
pub struct DueCheckpoint<'a> {
    of: Leases<'a>,
    leases: LeaseCheckpoint,
    made: bool,
}

impl DueCheckpoint<'_> {
    /// What to propose.
    #[must_use]
    pub fn command(&self) -> LeaseCheckpoint {
        self.leases.clone()
    }

    /// It was applied.
    pub fn made(mut self) {
        self.made = true;
    }
}

impl Drop for DueCheckpoint<'_> {
    fn drop(&mut self) {
        let now = self.of.now();
        let mut clock = self.of.shared.lease_clock.lock();
        for lease in &self.leases.leases {
            clock.checkpointed(lease.id, seconds(lease.remaining_seconds), self.made, now);
        }
    }
}

impl Leases<'_> {
    fn now(&self) -> Duration {
        self.shared.options.clock.now()
    }

    /// Gives leases their full TTL again, and answers with that of each, in seconds; 0 if it
    /// does not exist or has run out. Whoever is told of it must not be told before the log
    /// [knows](Self::log_says_less).
    ///
    /// # Errors
    /// [`EtcdError::NotLeader`]: only the leader keeps time. [`EtcdError::Standby`]: a standby keeps none.
    pub fn renew(&self, ids: &[i64]) -> Result<Vec<i64>, EtcdError> {
        let mut clock = self.shared.lease_clock.lock();
        if clock.is_paused() {
            return Err(EtcdError::Standby);
        }
        if !clock.is_primary() {
            return Err(EtcdError::NotLeader);
        }
        let now = self.now();
        let ttls = ids
            .iter()
            .map(|id| clock.renew(*id, now).unwrap_or_default());
        let ttls: Vec<_> = ttls
            .map(|ttl| i64::try_from(ttl.as_secs()).unwrap_or(i64::MAX))
            .collect();
        let renewed = ttls.iter().filter(|ttl| **ttl > 0).count();
        self.shared.operations.add(Counter::LeaseRenewals, renewed);
        Ok(ttls)
    }

    /// What is known of a lease; `None` if it does not exist or has run out.
    #[must_use]
    pub fn remaining(&self, id: i64) -> Option<LeaseInfo> {
        let times = self.time_left(id)?;
        let leases = self.shared.leases.read();
        let keys = leases.get(id)?.keys.iter().cloned().collect();
        Some(LeaseInfo { keys, ..times })
    }

    /// As [`remaining`](Self::remaining), without the keys, of which there can be many.
    #[must_use]
    pub fn time_left(&self, id: i64) -> Option<LeaseInfo> {
        let times = |lease: &Lease| (lease.ttl, lease.remaining);
        let (ttl, checkpointed) = self.shared.leases.read().get(id).map(times)?;
        let clock = self.shared.lease_clock.lock();
        let remaining = if clock.is_primary() {
            let left = clock.remaining(id, self.now())?;
            i64::try_from(left.as_secs()).unwrap_or(i64::MAX)
        } else if checkpointed > 0 {
            checkpointed
        } else {
            ttl
        };
        Some(LeaseInfo {
            granted: ttl,
            remaining,
            keys: Vec::new(),
        })
    }

    /// Looks at the keys of a lease without copying them; `None` if it does not exist here. The writer waits meanwhile.
    pub fn with_keys<T>(&self, id: i64, look: impl FnOnce(&BTreeSet<Bytes>) -> T) -> Option<T> {
        Some(look(&self.shared.leases.read().get(id)?.keys))
    }

    /// The user who has granted a lease, if this member knows one.
    #[must_use]
    pub fn user(&self, id: i64) -> Option<String> {
        Some(self.shared.leases.read().row(id)?.holder?.to_string())
    }

    /// As the leader: records each holder until its lease ends or this member steps down.
    pub fn set_holders(&self, holders: &[LockHolder]) {
        for holder in holders {
            let mut clock = self.shared.lease_clock.lock();
            clock.set_holder(holder.clone(), self.now());
        }
    }

    /// As the leader: the holder that is recorded for a lease.
    #[must_use]
    pub fn holder(&self, id: i64) -> Option<LockHolder> {
        self.shared.lease_clock.lock().holder(id, self.now())
    }

    /// Whether the rights allow writing every key of a lease; `None` if it does not exist here.
    #[must_use]
    pub fn is_writable(&self, id: i64, rights: &Rights<'_>) -> Option<bool> {
        let leases = self.shared.leases.read();
        Some(rights.may_access_all(Access::Write, &leases.get(id)?.keys))
    }

    /// Whether the rights allow reading every key of every lease.
    #[must_use]
    pub fn are_readable(&self, rights: &Rights<'_>) -> bool {
        let leases = self.shared.leases.read();
        let is_readable =
            |(_, lease): (i64, &Lease)| rights.may_access_all(Access::Read, &lease.keys);
        rights.is_root() || leases.iter().all(is_readable)
    }

    /// The number of leases.
    #[must_use]
    pub fn count(&self) -> usize {
        self.shared.leases.read().len()
    }

    /// The number of all leases, and of those that a user has granted.
    #[must_use]
    pub fn usage(&self, user: &str, is_root: bool) -> quorate_share::Usage {
        self.shared.leases.read().usage(user, is_root)
    }

    /// Every lease's id, in order.
    #[must_use]
    pub fn ids(&self) -> Vec<i64> {
        self.shared.leases.read().iter().map(|(id, _)| id).collect()
    }

    /// Time until a lease runs out, or less; zero if one has; `None` if there is none to watch over.
    #[must_use]
    pub fn until_next_deadline(&self) -> Option<Duration> {
        self.shared
            .lease_clock
            .lock()
            .until_next_deadline(self.now())
    }

    /// Up to `limit` leases that have run out: propose to revoke them. They are named again a
    /// few seconds later if they still exist then.
    #[must_use]
    pub fn take_expired(&self, limit: usize) -> Vec<i64> {
        self.shared
            .lease_clock
            .lock()
            .take_expired(self.now(), limit)
    }

    /// Whether the log still says that one of them has less time than its last renewal gave: it is due to be
    /// [corrected](Self::take_checkpoint), or a later leader would end the lease early.
    #[must_use]
    pub fn log_says_less(&self, ids: &[i64]) -> bool {
        let clock = self.shared.lease_clock.lock();
        ids.iter().any(|id| clock.says_less(*id))
    }

    /// Whether the remaining time of a lease is due to be proposed.
    #[must_use]
    pub fn checkpoint_is_due(&self) -> bool {
        self.shared.lease_clock.lock().checkpoint_is_due(self.now())
    }

    /// Up to `limit` leases whose remaining time is due to be proposed; `None` if none is. Propose one after the
    /// other.
    #[must_use]
    pub fn take_checkpoint(&self, limit: usize) -> Option<DueCheckpoint<'_>> {
        let due = self
            .shared
            .lease_clock
            .lock()
            .take_checkpoints(self.now(), limit);
        let leases: Vec<_> = due
            .into_iter()
            .map(|(id, left)| LeaseRemaining {
                id,
                // Rounded up: a checkpoint must not shorten a lease.
                remaining_seconds: i64::try_from(left.as_secs())
                    .unwrap_or(i64::MAX)
                    .saturating_add(1),
            })
            .collect();
        (!leases.is_empty()).then(|| DueCheckpoint {
            of: *self,
            leases: LeaseCheckpoint { leases },
            made: false,
        })
    }

    /// This node leads now: starts to keep time, with the extension of the options on top for
    /// every lease, since nobody knows how much of it the election took.
    pub fn become_primary(&self) {
        let leases = self.shared.leases.read();
        let mut clock = self.shared.lease_clock.lock();
        let inherited = leases.iter().map(|(id, lease)| {
            let left = (lease.remaining > 0).then(|| seconds(lease.remaining));
            (id, seconds(lease.ttl), left)
        });
        clock.become_primary(self.now(), self.shared.options.lease_extension, inherited);
    }

    /// This node does not lead any more: stops to keep time.
    pub fn step_down(&self) {
        self.shared.lease_clock.lock().step_down();
    }

    /// Gives every lease this much more time: the process itself was stalled for so long.
    pub fn credit(&self, stall: Duration) {
        self.shared.lease_clock.lock().credit(stall);
    }
}

/// Seconds of the wire; a negative number is none.
pub(crate) fn seconds(seconds: i64) -> Duration {
    Duration::from_secs(u64::try_from(seconds).unwrap_or(0))
}

#[cfg(test)]
mod tests;
