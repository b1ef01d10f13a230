//! The changes of a service that its balancer's tables do not have yet.
//!
//! New tables cost as much as the service is large. So a change of a tiny part of its capacity may wait for others, or
//! for the balancer's next tick. Meanwhile:
//!
//! | an endpoint that | is picked |
//! |---|---|
//! | is new | not yet |
//! | has left, takes no more calls, or has another address or class | no longer, at once |
//! | has changed otherwise | with its earlier record |
//!
//! A *class* is the endpoints that a policy treats alike. Each class counts by itself, so a change of a small subset,
//! lane or zone does not wait.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use quorate_balance::{Algorithm, EndpointSpec, Moment};
use quorate_types::{Instance, InstanceList, ServiceKey, worker};

use super::table::traits;
use super::{Inputs, Origin, RoutedBalancer, is_remote, regions, spec, stratum};
use crate::Policy;

/// Changes wait while their weight is less than one part in so many of their class.
const PARTS: u64 = 256;

/// The endpoints' [`stratum`] and [`regions::priority`].
type Class = (u64, Option<usize>);

/// Follows a service's instances for one balancer.
#[derive(Debug, Default)]
pub struct Backlog {
    instances: InstanceList,
    /// The endpoints that differ from the balancer's, by id. `None` removes one.
    changes: BTreeMap<Arc<str>, Option<EndpointSpec<Arc<Instance>>>>,
    /// The weight of the endpoints that take calls, and that of the waiting changes.
    capacity: HashMap<Class, u64>,
    waiting: HashMap<Class, u64>,
}

impl Backlog {
    /// The latest instances.
    #[must_use]
    pub fn instances(&self) -> &InstanceList {
        &self.instances
    }

    /// Whether the balancer has all changes.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.changes.is_empty()
    }

    /// Takes the next list. Returns whether the changes may wait; if not, call [`apply`](Self::apply) now. They never
    /// wait if the settings pick by hash, because all callers must agree on a key's endpoint.
    pub fn add<T: Copy>(
        &mut self,
        instances: InstanceList,
        balancer: &RoutedBalancer<T>,
        policy: Option<&Policy>,
    ) -> bool {
        let before = std::mem::replace(&mut self.instances, instances.clone());
        let records = (before.changes_to(&instances)).flat_map(|change| [change.old, change.new]);
        let ids = BTreeSet::from_iter(records.flatten().map(|record| record.endpoint_id()));
        let mut gone = Vec::new();
        for id in ids {
            let [old, new] = [&before, &instances].map(|list| worker::endpoint(list, &id));
            for record in old.iter().chain(&new) {
                let weight = u64::from(record.weight.max(1));
                *self.waiting.entry(class(record, policy)).or_default() += weight;
            }
            let [old, new] = [old, new].map(|record| record.filter(|r| regions::is_endpoint(r)));
            if let Some(new) = &new {
                *self.capacity.entry(class(new, policy)).or_default() += u64::from(new.weight);
            }
            if let Some(old) = &old {
                let of_old = class(old, policy);
                let weight = u64::from(old.weight);
                (self.capacity.entry(of_old)).and_modify(|capacity| *capacity -= weight);
                let stays =
                    |new: &Instance| new.address == old.address && class(new, policy) == of_old;
                if !new.as_deref().is_some_and(stays) {
                    gone.push(id.clone());
                }
            }
            self.changes.insert(id.into(), new.as_ref().and_then(spec));
        }
        let algorithm = policy.map_or(balancer.config().algorithm, |policy| {
            policy.balancer.apply(balancer.config()).algorithm
        });
        let is_tiny = |(class, weight): (&Class, &u64)| {
            (self.capacity.get(class)).is_some_and(|capacity| weight * PARTS < *capacity)
        };
        let may_wait = algorithm != Algorithm::Maglev
            && policy.is_none_or(|policy| policy.hash.is_none())
            && self.waiting.iter().all(is_tiny);
        if may_wait {
            gone.iter().for_each(|id| balancer.withdraw(id));
        }
        may_wait
    }

    /// Counts the classes of another policy. Call [`apply`](Self::apply) next.
    pub fn set_policy(&mut self, policy: Option<&Policy>) {
        self.capacity.clear();
        let endpoints = worker::endpoints(&**self.instances.flat());
        for endpoint in endpoints.iter().filter(|e| regions::is_endpoint(e)) {
            *self.capacity.entry(class(endpoint, policy)).or_default() +=
                u64::from(endpoint.weight);
        }
    }

    /// Updates the balancer like [`update`](super::update) with the latest instances.
    pub fn apply<T: Copy>(
        &mut self,
        balancer: &RoutedBalancer<T>,
        service: &ServiceKey,
        policy: Option<&Policy>,
        origin: Origin<'_>,
        tag: impl Fn(&str, &str) -> T,
        now: Moment,
    ) {
        let changes = std::mem::take(&mut self.changes);
        self.waiting.clear();
        self.capacity.retain(|_, capacity| *capacity > 0);
        let has_routes = policy.is_some()
            || balancer.routed().routes().is_some()
            || (changes.values().flatten()).any(|endpoint| is_remote(&endpoint.payload));
        let instances = match has_routes {
            true => &**self.instances.flat(),
            false => &[],
        };
        let inputs = Inputs {
            service,
            instances,
            policy,
            origin,
        };
        let config = inputs.config(balancer.config());
        balancer.change_routed(changes, config, now, |up| match has_routes {
            true => inputs.compile(up, tag),
            false => (None, Vec::new()),
        });
    }
}

fn class(instance: &Instance, policy: Option<&Policy>) -> Class {
    let traits = traits(instance);
    let stratum = policy.map(|policy| stratum(policy, traits.zone, traits.version, traits.label));
    (stratum.unwrap_or(0), regions::priority(instance, Some(0)))
}
