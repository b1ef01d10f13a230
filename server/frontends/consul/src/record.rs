//! The parts of a Consul registration that an instance has no field for. They are kept in its metadata.

use std::collections::BTreeMap;

use quorate_proto::v1;
use quorate_server_base::extensions::Upkeep;
use quorate_types::input;
use serde::{Deserialize, Serialize};

type Metadata = BTreeMap<String, String>;

/// How the keys below start.
pub(crate) const PREFIX: &str = "consul.";
/// A JSON array, or comma-separated text. Any provider may set it.
pub(crate) const TAGS: &str = "consul.tags";
/// A [`Record`] in JSON. It marks the persistent instances that Consul's API may change.
pub(crate) const RECORD: &str = "consul.registration";
/// The [`CheckStatus`] of the last heartbeat, in an instance with a TTL check.
pub(crate) const STATUS: &str = "consul.status";
/// In the place of that status: the instance is deregistered, but its definition cannot be removed without a quorum.
pub(crate) const DEREGISTERED: &str = "deregistered";
/// In a live instance that was changed without a quorum: the revision of the definition that no longer applies.
pub(crate) const REPLACES: &str = "consul.replaces";

/// A registration's check and maintenance mode. On disk.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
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
}

/// On disk.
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
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum CheckKind {
    Ttl,
    Http,
    Tcp,
    Grpc,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum CheckStatus {
    Passing,
    Warning,
    Critical,
}

impl Record {
    /// `None` for an instance that was not registered through Consul's API.
    pub(crate) fn of(metadata: &Metadata) -> Option<Self> {
        serde_json::from_str(metadata.get(RECORD)?).ok()
    }

    pub(crate) fn has_ttl(&self) -> bool {
        let kind = self.check.as_ref().map(|check| check.kind);
        kind == Some(CheckKind::Ttl)
    }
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

impl CheckStatus {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Passing => "passing",
            Self::Warning => "warning",
            Self::Critical => "critical",
        }
    }

    pub(crate) fn from_name(name: &str) -> Option<Self> {
        let all = [Self::Passing, Self::Warning, Self::Critical];
        all.into_iter().find(|status| status.name() == name)
    }

    /// The status of the last heartbeat, if the instance has a TTL check.
    pub(crate) fn of(metadata: &Metadata) -> Option<Self> {
        Self::from_name(metadata.get(STATUS)?)
    }
}

/// How the leader of its slot treats an instance that was registered through Consul's API.
pub(crate) fn upkeep(instance: &v1::Instance) -> Option<Upkeep> {
    let record = Record::of(&instance.metadata)?;
    Some(Upkeep {
        has_heartbeats: record.has_ttl(),
        probe_target: record.check.and_then(|check| check.target),
        is_probe_paused: record.maintenance.is_some(),
        replaced_key: Some(REPLACES),
    })
}

/// An instance's tags, in their order.
pub(crate) fn tags(metadata: &Metadata) -> Vec<String> {
    let Some(text) = metadata.get(TAGS) else {
        return Vec::new();
    };
    serde_json::from_str(text).unwrap_or_else(|_| input::list(text).map(str::to_owned).collect())
}
