//! Suspends evictions on a member that may be on the smaller side of a partition, or that no other can call.
//!
//! Such a member cannot tell dead instances from those that it no longer hears, and its own clients move to the other side.
//! DNS, xDS and HTTP clients may still reach it, and would replace their lists with its shorter one.

use std::collections::BTreeSet;
use std::ops::Range;

use parking_lot::Mutex;

use crate::Registry;
use crate::lease_clock::WAY_BACK;
use crate::plane::Plane;

/// The longest suspension in milliseconds: the other hosts may be gone for good.
const MAX_SUSPENSION: u64 = 300_000;
/// A client that still sends heartbeats so many milliseconds into the partition is on this side.
const MOVED_WITHIN: u64 = 2 * WAY_BACK;

#[derive(Default)]
pub(crate) struct Minority {
    /// The members that are known not to run.
    stopped: Mutex<BTreeSet<u64>>,
    /// On the lease clock.
    suspension: Mutex<Range<u64>>,
}

/// The data nodes that have not been replaced.
pub(crate) struct Sides {
    /// The number of data nodes that respond, including this one.
    pub(crate) up: usize,
    pub(crate) down: Vec<u64>,
    /// The number of data nodes that are down and not known to have stopped.
    pub(crate) may_run: usize,
}

impl Plane {
    pub(crate) fn sides(&self) -> Sides {
        let (up, down) = self.nodes.data_nodes(self.options.member_id);
        let stopped = self.minority.stopped.lock();
        Sides {
            up,
            may_run: down.iter().filter(|id| !stopped.contains(id)).count(),
            down,
        }
    }

    /// Begins or extends the suspension. It outlasts the partition, until the other side's heartbeats can have arrived.
    pub(crate) fn sweep_minority(&self, now: u64) {
        if self.options.is_edge || self.warm_up.is_new() {
            return;
        }
        let sides = self.sides();
        if sides.may_run <= sides.up && !self.nodes.is_uncalled() {
            return;
        }
        let mut suspension = self.minority.suspension.lock();
        if suspension.end <= now {
            suspension.start = now;
            tracing::warn!(
                unreachable = sides.may_run,
                "most data nodes are unreachable or cannot call this member; keeping the instances that may be on their side for up to 5 minutes"
            );
        }
        suspension.end = now + (now - suspension.start).clamp(1_000, WAY_BACK);
    }

    /// While evictions are suspended, the time on the lease clock after which a heartbeat exempts an instance from that.
    pub(crate) fn keeps_unheard_since(&self, now: u64) -> Option<u64> {
        let Range { start, end } = *self.minority.suspension.lock();
        (now < end.min(start + MAX_SUSPENSION)).then_some(start + MOVED_WITHIN)
    }
}

impl Registry {
    /// Whether this member has suspended evictions, because it may be on the smaller side of a partition.
    #[must_use]
    pub fn may_be_partitioned(&self) -> bool {
        self.plane
            .keeps_unheard_since(self.plane.lease.now())
            .is_some()
    }

    /// Whether [`set_stopped`](Self::set_stopped) could end a warm-up or a suspension of evictions.
    #[must_use]
    pub fn needs_stopped(&self) -> bool {
        let sides = self.plane.sides();
        sides.down.len() > sides.up || !self.waits().is_empty()
    }

    /// Replaces the set of members that are known not to run, as opposed to being unreachable.
    pub fn set_stopped(&self, members: BTreeSet<u64>) {
        *self.plane.minority.stopped.lock() = members;
    }
}
