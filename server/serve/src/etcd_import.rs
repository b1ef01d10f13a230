//! Imports a directory that `etcdutl snapshot restore` has made, at the first start of `quorate etcd` on it.

use std::time::{Duration, Instant};

use quorate_server_base::failure::{Exit, Failure};
use quorate_server_config::Config;
use quorate_server_data_dir::{Identity, InitialCluster, etcd};
use quorate_store::snapshot::{HashCheck, Progress, RevisionBump, restore_snapshot};
use tokio::runtime::Runtime;

const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// Does nothing to any other directory. As in etcd, the IDs and members come from the restore, not from the flags.
///
/// # Errors
/// etcd's files cannot be read, or this member has already run in the restored cluster.
pub(super) fn run(config: &Config, runtime: &Runtime) -> Result<(), Failure> {
    let path = &config.data_dir;
    let Some(restored) = etcd::find(path, config.etcd.wal_dir.as_deref())? else {
        return Ok(());
    };
    let identity = if restored.members.len() == 1 {
        // It takes its name and URLs from the flags: many restore with etcdutl's defaults.
        Identity::alone(restored.cluster_id, restored.member_id)
    } else {
        let cluster = InitialCluster {
            cluster_id: restored.cluster_id,
            member_id: restored.member_id,
            members: restored.members,
        };
        let identity = runtime.block_on(cluster.restored());
        identity.map_err(|why| Failure::new(Exit::DataDirectory, why))?
    };
    tracing::info!(data = %path.display(), "importing the snapshot that was restored for etcd");
    let mut logged = Instant::now();
    let mut progress = |Progress { done, total }| {
        if logged.elapsed() >= PROGRESS_INTERVAL {
            logged = Instant::now();
            tracing::info!("imported {}%", done * 100 / total.max(1));
        }
    };
    let summary = etcd::import(path, identity, |database, store| {
        // etcdutl has verified the hash, and removed it.
        let (bump, check) = (RevisionBump::default(), HashCheck::Skip);
        let restored = restore_snapshot(database, store, bump, check, &mut progress);
        restored.map_err(|error| Failure::new(Exit::Storage, error))
    })?;
    tracing::info!(
        revision = summary.revision,
        keys = summary.keys,
        leases = summary.leases,
        "imported the snapshot; etcd's files in member/ are unchanged and no longer needed"
    );
    Ok(())
}
