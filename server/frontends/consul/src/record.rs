//! The parts of a Consul registration that an instance has no field for. They are kept in its metadata.

use std::collections::BTreeMap;

pub(crate) use quorate_mapping::consul::CheckStatus;
use quorate_mapping::consul::NODE_MAINTENANCE;
pub(crate) use quorate_mapping::instance::Metadata;
use quorate_proto::v1::HostAgent;
use quorate_server_base::address;
use quorate_server_service::is_same_host;
use serde::{Deserialize, Serialize};

use crate::node::{External, Node, ReportedCheck};

/// A [`Record`] in JSON. It marks the persistent instances that Consul's API may change.
pub(crate) const RECORD: &str = "consul.registration";
/// The worst [`CheckStatus`] of a live instance's checks.
pub(crate) const STATUS: &str = "consul.status";
/// In the place of that status: the instance is deregistered, but its definition cannot be removed without a quorum.
pub(crate) const DEREGISTERED: &str = "deregistered";
/// In a live instance that was changed without a quorum: the revision of the definition that no longer applies.
pub(crate) const REPLACES: &str = "consul.replaces";

/// A registration's checks and maintenance mode. On disk.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Record {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) check: Option<Check>,
    /// The reason, while the instance is in maintenance mode.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) maintenance: Option<String>,
    /// The weights while the check is passing, and while it is warning.
    pub(crate) weights: [u16; 2],
    /// When a client last changed it, in Unix ms. It orders the changes that members make without a quorum.
    #[serde(default)]
    pub(crate) changed_at_ms: u64,

    /// The checks after the first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) more_checks: Vec<Check>,
    /// The ID that clients use, if another registration had it as its instance's ID.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) id: Option<String>,
    /// The host that sent the registration, if that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) host: Option<String>,
    /// The last hosts that had a registration with this ID. Their late requests do not apply to another one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) former_hosts: Vec<String>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) given: Given,

    /// The edge node on whose host it was registered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) agent: Option<Agent>,
    /// Without one, its node is the host in its address.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) node: Option<Box<Node>>,
    /// Whether it stores a node, and is no instance to Consul's clients.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) is_node: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) external: Option<External>,
    /// The checks of its node that do not pass, by ID. They count in the status that other protocols see.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) node_failures: BTreeMap<String, CheckStatus>,
    /// Whether another user's service had its ID on its host, so that only the service tells the two apart.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) shares_id: bool,

    /// Whether its agent is gone, so that `serfHealth` is critical.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) is_agent_lost: bool,
    /// The catalog version of its first registration. Records of releases up to 0.5.0 may lack it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) create_index: Option<u64>,
    /// The ID of the edge node whose orderly stop has made its agent lost.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) left_with: Option<u64>,
}

/// A [`HostAgent`] on disk.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Agent {
    pub(crate) name: String,
    pub(crate) address: String,
    pub(crate) source: String,
}

impl From<HostAgent> for Agent {
    fn from(agent: HostAgent) -> Self {
        Self {
            name: agent.name,
            address: agent.address,
            source: agent.source,
        }
    }
}

impl From<&Agent> for HostAgent {
    fn from(agent: &Agent) -> Self {
        Self {
            name: agent.name.clone(),
            address: agent.address.clone(),
            source: agent.source.clone(),
        }
    }
}

impl Agent {
    /// Whether an IP address or a name stands for this agent's host.
    pub(crate) fn is_at(&self, host: &str) -> bool {
        [&self.address, &self.source, &self.name]
            .iter()
            .any(|own| own.eq_ignore_ascii_case(host))
    }

    /// Whether this agent keeps a registration. It gets the probes' secrets, so the source must be the recorded one.
    pub(crate) fn keeps(&self, record: &Record) -> bool {
        (record.agent.as_ref())
            .is_some_and(|own| own.source == self.source && own.name == self.name)
    }

    /// Whether a registration is of this agent's host. `address` is the instance's.
    pub(crate) fn has(&self, record: &Record, address: &str) -> bool {
        match &record.agent {
            Some(other) => is_same_host(&self.into(), &other.into()),
            None => record.is_from(address, &self.source) || record.is_from(address, &self.address),
        }
    }
}

/// The fields of a registration that are only returned. On disk.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Given {
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) tagged_addresses: BTreeMap<String, TaggedAddress>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) enable_tag_override: bool,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) locality: Option<Locality>,

    /// The service's name, if it is too long for the stored one to spell.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) name: Option<String>,
    /// The given address, if it is a URL, of which the instance has only the host.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) address: Option<String>,
    /// The weights in Consul's unit, if one is too large for an instance.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) weights: Option<[u16; 2]>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) socket_path: String,
    /// Whether the instance has its node's address for want of its own.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) has_no_address: bool,
}

