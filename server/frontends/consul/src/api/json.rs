//! Consul's documents. Each host is a node, which is always alive.

use std::collections::BTreeMap;

use serde::ser::SerializeMap;
use serde::{Serialize, Serializer};

use super::registration::WEIGHT_UNIT;
use crate::record::{CheckStatus, Locality, PREFIX, TaggedAddress};
use crate::service::{Entry, ServiceView};

/// An instance, with what its documents need to know of its service.
#[derive(Clone, Copy)]
pub(super) struct Listed<'a> {
    pub(super) entry: &'a Entry,
    service: &'a str,
    pub(super) host: &'a str,
    port: u16,
    weight_unit: u32,
}

/// The instances of a service. Weights are in Consul's unit if that keeps their ratios exact.
pub(super) fn listed(view: &ServiceView) -> impl Iterator<Item = Listed<'_>> {
    let unit = u32::from(WEIGHT_UNIT);
    let is_exact = view
        .entries
        .iter()
        .all(|one| one.instance.weight % unit == 0);
    view.entries.iter().map(move |entry| {
        let (host, port) = entry.instance.address.rsplit_once(':').unwrap_or_default();
        Listed {
            entry,
            service: view.key.name(),
            host: host.trim_matches(['[', ']']),
            port: port.parse().unwrap_or_default(),
            weight_unit: if is_exact { unit } else { 1 },
        }
    })
}

type Empty = BTreeMap<(), ()>;

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Node<'a> {
    #[serde(rename = "ID")]
    id: &'a str,
    node: &'a str,
    address: &'a str,
    datacenter: &'a str,
    tagged_addresses: Empty,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct NodeWithMeta<'a> {
    #[serde(flatten)]
    node: Node<'a>,
    meta: Empty,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct AgentService<'a> {
    #[serde(rename = "ID")]
    id: &'a str,
    service: &'a str,
    tags: &'a [String],
    address: &'a str,
    port: u16,
    meta: Meta<'a>,
    weights: Weights,
    enable_tag_override: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    tagged_addresses: Option<&'a BTreeMap<String, TaggedAddress>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    locality: Option<&'a Locality>,
    create_index: u64,
    modify_index: u64,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct CatalogService<'a> {
    #[serde(flatten)]
    node: Node<'a>,
    node_meta: Empty,
    #[serde(rename = "ServiceID")]
    service_id: &'a str,
    service_name: &'a str,
    service_tags: &'a [String],
    service_address: &'a str,
    service_port: u16,
    service_meta: Meta<'a>,
    service_weights: Weights,
    service_enable_tag_override: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    service_tagged_addresses: Option<&'a BTreeMap<String, TaggedAddress>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    service_locality: Option<&'a Locality>,
    create_index: u64,
    modify_index: u64,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Health<'a> {
    node: NodeWithMeta<'a>,
    service: AgentService<'a>,
    checks: Vec<Check<'a>>,
}

#[derive(Clone, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Check<'a> {
    node: &'a str,
    #[serde(rename = "CheckID")]
    pub(super) check_id: std::borrow::Cow<'a, str>,
    name: &'a str,
    pub(super) status: CheckStatus,
    notes: &'a str,
    output: &'a str,
    #[serde(rename = "ServiceID")]
    service_id: &'a str,
    service_name: &'a str,
    service_tags: &'a [String],
    #[serde(rename = "Type")]
    kind: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    interval: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    timeout: &'a str,
    /// Traefik learns from it that the instance has changed.
    modify_index: u64,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Weights {
    passing: u32,
    warning: u32,
}

/// The metadata without our own entries, and with the zone and the version.
struct Meta<'a>(&'a Entry);

impl Serialize for Meta<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let instance = &self.0.instance;
        let mut map = serializer.serialize_map(None)?;
        for (key, value) in instance
            .metadata
            .iter()
            .filter(|(key, _)| !key.starts_with(PREFIX))
        {
            map.serialize_entry(key, value)?;
        }
        for (key, value) in [("version", &instance.version), ("zone", &instance.zone)] {
            if !value.is_empty() && !instance.metadata.contains_key(key) {
                map.serialize_entry(key, value)?;
            }
        }
        map.end()
    }
}

