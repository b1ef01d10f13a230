//! The service, id, status and labels of an endpoint's instance.

use std::collections::BTreeMap;

use quorate_types::{Instance, InstanceStatus, ServiceKey};

use crate::objects::{Endpoint, EndpointSlice, Pod, Port, Reference};

/// The metadata key that marks an instance as one cluster's. The sync removes no instance without its mark.
pub const CLUSTER_KEY: &str = "kubernetes.cluster";
const POD_KEY: &str = "kubernetes.pod";
/// The xDS front end makes Envoy speak HTTP/2 to instances that have the value `grpc` or `http2`.
const PROTOCOL_KEY: &str = "protocol";
/// The label that names the port whose service has the Service's own name. Slices inherit their Service's labels.
const MAIN_PORT_LABEL: &str = "quorate/port";
const DEFAULT_MAIN_PORT: &str = "http";
/// Joins the names of a Service and a port. Neither may contain it, so two Services never share a service.
pub(crate) const PORT_SEPARATOR: char = '.';

/// Instances by service and id.
pub(crate) type Instances = BTreeMap<(ServiceKey, String), Instance>;

/// How endpoints become instances.
#[derive(Clone, Debug, Default)]
pub struct Rules {
    /// The Kubernetes cluster's name.
    pub cluster: String,
    /// The Quorate namespace of all services, if only one Kubernetes namespace is read. `None`: the one of the same name.
    pub into: Option<String>,
    /// Whether pods are watched.
    pub reads_pods: bool,
    /// The first of these labels that a pod has is the version.
    pub version_labels: Vec<String>,
    /// The labels of a pod that become metadata.
    pub copied_labels: Vec<String>,
    /// Which family of a dual-stack Service is registered.
    pub prefers_ipv6: bool,
}

/// The part of a pod that its instances carry.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct PodLabels {
    uid: Option<String>,
    version: String,
    metadata: BTreeMap<String, String>,
}

impl PodLabels {
    /// A StatefulSet reuses its pods' names.
    pub(crate) fn is_of(&self, pod: &Reference) -> bool {
        pod.uid.is_none() || pod.uid == self.uid
    }
}

/// The instances that one Service should have.
#[derive(Default)]
pub(crate) struct Wanted {
    pub(crate) instances: Instances,
    /// The instances that are not registered yet, and whose pod has not been seen.
    pub(crate) unlabelled: Vec<(ServiceKey, String)>,
}

impl Rules {
    pub(crate) fn namespace(&self, of_kubernetes: &str) -> String {
        self.into.as_deref().unwrap_or(of_kubernetes).to_owned()
    }

    pub(crate) fn labels(&self, pod: Pod) -> PodLabels {
        let mut labels = pod.metadata.labels;
        let version = self.version_labels.iter().find_map(|key| labels.get(key));
        let version = version.cloned().unwrap_or_default();
        labels.retain(|key, _| self.copied_labels.contains(key));
        PodLabels {
            uid: pod.metadata.uid,
            version,
            metadata: labels,
        }
    }

