//! How clients of this node change instances, and what others are told of it.

use crate::holders::{Requester, User};
use quorate_share::Usage;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use quorate_types::{Error, ErrorCode, Instance, InstanceStatus, RemovalReason, ServiceKey};

use super::{Plane, publish};
use crate::fact::Fact;
use crate::lease_clock::Moment;
use crate::owner::{Lease, Owner};
use crate::record::{Draft, Record};
use crate::replication::Telling;
use crate::service::{Remover, Service};
use crate::session::SessionState;
use crate::view::Tombstone;

/// What an update replaces.
#[derive(Debug, Default)]
pub(crate) struct Changes {
    pub(crate) status: Option<InstanceStatus>,
    pub(crate) weight: Option<u16>,
    pub(crate) metadata: Option<BTreeMap<String, String>>,
}

/// How a new registration stays.
#[derive(Clone, Copy)]
pub(crate) enum Tenure<'a> {
    Session(&'a Arc<SessionState>),
    /// By its own heartbeats, and only with its user's right.
    Heartbeats,
    /// By the heartbeats of the server, which removes it with its definition.
    Persistent,
}

/// A registration that stands here, and is yet to be [announced](Plane::announce).
pub(crate) struct Standing {
    pub(crate) key: Arc<ServiceKey>,
    pub(crate) record: Arc<Record>,
    /// The session that held it before, if another.
    pub(crate) displaced: Option<Arc<SessionState>>,
    pub(crate) fact: Fact,
    pub(crate) is_news: bool,
    /// The other node that kept it before.
    pub(crate) former_keeper: Option<u64>,
    /// Whether this node is one of its replicas.
    pub(crate) is_kept: bool,
}

// === impl Plane ===

impl Plane {
    /// Registers an instance for a session, or on a lease of its own. `resumes` is the revision it had in an
    /// earlier session, or 0.
    pub(crate) fn register(
        &self,
        key: ServiceKey,
        instance: Instance,
        resumes: u64,
        tenure: Tenure<'_>,
        requester: &dyn Requester,
    ) -> Result<Standing, Error> {
        let mut draft = Draft::new(instance);
        let moment = self.lease.moment();
        let mut slot = self.slots.lock(&key);
        let owner = match tenure {
            Tenure::Session(session) => {
                // The session itself sees to a right that has just gone.
                let bound_at = self.bind(requester, &key).unwrap_or(0);
                session.bound_at.fetch_max(bound_at, Ordering::Relaxed);
                Owner::Session(session.clone())
            }
            Tenure::Persistent => new_lease(moment, self.pools.user_of(requester), 0),
            Tenure::Heartbeats => {
                // Under the slot's lock: a revocation is either seen here, or finds the instance.
                let bound_at = self.bind(requester, &key)?;
                new_lease(moment, self.pools.user_of(requester), bound_at)
            }
        };
        let lacks_it = |service: &Service| service.get(draft.id().as_bytes()).is_none();
        if slot.get(&key).is_none_or(lacks_it) {
            self.check_instance_limit(&key, owner.user(), requester.is_root())?;
        }
        let is_kept = slot.is_kept();
        if resumes > 0 && !slot.is_whole() {
            // Only where a replica can object.
            if self
                .nodes
                .routes()
                .of(key.slot().number())
                .is_whole_elsewhere
            {
                draft.resumes = Some(resumes);
            } else {
                self.prolong_warm_up(moment.lease);
            }
        }
        let (service, made) = self.slots.open(&mut slot, key);
        let key = service.key().clone();
        let admitted = self.slots.admit(service, requester);
        let registered =
            match admitted.and_then(|()| service.register(draft, owner, self.context(moment))) {
                Ok(registered) => registered,
                Err(error) => {
                    let reaped = self.slots.reap(&mut slot, &key);
                    self.counters.services.subtract(u64::from(reaped && !made));
                    return Err(error);
                }
            };
        let subscribers = registered.changed.then(|| self.changed(service)).flatten();
        let fact = registered.fact();
        let record = registered.record;
        let former_keeper = registered.previous.as_ref().and_then(Owner::other_node);
        if let Some(Owner::Lease(previous)) = &registered.previous
            && let Some(lease) = service.lease_mut(record.id())
        {
            lease.scheduled = previous.scheduled;
        }
        self.schedule_new_lease(service, &record, moment);
        drop(slot);

        publish(subscribers);
        self.counters.services.add(u64::from(made));
        self.counters
            .instances
            .add(u64::from(registered.previous.is_none()));
        if registered.changed {
            self.counters.registrations.add(1);
        } else {
            self.counters.registrations_unchanged.add(1);
        }
        let displaced = match registered.previous {
            Some(Owner::Session(previous)) if !matches!(tenure, Tenure::Session(new) if Arc::ptr_eq(new, &previous)) => {
                Some(previous)
            }
            _ => None,
        };
        Ok(Standing {
            key,
            record,
            displaced,
            fact,
            is_news: registered.is_news,
            former_keeper,
            is_kept,
        })
    }

