//! The instances that are ejected for all callers. A slot's primary decides, and every node keeps a copy, so a new
//! primary continues within the same budget.

use std::cmp::max_by_key;
use std::collections::{BTreeMap, HashMap};

use quorate_policy::Policy;
use quorate_proto::v1::{FleetEjection, FleetEjections, Instance, InstanceStatus};
use quorate_types::{ServiceKey, worker};

use crate::evidence::Evidence;
use crate::name::traffic_name;

#[derive(Default)]
pub(crate) struct Ejections {
    services: HashMap<ServiceKey, Service>,
}

#[derive(Default)]
struct Service {
    /// The oldest first. Those that have ended stay for a while, so that a repetition lasts longer.
    entries: Vec<Entry>,
    /// The ids and starts in the list that this node's clients were sent last.
    announced: Vec<(String, u64)>,
}

struct Entry {
    ejection: FleetEjection,
    until: u64,
}

impl Entry {
    /// An instance that stays well for twice as long as it was out is forgiven.
    fn is_remembered(&self, now: u64) -> bool {
        now < self.until + 2 * self.until.saturating_sub(self.ejection.since_ms)
    }
}

impl Service {
    fn active(&self, now: u64) -> Vec<FleetEjection> {
        let active = self.entries.iter().filter(|entry| entry.until > now);
        let active = active.map(|entry| FleetEjection {
            remaining_ms: u32::try_from(entry.until - now).unwrap_or(u32::MAX),
            ..entry.ejection.clone()
        });
        active.collect()
    }
}

/// The subsets that an instance is in, and its lane.
type Group<'a> = (String, Option<&'a String>);

fn group<'a>(policy: &Policy, instance: &'a Instance) -> Group<'a> {
    let has_label = |key: &str, value: &str| instance.metadata.get(key).is_some_and(|v| v == value);
    let (zone, version) = (instance.zone.as_bytes(), instance.version.as_bytes());
    let subsets = policy.subsets.iter();
    let subsets = subsets.filter(|subset| subset.selector.admits(zone, version, has_label));
    let names: Vec<&str> = subsets.map(|subset| &*subset.name).collect();
    let lane = policy.lanes.as_ref();
    (
        names.join(","),
        lane.and_then(|lanes| instance.metadata.get(&lanes.label)),
    )
}

impl Ejections {
    pub(crate) fn of(&self, key: &ServiceKey, now: u64) -> Vec<FleetEjection> {
        let service = self.services.get(key);
        service.map_or_else(Vec::new, |service| service.active(now))
    }

    /// The services that have an ejection, or had one recently.
    pub(crate) fn services(&self) -> impl Iterator<Item = &ServiceKey> {
        self.services.keys()
    }

    /// Ejects a service's outliers, the worst first, and ends the ejections for which there is no longer a budget.
    pub(crate) fn review(
        &mut self,
        now: u64,
        key: &ServiceKey,
        policy: &Policy,
        instances: &[Instance],
        evidence: &mut Evidence,
    ) {
        let config = policy.balancer.apply(&Default::default()).outlier;
        let mut endpoints = BTreeMap::new();
        for instance in instances.iter().filter(|_| policy.fleet_ejection) {
            if instance.status() == InstanceStatus::Up && instance.weight > 0 {
                let newest = endpoints
                    .entry(worker::endpoint_id(&instance.id))
                    .or_insert(instance);
                *newest = max_by_key(*newest, instance, |one| one.revision);
            }
        }
        let mut groups: BTreeMap<Group<'_>, Vec<&str>> = BTreeMap::new();
        for (id, instance) in &endpoints {
            groups.entry(group(policy, instance)).or_default().push(id);
        }
        let mut budget = Budget::new(groups.values(), config.max_ejected);
        let service = self.services.entry(key.clone()).or_default();
        for entry in service.entries.iter_mut().filter(|one| one.until > now) {
            evidence.forget(key, &entry.ejection.id);
            if !budget.take(&entry.ejection.id) {
                entry.until = now;
            }
        }
        let mut outliers = Vec::new();
        for ((subset, _), ids) in &groups {
            let found = evidence.outliers(key, ids.iter().copied()).into_iter();
            outliers.extend(found.map(|(id, finding)| (id, subset, finding)));
        }
        outliers.sort_by(|a, b| b.2.error_ratio.total_cmp(&a.2.error_ratio));
        for (id, subset, finding) in outliers.into_iter().filter(|one| budget.take(one.0)) {
            let before = service.entries.iter().position(|one| one.ejection.id == id);
            let times = before.map_or(0, |at| service.entries.remove(at).ejection.times);
            let times = times.saturating_add(1);
            let longest = config.max_ejection.max(config.ejection);
            let duration = config.ejection.saturating_mul(times).min(longest);
            service.entries.push(Entry {
                until: now + duration.as_millis().min(u32::MAX.into()) as u64,
                ejection: FleetEjection {
                    id: id.to_owned(),
                    remaining_ms: 0,
                    since_ms: now,
                    subset: subset.clone(),
                    callers: finding.witnesses as u32,
                    error_ratio: finding.error_ratio,
                    peer_error_ratio: finding.peer_error_ratio,
                    times,
                },
            });
            evidence.forget(key, id);
        }
        if service.entries.is_empty() && service.announced.is_empty() {
            self.services.remove(key);
        }
    }

    /// Replaces a service's ejections with its primary's.
    pub(crate) fn adopt(&mut self, now: u64, key: ServiceKey, ejections: Vec<FleetEjection>) {
        if ejections.is_empty() && !self.services.contains_key(&key) {
            return;
        }
        let entries = ejections.into_iter().map(|ejection| Entry {
            until: now + u64::from(ejection.remaining_ms),
            ejection,
        });
        self.services.entry(key).or_default().entries = entries.collect();
    }

    /// The lists that this node's clients should be sent: those that have changed, and with `repeat` all that are not
    /// empty, for new subscribers.
    pub(crate) fn announce(&mut self, now: u64, repeat: bool) -> Vec<(ServiceKey, FleetEjections)> {
        let mut lists = Vec::new();
        self.services.retain(|key, service| {
            service.entries.retain(|entry| entry.is_remembered(now));
            let instances = service.active(now);
            let current = instances.iter().map(|one| (one.id.clone(), one.since_ms));
            let before = std::mem::replace(&mut service.announced, current.collect());
            if before != service.announced || (repeat && !instances.is_empty()) {
                let service = Some(traffic_name(key));
                lists.push((key.clone(), FleetEjections { service, instances }));
            }
            !service.entries.is_empty()
        });
        lists
    }
}

/// How many more instances may be ejected: `max_ejected` of the service but at least one, and half of each group.
struct Budget<'a> {
    service: usize,
    groups: Vec<usize>,
    group_of: HashMap<&'a str, usize>,
}

impl<'a> Budget<'a> {
    fn new(groups: impl Iterator<Item = &'a Vec<&'a str>>, max_ejected: f64) -> Self {
        let (mut halves, mut group_of) = (Vec::new(), HashMap::new());
        for ids in groups {
            group_of.extend(ids.iter().map(|id| (*id, halves.len())));
            halves.push(ids.len() / 2);
        }
        Self {
            service: ((group_of.len() as f64 * max_ejected) as usize).max(1),
            groups: halves,
            group_of,
        }
    }

    /// False also for an instance that receives no calls anyway.
    fn take(&mut self, id: &str) -> bool {
        match self.group_of.get(id).map(|index| &mut self.groups[*index]) {
            Some(group) if *group > 0 && self.service > 0 => {
                *group -= 1;
                self.service -= 1;
                true
            }
            _ => false,
        }
    }
}
