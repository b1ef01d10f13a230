//! Services that clients of this node want to know, and that other nodes keep.
//!
//! A mirror is the service like any other, with the same facts merged by the same rule: so it can change its source, or
//! become a replica, and subscribers notice nothing. It removes nothing for anybody's silence; the replicas do. Without
//! a source it stays as it is, and says that it is not complete. On an edge it becomes *stale* instead: complete for
//! readers that have no other list, and incomplete for those that may know more.
//!
//! A mirror hears no heartbeats of edges, and an edge's mirror none at all. So it accepts a removal for a dead owner
//! node only from a source that it has followed for some time: a replica that was partitioned has such tombstones for
//! live instances.

use crate::holders::{Charge, Holder, Requester};
use std::collections::HashMap;
use std::sync::Arc;

use quorate_proto::v1;
use quorate_types::{Error, ErrorCode, ServiceKey};

use super::{ROUND, wire};
use crate::plane::{Plane, publish};
use crate::service::Service;
use crate::slots::Slot;
use crate::subscription::Subscription;
use crate::sweep::Due;
use crate::view::Tombstone;

/// How long readers wait for the first answer of a replica, in milliseconds.
const AWAITED: u64 = 2_000;
/// How long a mirror stays after its last reader.
const LINGER: u64 = 30_000;
/// A comparison that has not happened after so long is held up.
const OVERDUE: u64 = ROUND + 1_000;
/// What a replica has not mended after so long is not about to be.
const SURE: u64 = 2 * ROUND + 1_000;

/// How a service is followed. Times are on the lease clock.
pub(crate) struct Mirror {
    /// Readers are told nothing yet.
    pub(crate) is_awaited: bool,
    /// Whether absence means something.
    pub(crate) complete: bool,
    /// An edge has been unable to compare it for a while, and serves it as it is.
    pub(crate) is_stale: bool,
    /// When a replica that knows everything was last compared with.
    pub(crate) confirmed: u64,
    /// It may have missed updates since then, because its source has changed or was unreachable.
    is_interrupted: bool,
    /// See [`Plane::believes`].
    trusts_source_from: u64,
    wanted_until: u64,
    /// When the sweeper comes next.
    scheduled: u64,
    /// Instances that the source does not have, nor a removal of them, and since when. It may be the one that is behind.
    missing: HashMap<Box<[u8]>, u64>,
    /// The charge of the reader that has brought the service into memory.
    first_reader: Option<Charge>,
}

impl Plane {
    /// Follows a service of a slot that is not whole here, for a while and as long as it has subscribers.
    pub(crate) fn mirror(&self, service: &mut Service, complete: bool) {
        let now = self.lease.now();
        if let Some(mirror) = &mut service.mirror {
            mirror.wanted_until = now + LINGER;
            return;
        }
        service.mirror = Some(Box::new(Mirror {
            is_awaited: self.ask_source(service.key())
                && service.subscriber_count() == 0
                && !complete,
            complete,
            is_stale: false,
            confirmed: now,
            is_interrupted: false,
            trusts_source_from: 0,
            wanted_until: now + LINGER,
            scheduled: now + AWAITED,
            missing: HashMap::new(),
            first_reader: None,
        }));
        self.counters.mirrors.add(1);
        self.deadlines
            .add(now + AWAITED, Due::Mirror(service.key().clone()));
    }

    /// Whether there is one.
    pub(super) fn ask_source(&self, key: &Arc<ServiceKey>) -> bool {
        let source = self.nodes.routes().of(key.slot().number()).source;
        source
            .inspect(|source| self.relay.follow(*source, key))
            .is_some()
    }

    /// Compares the mirrors of a slot now.
    pub(super) fn follow_again(&self, number: u16, was_interrupted: bool) {
        let mut slot = self.slots.lock_number(number);
        for service in slot.services_mut() {
            let Some(mirror) = &mut service.mirror else {
                continue;
            };
            if was_interrupted {
                mirror.is_interrupted = true;
                mirror.trusts_source_from = self.lease.now() + SURE;
            }
            self.ask_source(service.key());
        }
    }

