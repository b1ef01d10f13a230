//! The cluster version, which gates everything that an older member would not understand.
//!
//! | Version | Peer protocol | Adds |
//! |---|---|---|
//! | 1 | 3 | |
//! | 2 | 4 | the `BoundedWrite` command; `IDENTITY` format 4 |
//! | 3 | 5 | users and roles: the `Attributed` and `AuthChange` commands, store format 2, snapshot format 3 |
//! | 4 | 6 | standby clusters: the `StandbyChange` command, store format 3, snapshot format 4; the `V2Write` command; snapshots in etcd's format |
//! | 5 | 7 | policy fields for headers, verified callers and a rollout's bounds; silences and the history of alerts; quotas; turns for the catalog; the `ConsulWrite` command, store format 4, snapshot format 6; several Consul checks; single sign-on; edge nodes; over 16 members without a vote; longer pauses between traffic batches; configuration documents and the rights on them; regions and links |
//! | 6 | 8 | documents' sections, rules and recursive schemas; the last step, the programs and the checks of a release; the installation's record and handovers; links' learned addresses; probes at edge nodes; Consul's nodes; Nacos's updates, betas and namespaces; packed rows, store format 5 |
//! | 7 | 9 | the releases of one push as a group; a push's deletions; the mark on versions that no push has had; splits in a policy's history; schemas that judge secrets, or have large patterns |
//! | 8 | 10 | edge nodes that time their hosts' Consul checks, and leave; packed Consul tags |
//!
//! `tasks::cluster_version` raises it through the log once every member allows the next one. It never falls.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

/// The etcd version that the server reports. Clients use it to decide which features are available.
pub const ETCD_VERSION: &str = "3.7.0";

/// The version of a cluster that has not recorded one.
pub const FIRST: u32 = 1;
/// The first version in which the responses of writes are bounded.
pub const BOUNDED_WRITES: u32 = 2;
/// The first version with users and roles.
pub const AUTH: u32 = 3;
/// The first version in which a cluster can be a standby.
pub const STANDBY: u32 = 4;
/// The first version with the v2 keys API.
pub const V2_API: u32 = 4;
/// The first version in which `quorate etcd` sends snapshots in etcd's format.
pub const ETCD_SNAPSHOTS: u32 = 4;
/// The first version with traffic policies.
pub const POLICIES: u32 = 4;
/// The first version with gateway documents.
pub const GATEWAYS: u32 = 4;
/// The first version in which members respond to `RegistryInspect` and `RegistryPreview`.
pub const INSPECTION: u32 = 4;
/// The first version with the policy fields for headers, verified callers and a rollout's bounds.
pub const POLICY_EXTENSIONS: u32 = 5;
/// The first version with silences and the history of alerts.
pub const SILENCES: u32 = 5;
/// Clusters that are created by a release with this version compact near the quota by default.
pub const COMPACTS_NEAR_QUOTA: u32 = 5;
/// The first version in which members queue for the catalog, with amendments that apply to any version.
pub const CATALOG_TURNS: u32 = 5;
/// The first version with quotas of users and namespaces.
pub const QUOTAS: u32 = 5;
/// The first version with writes of Consul's keys and sessions.
pub const CONSUL_KEYS: u32 = 5;
/// The first version with several checks in a Consul registration, their requests, and IDs that belong to a host.
pub const CONSUL_CHECKS: u32 = 5;
/// The first version with groups, and with users that an identity provider or Kubernetes vouches for.
pub const SINGLE_SIGN_ON: u32 = 5;
/// The first version in which members relay for edge nodes.
pub const EDGES: u32 = 5;
/// The first version whose members take the connections of more than 16 members without a vote.
pub const MANY_NON_VOTERS: u32 = 5;
/// The first version whose members wait for a traffic batch as long as the previous one has announced.
pub const TRAFFIC_PAUSES: u32 = 5;
/// The first version with configuration documents.
pub const CONFIGS: u32 = 5;
/// The first version with regions and links.
pub const LINKS: u32 = 5;
/// The first version with sections in documents, and with releases that are judged up to their end.
pub const SECTIONS: u32 = 6;
/// The first version that records the clusters of its installation, and the addresses that links have learned.
pub const INSTALLATION: u32 = 6;
/// The first version with Consul's nodes, and with Nacos's updates, betas and namespaces.
pub const PROTOCOL_EXTENSIONS: u32 = 6;
/// Clusters that are created with this version defragment by default.
pub const AUTO_DEFRAG: u32 = 6;
/// The first version in which the documents of one push are released together, and edits outside a push are marked.
pub const RELEASE_GROUPS: u32 = 7;
/// The first version in which Consul's registrations and sessions can depend on their host's edge node.
pub const CONSUL_HOSTS: u32 = 7;
/// The first version in which an edge node times its host's TTL checks and can leave, and Consul's tags can be packed.
pub const CONSUL_AGENTS: u32 = 8;
/// The first version whose members know a policy's `call.hedge` and `balance.hash`.
pub const HEDGING: u32 = 8;
/// The evidence of a rollout or a release is stored with its unsuccessful calls.
pub const SUCCESS_EVIDENCE: u32 = 8;
/// The first version whose members read `.env` documents, and the YAML that only libyaml accepts.
pub const DOCUMENT_SYNTAXES: u32 = 8;
/// The newest version that this binary supports.
pub const SUPPORTED: u32 = 8;

/// The peer protocol that members speak at a cluster version.
pub const fn protocol(version: u32) -> u32 {
    version + 2
}

/// The cluster version as this member knows it; clones share it.
#[derive(Clone, Debug)]
pub struct ClusterVersion(Arc<AtomicU32>);

impl ClusterVersion {
    pub fn new(version: u32) -> Self {
        Self(Arc::new(AtomicU32::new(version)))
    }

    pub fn get(&self) -> u32 {
        self.0.load(Ordering::Relaxed)
    }

    pub fn raise(&self, version: u32) {
        self.0.fetch_max(version, Ordering::Relaxed);
    }
}

/// Rejects a cluster version that is newer than this binary.
pub fn check_supported(version: u32) -> Result<(), String> {
    if version <= SUPPORTED {
        return Ok(());
    }
    Err(format!(
        "the cluster is at version {version}, but this binary supports up to {SUPPORTED}; run the newer release"
    ))
}
