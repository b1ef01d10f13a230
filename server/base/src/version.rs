//! The cluster version, which gates everything that a member of the previous release would not understand.
//!
//! A member runs at [`FLOOR`] or above, whatever its data records. `tasks::cluster_version` raises the version through the
//! log once every member allows the next one. It never falls.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

/// The etcd version that the server reports. Clients use it to decide which features are available.
pub const ETCD_VERSION: &str = "3.7.0";

/// The oldest version that this binary runs at. Stored data of older ones opens.
pub const FLOOR: u32 = 8;
/// The newest version that this binary supports.
pub const SUPPORTED: u32 = 9;
/// The first version whose log has the commands of queues.
pub const QUEUES: u32 = 9;
/// The first version whose documents have one YAML parser, and may have a name like `.env`.
pub const DOCUMENTS: u32 = 9;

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