    /// Makes an edge's mirror stale before its time if it may have missed updates, because a new subscriber may have
    /// received them elsewhere. Returns the subscribers to wake.
    pub(crate) fn distrust_if_interrupted(
        &self,
        service: &mut Service,
    ) -> Option<Arc<Vec<Arc<Subscription>>>> {
        let mirror = service.mirror.as_mut().filter(|_| self.options.is_edge)?;
        let is_overdue = mirror.confirmed + OVERDUE <= self.lease.now();
        if !mirror.complete || mirror.is_stale || !(mirror.is_interrupted || is_overdue) {
            return None;
        }
        mirror.is_stale = true;
        service.restart_history(self.lease.moment());
        Some(service.subscribers())
    }

    /// Whether a mirror takes a replica's word that an instance has gone with its owner node. If it does not hear that node
    /// itself, only a source that it has followed for a while counts: one that was cut off has presumed wrongly, until
    /// the owners have corrected it.
    pub(super) fn believes(&self, from: u64, service: &Service, gone: &Tombstone) -> bool {
        let owner = || service.get(gone.id.as_bytes())?.1.other_node();
        let Some((mirror, owner)) = service
            .mirror
            .as_ref()
            .filter(|_| gone.presumed)
            .zip(owner())
        else {
            return true;
        };
        let routes = self.nodes.routes();
        let is_source = routes.of(service.key().slot().number()).source == Some(from);
        self.hears(&routes, owner) || (is_source && mirror.trusts_source_from <= self.lease.now())
    }

    /// Returns when this node knows what replicas know of a service, or they don't answer.
    ///
    /// # Errors
    /// `ResourceExhausted` if too many are followed.
    pub(crate) async fn learn(
        &self,
        key: &ServiceKey,
        requester: &dyn Requester,
    ) -> Result<(), Error> {
        loop {
            let learnt = self.learnt.notified();
            {
                let mut slot = self.slots.lock(key);
                if slot.is_whole() || self.nodes.routes().of(key.slot().number()).source.is_none() {
                    return Ok(());
                }
                let holder = Holder::of(requester, key.namespace());
                if !self
                    .open_to_read(&mut slot, key.clone(), holder)?
                    .is_awaited()
                {
                    return Ok(());
                }
            }
            learnt.await;
        }
    }

