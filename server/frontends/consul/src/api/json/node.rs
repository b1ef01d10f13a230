//! The document of an instance's node.

use serde::Serialize;

use super::Listed;
use crate::node::{self, Indexes};
use crate::record::{Locality, Metadata};

static NO_ENTRIES: Metadata = Metadata::new();

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Node<'a> {
    #[serde(rename = "ID")]
    id: &'a str,
    node: &'a str,
    address: &'a str,
    datacenter: &'a str,
    tagged_addresses: &'a Metadata,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct NodeWithMeta<'a> {
    #[serde(flatten)]
    pub(super) node: Node<'a>,
    pub(super) meta: &'a Metadata,
    #[serde(skip_serializing_if = "Option::is_none")]
    locality: Option<&'a Locality>,
    #[serde(flatten)]
    indexes: Option<Indexes>,
}

impl<'a> Listed<'a> {
    /// `None` if the node is only the host in the instance's address.
    pub(crate) fn known_node(self) -> Option<&'a node::Node> {
        let stored = self.entry.stored_node.as_ref().map(|one| &one.record);
        stored.or(self.record())?.node.as_deref()
    }

    pub(crate) fn node(self) -> NodeWithMeta<'a> {
        let known = self.known_node();
        let stored = self
            .entry
            .stored_node
            .as_ref()
            .and_then(|one| one.record.external.as_ref());
        NodeWithMeta {
            node: Node {
                id: known.map_or("", |node| &node.id),
                node: known.map_or(self.host, |node| &node.name),
                address: known.map_or(self.host, |node| &node.address),
                datacenter: self.entry.region().unwrap_or(self.datacenter),
                tagged_addresses: known.map_or(&NO_ENTRIES, |node| &node.tagged_addresses),
            },
            meta: known.map_or(&NO_ENTRIES, |node| &node.meta),
            locality: known.and_then(|node| node.locality.as_ref()),
            indexes: stored.map(|stored| stored.indexes),
        }
    }
}
