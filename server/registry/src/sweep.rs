//! What happens by the passing of time: sessions and leases end, subscribers are told of what had
//! to wait, tombstones are forgotten, the warm-up ends. Called by a task of the server; does a bounded amount of work per call.
//!
//! Signs of life do not move deadlines. A deadline that comes up early is looked at, found not to
//! be due, and put back; so a heartbeat costs one atomic store, and the heap has one entry per
//! session, not per instance.

use std::cmp::Ordering;
use std::collections::BinaryHeap;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use quorate_types::{RemovalReason, ServiceKey};

use crate::owner::Owner;
use crate::plane::Plane;
use crate::preservation::AGAIN;
use crate::replication::Run;
use crate::session::SessionState;

/// The longest time between two sweeps. Also how late a removal can be if a TTL shorter than all
/// others arrives meanwhile, and how soon a stall is noticed. In milliseconds.
const MAX_WAIT: u64 = 500;

/// The shortest time between two looks at other nodes, in milliseconds.
const LOOK_AROUND: u64 = 250;

/// Removals, or looks at a deadline, per call.
const BUDGET: usize = 1_024;

/// Deadlines further away than this are looked at earlier, in milliseconds: so that entries of
/// what has long ended do not fill the heap.
const HORIZON: u64 = 60_000;

/// What to look at, by when.
#[derive(Default)]
pub(crate) struct Deadlines {
    heap: Mutex<BinaryHeap<Deadline>>,
    /// When that was done last, in units of [`LOOK_AROUND`].
    looked_around: AtomicU64,
}

/// What a deadline is for.
pub(crate) enum Due {
    Session(Weak<SessionState>),
    Lease(Arc<ServiceKey>, Box<[u8]>),
    Tombstones(Arc<ServiceKey>),
    /// What subscribers were sent, kept for others.
    Pushes(Arc<ServiceKey>),
    /// What stays there in spite of its silence.
    Suspects(Arc<ServiceKey>),
    /// A service that is followed at another node.
    Mirror(Arc<ServiceKey>),
    /// Another node may be silent.
    Run(Weak<Run>),
}

struct Deadline {
    /// On the lease clock.
    at: u64,
    due: Due,
}

// === impl Deadlines ===

impl Deadlines {
    /// The time to look at something whose deadline may be far away.
    pub(crate) fn within_horizon(deadline: u64, now: u64) -> u64 {
        deadline.min(now + HORIZON)
    }

    pub(crate) fn add(&self, at: u64, due: Due) {
        self.heap.lock().push(Deadline { at, due });
    }

    fn take_due(&self, now: u64) -> Option<Deadline> {
        let mut heap = self.heap.lock();
        if heap.peek()?.at > now {
            return None;
        }
        heap.pop()
    }

    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.heap.lock().len()
    }

    fn next(&self) -> Option<u64> {
        self.heap.lock().peek().map(|deadline| deadline.at)
    }
}

// === impl Deadline ===

impl Ord for Deadline {
    /// The earliest is the greatest: the heap gives the greatest first.
    fn cmp(&self, other: &Self) -> Ordering {
        other.at.cmp(&self.at)
    }
}

impl PartialOrd for Deadline {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Deadline {
    fn eq(&self, other: &Self) -> bool {
        self.at == other.at
    }
}

impl Eq for Deadline {}

// === impl Plane ===

impl Plane {
    /// Does what is due and returns how long to wait before the next call.
    pub(crate) fn sweep(&self) -> Duration {
        let now = self.lease.now();
        self.look_around(now);
        let mut budget = BUDGET;
        while budget > 0 {
            let Some(Deadline { at, due }) = self.deadlines.take_due(now) else {
                break;
            };
            let done = match due {
                Due::Session(state) => match state.upgrade() {
                    Some(state) => self.expire_session(&state, at, now, budget),
                    None => 1,
                },
                Due::Lease(key, id) => self.expire_lease(&key, &id, at, now),
                Due::Tombstones(key) => self.trim_tombstones(&key, now),
                Due::Pushes(key) => self.forget_pushes(&key),
                Due::Suspects(key) => self.count_suspects(&key, now),
                Due::Mirror(key) => self.tend_mirror(&key, at, now),
                Due::Run(run) => match run.upgrade() {
                    Some(run) => self.expire_run(run, now, budget),
                    None => 1,
                },
            };
            budget = budget.saturating_sub(done);
        }
        let late = self.catch_up(BUDGET).unwrap_or(MAX_WAIT);
        let wait = if budget == 0 {
            0
        } else {
            let next = self.deadlines.next().unwrap_or(u64::MAX);
            next.saturating_sub(now).min(late).min(MAX_WAIT)
        };
        self.lease.promise(wait);
        Duration::from_millis(wait)
    }

    /// What has no deadline of its own; not with every call, of which there may be a thousand a second.
    fn look_around(&self, now: u64) {
        let beat = now / LOOK_AROUND;
        let before = self.deadlines.looked_around.swap(beat, Relaxed);
        if before != beat {
            self.revisions
                .advance_ceiling(beat.saturating_sub(before) * LOOK_AROUND * 1_000);
            self.sweep_nodes(now);
            self.sweep_minority(now);
            self.relay.sweep(now);
            self.sweep_receipts(now);
            self.sweep_warm_up(now);
            self.spread_sessions();
            self.advance_drain(now);
        }
    }

    fn expire_lease(&self, key: &Arc<ServiceKey>, id: &[u8], at: u64, now: u64) -> usize {
        let removed = self.remove(key, id, RemovalReason::LeaseExpired, |record, owner| {
            matches!(owner, Owner::Lease(lease) if lease.last_sign + record.ttl_ms() <= now)
        });
        if removed.is_some() {
            return 1;
        }
        let mut slot = self.slots.lock(key);
        let Some(service) = slot.get_mut(key) else {
            return 1;
        };
        let Some(record) = service.get(id).map(|(record, _)| record.clone()) else {
            return 1;
        };
        if let Some(lease) = service.lease_mut(id)
            && lease.scheduled == at
        {
            lease.scheduled = u64::MAX;
            let ttl = record.ttl_ms();
            let deadline = match lease.last_sign + ttl {
                // A suspect. No later than a heartbeat that comes now may be the last.
                past if past <= now => now + ttl.min(AGAIN),
                deadline => deadline,
            };
            self.schedule_lease(lease, deadline, now, key, &record);
        }
        1
    }

    fn forget_pushes(&self, key: &ServiceKey) -> usize {
        if let Some(service) = self.slots.lock(key).get_mut(key) {
            service.pushes.forget();
        }
        1
    }

    fn trim_tombstones(&self, key: &Arc<ServiceKey>, now: u64) -> usize {
        let retention = self.retention();
        let mut slot = self.slots.lock(key);
        let Some(service) = slot.get_mut(key) else {
            return 1;
        };
        let kept = now
            .checked_sub(retention)
            .map_or(Some(now), |until| service.trim(until));
        if let Some(oldest) = kept {
            let at = (oldest + retention).max(now + 1);
            self.deadlines.add(at, Due::Tombstones(key.clone()));
            return 1;
        }
        service.trim_scheduled = false;
        let reaped = self.slots.reap(&mut slot, key);
        drop(slot);
        self.counters.services.subtract(u64::from(reaped));
        1
    }
}
