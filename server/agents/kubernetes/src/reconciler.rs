//! The changes that make the registered instances equal to the cluster's endpoints, one Service at a time.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use quorate_types::{Instance, InstanceStatus, ServiceKey};

use crate::cluster::{Cluster, Name};
use crate::objects::{EndpointSlice, Pod, Update};
use crate::rules::{CLUSTER_KEY, Instances, PORT_SEPARATOR, Rules};

/// How long a new endpoint waits for its pod's labels, which come by another watch. The pod may not exist at all.
pub const POD_TIMEOUT: Duration = Duration::from_secs(2);
/// The changes of one Service before the others get their turn.
const MAX_BATCH: usize = 64;

/// A write to the registry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The instance's service.
    pub service: ServiceKey,
    /// The instance's id.
    pub id: String,
    /// The instance's new state; `None` removes it.
    pub instance: Option<Instance>,
}

/// A copy of the cluster's endpoints and of its registered instances.
#[derive(Debug, Default)]
pub struct Reconciler {
    cluster: Cluster,
    /// The registered instances, by Service.
    registered: BTreeMap<Name, Instances>,
    /// The last rejected change of each instance.
    rejected: BTreeMap<(ServiceKey, String), Option<Instance>>,
    /// The Services that may differ, in the order of their turns and as a set.
    queue: VecDeque<Name>,
    queued: BTreeSet<Name>,
    /// Until when each Service waits for pods, and the same by time.
    pod_deadlines: BTreeMap<Name, Instant>,
    timers: VecDeque<(Instant, Name)>,
}

impl Reconciler {
    /// A reconciler that changes nothing until each of `namespaces` has been listed. `None` is the whole cluster.
    #[must_use]
    pub fn new(rules: Rules, namespaces: &[Option<String>]) -> Self {
        Self {
            cluster: Cluster::new(rules, namespaces),
            ..Self::default()
        }
    }

    /// Applies what a list or a watch of EndpointSlices reports.
    pub fn update_slices(&mut self, update: Update<EndpointSlice>) {
        let services = self.cluster.update_slices(update);
        self.enqueue(services);
    }

    /// Applies what a list or a watch of Pods reports.
    pub fn update_pods(&mut self, update: Update<Pod>) {
        let services = self.cluster.update_pods(update);
        self.enqueue(services);
    }

    /// Replaces the copy of the registry with those of `instances` that have this cluster's mark. Every Service is
    /// compared again, and rejected changes are tried again.
    pub fn load(&mut self, instances: impl IntoIterator<Item = (ServiceKey, Instance)>) {
        self.registered.clear();
        self.rejected.clear();
        for (service, instance) in instances {
            if instance.metadata.get(CLUSTER_KEY) == Some(&self.cluster.rules.cluster) {
                self.applied(Change {
                    service,
                    id: instance.id.clone(),
                    instance: Some(instance),
                });
            }
        }
        let all = self.cluster.services().chain(self.registered.keys());
        self.enqueue(all.cloned().collect::<Vec<_>>());
    }

    /// The next changes to write, in order; none if there is nothing to do now. Each must be reported as
    /// [`applied`](Self::applied) or [`rejected`](Self::rejected), or be followed by a [`load`](Self::load).
    pub fn next_changes(&mut self, now: Instant) -> Vec<Change> {
        while self.deadline().is_some_and(|deadline| deadline <= now) {
            let due = self.timers.pop_front();
            self.enqueue(due.map(|(_, service)| service));
        }
        while self.is_listed()
            && let Some(service) = self.queue.pop_front()
        {
            self.queued.remove(&service);
            let changes = self.plan(&service, now);
            if !changes.is_empty() {
                self.enqueue([service]);
                return changes;
            }
        }
        Vec::new()
    }

    /// When [`next_changes`](Self::next_changes) may have more without an update.
    #[must_use]
    pub fn deadline(&self) -> Option<Instant> {
        self.timers.front().map(|(deadline, _)| *deadline)
    }

    /// Records a change that the servers have stored.
    pub fn applied(&mut self, change: Change) {
        let key = &change.service;
        let name = key.name().split(PORT_SEPARATOR).next().unwrap_or_default();
        let service = (key.namespace().to_owned(), name.to_owned());
        let instances = self.registered.entry(service.clone()).or_default();
        match change.instance {
            Some(instance) => instances.insert((change.service, change.id), instance),
            None => instances.remove(&(change.service, change.id)),
        };
        if instances.is_empty() {
            self.registered.remove(&service);
        }
    }

    /// Records a change that the servers reject. It is not returned again until the next [`load`](Self::load).
    pub fn rejected(&mut self, change: Change) {
        let name = (change.service, change.id);
        self.rejected.insert(name, change.instance);
    }

    /// Whether every initial list has completed.
    #[must_use]
    pub fn is_listed(&self) -> bool {
        self.cluster.is_listed()
    }

    /// Whether any list or watch has reported a slice of a Service.
    #[must_use]
    pub fn has_had_slices(&self) -> bool {
        self.cluster.has_had_slices
    }

    /// The number of slices and pods in memory.
    #[must_use]
    pub fn objects(&self) -> usize {
        self.cluster.objects()
    }

    /// The number of registered instances with this cluster's mark.
    #[must_use]
    pub fn instances(&self) -> usize {
        self.registered.values().map(BTreeMap::len).sum()
    }

    fn plan(&mut self, service: &Name, now: Instant) -> Vec<Change> {
        let none = Instances::new();
        let registered = self.registered.get(service).unwrap_or(&none);
        let mut wanted = self.cluster.wanted(service, registered);
        if wanted.unlabelled.is_empty() {
            self.pod_deadlines.remove(service);
        } else {
            let deadline = self.pod_deadlines.entry(service.clone());
            let deadline = deadline.or_insert_with(|| {
                self.timers.push_back((now + POD_TIMEOUT, service.clone()));
                now + POD_TIMEOUT
            });
            if now < *deadline {
                for name in &wanted.unlabelled {
                    wanted.instances.remove(name);
                }
            }
        }
        let is_changed = |name, new: &Instance| {
            let old = registered.get(name);
            !old.is_some_and(|old: &Instance| old.same_content(new))
        };
        let puts = wanted.instances.iter();
        let puts = puts.filter(|&(name, new)| is_changed(name, new));
        let removals = registered.keys();
        let removals = removals.filter(|name| !wanted.instances.contains_key(name));
        let mut changes: Vec<_> = puts
            .map(|(name, new)| (name, Some(new)))
            .chain(removals.map(|name| (name, None)))
            .filter(|(name, new)| self.rejected.get(name).map(Option::as_ref) != Some(*new))
            .collect();
        // Make before break: a service whose pods were all replaced is never empty in between.
        changes.sort_by_key(|(_, new)| new.is_none_or(|new| new.status != InstanceStatus::Up));
        let batch = changes.into_iter().take(MAX_BATCH);
        let change = |((service, id), new): (&(ServiceKey, String), Option<&Instance>)| Change {
            service: service.clone(),
            id: id.clone(),
            instance: new.cloned(),
        };
        batch.map(change).collect()
    }

    fn enqueue(&mut self, services: impl IntoIterator<Item = Name>) {
        let new = services.into_iter();
        self.queue
            .extend(new.filter(|one| self.queued.insert(one.clone())));
    }
}