pub(super) fn node<'a>(host: &'a str, datacenter: &'a str) -> NodeWithMeta<'a> {
    let node = Node {
        id: "",
        node: host,
        address: host,
        datacenter,
        tagged_addresses: Empty::new(),
    };
    let meta = Empty::new();
    NodeWithMeta { node, meta }
}

impl<'a> Listed<'a> {
    pub(super) fn health(self, datacenter: &'a str) -> Health<'a> {
        let alive = Check {
            node: self.host,
            check_id: "serfHealth".into(),
            name: "Serf Health Status",
            status: CheckStatus::Passing,
            notes: "",
            output: "",
            service_id: "",
            service_name: "",
            service_tags: &[],
            kind: "",
            interval: "",
            timeout: "",
            modify_index: 0,
        };
        Health {
            node: node(self.host, datacenter),
            service: self.agent_service(),
            checks: [alive].into_iter().chain(self.checks()).collect(),
        }
    }

    pub(super) fn agent_service(self) -> AgentService<'a> {
        let Entry { record, tags, .. } = self.entry;
        let given = record.as_ref().map(|record| &record.given);
        let tagged = given.map(|given| &given.tagged_addresses);
        AgentService {
            id: self.entry.id(),
            service: self.service,
            tags,
            address: self.host,
            port: self.port,
            meta: Meta(self.entry),
            weights: self.weights(),
            enable_tag_override: given.is_some_and(|given| given.enable_tag_override),
            tagged_addresses: tagged.filter(|all| !all.is_empty()),
            locality: given.and_then(|given| given.locality.as_ref()),
            create_index: self.entry.index(),
            modify_index: self.entry.index(),
        }
    }

    pub(super) fn catalog_service(self, datacenter: &'a str) -> CatalogService<'a> {
        let service = self.agent_service();
        CatalogService {
            node: node(self.host, datacenter).node,
            node_meta: Empty::new(),
            service_id: service.id,
            service_name: service.service,
            service_tags: service.tags,
            service_address: service.address,
            service_port: service.port,
            service_meta: service.meta,
            service_weights: service.weights,
            service_enable_tag_override: service.enable_tag_override,
            service_tagged_addresses: service.tagged_addresses,
            service_locality: service.locality,
            create_index: service.create_index,
            modify_index: service.modify_index,
        }
    }

    /// Its checks, or one that stands for its status if it was registered without any; and that of its maintenance mode.
    pub(super) fn checks(self) -> impl Iterator<Item = Check<'a>> {
        let (entry, id) = (self.entry, self.entry.id());
        let plain = Check {
            node: self.host,
            check_id: ["service:", id].concat().into(),
            name: "Instance status",
            status: entry.status,
            notes: "",
            output: "",
            service_id: id,
            service_name: self.service,
            service_tags: &entry.tags,
            kind: "",
            interval: "",
            timeout: "",
            modify_index: entry.index(),
        };
        let defined = entry.record.iter().flat_map(|record| record.checks());
        let mut checks = Vec::from_iter(defined.map(|check| Check {
            check_id: check.id.as_str().into(),
            name: &check.name,
            status: entry.states.status(&check.id),
            notes: &check.details.notes,
            output: entry.states.0.get(&check.id).map_or("", |it| &it.output),
            kind: check.kind.name(),
            interval: &check.details.interval,
            timeout: &check.details.timeout,
            ..plain
        }));
        let maintenance = entry.maintenance().map(|notes| Check {
            check_id: ["_service_maintenance:", id].concat().into(),
            name: "Service Maintenance Mode",
            status: CheckStatus::Critical,
            notes,
            kind: "maintenance",
            ..plain
        });
        if checks.is_empty() {
            checks.push(plain);
        }
        checks.into_iter().chain(maintenance)
    }

    /// The weight for the current status is the one after overrides.
    fn weights(self) -> Weights {
        let current = self.entry.instance.weight;
        let mut weights = self
            .entry
            .record
            .as_ref()
            .map_or([current; 2], |record| record.weights.map(u32::from));
        weights[usize::from(self.entry.status == CheckStatus::Warning)] = current;
        let [passing, warning] = weights.map(|weight| weight / self.weight_unit);
        Weights {
            passing: passing.max(1),
            warning,
        }
    }
}