    /// Unites the slices of a Service.
    pub(crate) fn wanted<'a>(
        &self,
        (namespace, service): &(String, String),
        slices: &BTreeMap<String, EndpointSlice>,
        find_pod: impl Fn(&Reference) -> Option<&'a PodLabels>,
        registered: &Instances,
    ) -> Wanted {
        let mut chosen = BTreeMap::new();
        for slice in self.of_one_family(slices) {
            for (name, port, protocol) in ports(service, slice) {
                let Ok(key) = ServiceKey::new(namespace, &name) else {
                    continue;
                };
                for endpoint in &slice.endpoints {
                    let Some(address) = address(endpoint, port) else {
                        continue;
                    };
                    // An endpoint that moves is in two slices for a moment, and an address may be reused.
                    let best = chosen
                        .entry((key.clone(), address))
                        .or_insert((endpoint, protocol));
                    if rank(endpoint) < rank(best.0) {
                        *best = (endpoint, protocol);
                    }
                }
            }
        }
        let mut wanted = Wanted::default();
        for ((key, address), (endpoint, protocol)) in chosen {
            let name = (key, format!("{address}@{}", self.cluster));
            let mut instance = Instance {
                id: name.1.clone(),
                status: STATUSES[rank(endpoint)],
                zone: endpoint.zone.clone().unwrap_or_default(),
                ..Instance::new(address)
            };
            if let Some(pod) = endpoint.pod() {
                let old = registered.get(&name);
                let old = old.filter(|old| old.metadata.get(POD_KEY) == Some(&pod.name));
                let labels = match (find_pod(pod), old) {
                    _ if !self.reads_pods => None,
                    (Some(labels), _) => Some((&labels.version, &labels.metadata)),
                    // A pod is deleted before its endpoint.
                    (None, Some(old)) => Some((&old.version, &old.metadata)),
                    (None, None) => {
                        wanted.unlabelled.push(name.clone());
                        None
                    }
                };
                if let Some((version, metadata)) = labels {
                    (instance.version, instance.metadata) = (version.clone(), metadata.clone());
                }
                instance.metadata.insert(POD_KEY.into(), pod.name.clone());
            }
            // A copied label of the pod takes precedence.
            if let Some(protocol) = protocol {
                instance
                    .metadata
                    .entry(PROTOCOL_KEY.into())
                    .or_insert_with(|| protocol.into());
            }
            let mark = self.cluster.clone();
            instance.metadata.insert(CLUSTER_KEY.into(), mark);
            wanted.instances.insert(name, instance);
        }
        wanted
    }

    /// A dual-stack Service lists each pod once for each family.
    fn of_one_family<'a>(
        &self,
        slices: &'a BTreeMap<String, EndpointSlice>,
    ) -> impl Iterator<Item = &'a EndpointSlice> {
        let (preferred, other) = if self.prefers_ipv6 {
            ("IPv6", "IPv4")
        } else {
            ("IPv4", "IPv6")
        };
        let has_preferred = slices
            .values()
            .any(|slice| slice.address_type == preferred && !slice.endpoints.is_empty());
        let all = slices.values();
        all.filter(move |slice| !has_preferred || slice.address_type != other)
    }
}

/// The service, number and protocol of each port. The name does not depend on the other ports, so adding one renames
/// nothing.
fn ports<'a>(
    service: &'a str,
    slice: &'a EndpointSlice,
) -> impl Iterator<Item = (String, u16, Option<&'a str>)> {
    let main = slice.metadata.labels.get(MAIN_PORT_LABEL);
    let main = main.map_or(DEFAULT_MAIN_PORT, String::as_str);
    slice.ports.iter().filter_map(move |port| {
        let number = u16::try_from(port.port?).ok().filter(|&one| one != 0)?;
        let name = if port.name.is_empty() || port.name == main {
            service.to_owned()
        } else {
            format!("{service}{PORT_SEPARATOR}{}", port.name)
        };
        Some((name, number, protocol(port)))
    })
}

/// The `appProtocol`, with the spellings of cleartext HTTP/2 unified. Without one, only a name that is exactly such a
/// spelling counts: `grpc-web` and `grpc-gateway` are HTTP/1.1.
fn protocol(port: &Port) -> Option<&str> {
    let declared = Some(&*port.app_protocol).filter(|text| !text.is_empty());
    match &*declared.unwrap_or(&port.name).to_ascii_lowercase() {
        "grpc" => Some("grpc"),
        "kubernetes.io/h2c" | "h2c" | "http2" => Some("http2"),
        _ => declared,
    }
}

/// Kubernetes defines no meaning for an endpoint's further addresses.
fn address(endpoint: &Endpoint, port: u16) -> Option<String> {
    let host = endpoint.addresses.first()?;
    Some(if host.contains(':') {
        format!("[{host}]:{port}")
    } else {
        format!("{host}:{port}")
    })
}

/// The instance status for each [`rank`].
const STATUSES: [InstanceStatus; 3] = [
    InstanceStatus::Up,
    InstanceStatus::Starting,
    InstanceStatus::Draining,
];

/// An endpoint's precedence: of two with one address, the lower rank wins. An absent `ready` means ready.
fn rank(endpoint: &Endpoint) -> usize {
    match (endpoint.conditions.terminating, endpoint.conditions.ready) {
        (Some(true), _) => 2,
        (_, Some(false)) => 1,
        _ => 0,
    }
}
