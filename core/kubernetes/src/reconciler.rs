//! The changes that make the registered instances equal to the cluster's endpoints, one Service at a time.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use quorate_types::{Instance, InstanceStatus, ServiceKey};

use crate::objects::{EndpointSlice, Metadata, Pod, Reference, SERVICE_LABEL, Update};
use crate::rules::{CLUSTER_KEY, Instances, PORT_SEPARATOR, PodLabels, Rules};

/// How long a new endpoint waits for its pod's labels, which come by another watch. The pod may not exist at all.
pub const POD_TIMEOUT: Duration = Duration::from_secs(2);
/// The changes of one Service before the others get their turn.
const MAX_BATCH: usize = 64;

/// A Quorate namespace, and the name of a Service, a slice or a pod.
type Name = (String, String);

/// A write to the registry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The instance's service.
    pub service: ServiceKey,
    /// The instance's id.
    pub id: String,
    /// Its new state; `None` removes it.
    pub instance: Option<Instance>,
}

/// A copy of the cluster's endpoints and of its registered instances.
#[derive(Debug, Default)]
pub struct Reconciler {
    rules: Rules,
    /// The namespaces whose first list of slices, and of pods, is still to come.
    unlisted_slices: BTreeSet<Option<String>>,
    unlisted_pods: BTreeSet<Option<String>>,
    /// By Service, then by name.
    slices: BTreeMap<Name, BTreeMap<String, EndpointSlice>>,
    /// The Service of each slice.
    services: BTreeMap<Name, String>,
    pods: BTreeMap<Name, PodLabels>,
    /// By Service.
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
        let all = namespaces.iter().cloned();
        Self {
            unlisted_slices: all.clone().collect(),
            unlisted_pods: all.filter(|_| rules.reads_pods).collect(),
            rules,
            ..Self::default()
        }
    }

    /// Applies what a list or a watch of EndpointSlices reports.
    pub fn update_slices(&mut self, update: Update<EndpointSlice>) {
        match update {
            Update::Listed(namespace, slices) => {
                for name in self.names_in(namespace.as_deref(), &self.services) {
                    self.remove_slice(&name);
                }
                slices.into_iter().for_each(|slice| self.put_slice(slice));
                self.unlisted_slices.remove(&namespace);
            }
            Update::Changed(slice) => self.put_slice(slice),
            Update::Deleted(slice) => self.remove_slice(&self.name(&slice.metadata)),
        }
    }

    /// Applies what a list or a watch of Pods reports.
    pub fn update_pods(&mut self, update: Update<Pod>) {
        match update {
            Update::Listed(namespace, pods) => {
                for name in self.names_in(namespace.as_deref(), &self.pods) {
                    self.pods.remove(&name);
                }
                for pod in pods {
                    let name = self.name(&pod.metadata);
                    self.pods.insert(name, self.rules.labels(pod));
                }
                self.enqueue_all(self.names_in(namespace.as_deref(), &self.slices));
                self.unlisted_pods.remove(&namespace);
            }
            Update::Changed(pod) => {
                let (name, labels) = (self.name(&pod.metadata), self.rules.labels(pod));
                if self.pods.get(&name) != Some(&labels) {
                    self.enqueue_all(self.services_of_pod(&name));
                    self.pods.insert(name, labels);
                }
            }
            Update::Deleted(pod) => drop(self.pods.remove(&self.name(&pod.metadata))),
        }
    }

    /// Replaces the copy of the registry with those of `instances` that have this cluster's mark. Every Service is
    /// compared again, and rejected changes are tried again.
    pub fn load(&mut self, instances: impl IntoIterator<Item = (ServiceKey, Instance)>) {
        self.registered.clear();
        self.rejected.clear();
        for (service, instance) in instances {
            if instance.metadata.get(CLUSTER_KEY) == Some(&self.rules.cluster) {
                self.applied(Change {
                    service,
                    id: instance.id.clone(),
                    instance: Some(instance),
                });
            }
        }
        let all = self.slices.keys().chain(self.registered.keys());
        self.enqueue_all(all.cloned().collect());
    }

    /// The next changes to write, in order; none if there is nothing to do now. Each must be reported as
    /// [`applied`](Self::applied) or [`rejected`](Self::rejected), or be followed by a [`load`](Self::load).
    pub fn next_changes(&mut self, now: Instant) -> Vec<Change> {
        while self.deadline().is_some_and(|deadline| deadline <= now) {
            let due = self.timers.pop_front();
            self.enqueue_all(due.into_iter().map(|(_, service)| service).collect());
        }
        while self.is_listed()
            && let Some(service) = self.queue.pop_front()
        {
            self.queued.remove(&service);
            let changes = self.plan(&service, now);
            if !changes.is_empty() {
                self.enqueue(service);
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

    /// Whether every first list is whole.
    #[must_use]
    pub fn is_listed(&self) -> bool {
        self.unlisted_slices.is_empty() && self.unlisted_pods.is_empty()
    }

    /// The number of slices and pods in memory.
    #[must_use]
    pub fn objects(&self) -> usize {
        self.services.len() + self.pods.len()
    }

    /// The number of registered instances with this cluster's mark.
    #[must_use]
    pub fn instances(&self) -> usize {
        self.registered.values().map(BTreeMap::len).sum()
    }

    fn plan(&mut self, service: &Name, now: Instant) -> Vec<Change> {
        let (no_slices, no_instances) = (BTreeMap::new(), Instances::new());
        let slices = self.slices.get(service).unwrap_or(&no_slices);
        let registered = self.registered.get(service).unwrap_or(&no_instances);
        let find_pod = |pod: &Reference| {
            let labels = self.pods.get(&(service.0.clone(), pod.name.clone()));
            labels.filter(|labels| labels.is_of(pod))
        };
        let mut wanted = self.rules.wanted(service, slices, find_pod, registered);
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

    fn put_slice(&mut self, slice: EndpointSlice) {
        let name = self.name(&slice.metadata);
        self.remove_slice(&name);
        // The label of a hand-written slice can hold more than a Service's name.
        let service = slice.metadata.labels.get(SERVICE_LABEL).cloned();
        let service = service.filter(|name| !name.is_empty() && !name.contains(PORT_SEPARATOR));
        if let Some(service) = service {
            self.services.insert(name.clone(), service.clone());
            let service = (name.0, service);
            let slices = self.slices.entry(service.clone()).or_default();
            slices.insert(name.1, slice);
            self.enqueue(service);
        }
    }

    fn remove_slice(&mut self, name: &Name) {
        let Some(service) = self.services.remove(name) else {
            return;
        };
        let service = (name.0.clone(), service);
        let slices = self.slices.entry(service.clone()).or_default();
        slices.remove(&name.1);
        if slices.is_empty() {
            self.slices.remove(&service);
        }
        self.enqueue(service);
    }

    fn services_of_pod(&self, (namespace, pod): &Name) -> Vec<Name> {
        let has_pod = |slice: &EndpointSlice| {
            let mut pods = slice.endpoints.iter().filter_map(|one| one.pod());
            pods.any(|one| one.name == *pod)
        };
        in_namespace(&self.slices, namespace.clone())
            .filter(|(_, slices)| slices.values().any(has_pod))
            .map(|(service, _)| service.clone())
            .collect()
    }

    fn name(&self, object: &Metadata) -> Name {
        (self.rules.namespace(&object.namespace), object.name.clone())
    }

    fn names_in<T>(&self, namespace: Option<&str>, all: &BTreeMap<Name, T>) -> Vec<Name> {
        match namespace {
            None => all.keys().cloned().collect(),
            Some(namespace) => in_namespace(all, self.rules.namespace(namespace))
                .map(|(name, _)| name.clone())
                .collect(),
        }
    }

    fn enqueue(&mut self, service: Name) {
        if self.queued.insert(service.clone()) {
            self.queue.push_back(service);
        }
    }

    fn enqueue_all(&mut self, services: Vec<Name>) {
        services.into_iter().for_each(|one| self.enqueue(one));
    }
}

fn in_namespace<T>(
    all: &BTreeMap<Name, T>,
    namespace: String,
) -> impl Iterator<Item = (&Name, &T)> {
    all.range((namespace.clone(), String::new())..)
        .take_while(move |(name, _)| name.0 == namespace)
}
