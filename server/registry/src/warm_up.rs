//! In a slot that this node has just begun to keep, absence means nothing until it has heard what there is: from another
//! one that knows, or, if there is none, from the clients, once they have had their time and no more are coming.
//!
//! A replica that is down may be running with clients of its own, so a starting node waits for those too. A refused
//! connection does not shorten that wait, because a firewall can refuse as well.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use quorate_proto::v1::{RegistryWait, RegistryWaitReason as Reason};
use quorate_types::Ttl;

use crate::Registry;
use crate::lease_clock::WAY_BACK;
use crate::plane::{Plane, publish};
use crate::service::What;
use crate::slots::Holding;

/// The warm-up of slots that come to a node which needed none at its start, in milliseconds.
const USUAL: u64 = 15_000;
/// While clients still come back, or this node may be cut off, it lasts up to so many times as long.
const PROLONGED: u64 = 20;
/// After this silence of a node, a replica that had kept running would evict its instances of the default TTL.
const EVICTED_AFTER: u64 = Ttl::DEFAULT.as_millis() as u64 + WAY_BACK;

pub(crate) struct WarmUp {
    /// This node has never run before, nor heard of one that has.
    is_new: AtomicBool,
    /// Until when more clients are expected back, on the lease clock.
    refills_until: AtomicU64,
}

impl WarmUp {
    pub(crate) fn new(is_new: bool) -> Self {
        Self {
            is_new: is_new.into(),
            refills_until: AtomicU64::new(0),
        }
    }

    pub(crate) fn is_new(&self) -> bool {
        self.is_new.load(Ordering::Relaxed)
    }
}

impl Plane {
    /// In milliseconds.
    fn warm_up_time(&self) -> u64 {
        self.options
            .warm_up
            .map_or(USUAL, |time| time.as_millis() as u64)
    }

    /// A client is back with an instance that no node knows: others may be behind it.
    pub(crate) fn prolong_warm_up(&self, now: u64) {
        self.warm_up
            .refills_until
            .store(now + self.warm_up_time() / 3, Ordering::Relaxed);
    }

    pub(crate) fn is_refilling(&self) -> bool {
        self.lease.now() < self.warm_up.refills_until.load(Ordering::Relaxed)
    }

    /// Where all run for the first time there is nothing to wait for.
    pub(crate) fn skip_warm_up_if_all_are_new(&self) {
        if !self.warm_up.is_new() {
            return;
        }
        let others = self.nodes.others();
        let mut are_new = others
            .values()
            .map(|other| other.said.as_ref().map(|node| node.is_new));
        if are_new.clone().any(|is_new| is_new == Some(false)) {
            self.warm_up.is_new.store(false, Ordering::Relaxed);
        } else if are_new.all(|is_new| is_new.is_some()) {
            for slot in self.slots.filling() {
                self.make_whole(slot, false);
            }
        }
    }

    /// From now on absence means something in a slot. Whoever was told otherwise gets a snapshot.
    pub(crate) fn make_whole(&self, number: u16, was_fetched: bool) {
        let moment = self.lease.moment();
        let mut slot = self.slots.lock_number(number);
        let Holding::Filling { since } = slot.holding() else {
            return;
        };
        self.slots.hold(&mut slot, Holding::Whole);
        self.warm_up.is_new.store(false, Ordering::Relaxed);
        slot.raise_floor(moment);
        let what = if was_fetched && since > 0 {
            What::SlotTaken
        } else {
            What::Complete
        };
        let (mut subscribers, mut idle) = (Vec::new(), Vec::new());
        for service in slot.services_mut() {
            service.timeline.add(moment.unix, "", what);
            if !self.end_mirror(service) {
                service.restart_history(moment);
                subscribers.push(service.subscribers());
            }
            idle.extend(service.is_idle().then(|| service.key().clone()));
        }
        for key in idle {
            self.counters
                .services
                .subtract(u64::from(self.slots.reap(&mut slot, &key)));
        }
        drop(slot);
        publish(subscribers);
        self.learnt.notify_waiters();
    }

    /// Ends the warm-up of the slots that have waited long enough.
    pub(crate) fn sweep_warm_up(&self, now: u64) {
        let mut ended = self.waits(now);
        ended.retain(|(_, _, end)| end.is_some_and(|end| end <= now));
        for (slot, ..) in &ended {
            self.make_whole(*slot, false);
        }
        if !ended.is_empty() {
            tracing::info!(
                slots = ended.len(),
                "registry warm-up finished; views are now complete"
            );
        }
    }

    /// The slots that no responding node has completely, each with the reason and the end of its wait.
    fn waits(&self, now: u64) -> Vec<(u16, Reason, Option<u64>)> {
        let filling = self.slots.filling();
        if filling.is_empty() {
            return Vec::new();
        }
        let others = self
            .nodes
            .others()
            .into_values()
            .filter(|other| !other.is_down);
        let are_coming = self.is_refilling()
            || others
                .filter_map(|other| other.said)
                .any(|node| node.is_refilling);
        let (routes, time) = (self.nodes.routes(), self.warm_up_time());
        let awaited = self.awaited(now);
        let wait = |number| {
            let route = Some(routes.of(number)).filter(|route| !route.is_whole_elsewhere)?;
            let Holding::Filling { since } = self.slots.lock_number(number).holding() else {
                return None;
            };
            let (earliest, latest) = (since + time, since + time * PROLONGED);
            let holders = routes.table.slots[usize::from(number)].holders.iter();
            let (reason, end) = match holders.filter_map(|id| awaited.get(id).copied()).max() {
                // A fallback replica may be the one that is cut off, and never knows.
                _ if route.has_stand_in => (Reason::NoReplica, None),
                Some(end) if end > earliest.max(now) => {
                    (Reason::ReplicaUnreachable, Some(end.min(latest)))
                }
                _ if are_coming && earliest <= now => (Reason::ClientsReturning, Some(latest)),
                _ => (Reason::GracePeriod, Some(earliest)),
            };
            Some((number, reason, end))
        };
        filling.into_iter().filter_map(wait).collect()
    }

    /// The data nodes that are down and not replaced, each with the time until which its clients are missed.
    ///
    /// If more data nodes respond than can be running elsewhere, this side knows as much after [`EVICTED_AFTER`] as if it
    /// had never stopped. Otherwise most clients may be on the other side, and silence proves nothing.
    fn awaited(&self, now: u64) -> BTreeMap<u64, u64> {
        let sides = self.sides();
        let patience = if sides.may_run < sides.up {
            EVICTED_AFTER
        } else {
            u64::MAX
        };
        let end = |down_ms| now.saturating_sub(down_ms).saturating_add(patience);
        let mut down = self.sightings();
        down.retain(|one| sides.down.contains(&one.id));
        down.iter().map(|one| (one.id, end(one.down_ms))).collect()
    }
}

impl Registry {
    /// Why this node has incomplete views of its own slots: one entry for each reason.
    #[must_use]
    pub fn waits(&self) -> Vec<RegistryWait> {
        let (now, mut all) = (self.plane.lease.now(), BTreeMap::<_, RegistryWait>::new());
        for (_, reason, end) in self.plane.waits(now) {
            let wait = all.entry(reason).or_default();
            wait.set_reason(reason);
            wait.slots += 1;
            wait.left_ms = wait.left_ms.max(end.map(|end| end.saturating_sub(now)));
        }
        all.into_values().collect()
    }
}
