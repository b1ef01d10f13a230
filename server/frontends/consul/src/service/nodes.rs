//! The registrations that store nodes, and which of them apply to an instance.

use std::sync::Arc;

use quorate_mapping::consul::{self, NODES};
use quorate_mapping::instance::address;
use quorate_server_base::address::is_local;
use quorate_types::{DEFAULT_NAMESPACE, Error, Instance, ServiceKey};

use super::directory::Users;
use super::{Name, Registration};
use crate::node::Node;
use crate::record::{Record, host_of};

/// Consul takes any text as a node's address, or none.
const NO_ADDRESS: &str = "unknown.invalid:0";

#[derive(Clone, Default)]
pub(super) struct Nodes {
    /// The external nodes, by name.
    pub(super) by_name: Users,
    pub(super) by_host: Users,
    /// The nodes that have an ID.
    pub(super) by_id: Users,
}

impl Nodes {
    pub(super) fn add(&mut self, one: &Arc<Registration>) {
        let (users, names) = self.places(one);
        names.into_iter().for_each(|name| users.add(name, one));
        if let Some(id) = node_id(one) {
            self.by_id.add(id, one);
        }
    }

    pub(super) fn remove(&mut self, one: &Registration) {
        let (users, names) = self.places(one);
        names.iter().for_each(|name| users.remove(name, one));
        if let Some(id) = node_id(one) {
            self.by_id.remove(&id, one);
        }
    }

    fn places(&mut self, one: &Registration) -> (&mut Users, Vec<Name>) {
        match one.record.external {
            Some(_) => (&mut self.by_name, vec![one.node_name()]),
            None => (
                &mut self.by_host,
                hosts(one.service.namespace(), &one.record, &one.instance.address),
            ),
        }
    }

    /// The stored nodes that apply to a registration.
    pub(super) fn over(&self, one: &Registration) -> Vec<Arc<Registration>> {
        self.of(one.service.namespace(), &one.record, &one.instance.address)
    }

    /// The stored nodes that apply to the instance with this record and address.
    pub(super) fn of(
        &self,
        namespace: &str,
        record: &Record,
        address: &str,
    ) -> Vec<Arc<Registration>> {
        if self.by_name.is_empty() && self.by_host.is_empty() {
            return Vec::new();
        }
        let mut all = Vec::from_iter(
            self.by_name
                .of(&Name::of_node(namespace, record.node_name(address))),
        );
        for host in hosts(namespace, record, address) {
            for one in self.by_host.of(&host) {
                let is_same_host = one
                    .record
                    .agent
                    .as_ref()
                    .is_none_or(|agent| agent.has(record, address));
                if is_same_host && record.external.is_none() && !all.contains(&one) {
                    all.push(one);
                }
            }
        }
        all.into_iter().cloned().collect()
    }

    /// The stored node that has the metadata of the one with this name. A member stores its own in the default namespace.
    pub(super) fn named(&self, namespace: &str, name: &str) -> Option<&Arc<Registration>> {
        if self.by_name.is_empty() {
            return None;
        }
        let find = |namespace| self.by_name.of(&Name::of_node(namespace, name)).next();
        find(namespace).or_else(|| find(DEFAULT_NAMESPACE).filter(|one| one.is_on_server()))
    }
}

fn hosts(namespace: &str, record: &Record, address: &str) -> Vec<Name> {
    let hosts = [
        Some(record.host(address)),
        (!is_local(address)).then(|| host_of(address)),
        record.agent.as_ref().map(|agent| agent.address.as_str()),
    ];
    hosts
        .into_iter()
        .flatten()
        .map(|host| Name::new(namespace, host))
        .collect()
}

fn node_id(one: &Registration) -> Option<Name> {
    let id = &one.record.node.as_ref()?.id;
    (!id.is_empty()).then(|| Name::new(one.service.namespace(), id))
}

impl Registration {
    /// A node without checks.
    pub(super) fn of_node(namespace: &str, host: &str) -> Result<Self, Error> {
        let mut instance = Instance::new(address(host, 0));
        if instance.validate().is_err() {
            NO_ADDRESS.clone_into(&mut instance.address);
        }
        NODES.clone_into(&mut instance.id);
        Ok(Self {
            service: ServiceKey::new(namespace, NODES)?,
            instance,
            record: Record {
                weights: [consul::weight(1); 2],
                is_node: true,
                ..Record::default()
            },
            probe: None,
        })
    }

    /// The service decides, because the operator of any other can write a record.
    pub(super) fn is_node(&self) -> bool {
        self.record.is_node && self.service.name() == NODES
    }

    pub(super) fn is_on_server(&self) -> bool {
        self.record.node.as_ref().is_some_and(|node| node.is_server)
    }

    /// The node that the registration records, or else one named after the host in its address.
    pub(super) fn node(&self) -> Node {
        let host = host_of(&self.instance.address);
        self.record
            .node
            .as_deref()
            .cloned()
            .unwrap_or_else(|| Node::new(host, host))
    }
}
