//! Who wants to know of services, and what they are told.

use std::sync::Arc;

use quorate_types::{Error, ServiceKey};

use super::Plane;
use crate::push::Push;
use crate::subscription::{Mailbox, Subscription};
use crate::sweep::Due;
use crate::view::{Position, View};

/// How long what one subscriber was sent is kept for others, in milliseconds.
const PUSHES_KEPT: u64 = 1_000;

// === impl Plane ===

impl Plane {
    /// Lets a mailbox be woken by a service's changes; it is marked at once, so that it learns
    /// what is newer than `known`.
    pub(crate) fn subscribe(
        &self,
        key: ServiceKey,
        mailbox: &Arc<Mailbox>,
        known: Option<Position>,
    ) -> Result<Arc<Subscription>, Error> {
        let mut slot = self.slots.lock(&key);
        let service = self.open_to_read(&mut slot, key)?;
        let subscription = Subscription::new(service.key().clone(), mailbox.clone(), known);
        service.subscribe(subscription.clone());
        drop(slot);

        self.counters.subscriptions.add(1);
        subscription.mark();
        Ok(subscription)
    }

    /// Where the service stands if one who stands at `known` has everything.
    pub(crate) fn newest(&self, key: &ServiceKey, known: Position) -> Option<u64> {
        let slot = self.slots.lock(key);
        let service = slot.get(key)?;
        (service.position(self.options.epoch) == known).then(|| service.order())
    }

    pub(crate) fn unsubscribe(&self, subscription: &Arc<Subscription>) {
        subscription.deactivate();
        let mut slot = self.slots.lock(&subscription.key);
        if let Some(service) = slot.get_mut(&subscription.key) {
            service.unsubscribe(subscription);
        }
        let reaped = self.slots.reap(&mut slot, &subscription.key);
        drop(slot);
        self.counters.subscriptions.subtract(1);
        self.counters.services.subtract(u64::from(reaped));
    }

    /// What a subscriber has to be told, if anything; it counts as told.
    pub(crate) fn news(&self, subscription: &Subscription) -> Option<Arc<Push>> {
        if !subscription.is_active() {
            return None;
        }
        let mut sent = subscription.sent.lock();
        let mut slot = self.slots.lock(&subscription.key);
        let freshness = slot.freshness(&subscription.key, self.lease.now());
        let service = slot
            .get_mut(&subscription.key)
            .filter(|service| !service.is_awaited())?;
        let (push, must_forget) = service.push(*sent, self.options.epoch, freshness)?;
        drop(slot);
        if must_forget {
            let due = Due::Pushes(subscription.key.clone());
            self.deadlines.add(self.lease.now() + PUSHES_KEPT, due);
        }
        *sent = Some(push.view.position);
        if push.view.is_delta() {
            self.counters.deltas.add(1);
        } else {
            self.counters.snapshots.add(1);
        }
        Some(push)
    }

    /// Everything of a service; of an unknown one, that there is nothing.
    pub(crate) fn view(&self, key: ServiceKey) -> View {
        let slot = self.slots.lock(&key);
        let freshness = slot.freshness(&key, self.lease.now());
        let epoch = self.options.epoch;
        if let Some(view) = slot
            .get(&key)
            .and_then(|service| service.since(None, epoch, freshness))
        {
            return view;
        }
        View {
            position: Position::new(epoch, slot.floor(), Default::default()),
            key: Arc::new(key),
            from: None,
            instances: Vec::new(),
            removed: Vec::new(),
            freshness,
        }
    }
}

/// Wakes those who want to know. Without a slot's lock: there may be many.
pub(crate) fn publish(subscribers: impl IntoIterator<Item = Arc<Vec<Arc<Subscription>>>>) {
    for all in subscribers {
        for subscription in all.iter() {
            subscription.mark();
        }
    }
}
