//! Consul's documents: those of services here, and `node` and `check`.

mod check;
mod node;

use std::collections::BTreeMap;

use quorate_mapping::consul::{self, NODES};
use serde::{Serialize, Serializer};

pub(super) use self::check::Check;
use self::node::{Node, NodeWithMeta};
use super::Api;
use crate::node::Indexes;
use crate::record::{CheckStatus, Given, Locality, Metadata, Record, TaggedAddress};
use crate::service::{Entry, ServiceView};

/// An instance or a stored node, with what its documents need to know of its service.
#[derive(Clone, Copy)]
pub(super) struct Listed<'a> {
    pub(super) entry: &'a Entry,
    pub(super) service: &'a str,
    datacenter: &'a str,
    host: &'a str,
    port: u16,
    weight_unit: u32,
}

/// The instances of a service.
pub(super) fn listed<'a>(view: &'a ServiceView, api: &'a Api) -> impl Iterator<Item = Listed<'a>> {
    let weight_unit = consul::weight_unit(view.entries.iter().map(|one| one.instance.weight));
    view.entries.iter().map(move |entry| {
        let (host, port) = entry.instance.address.rsplit_once(':').unwrap_or_default();
        Listed {
            entry,
            service: &view.name,
            datacenter: &api.datacenter,
            host: host.trim_matches(['[', ']']),
            port: port.parse().unwrap_or_default(),
            weight_unit,
        }
    })
}

#[derive(Serialize)]
struct Empty {}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct AgentService<'a> {
    #[serde(rename = "ID")]
    id: &'a str,
    service: &'a str,
    tags: &'a [String],
    address: &'a str,
    port: u16,
    #[serde(skip_serializing_if = "str::is_empty")]
    socket_path: &'a str,
    meta: Meta<'a>,
    weights: Weights,
    enable_tag_override: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    tagged_addresses: Option<&'a BTreeMap<String, TaggedAddress>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    locality: Option<&'a Locality>,
    /// Consul returns these two for what `catalog/register` has stored, and Go programs compare them.
    #[serde(skip_serializing_if = "Option::is_none")]
    proxy: Option<Empty>,
    #[serde(skip_serializing_if = "Option::is_none")]
    connect: Option<Empty>,
    #[serde(flatten)]
    pub(super) indexes: Option<Indexes>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct CatalogService<'a> {
    #[serde(flatten)]
    node: Node<'a>,
    node_meta: &'a Metadata,
    #[serde(rename = "ServiceID")]
    service_id: &'a str,
    service_name: &'a str,
    service_tags: &'a [String],
    service_address: &'a str,
    service_port: u16,
    #[serde(skip_serializing_if = "str::is_empty")]
    service_socket_path: &'a str,
    service_meta: Meta<'a>,
    service_weights: Weights,
    service_enable_tag_override: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    service_tagged_addresses: Option<&'a BTreeMap<String, TaggedAddress>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    service_locality: Option<&'a Locality>,
    #[serde(flatten)]
    indexes: Option<Indexes>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Health<'a> {
    node: NodeWithMeta<'a>,
    service: AgentService<'a>,
    checks: Vec<Check<'a>>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Weights {
    passing: u32,
    warning: u32,
}

struct Meta<'a>(&'a Entry);

impl Serialize for Meta<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let instance = &self.0.instance;
        serializer.collect_map(consul::meta(
            &instance.metadata,
            &instance.zone,
            &instance.version,
        ))
    }
}

impl<'a> Listed<'a> {
    pub(super) fn is_node(self) -> bool {
        self.service == NODES
    }

    pub(super) fn record(self) -> Option<&'a Record> {
        self.entry.record.as_ref()
    }

    pub(super) fn is_agent_lost(self) -> bool {
        self.record().is_some_and(|record| record.is_agent_lost)
    }

    fn given(self) -> Option<&'a Given> {
        self.record().map(|record| &record.given)
    }

    fn address(self) -> &'a str {
        self.given()
            .and_then(|given| given.address.as_deref())
            .unwrap_or(self.host)
    }

    pub(super) fn health(self) -> Health<'a> {
        let mut checks = self.node_checks();
        checks.extend(self.checks());
        Health {
            node: self.node(),
            service: self.node_service(),
            checks,
        }
    }

    /// The service document for the agent routes, with the address as it was registered.
    pub(super) fn agent_service(self) -> AgentService<'a> {
        let (entry, given) = (self.entry, self.given());
        let tagged = given.map(|given| &given.tagged_addresses);
        AgentService {
            id: entry.id(),
            service: self.service,
            tags: &entry.tags,
            address: if given.is_some_and(|given| given.has_no_address) {
                ""
            } else {
                self.address()
            },
            port: self.port,
            socket_path: given.map_or("", |given| &given.socket_path),
            meta: Meta(entry),
            weights: self.weights(),
            enable_tag_override: given.is_some_and(|given| given.enable_tag_override),
            tagged_addresses: tagged.filter(|all| !all.is_empty()),
            locality: given.and_then(|given| given.locality.as_ref()),
            proxy: None,
            connect: None,
            indexes: Some(self.indexes()),
        }
    }

    /// The service as the catalog has it. Clients use the node's address in place of an empty one.
    pub(super) fn node_service(self) -> AgentService<'a> {
        let service = self.agent_service();
        if self.entry.external().is_none() {
            let has_node_address = self
                .known_node()
                .is_none_or(|node| !node.address.is_empty());
            if has_node_address {
                return service;
            }
            return AgentService {
                address: self.address(),
                ..service
            };
        }
        AgentService {
            proxy: Some(Empty {}),
            connect: Some(Empty {}),
            ..service
        }
    }

    pub(super) fn catalog_service(self) -> CatalogService<'a> {
        let (service, node) = (self.node_service(), self.node());
        CatalogService {
            node: node.node,
            node_meta: node.meta,
            service_id: service.id,
            service_name: service.service,
            service_tags: service.tags,
            service_address: service.address,
            service_port: service.port,
            service_socket_path: service.socket_path,
            service_meta: service.meta,
            service_weights: service.weights,
            service_enable_tag_override: service.enable_tag_override,
            service_tagged_addresses: service.tagged_addresses,
            service_locality: service.locality,
            indexes: service.indexes,
        }
    }

    /// RabbitMQ joins the entry with the lowest `CreateIndex`, so a registration that has none stored counts as oldest.
    fn indexes(self) -> Indexes {
        let mut own = Indexes::at(self.entry.index());
        if let Some(record) = &self.entry.record {
            own.create_index = record.create_index.unwrap_or(1);
        }
        self.entry.external().map_or(own, |it| it.indexes)
    }

    /// The weight for the current status is the one after overrides.
    fn weights(self) -> Weights {
        let (current, record) = (self.entry.instance.weight, self.record());
        let stored = record.map_or([current; 2], |record| record.weights.map(u32::from));
        let large = self.given().and_then(|given| given.weights);
        let mut weights = large.map_or(stored, |all| {
            all.map(|one| u32::from(one) * u32::from(consul::weight(1)))
        });
        let in_use = usize::from(self.entry.overall() == CheckStatus::Warning);
        if stored[in_use] != current {
            weights[in_use] = current;
        }
        let [passing, warning] = weights.map(|weight| weight / self.weight_unit);
        Weights {
            passing: passing.max(1),
            warning,
        }
    }
}
