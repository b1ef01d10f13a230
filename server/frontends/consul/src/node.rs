//! Nodes, and the checks whose status a client reports to the catalog. All of it is on disk.
//!
//! A node is a registration of the service [`NODES`](quorate_mapping::consul::NODES), so it has the rights, limits and
//! copies of any other. One from `catalog/register` applies to the instances with its name. One from the agent routes
//! holds a host's checks and maintenance mode, and applies to that host's registrations.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::record::{CheckStatus, Locality, Metadata, is_default};

/// The check that stands for a live agent.
pub(crate) const AGENT_CHECK: &str = "serfHealth";
/// The release of Consul whose API the clients can expect.
pub(crate) const VERSION: &str = "1.21.0";

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Node {
    pub(crate) name: String,
    pub(crate) address: String,
    /// Whether it is a member's. Only that member stores such a node.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) is_server: bool,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) id: String,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) meta: Metadata,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) tagged_addresses: Metadata,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) locality: Option<Locality>,
}

impl Node {
    pub(crate) fn new(name: &str, address: &str) -> Self {
        Self {
            name: name.to_owned(),
            address: address.to_owned(),
            ..Self::default()
        }
    }

    /// The part that its instances keep.
    pub(crate) fn reference(&self) -> Self {
        Self {
            is_server: self.is_server,
            ..Self::new(&self.name, &self.address)
        }
    }
}

/// The state of a node or an instance that was registered in the catalog, without an agent.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct External {
    pub(crate) indexes: Indexes,
    /// The reported checks, by ID.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) checks: BTreeMap<String, ReportedCheck>,
}

/// Versions of the catalog. Also in responses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Indexes {
    pub(crate) create_index: u64,
    pub(crate) modify_index: u64,
}

impl Indexes {
    pub(crate) fn at(index: u64) -> Self {
        Self {
            create_index: index,
            modify_index: index,
        }
    }
}

/// A check whose status a client reports. As in Consul, no server runs it: its definition is for an external monitor.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ReportedCheck {
    pub(crate) status: CheckStatus,
    pub(crate) indexes: Indexes,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) name: String,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) notes: String,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) output: String,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) kind: String,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) definition: Map<String, Value>,
}