/// An entry of `TaggedAddresses`, on disk and in responses. The aliases are for requests.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct TaggedAddress {
    #[serde(alias = "address")]
    address: String,
    #[serde(alias = "port")]
    port: u16,
}

/// A region and a zone, on disk and in responses. The aliases are for requests.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct Locality {
    #[serde(alias = "region")]
    region: String,
    #[serde(alias = "zone")]
    zone: String,
}

/// A check of a registration, as stored on disk.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Check {
    pub(crate) id: String,
    pub(crate) name: String,
    pub(crate) kind: CheckKind,
    /// The `host:port` that is probed. `None` for a TTL check.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) target: Option<String>,
    /// How long the check may be critical before the instance is deregistered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) deregister_after_s: Option<u64>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) details: CheckDetails,
}

/// The further settings of a check, as stored on disk.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct CheckDetails {
    /// The TTL of a TTL check. Unset if that is the only check and the instance's own TTL can express it.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) ttl_ms: u32,
    /// The failures in a row that make a probe warning, if they are fewer than make it critical.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) warn_after: Option<u32>,
    /// Whether it was added by itself, and so outlasts the next registration of its instance.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) is_separate: bool,
    /// The `host:port` that the registration's agent probes. The check's `target` is then the members' substitute.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) agent_target: Option<String>,
    /// These three are as they were given.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) notes: String,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) interval: String,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) timeout: String,
}

pub(crate) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum CheckKind {
    Ttl,
    Http,
    Tcp,
    Grpc,
}

impl Record {
    /// `None` for an instance that was not registered through Consul's API.
    pub(crate) fn of(metadata: &Metadata) -> Option<Self> {
        serde_json::from_str(metadata.get(RECORD)?).ok()
    }

    pub(crate) fn checks(&self) -> impl Iterator<Item = &Check> {
        self.check.iter().chain(&self.more_checks)
    }

    pub(crate) fn has_check(&self, id: &str) -> bool {
        self.checks().any(|check| check.id == id)
    }

    /// Whether it has a check with this ID that the servers run, or that a client reports.
    pub(crate) fn has_any_check(&self, id: &str) -> bool {
        self.has_check(id) || self.reported_checks().any(|(own, _)| own == id)
    }

    pub(crate) fn has_ttl(&self) -> bool {
        self.checks().any(|check| check.kind == CheckKind::Ttl)
    }

    /// Whether the leader of its slot decides on its status. A single TTL check is the instance's lease instead.
    pub(crate) fn is_monitored(&self) -> bool {
        !self.more_checks.is_empty()
            || self
                .checks()
                .any(|check| check.kind != CheckKind::Ttl || check.details.ttl_ms > 0)
    }

    pub(crate) fn reported_checks(&self) -> impl Iterator<Item = (&String, &ReportedCheck)> {
        self.external.iter().flat_map(|external| &external.checks)
    }

    /// The worst of `own`, its reported checks and its node's checks.
    pub(crate) fn overall(&self, own: CheckStatus) -> CheckStatus {
        let reported = self.reported_checks().map(|(_, check)| check.status);
        reported
            .chain(self.node_failures.values().copied())
            .chain(self.is_agent_lost.then_some(CheckStatus::Critical))
            .fold(own, Ord::max)
    }

    /// Whether it or its node is in maintenance mode.
    pub(crate) fn is_in_maintenance(&self) -> bool {
        self.maintenance.is_some() || self.node_failures.contains_key(NODE_MAINTENANCE)
    }

    /// `address` is the instance's.
    pub(crate) fn node_name<'a>(&'a self, address: &'a str) -> &'a str {
        self.node
            .as_ref()
            .map_or_else(|| host_of(address), |node| &node.name)
    }

    /// The host that it belongs to. `address` is the instance's.
    pub(crate) fn host<'a>(&'a self, address: &'a str) -> &'a str {
        self.host.as_deref().unwrap_or_else(|| host_of(address))
    }

    /// Whether a host sent it, or is the instance's. A loopback address does not identify a host.
    pub(crate) fn is_from(&self, address: &str, host: &str) -> bool {
        self.host(address) == host || (host_of(address) == host && !address::is_local(address))
    }
}

pub(crate) fn host_of(address: &str) -> &str {
    address::split(address).0.trim_matches(['[', ']'])
}

impl CheckKind {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Ttl => "ttl",
            Self::Http => "http",
            Self::Tcp => "tcp",
            Self::Grpc => "grpc",
        }
    }
}