    /// Checks that this node has room for a new instance.
    pub(crate) fn check_instance_limit(
        &self,
        key: &ServiceKey,
        user: Option<&Arc<User>>,
        is_root: bool,
    ) -> Result<(), Error> {
        let limit = &self.options.limits.instances;
        // The gauge is below zero for a moment if a removal is counted before its registration.
        let count = self.counters.instances.get().cast_signed().max(0) as usize;
        let count = count.saturating_sub(self.copy_count());
        if !limit.is_reached(count) {
            return Ok(());
        }
        let of_user = user.map(|user| user.instances.load(Ordering::Relaxed));
        let usage = Usage {
            total: count,
            held: of_user.unwrap_or_else(|| self.slots.instances(key.namespace())),
            is_root,
        };
        limit.check_share("instance", usage)
    }

    /// Changes an instance this session holds.
    pub(crate) fn update(
        &self,
        key: &ServiceKey,
        id: &str,
        changes: Changes,
        session: &Arc<SessionState>,
    ) -> Result<Standing, Error> {
        let moment = self.lease.moment();
        let mut slot = self.slots.lock(key);
        let is_kept = slot.is_kept();
        let missing = || no_such_instance(key, id);
        let service = slot.get_mut(key).ok_or_else(missing)?;
        let (record, owner) = service.get(id.as_bytes()).ok_or_else(missing)?;
        if !owner.is(session) {
            return Err(Error::new(
                ErrorCode::Conflict,
                format!("instance {id} of service {key} was registered again by another client"),
            ));
        }
        let mut instance = record.to_instance();
        instance.status = changes.status.unwrap_or(instance.status);
        instance.weight = changes.weight.unwrap_or(instance.weight);
        instance.metadata = changes.metadata.unwrap_or(instance.metadata);
        let owner = Owner::Session(session.clone());
        let registered = service.register(Draft::new(instance), owner, self.context(moment))?;
        let key = service.key().clone();
        let subscribers = registered.changed.then(|| self.changed(service)).flatten();
        drop(slot);

        publish(subscribers);
        let fact = registered.fact();
        let record = registered.record;
        self.counters.updates.add(u64::from(registered.changed));
        Ok(Standing {
            key,
            record,
            displaced: None,
            fact,
            is_news: registered.is_news,
            former_keeper: None,
            is_kept,
        })
    }

    /// Removes an instance if `whose` agrees with its owner, who is not told; but not for its silence
    /// if too many others went for theirs, or its client may be at another node.
    pub(crate) fn remove(
        &self,
        key: &ServiceKey,
        id: &[u8],
        reason: RemovalReason,
        whose: impl FnOnce(&Record, &Owner) -> bool,
    ) -> Option<(Tombstone, Owner)> {
        self.remove_as(Remover::Owner, key, id, reason, whose)
    }

    /// Removes an instance, if it still belongs to `session`.
    pub(crate) fn remove_own(
        &self,
        session: &Arc<SessionState>,
        key: &ServiceKey,
        id: &[u8],
        reason: RemovalReason,
    ) -> Option<(Tombstone, Owner)> {
        self.remove(key, id, reason, |_, owner| owner.is(session))
    }

    /// Removes an instance at the request of any client. A session that held it is not told yet.
    pub(crate) fn deregister(&self, key: &ServiceKey, id: &str) -> Option<(Tombstone, Owner)> {
        let reason = RemovalReason::Deregistered;
        self.remove_as(Remover::Anyone, key, id.as_bytes(), reason, |_, _| true)
    }

    /// The tombstone of an instance that was [deregistered](Self::deregister) from under its session after `revision`.
    pub(crate) fn deregistered_since(
        &self,
        key: &ServiceKey,
        id: &str,
        revision: u64,
    ) -> Option<Tombstone> {
        let slot = self.slots.lock(key);
        let gone = slot.get(key)?.tombstone(id)?;
        gone.is_deregistration_since(revision).then(|| gone.clone())
    }

    /// Undoes a registration that a session resumed at `revision`, because a replica has a later deregistration.
    pub(crate) fn undo_resumption(&self, key: &ServiceKey, id: &[u8], revision: u64) {
        let is_resumed = |record: &Record, owner: &Owner| {
            let resumed = matches!(owner, Owner::Session(session) if session.has_resumed(revision));
            resumed && record.revision() == revision
        };
        let reason = RemovalReason::Deregistered;
        let removed = self.remove_as(Remover::Anyone, key, id, reason, is_resumed);
        if let Some((tombstone, Owner::Session(session))) = removed {
            self.displace(&session, &Arc::new(key.clone()), tombstone);
        }
    }

