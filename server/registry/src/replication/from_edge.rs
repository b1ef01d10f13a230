//! The receiver's checks of an edge's request: those that its upstream cannot make.

use quorate_proto::v1::registry_request::Body;
use quorate_proto::{convert, v1};
use quorate_types::instance::MAX_ID;

use super::merging::slot_number;
use super::screening::rejection;
use super::wire::user_at;
use crate::holders::{Anonymous, Requester};
use crate::plane::Plane;
use crate::record::{Record, packed_id};
use crate::service::Service;

/// How far an edge's revisions may be ahead of this node's wall clock, in microseconds.
pub(super) const MAX_SKEW: u64 = 60_000_000;
/// How far one request may advance a cluster clock that is further ahead than that.
const MAX_STEP: u64 = 1_000;

impl Plane {
    /// Bounds the clock of a request, and removes the updates that the edge may not make. Returns the instances among
    /// them.
    pub(super) fn restrict(
        &self,
        edge: u64,
        request: &mut v1::RegistryRequest,
    ) -> Vec<v1::RegistryDoubt> {
        let unix = self.lease.moment().unix;
        let latest = (unix.as_micros() as u64 + MAX_SKEW).max(self.revisions.last() + MAX_STEP);
        request.clock = request.clock.min(latest);
        // The edge sets its clock by the response.
        self.revisions.observe(unix.as_micros() as u64);
        let facts = match &mut request.body {
            Some(Body::Changes(facts)) => facts,
            Some(Body::Part(v1::RegistryPart {
                slot,
                facts: Some(facts),
                ..
            })) => {
                if slot_number(*slot).is_some_and(|slot| self.is_starting_empty(slot)) {
                    self.prolong_warm_up(self.lease.now());
                }
                facts
            }
            _ => return Vec::new(),
        };
        let mut rejected = Vec::new();
        for of in &mut facts.services {
            let is_invalid = |one: &mut v1::RegistryInstance| {
                one.revision.max(one.claim) > latest || !Record::is_genuine(one)
            };
            let mut refused: Vec<_> = of.instances.extract_if(.., is_invalid).collect();
            refused.extend(self.admit(of, &facts.users));
            let service = of.service.as_ref();
            rejected.extend(refused.iter().map(|one| rejection(service, one)));
            of.removals.retain_mut(|one| {
                let Some(removal) = one
                    .removal
                    .as_mut()
                    .filter(|removal| removal.id.len() <= MAX_ID)
                else {
                    return false;
                };
                removal.removed_at_ms = removal.removed_at_ms.min(unix.as_millis() as u64);
                if one.only_if_owned {
                    let Some(claim) = self.claim_of(edge, service, &removal.id) else {
                        return false;
                    };
                    // It must not outrank a node that takes the instance over meanwhile.
                    one.claim = one.claim.min(claim);
                }
                removal.revision.max(one.claim) <= latest
            });
        }
        rejected
    }

    pub(crate) fn set_edge_users(&self, edge: u64, proven: Option<&v1::RegistryEdgeUsers>) {
        for run in self.runs.of_nodes(std::iter::once(edge)) {
            run.users.set_proven(proven, self.lease.now());
        }
    }

    /// Whether a slot is being filled by its instances' owners alone, as after a restart of all its replicas.
    fn is_starting_empty(&self, slot: u16) -> bool {
        !self.nodes.routes().of(slot).is_whole_elsewhere && !self.slots.lock_number(slot).is_whole()
    }

    /// Takes out the updates that this node has no room for, or whose user has just lost the right, and returns the
    /// instances among them.
    fn admit(
        &self,
        of: &mut v1::RegistryServiceFacts,
        users: &[String],
    ) -> Vec<v1::RegistryInstance> {
        let Ok(key) = convert::service_key(of.service.as_ref()) else {
            return Vec::new();
        };
        let (slot, limits) = (self.slots.lock(&key), &self.options.limits);
        let service = slot.get(&key);
        let has_name = |requester: &dyn Requester| {
            service.is_some_and(Service::is_registered) || self.slots.has_room_for(&key, requester)
        };
        if !of.removals.is_empty() && !has_name(&Anonymous) {
            of.removals.clear();
        }
        let (mut count, mut bytes) =
            service.map_or((0, 0), |service| (service.len(), service.bytes()));
        let is_over = |one: &mut v1::RegistryInstance| {
            let name = user_at(users, one.user);
            let user = name.map(|name| self.pools.user(name));
            let requester = user
                .as_deref()
                .map_or::<&dyn Requester, _>(&Anonymous, |user| user);
            // This node's copy of the users may be newer than the upstream's.
            if let Some((rights, name)) = self.users.get().zip(name)
                && one.bound_at > 0
                && rights.has_lapsed(name, &key, one.bound_at)
            {
                return true;
            }
            if let Some((known, _)) =
                service.and_then(|service| service.get(packed_id(&one.packed)))
            {
                let growth = one.packed.len().saturating_sub(known.size());
                bytes += growth;
                return growth > 0 && bytes > limits.bytes_per_service;
            }
            (count, bytes) = (count + 1, bytes + one.packed.len());
            count > limits.instances_per_service
                || bytes > limits.bytes_per_service
                || !has_name(requester)
                || self
                    .check_instance_limit(&key, user.as_ref(), false)
                    .is_err()
        };
        of.instances.extract_if(.., is_over).collect()
    }

    /// The ownership version of an instance, if `node` is its owner.
    fn claim_of(&self, node: u64, service: Option<&v1::ServiceKey>, id: &str) -> Option<u64> {
        let key = convert::service_key(service).ok()?;
        let context = self.context(self.lease.moment());
        let fact = self
            .slots
            .lock(&key)
            .get(&key)?
            .fact(id.as_bytes(), context)?;
        (fact.keeper() == Some(node)).then(|| fact.stamp().claim)
    }
}
