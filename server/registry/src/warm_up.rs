//! In a slot that this node has just begun to keep, absence means nothing until it has heard what there is: from another
//! one that knows, or, if there is none, from the clients, once they have had their time and no more are coming.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use crate::plane::{Plane, publish};
use crate::service::What;
use crate::slots::Holding;

/// The warm-up of slots that come to a node which needed none at its start, in milliseconds.
const USUAL: u64 = 15_000;
/// While clients still come back, or a replica that may know more is not reached, it lasts up to so many times as long.
const PROLONGED: u64 = 20;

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
        let filling = self.slots.filling();
        if filling.is_empty() {
            return;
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
        let (routes, mut slots) = (self.nodes.routes(), 0);
        for number in filling {
            let route = routes.of(number);
            let time = self.warm_up_time()
                * if are_coming || route.misses_holder {
                    PROLONGED
                } else {
                    1
                };
            let holding = self.slots.lock_number(number).holding();
            // Who stands in may be the one that is cut off, and never knows.
            if matches!(holding, Holding::Filling { since } if since + time <= now)
                && !route.is_whole_elsewhere
                && !route.has_stand_in
            {
                self.make_whole(number, false);
                slots += 1;
            }
        }
        if slots > 0 {
            tracing::info!(slots, "registry warm-up finished; views are now complete");
        }
    }
}
