//! The cluster version, which gates everything that a member of the previous release would not understand.
//!
//! A member runs at [`FLOOR`] or above, whatever its data records. `tasks::cluster_version` raises the version through the
//! log once every member allows the next one. It never falls.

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
/// The oldest version that this binary runs at. Stored data of older ones opens.
pub const FLOOR: u32 = 8;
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
    /// Starts at the `recorded` version, or at [`FLOOR`] if that is higher.
    pub fn new(recorded: u32) -> Self {
        Self(Arc::new(AtomicU32::new(recorded.max(FLOOR))))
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
