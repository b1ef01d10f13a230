//! Which of a service's instances can take calls. The rule is [`Capacity`]; this module gives it the instances after
//! overrides, the policy and the ejections.

use crate::holders::Server;
use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::RwLock;
use quorate_policy::router::{Availability, Capacity, RouteCapacity};
use quorate_proto::v1;
use quorate_types::{Error, Instance, InstanceStatus, ServiceKey, worker};

use crate::overrides::Rules;
use crate::plane::Plane;
use crate::record::Record;
use crate::service::Service;
use crate::updates;
use crate::{Registry, ServicePolicy};

/// Maximum number of subsets listed for one route. A page lists a thousand services, so each must stay small.
const MAX_SUBSETS: usize = 3;

/// The ids that are ejected for all callers, each with the end of its ejection on the lease clock.
#[derive(Default)]
pub(crate) struct Ejections(RwLock<HashMap<ServiceKey, Vec<(String, u64)>>>);

/// The policy and the ejections, which determine a service's capacity together with its instances and overrides.
#[derive(Clone)]
pub(crate) struct Routing {
    policy: Option<Arc<ServicePolicy>>,
    ejected: Vec<String>,
}

impl PartialEq for Routing {
    fn eq(&self, other: &Self) -> bool {
        let policy = |one: &Self| one.policy.as_ref().map(Arc::as_ptr);
        policy(self) == policy(other) && self.ejected == other.ejected
    }
}

impl Routing {
    /// An instance that is out of service counts as not up.
    pub(crate) fn capacity<'a>(
        &self,
        rules: &Rules<'_>,
        records: impl Iterator<Item = &'a Record>,
    ) -> Capacity {
        let instances = records.map(|record| {
            let updated = rules
                .update(record)
                .map(|update| updates::apply(update, record));
            let record = updated.as_ref().unwrap_or(record);
            Instance {
                weight: rules.weight(record),
                status: if rules.hides(record) {
                    InstanceStatus::Down
                } else {
                    record.status()
                },
                ..record.to_instance()
            }
        });
        let policy = self.policy.as_ref().map(|current| &*current.policy);
        Capacity::of(policy, &Vec::from_iter(instances), &self.ejected)
    }
}

impl Registry {
    /// A service's capacity, and whether no instance can be missing from it, as some can after a restart.
    ///
    /// # Errors
    /// `ResourceExhausted` if this node mirrors too many services.
    pub async fn capacity(&self, key: &ServiceKey) -> Result<(v1::ServiceCapacity, bool), Error> {
        let plane = &self.plane;
        plane.learn(key, &Server).await?;
        let freshness = plane.slots.lock(key).freshness(key, plane.lease.now());
        Ok((plane.capacity(key), freshness.complete))
    }
}

impl Plane {
    pub(crate) fn set_ejections(&self, key: &ServiceKey, list: &v1::FleetEjections) {
        let (mut all, now) = (self.ejections.0.write(), self.lease.now());
        let ends = |one: &v1::FleetEjection| (one.id.clone(), now + u64::from(one.remaining_ms));
        if list.instances.is_empty() {
            all.remove(key);
        } else {
            all.insert(key.clone(), list.instances.iter().map(ends).collect());
        }
    }

    /// Adds the workers of each ejected address, because SDKs up to 0.2 know them only by their own ids.
    pub(crate) fn name_workers(&self, key: &ServiceKey, list: &mut v1::FleetEjections) {
        let slot = self.slots.lock(key);
        let entries = slot.get(key).into_iter().flat_map(Service::entries);
        let workers = Vec::from_iter(entries.filter_map(|(record, _)| {
            let id = str::from_utf8(record.id()).ok()?;
            let endpoint = Some(worker::endpoint_id(id)).filter(|endpoint| endpoint != id)?;
            let ejection = list.instances.iter().find(|one| one.id == endpoint)?;
            Some(v1::FleetEjection {
                id: id.to_owned(),
                ..ejection.clone()
            })
        }));
        list.instances.extend(workers);
    }

    pub(crate) fn routing(&self, key: &ServiceKey) -> Routing {
        let (policy, now) = (self.policies.get(key), self.lease.now());
        let all = self.ejections.0.read();
        let ejected = all.get(key).into_iter().flatten();
        let ejected = ejected.filter(|(_, end)| *end > now);
        Routing {
            policy,
            ejected: ejected.map(|(id, _)| id.clone()).collect(),
        }
    }

    /// The capacity of a service's instances in this region. Counts once per version of the service and its routing,
    /// and not under the slot's lock.
    pub(crate) fn capacity(&self, key: &ServiceKey) -> v1::ServiceCapacity {
        let routing = self.routing(key);
        let mut slot = self.slots.lock(key);
        let overrides = slot.overrides.clone();
        let rules = Rules::of(&overrides, key);
        let Some(service) = slot.get_mut(key) else {
            return to_wire(&routing.capacity(&rules, [].into_iter()));
        };
        let (lost, order) = (service.losses.to_wire(), service.order());
        if let Some((_, known)) = service
            .counted()
            .as_deref()
            .filter(|(by, _)| *by == routing)
        {
            return v1::ServiceCapacity {
                lost,
                ..known.clone()
            };
        }
        let records = Vec::from_iter(service.entries().map(|(record, _)| record.clone()));
        drop(slot);
        let shown = records
            .iter()
            .map(|record| &**record)
            .filter(|record| record.region().is_none());
        let counts = to_wire(&routing.capacity(&rules, shown.filter(|one| !rules.hides(one))));
        if let Some(service) = self.slots.lock(key).get_mut(key)
            && service.order() == order
        {
            *service.counted() = Some(Box::new((routing, counts.clone())));
        }
        v1::ServiceCapacity { lost, ..counts }
    }
}

fn to_wire(capacity: &Capacity) -> v1::ServiceCapacity {
    let count = |availability| capacity.count(availability) as u32;
    let partial = capacity.routes.iter();
    let partial = partial.filter(|route| route.callable > 0 && !route.empty_subsets.is_empty());
    let gaps = [gap(capacity.empty_routes()), gap(partial)];
    v1::ServiceCapacity {
        callable: count(Availability::Callable),
        not_up: count(Availability::NotUp),
        no_weight: count(Availability::NoWeight),
        ejected: count(Availability::Ejected),
        in_lane: count(Availability::InLane),
        unrouted: count(Availability::Unrouted),
        gaps: gaps.into_iter().flatten().collect(),
        lost: Vec::new(),
    }
}

/// Names the last of these routes, which is the most general one.
fn gap<'a>(routes: impl Iterator<Item = &'a RouteCapacity>) -> Option<v1::RouteGap> {
    let (last, similar) = routes.zip(0..).last()?;
    Some(v1::RouteGap {
        route: last.name.clone().unwrap_or_default(),
        callable: last.callable as u32,
        empty_subsets: last
            .empty_subsets
            .iter()
            .take(MAX_SUBSETS)
            .cloned()
            .collect(),
        similar,
    })
}
