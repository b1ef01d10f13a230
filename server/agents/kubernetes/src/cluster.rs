//! The slices and pods that lists and watches have reported. Each update returns the Services that it may affect.

use std::collections::{BTreeMap, BTreeSet};

use crate::objects::{EndpointSlice, Metadata, Pod, Reference, SERVICE_LABEL, Update};
use crate::rules::{Instances, PORT_SEPARATOR, PodLabels, Rules, Wanted};

/// A Quorate namespace, and the name of a Service, a slice or a pod.
pub(crate) type Name = (String, String);

#[derive(Debug, Default)]
pub(crate) struct Cluster {
    pub(crate) rules: Rules,
    pub(crate) has_had_slices: bool,
    /// The namespaces whose first list of slices, and of pods, is still to come.
    unlisted_slices: BTreeSet<Option<String>>,
    unlisted_pods: BTreeSet<Option<String>>,
    /// The slices, by Service and then by name.
    slices: BTreeMap<Name, BTreeMap<String, EndpointSlice>>,
    /// The Service of each slice.
    owners: BTreeMap<Name, String>,
    pods: BTreeMap<Name, PodLabels>,
}

impl Cluster {
    pub(crate) fn new(rules: Rules, namespaces: &[Option<String>]) -> Self {
        let all = namespaces.iter().cloned();
        Self {
            unlisted_slices: all.clone().collect(),
            unlisted_pods: all.filter(|_| rules.reads_pods).collect(),
            rules,
            ..Self::default()
        }
    }

    pub(crate) fn update_slices(&mut self, update: Update<EndpointSlice>) -> Vec<Name> {
        let (old, new) = match update {
            Update::Listed(namespace, slices) => {
                self.unlisted_slices.remove(&namespace);
                (self.names_in(namespace.as_deref(), &self.owners), slices)
            }
            // Its label may name another Service now.
            Update::Changed(slice) => (vec![self.name(&slice.metadata)], vec![slice]),
            Update::Deleted(slice) => (vec![self.name(&slice.metadata)], Vec::new()),
        };
        let mut services = Vec::new();
        services.extend(old.iter().filter_map(|name| self.remove_slice(name)));
        services.extend(new.into_iter().filter_map(|slice| self.add_slice(slice)));
        services
    }

    pub(crate) fn update_pods(&mut self, update: Update<Pod>) -> Vec<Name> {
        match update {
            Update::Listed(namespace, pods) => {
                self.unlisted_pods.remove(&namespace);
                for name in self.names_in(namespace.as_deref(), &self.pods) {
                    self.pods.remove(&name);
                }
                for pod in pods {
                    let name = self.name(&pod.metadata);
                    self.pods.insert(name, self.rules.labels(pod));
                }
                return self.names_in(namespace.as_deref(), &self.slices);
            }
            Update::Changed(pod) => {
                let (name, labels) = (self.name(&pod.metadata), self.rules.labels(pod));
                if self.pods.get(&name) != Some(&labels) {
                    self.pods.insert(name.clone(), labels);
                    return self.services_of_pod(&name);
                }
            }
            // Its instances keep their labels.
            Update::Deleted(pod) => drop(self.pods.remove(&self.name(&pod.metadata))),
        }
        Vec::new()
    }

    pub(crate) fn is_listed(&self) -> bool {
        self.unlisted_slices.is_empty() && self.unlisted_pods.is_empty()
    }

    pub(crate) fn objects(&self) -> usize {
        self.owners.len() + self.pods.len()
    }

    pub(crate) fn services(&self) -> impl Iterator<Item = &Name> {
        self.slices.keys()
    }

    pub(crate) fn wanted(&self, service: &Name, registered: &Instances) -> Wanted {
        let Some(slices) = self.slices.get(service) else {
            return Wanted::default();
        };
        let find_pod = |pod: &Reference| {
            let labels = self.pods.get(&(service.0.clone(), pod.name.clone()));
            labels.filter(|labels| labels.is_of(pod))
        };
        self.rules.wanted(service, slices, find_pod, registered)
    }

    fn add_slice(&mut self, slice: EndpointSlice) -> Option<Name> {
        let name = self.name(&slice.metadata);
        // The label of a hand-written slice can hold more than a Service's name.
        let owner = slice.metadata.labels.get(SERVICE_LABEL).cloned();
        let owner = owner.filter(|name| !name.is_empty() && !name.contains(PORT_SEPARATOR))?;
        self.has_had_slices = true;
        self.owners.insert(name.clone(), owner.clone());
        let service = (name.0, owner);
        let slices = self.slices.entry(service.clone()).or_default();
        slices.insert(name.1, slice);
        Some(service)
    }

    fn remove_slice(&mut self, name: &Name) -> Option<Name> {
        let service = (name.0.clone(), self.owners.remove(name)?);
        let slices = self.slices.get_mut(&service)?;
        slices.remove(&name.1);
        if slices.is_empty() {
            self.slices.remove(&service);
        }
        Some(service)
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
}

fn in_namespace<T>(
    all: &BTreeMap<Name, T>,
    namespace: String,
) -> impl Iterator<Item = (&Name, &T)> {
    all.range((namespace.clone(), String::new())..)
        .take_while(move |(name, _)| name.0 == namespace)
}
