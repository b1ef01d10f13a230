//! A policy compiled for one caller and one set of instances: conditions on the caller are resolved, and subsets,
//! lanes and zones have become groups of the balancer.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use quorate_balance::Group;
use quorate_types::{Instance, InstanceStatus, ServiceKey};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::membership::Traits;
use super::regions::{self, REMOTE};
use super::zones::{FULL, Place, Preference, Tier};
use super::{CallRules, Origin, RouteFacts};
use crate::{Attribute, Condition, MissingLane, Policy};

/// The resolution of a split.
pub(super) const BUCKETS: u32 = 10_000;

/// A compiled policy.
#[derive(Debug)]
pub struct Table<T> {
    /// The routes that can match this caller and have another condition, in order.
    pub(super) routes: Vec<Route<T>>,
    /// The first route that matches all of this caller's calls, or one without a name.
    pub(super) last: Route<T>,
    /// The lanes that have instances, sorted.
    pub(super) lanes: Vec<Arc<str>>,
    /// `None` if the policy has no lanes.
    pub(super) missing_lane: Option<MissingLane>,
    /// Gives a pick without a hash key its key.
    pub(super) hash: Option<Attribute>,
    /// Makes sticky keys fall differently in each service.
    pub(super) salt: u64,
}

#[derive(Debug)]
pub(super) struct Route<T> {
    pub(super) name: Option<Arc<str>>,
    pub(super) condition: Condition,
    pub(super) sticky: Option<Attribute>,
    pub(super) rules: CallRules,
    /// The targets with a weight above 0, in the document's order. Never empty.
    pub(super) targets: Vec<Target<T>>,
    pub(super) otherwise: Option<Leaf<T>>,
    /// One for each of the table's lanes.
    pub(super) lanes: Vec<Leaf<T>>,
    /// The tag of calls that reach no subset.
    pub(super) tag: T,
    /// The facts of calls whose endpoint is given.
    pub(super) facts: Arc<RouteFacts>,
}

#[derive(Debug)]
pub(super) struct Target<T> {
    pub(super) weight: u32,
    /// The exclusive end of the target's buckets, which start at the previous target's end.
    pub(super) end: u32,
    pub(super) leaf: Leaf<T>,
}

/// A subset or lane as the destination of one route.
#[derive(Debug)]
pub(super) struct Leaf<T> {
    pub(super) place: Place,
    pub(super) facts: Arc<RouteFacts>,
    pub(super) tag: T,
}

impl<T: Copy> Table<T> {
    /// The table, and the groups that it refers to by position. `instances` has the balancer's endpoints in their
    /// order, and then the instances that are down, which only lower the health of their zone.
    pub(super) fn compile(
        service: &ServiceKey,
        policy: &Policy,
        origin: Origin<'_>,
        instances: &[&Instance],
        tag: impl Fn(&str, &str) -> T,
    ) -> (Self, Vec<Group>) {
        let mut compiler = Compiler::new(policy, origin, instances);
        let mut routes = Vec::new();
        let mut last = None;
        for route in &policy.routes {
            if route.condition.matches_caller(origin.caller) {
                let route = compiler.route(Some(route), &tag);
                if route.condition.is_empty() {
                    last = Some(route);
                    break;
                }
                routes.push(route);
            }
        }
        let table = Self {
            routes,
            last: last.unwrap_or_else(|| compiler.route(None, &tag)),
            lanes: compiler.lanes.into_iter().map(|(name, _)| name).collect(),
            missing_lane: policy.lanes.as_ref().map(|lanes| lanes.missing),
            hash: policy.hash.clone(),
            salt: xxh3_64_with_seed(b"split", service.stable_hash()),
        };
        (table, compiler.groups)
    }
}

struct Compiler<'a> {
    policy: &'a Policy,
    instances: &'a [&'a Instance],
    preference: Option<Preference<'a>>,
    /// The part of the calls that stays in the region, of [`FULL`]; `None` if no instance is up.
    local_share: Option<u64>,
    /// The positions of the instances outside all lanes.
    base: Vec<usize>,
    lanes: Vec<(Arc<str>, Place)>,
    /// The endpoint groups of each subset, by its index; `None` stands for all of `base`.
    subsets: HashMap<Option<usize>, Place>,
    groups: Vec<Group>,
}

