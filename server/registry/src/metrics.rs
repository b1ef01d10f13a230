//! Counters and gauges, cheap to write, read as one snapshot; and the sizes of the largest services.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::sync::atomic::{AtomicU64, Ordering};

use quorate_histogram::Histogram;
use quorate_proto::v1;
use quorate_types::{RemovalReason, SLOTS};

use crate::Registry;

macro_rules! metrics {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// What a registry holds and has done since its start.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
        #[non_exhaustive]
        pub struct Metrics {
            $($(#[$doc])* pub $name: u64,)*
            /// Times this server stood still for more than a quarter of a second.
            pub stalls: u64,
            /// Milliseconds of life given to every instance and session for that, and for their way
            /// back.
            pub stall_credited_ms: u64,
        }

        #[derive(Debug, Default)]
        pub(crate) struct Counters {
            $(pub(crate) $name: Counter,)*
            pub(crate) push_delay: Histogram,
        }

        impl Counters {
            pub(crate) fn snapshot(&self, (stalls, stall_credited_ms): (u64, u64)) -> Metrics {
                Metrics {
                    $($name: self.$name.get(),)*
                    stalls,
                    stall_credited_ms,
                }
            }
        }
    };
}

metrics! {
    /// Sessions now, attached or waiting to be resumed.
    sessions,
    /// Of these, those with a connection.
    sessions_connected,
    /// Clients that were advised to go to another node.
    sessions_sent_away,
    /// Services followed at other nodes now.
    mirrors,
    /// Slots that this node began to keep, after its start.
    slots_taken,
    /// Slots that it let go of.
    slots_left,
    /// Instances now.
    instances,
    /// Services in memory now, empty ones with subscribers or tombstones included.
    services,
    /// Subscriptions now, of sessions and of watches.
    subscriptions,
    /// Registrations that changed something.
    registrations,
    /// Registrations identical to what was there: told to nobody.
    registrations_unchanged,
    /// Changes of status, weight or metadata.
    updates,
    /// Removals because the client asked.
    removed_deregistered,
    /// Removals for want of heartbeats.
    removed_lease_expired,
    /// Removals because a session broke and did not come back.
    removed_session_lost,
    /// Removals by a person.
    removed_operator,
    /// Removals because another node took over.
    removed_moved,
    /// Instances now that stay in spite of their silence, because too many are silent at once.
    suspects,
    /// Changes that other nodes told.
    changes_elsewhere,
    /// Parts of slots told again as a whole, because another node knew something else.
    repairs,
    /// Snapshots sent.
    snapshots,
    /// Deltas sent.
    deltas,
    /// Snapshots and deltas encoded: one serves all sessions that stand at the same version.
    views_encoded,
    /// Sessions opened afresh.
    sessions_opened,
    /// Sessions found again by their token.
    sessions_resumed,
    /// Sessions that ended for want of a sign of life.
    sessions_expired,
}

#[derive(Debug, Default)]
pub(crate) struct Counter(AtomicU64);

// === impl Counter ===

impl Counter {
    pub(crate) fn add(&self, count: u64) {
        self.0.fetch_add(count, Ordering::Relaxed);
    }

    pub(crate) fn subtract(&self, count: u64) {
        self.0.fetch_sub(count, Ordering::Relaxed);
    }

    pub(crate) fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

// === impl Counters ===

impl Counters {
    pub(crate) fn removed(&self, reason: RemovalReason) {
        self.instances.subtract(1);
        match reason {
            RemovalReason::Deregistered => &self.removed_deregistered,
            RemovalReason::LeaseExpired => &self.removed_lease_expired,
            RemovalReason::SessionLost => &self.removed_session_lost,
            RemovalReason::Operator => &self.removed_operator,
            RemovalReason::Moved | RemovalReason::Replaced | RemovalReason::Unselected => {
                &self.removed_moved
            }
        }
        .add(1);
    }
}

// === impl Registry ===

impl Registry {
    /// Of the services in this node's slots, the `limit` with the most instances (by name among equals), and the number
    /// of the others. It locks one slot at a time.
    #[must_use]
    pub fn largest_services(&self, limit: usize) -> (Vec<v1::ServiceSummary>, usize) {
        // The smallest service is on top.
        let mut largest = BinaryHeap::new();
        let mut omitted = 0;
        for number in 0..SLOTS {
            let slot = self.plane.slots.lock_number(number);
            for service in slot
                .services()
                .filter(|one| slot.is_kept() && one.was_registered())
            {
                largest.push((Reverse(service.len()), service.key().clone()));
                if largest.len() > limit {
                    largest.pop();
                    omitted += 1;
                }
            }
        }
        let largest = largest.into_sorted_vec();
        let summaries = largest.iter().map(|(_, key)| self.plane.summary(key));
        (summaries.collect(), omitted)
    }
}