    /// A service that somebody wants to know, mirrored if need be.
    pub(crate) fn open_to_read<'a>(
        &self,
        slot: &'a mut Slot,
        key: ServiceKey,
        holder: Holder,
    ) -> Result<&'a mut Service, Error> {
        let (is_whole, limits) = (slot.is_whole(), &self.options.limits);
        let full = |why: String| Error::new(ErrorCode::ResourceExhausted, why);
        let (mut of_name, mut of_mirror) = (None, None);
        if slot.get(&key).is_none() {
            if !is_whole {
                of_mirror = Some(self.pools.mirrors.take(holder, 1).ok_or_else(|| {
                    let limit = limits.mirrors;
                    full(format!("mirror limit reached: this server mirrors {limit} services from other nodes"))
                })?);
            }
            of_name = Some(self.pools.unregistered_services.take(holder, 1).ok_or_else(|| {
                let limit = limits.unregistered_services;
                full(format!(
                    "limit reached for reads of services that nobody has registered ({limit} per server); \
                     unsubscribe from some"
                ))
            })?);
        }
        let (service, made) = self.slots.open(slot, key);
        if !is_whole {
            self.mirror(service, false);
        }
        if made {
            self.counters.services.add(1);
            service.first_reader = of_name;
            if let Some(mirror) = &mut service.mirror {
                mirror.first_reader = of_mirror;
            }
        }
        Ok(service)
    }

    /// Takes in what a source has answered.
    pub(super) fn followed(
        &self,
        source: u64,
        key: &Arc<ServiceKey>,
        answer: v1::RegistryFollowedService,
    ) {
        let listed = answer.facts.as_ref().map(|facts| wire::names(facts, false));
        if let Some(facts) = answer.facts {
            self.take_in(source, facts);
        }
        let context = self.context(self.lease.moment());
        let now = context.moment.lease;
        let mut slot = self.slots.lock(key);
        let is_kept = slot.is_kept();
        let Some(service) = slot.get_mut(key) else {
            return;
        };
        let Some(mut mirror) = service.mirror.take() else {
            return;
        };
        let mut is_news = std::mem::take(&mut mirror.is_awaited);
        if answer.complete {
            mirror.confirmed = now;
            mirror.is_interrupted = false;
            let was_stale = std::mem::take(&mut mirror.is_stale);
            let before = std::mem::take(&mut mirror.missing);
            let mut has_forgotten = false;
            if let Some(listed) = listed.filter(|_| !is_kept) {
                for record in service.of_others() {
                    let id = record.id();
                    match before.get(id).copied().unwrap_or(now) {
                        _ if listed.contains(&(key.clone(), id.to_vec())) => {}
                        since if now < since + SURE => {
                            mirror.missing.insert(id.into(), since);
                        }
                        _ => {
                            self.forget(service, id);
                            has_forgotten = true;
                        }
                    }
                }
            }
            if !std::mem::replace(&mut mirror.complete, true) || has_forgotten || was_stale {
                service.restart_history(context.moment);
                is_news = true;
            }
        }
        service.mirror = Some(mirror);
        let subscribers = is_news.then(|| service.subscribers());
        drop(slot);
        publish(subscribers);
    }

    /// Has a mirror compared with its source, or ends it. `at` is when this was scheduled.
    pub(crate) fn tend_mirror(&self, key: &Arc<ServiceKey>, at: u64, now: u64) -> usize {
        let mut slot = self.slots.lock(key);
        let Some(service) = slot.get_mut(key) else {
            return 1;
        };
        let is_wanted = service.is_wanted();
        let Some(mirror) = service
            .mirror
            .as_mut()
            .filter(|mirror| mirror.scheduled == at)
        else {
            return 1;
        };
        // An edge could not get it back.
        let is_irreplaceable = self.options.is_edge && mirror.complete && {
            let routes = self.nodes.routes();
            let route = routes.of(key.slot().number());
            route.source.is_none() || !route.is_whole_elsewhere
        };
        if is_wanted || is_irreplaceable {
            mirror.wanted_until = now + LINGER;
        } else if mirror.wanted_until <= now && !mirror.is_awaited {
            self.end_mirror(service);
            self.let_go(&mut slot, key, false);
            return 1;
        }
        // On whole seconds, so that many are one message.
        mirror.scheduled = (now + ROUND) / 1_000 * 1_000;
        self.deadlines
            .add(mirror.scheduled, Due::Mirror(key.clone()));
        let was_awaited = std::mem::take(&mut mirror.is_awaited);
        let has_aged = mirror.complete && !mirror.is_stale && mirror.confirmed + SURE <= now;
        if has_aged {
            (mirror.complete, mirror.is_stale) = (self.options.is_edge, self.options.is_edge);
            service.restart_history(self.lease.moment());
        }
        let subscribers = (was_awaited || has_aged).then(|| service.subscribers());
        drop(slot);
        self.ask_source(key);
        publish(subscribers);
        if was_awaited {
            self.learnt.notify_waiters();
        }
        1
    }

    /// Whether there was one, and it was complete.
    pub(crate) fn end_mirror(&self, service: &mut Service) -> bool {
        let mirror = service.mirror.take();
        self.counters.mirrors.subtract(u64::from(mirror.is_some()));
        mirror.is_some_and(|mirror| mirror.complete)
    }

    /// Keeps of a service only what this node still needs: its own clients' instances, or a mirror.
    pub(super) fn let_go(&self, slot: &mut Slot, key: &ServiceKey, complete: bool) {
        let is_kept = slot.is_kept();
        let Some(service) = slot.get_mut(key) else {
            return;
        };
        if service.mirror.is_some() || service.is_wanted() {
            return self.mirror(service, complete);
        }
        if !is_kept {
            for record in service.of_others() {
                self.forget(service, record.id());
            }
        }
        service.restart_history(self.lease.moment());
        self.counters
            .services
            .subtract(u64::from(self.slots.reap(slot, key)));
    }

    /// Lets go of another node's instance, and says nothing about whether it lives.
    pub(super) fn forget(&self, service: &mut Service, id: &[u8]) {
        if let Some(owner) = service.forget(id, self.context(self.lease.moment())) {
            self.counters.instances.subtract(1);
            if let Some(session) = owner.session() {
                session.register_again_on_resuming();
            }
        }
    }
}
