//! Who wants to know of services, and what they are told.

use crate::holders::{Charge, Holder};
use std::sync::Arc;
use std::time::Duration;

use quorate_types::{Error, ErrorCode, ServiceKey};

use super::Plane;
use crate::overrides::Rules;
use crate::push::Push;
use crate::service::{Conditions, Reading, Service};
use crate::subscription::{Mailbox, Subscription, Wake};
use crate::sweep::Due;

/// How long what one subscriber was sent is kept for others, in milliseconds.
const PUSHES_KEPT: u64 = 1_000;

// === impl Plane ===

impl Plane {
    /// Admits the filtered view of a new subscriber, before it is made.
    pub(crate) fn admit_reading(
        &self,
        key: &ServiceKey,
        reading: &mut Reading,
        holder: Holder,
    ) -> Result<(), Error> {
        reading.charge_to(&self.pools.filtered_instances, holder);
        if self
            .slots
            .lock(key)
            .get_mut(key)
            .is_none_or(|service| service.reserve_cut(reading))
        {
            return Ok(());
        }
        Err(self.selector_limit())
    }

    fn selector_limit(&self) -> Error {
        let limit = self.options.limits.filtered_instances;
        Error::new(
            ErrorCode::ResourceExhausted,
            format!(
                "selector limit reached (different selectors times their services' instances: {limit} per server); \
                 use fewer different selectors, or another member"
            ),
        )
    }

    /// Lets a mailbox be woken by a service's changes; it is marked at once, so that it learns
    /// what is new to it.
    pub(crate) fn subscribe(
        &self,
        key: ServiceKey,
        mailbox: &Arc<Mailbox>,
        reading: Reading,
        (holder, charge): (Holder, Charge),
    ) -> Result<Arc<Subscription>, Error> {
        let mut slot = self.slots.lock(&key);
        let service = self.open_to_read(&mut slot, key, holder)?;
        let subscription =
            Subscription::new(service.key().clone(), mailbox.clone(), reading, charge);
        let others = self.distrust_if_interrupted(service);
        service.subscribe(subscription.clone());
        drop(slot);

        publish(others);

        self.counters.subscriptions.add(1);
        subscription.mark();
        Ok(subscription)
    }

    /// Reads a service; an unknown one is empty.
    fn read<T>(
        &self,
        key: &ServiceKey,
        read: impl FnOnce(&mut Service, &Conditions<'_>) -> T,
    ) -> T {
        let moment = self.lease.moment();
        let mut slot = self.slots.lock(key);
        let overrides = slot.overrides.clone();
        let conditions = Conditions {
            epoch: self.options.epoch,
            freshness: slot.freshness(key, moment.lease),
            rules: Rules::of(&overrides, key),
            moment,
        };
        match slot.get_mut(key) {
            Some(service) => {
                if service.copy_count() > 0 {
                    service.set_failover(self.failover(key), moment);
                }
                read(service, &conditions)
            }
            None => read(
                &mut Service::new(key.clone().into(), slot.floor(), Arc::default()),
                &conditions,
            ),
        }
    }

    /// The revision at which a reader stands, if it has everything.
    pub(crate) fn newest(&self, key: &ServiceKey, reading: &mut Reading) -> Option<u64> {
        reading.update_policy(|| self.policies.get(key));
        self.read(key, |service, conditions| {
            service.has_no_news(reading, conditions)
        })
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

    /// What a subscriber has to be told, if anything; it counts as told. Ends its connection if its filtered view has
    /// outgrown its share. A client then subscribes again, and learns which of its selectors are rejected.
    pub(crate) fn news(&self, subscription: &Subscription) -> Option<Arc<Push>> {
        let mut reading = subscription.reading.lock();
        reading.update_policy(|| self.policies.get(&subscription.key));
        let changed_at = subscription.take_changed_at();
        let push = self.read(&subscription.key, |service, conditions| {
            if !subscription.is_active() || service.is_awaited() {
                return None;
            }
            if !service.reserve_cut(&mut reading) {
                subscription.refuse(self.selector_limit());
                return None;
            }
            self.push(service, &mut reading, conditions)
        })?;
        if let Some(changed_at) = changed_at {
            let delay = self.lease.elapsed_micros().saturating_sub(changed_at);
            let delay = Duration::from_micros(delay);
            self.counters.push_delay.observe(delay);
        }
        if push.view.is_delta() {
            self.counters.deltas.add(1);
        } else {
            self.counters.snapshots.add(1);
        }
        Some(push)
    }

    /// Everything of a service; of an unknown one, that there is nothing.
    pub(crate) fn view(&self, key: &ServiceKey, mut reading: Reading) -> Option<Arc<Push>> {
        self.read(key, |service, conditions| {
            self.push(service, &mut reading, conditions)
        })
    }

    fn push(
        &self,
        service: &mut Service,
        reading: &mut Reading,
        conditions: &Conditions<'_>,
    ) -> Option<Arc<Push>> {
        let (push, must_forget) = service.read(reading, conditions)?;
        if must_forget {
            self.deadlines.add(
                conditions.moment.lease + PUSHES_KEPT,
                Due::Pushes(service.key().clone()),
            );
        }
        Some(push)
    }
}

/// Wakes those who want to know. Without a slot's lock: there may be many.
pub(crate) fn publish(wakes: impl IntoIterator<Item = impl Into<Wake>>) {
    for wake in wakes {
        let wake: Wake = wake.into();
        for subscription in wake.subscribers.iter() {
            if let Some(micros) = wake.changed_at {
                subscription.changed_at(micros);
            }
            subscription.mark();
        }
    }
}