impl<'a> Compiler<'a> {
    fn new(policy: &'a Policy, origin: Origin<'a>, instances: &'a [&'a Instance]) -> Self {
        let mut compiler = Self {
            policy,
            instances,
            preference: Preference::of(policy, origin),
            local_share: regions::local_share(instances.iter().copied(), FULL),
            base: Vec::new(),
            lanes: Vec::new(),
            subsets: HashMap::new(),
            groups: Vec::new(),
        };
        let mut lanes: BTreeMap<&[u8], Vec<usize>> = BTreeMap::new();
        for (position, instance) in instances.iter().enumerate() {
            match traits(instance).lane(policy) {
                Some(lane) => lanes.entry(lane).or_default().push(position),
                None => compiler.base.push(position),
            }
        }
        for (lane, members) in lanes {
            let members = compiler.unless_remote(members);
            let place = compiler.place(xxh3_64_with_seed(lane, 1), members);
            let name = String::from_utf8_lossy(lane).into();
            compiler.lanes.push((name, place));
        }
        compiler
    }

    /// `None` is the route of the calls that match no route.
    fn route<T: Copy>(
        &mut self,
        route: Option<&crate::Route>,
        tag: &impl Fn(&str, &str) -> T,
    ) -> Route<T> {
        let name = route.map(|route| Arc::clone(&route.name));
        let condition = Condition {
            callers: Vec::new(),
            ..route.map(|r| r.condition.clone()).unwrap_or_default()
        };
        let rules = CallRules {
            settings: route.map_or(self.policy.call, |route| route.call),
            names_method: route.is_some_and(|route| route.has_own_retry_on)
                && !condition.methods.is_empty(),
        };
        let tag = |subset: &str| tag(name.as_deref().unwrap_or_default(), subset);
        let leaf = |place, subset: Option<Arc<str>>, lane| Leaf {
            place,
            tag: tag(subset.as_deref().unwrap_or_default()),
            facts: Arc::new(RouteFacts {
                route: name.clone(),
                subset,
                lane,
                rules,
            }),
        };
        let lanes = (self.lanes.iter())
            .map(|(lane, place)| leaf(place.clone(), None, Some(Arc::clone(lane))))
            .collect();
        let mut subset = |index: Option<usize>| {
            let name = index.map(|index| Arc::clone(&self.policy.subsets[index].name));
            leaf(self.subset(index), name, None)
        };
        let listed = route.iter().flat_map(|route| &route.to);
        let mut weights: Vec<_> = listed.map(|to| (Some(to.subset), to.weight)).collect();
        weights.retain(|&(_, weight)| weight > 0);
        if weights.is_empty() {
            weights.push((None, 1));
        }
        let targets = (weights.iter().zip(bucket_ends(&weights)))
            .map(|(&(index, weight), end)| Target {
                weight,
                end,
                leaf: subset(index),
            })
            .collect();
        let otherwise = route.and_then(|route| route.otherwise);
        Route {
            condition,
            sticky: route.and_then(|route| route.sticky.clone()),
            rules,
            targets,
            otherwise: otherwise.map(|index| subset(Some(index))),
            lanes,
            tag: tag(""),
            facts: Arc::new(RouteFacts {
                route: name.clone(),
                subset: None,
                lane: None,
                rules,
            }),
            name,
        }
    }

    fn subset(&mut self, index: Option<usize>) -> Place {
        if let Some(place) = self.subsets.get(&index) {
            return place.clone();
        }
        let subset = index.map(|index| &self.policy.subsets[index]);
        let mut members = self.base.clone();
        members.retain(|&i| subset.is_none_or(|subset| traits(self.instances[i]).is_in(subset)));
        if subset.is_some() {
            members = self.unless_remote(members);
        }
        let key = subset.map_or(0, |subset| xxh3_64_with_seed(subset.name.as_bytes(), 0));
        let place = self.place(key, members);
        self.subsets.insert(index, place.clone());
        place
    }

    /// The members of a subset or lane; none if they are only in other regions, and most calls stay here.
    fn unless_remote(&self, mut members: Vec<usize>) -> Vec<usize> {
        let local_percent = self.local_share.map(|share| (share * 100).div_ceil(FULL));
        let fills = |&i: &usize| regions::fills_subset(self.instances[i], local_percent);
        if !members.iter().any(fills) {
            members.clear();
        }
        members
    }

    /// Adds the groups of one subset or lane: one for all zones that the caller may use, and one for each priority.
    fn place(&mut self, key: u64, mut members: Vec<usize>) -> Place {
        let mut tiers: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
        members.retain(|&i| {
            let (instance, preference) = (self.instances[i], self.preference.as_ref());
            let zone = preference.map_or(Some(0), |zones| zones.priority(&instance.zone));
            let priority = regions::priority(instance, zone);
            priority
                .inspect(|&p| tiers.entry(p).or_default().push(i))
                .is_some()
        });
        let only = tiers.keys().next().filter(|_| tiers.len() == 1);
        let whole = self.tier(key, members, only.copied().unwrap_or(0));
        if tiers.len() == 1 {
            tiers.clear();
        }
        let local_share = self.local_share.filter(|_| tiers.contains_key(&REMOTE));
        let tiers = tiers.into_iter().map(|(priority, members)| {
            self.tier(key.wrapping_add(1 + priority as u64), members, priority)
        });
        Place {
            whole,
            tiers: tiers.collect(),
            local_share: local_share.unwrap_or(FULL),
        }
    }

    fn tier(&mut self, key: u64, mut endpoints: Vec<usize>, priority: usize) -> Tier {
        let size = endpoints.len();
        endpoints.retain(|&i| self.instances[i].status != InstanceStatus::Down);
        self.groups.push(Group { key, endpoints });
        Tier {
            group: self.groups.len() - 1,
            size,
            priority,
        }
    }
}

pub(super) fn traits<'a>(instance: &'a Instance) -> Traits<'a, impl Fn(&str) -> Option<&'a [u8]>> {
    Traits {
        zone: instance.zone.as_bytes(),
        version: instance.version.as_bytes(),
        label: |key: &str| instance.metadata.get(key).map(String::as_bytes),
    }
}

/// Where each target's buckets end. Each gets at least one, however small its weight.
fn bucket_ends(weights: &[(Option<usize>, u32)]) -> impl Iterator<Item = u32> {
    let total: u64 = weights.iter().map(|w| u64::from(w.1)).sum();
    let (mut sum, mut end, mut later) = (0, 0, weights.len() as u32);
    weights.iter().map(move |&(_, weight)| {
        sum += u64::from(weight);
        later -= 1;
        let exact = (sum * u64::from(BUCKETS) / total) as u32;
        end = exact.max(end + 1).min(BUCKETS.saturating_sub(later));
        end
    })
}