    fn remove_as(
        &self,
        remover: Remover,
        key: &ServiceKey,
        id: &[u8],
        reason: RemovalReason,
        whose: impl FnOnce(&Record, &Owner) -> bool,
    ) -> Option<(Tombstone, Owner)> {
        let moment = self.lease.moment();
        let mut slot = self.slots.lock(key);
        let overrides = slot.overrides.clone();
        let service = slot.get_mut(key)?;
        let (record, owner) = service.get(id)?;
        if !whose(record, owner) {
            return None;
        }
        let record = Arc::clone(record);
        if reason.is_silence()
            && (self.nodes.is_blind(moment.lease)
                || (self.keeps_unheard_since(moment.lease))
                    .is_some_and(|since| owner.is_silent(since, 0))
                || self.may_have_missed_move(key, &record, owner)
                || !self.may_evict(service, &record, &overrides, moment.lease))
        {
            return None;
        }
        let removed = service.remove(id, reason, remover, self.context(moment))?;
        let subscribers = self.changed(service);
        let key = service.key().clone();
        self.schedule_trim(service, moment);
        drop(slot);

        publish(subscribers);
        let telling = Telling::after(removed.1.other_node());
        self.tell(&key, &Fact::Removal(removed.0.clone()), telling);
        self.counters.removed(reason);
        Some(removed)
    }

    /// An instance as it is registered.
    pub(crate) fn record(&self, key: &ServiceKey, id: &str) -> Option<Arc<Record>> {
        let slot = self.slots.lock(key);
        Some(slot.get(key)?.get(id.as_bytes())?.0.clone())
    }

    /// Whether this session is the one that keeps the instance.
    pub(crate) fn is_owner(
        &self,
        key: &ServiceKey,
        id: &[u8],
        session: &Arc<SessionState>,
    ) -> bool {
        let slot = self.slots.lock(key);
        slot.get(key)
            .and_then(|service| service.get(id))
            .is_some_and(|(_, owner)| owner.is(session))
    }

    /// Extends the life of an instance that no session keeps; returns its TTL in milliseconds. If
    /// its heartbeats went to another node so far, they come here from now on.
    pub(crate) fn heartbeat(
        &self,
        key: &ServiceKey,
        id: &str,
        requester: &dyn Requester,
    ) -> Result<u32, Error> {
        let moment = self.lease.moment();
        let mut slot = self.slots.lock(key);
        let missing = || no_such_instance(key, id);
        let service = slot.get_mut(key).ok_or_else(missing)?;
        let found = service.get(id.as_bytes());
        let own = found.filter(|(record, _)| record.region().is_none());
        let (record, owner) = own.ok_or_else(missing)?;
        let record = record.clone();
        let ttl = record.ttl().as_millis();
        // Replicas take an edge's instance only in the name of a user who is connected there.
        let changes_user = self.options.is_edge
            && requester.user().is_some()
            && (owner.elsewhere().is_some() || owner.user().is_none());
        let taken_over =
            (changes_user || owner.elsewhere().is_some()).then(|| owner.keeper(&self.runs.me));
        if let Some(lease) = service.lease_mut(id.as_bytes()).filter(|_| !changes_user) {
            lease.last_sign = lease.last_sign.max(moment.lease);
        } else if let Some(keeper) = taken_over.filter(|keeper| keeper.leased) {
            let draft = Draft::new(record.to_instance());
            let user = keeper
                .user
                .filter(|_| !changes_user)
                .or_else(|| self.pools.user_of(requester));
            let owner = new_lease(moment, user, keeper.bound_at);
            let registered = service.register(draft, owner, self.context(moment))?;
            self.schedule_new_lease(service, &record, moment);
            let key = service.key().clone();
            drop(slot);
            let former_keeper = registered.previous.as_ref().and_then(Owner::other_node);
            self.tell(&key, &registered.fact(), Telling::after(former_keeper));
        } else {
            return Err(Error::new(
                ErrorCode::Conflict,
                format!(
                    "instance {id} of service {key} is owned by a session, which keeps it alive; send no heartbeats, or \
                     register it again to take it over"
                ),
            ));
        }
        Ok(ttl)
    }

    fn schedule_new_lease(&self, service: &mut Service, record: &Record, moment: Moment) {
        let key = service.key().clone();
        if let Some(lease) = service.lease_mut(record.id()) {
            let deadline = moment.lease + record.ttl_ms();
            self.schedule_lease(lease, deadline, moment.lease, &key, record);
        }
    }

    /// As [`learn`](Self::learn), unless this node keeps the instance alive itself.
    pub(crate) async fn learn_of(
        &self,
        key: &ServiceKey,
        id: &str,
        requester: &dyn Requester,
    ) -> Result<(), Error> {
        let is_own = |service: &Service| {
            service
                .get(id.as_bytes())
                .is_some_and(|(_, owner)| owner.elsewhere().is_none())
        };
        let is_known = {
            let slot = self.slots.lock(key);
            slot.is_whole() || slot.get(key).is_some_and(is_own)
        };
        if is_known {
            Ok(())
        } else {
            self.learn(key, requester).await
        }
    }
}

fn new_lease(moment: Moment, user: Option<Arc<User>>, bound_at: u32) -> Owner {
    Owner::Lease(Box::new(Lease {
        last_sign: moment.lease,
        scheduled: u64::MAX,
        user,
        bound_at,
    }))
}

fn no_such_instance(key: &ServiceKey, id: &str) -> Error {
    Error::new(
        ErrorCode::NotFound,
        format!("service {key} has no instance {id}: register it again"),
    )
}
