//! The instances of a service that can take calls, for any caller, and the reason for each that cannot.

use std::borrow::Cow;
use std::collections::HashMap;

use quorate_types::{Instance, InstanceStatus, worker};

use super::Origin;
use super::table::traits;
use super::zones::Preference;
use crate::{Policy, Route};

/// Whether an instance can take calls. Of several reasons why it cannot, the first applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Availability {
    /// A route sends calls to it.
    Callable,
    /// The instance is starting, draining or down.
    NotUp,
    /// The instance's weight is 0.
    NoWeight,
    /// The instance is ejected for all callers.
    Ejected,
    /// The instance takes only the calls of its lane.
    InLane,
    /// No route sends calls to its subsets, or the policy excludes its zone.
    Unrouted,
}

impl Availability {
    /// The name in JSON and in tables.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Callable => "callable",
            Self::NotUp => "not_up",
            Self::NoWeight => "no_weight",
            Self::Ejected => "ejected",
            Self::InLane => "in_lane",
            Self::Unrouted => "unrouted",
        }
    }
}

/// A route that some call can match.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RouteCapacity {
    /// `None` for the calls that match no route.
    pub name: Option<String>,
    /// The instances that it sends calls to.
    pub callable: usize,
    /// The route's targets that have a weight, but no instance that can take calls.
    pub empty_subsets: Vec<String>,
}

/// The instances of a service under its policy. In all counts, the workers at one address are one instance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Capacity {
    /// Each instance's availability, in the order of the given instances.
    pub instances: Vec<Availability>,
    /// The same with one entry for the workers at an address, in no order.
    pub endpoints: Vec<Availability>,
    /// In the policy's order. The last one takes all calls that match no other.
    pub routes: Vec<RouteCapacity>,
    /// Each subset with the number of its instances that could take calls if a route gave it a weight.
    pub subsets: Vec<(String, usize)>,
}

impl Capacity {
    /// The `registered` instances have their overrides applied, and `policy` its rollout's split. `ejected` has the ids that are
    /// ejected for all callers.
    #[must_use]
    pub fn of(policy: Option<&Policy>, registered: &[Instance], ejected: &[String]) -> Self {
        let instances = worker::endpoints(registered);
        let ejected = Vec::from_iter(ejected.iter().map(|id| worker::endpoint_id(id)));
        let default = Policy::default();
        let policy = policy.unwrap_or(&default);
        let zones = Preference::of(policy, Origin::default());
        let (mut ready, mut states) = (Vec::new(), Vec::new());
        for (position, instance) in instances.iter().enumerate() {
            states.push(if instance.status != InstanceStatus::Up {
                Availability::NotUp
            } else if instance.weight == 0 {
                Availability::NoWeight
            } else if ejected.contains(&worker::endpoint_id(&instance.id)) {
                Availability::Ejected
            } else if traits(instance).lane(policy).is_some() {
                Availability::InLane
            } else {
                if (zones.as_ref()).is_none_or(|zones| zones.priority(&instance.zone).is_some()) {
                    ready.push(position);
                }
                Availability::Unrouted
            });
        }
        let members = policy.subsets.iter().map(|subset| {
            let positions = ready.iter().copied();
            Vec::from_iter(positions.filter(|&i| traits(&instances[i]).is_in(subset)))
        });
        let members: Vec<_> = members.collect();
        let mut routes = Vec::new();
        for route in policy.routes.iter().map(Some).chain([None]) {
            let (reached, empty) = reach(route, &members, &ready);
            for &position in &reached {
                states[position] = Availability::Callable;
            }
            routes.push(RouteCapacity {
                name: route.map(|route| route.name.to_string()),
                callable: reached.len(),
                empty_subsets: empty
                    .iter()
                    .map(|&i| policy.subsets[i].name.to_string())
                    .collect(),
            });
            if route.is_some_and(|route| route.condition.is_empty()) {
                break;
            }
        }
        let subsets = policy.subsets.iter().zip(&members);
        Self {
            instances: match instances {
                Cow::Borrowed(_) => states.clone(),
                Cow::Owned(_) => of_workers(registered, &instances, &states),
            },
            endpoints: states,
            routes,
            subsets: subsets
                .map(|(subset, members)| (subset.name.to_string(), members.len()))
                .collect(),
        }
    }

    /// The number of instances with this availability.
    #[must_use]
    pub fn count(&self, availability: Availability) -> usize {
        self.endpoints
            .iter()
            .filter(|one| **one == availability)
            .count()
    }

    /// The routes whose calls find no instance.
    pub fn empty_routes(&self) -> impl Iterator<Item = &RouteCapacity> {
        self.routes.iter().filter(|route| route.callable == 0)
    }

    /// The instances of a subset that could take calls; 0 for an unknown name.
    #[must_use]
    pub fn in_subset(&self, name: &str) -> usize {
        let found = self.subsets.iter().find(|(subset, _)| subset == name);
        found.map_or(0, |(_, count)| *count)
    }
}

/// Gives each instance that is up the state of its endpoint.
fn of_workers(
    all: &[Instance],
    endpoints: &[Instance],
    states: &[Availability],
) -> Vec<Availability> {
    let states: HashMap<_, _> = endpoints
        .iter()
        .map(Instance::endpoint_id)
        .zip(states)
        .collect();
    let state = |one: &Instance| match one.status {
        InstanceStatus::Up => *states[&*one.endpoint_id()],
        _ => Availability::NotUp,
    };
    all.iter().map(state).collect()
}

/// The positions of the instances that a route reaches, and the indexes of its empty targets.
fn reach(route: Option<&Route>, members: &[Vec<usize>], all: &[usize]) -> (Vec<usize>, Vec<usize>) {
    let Some(route) = route.filter(|route| !route.to.is_empty()) else {
        return (all.to_vec(), Vec::new());
    };
    let targets = route
        .to
        .iter()
        .filter(|to| to.weight > 0)
        .map(|to| to.subset);
    let (empty, mut used): (Vec<_>, Vec<_>) = targets.partition(|&i| members[i].is_empty());
    if used.is_empty() {
        used.extend(route.otherwise);
    }
    let mut reached: Vec<_> = used.iter().flat_map(|&i| &members[i]).copied().collect();
    reached.sort_unstable();
    reached.dedup();
    (reached, empty)
}
