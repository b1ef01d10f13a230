//! Raises the cluster version on the leader, and adopts it on every member.

use std::time::Duration;

use quorate_server_base::failure::Failure;
use quorate_server_base::version;
use quorate_server_data_dir::DataDir;
use quorate_types::Backoff;

use crate::member::{Member, versions};

/// The pause between attempts starts short, so that a new cluster gets its version at once, and doubles.
const MIN_PAUSE: Duration = Duration::from_millis(10);
const MAX_PAUSE: Duration = Duration::from_secs(1);

/// Raises the version whenever this member leads and all members allow it. Returns at the newest supported one.
pub async fn raise(member: Member) {
    let mut backoff = Backoff::new(MIN_PAUSE, MAX_PAUSE);
    let mut logged = String::new();
    let held = member.options().max_cluster_version;
    let current = member.options().cluster_version.get();
    if held < current {
        tracing::warn!(
            "--max-cluster-version {held} has no effect, because the cluster is already at version {current}"
        );
    }
    loop {
        let current = versions::recorded(&member.catalog());
        if current >= version::SUPPORTED {
            return;
        }
        let (next, pause) = (current + 1, backoff.pause());
        if member.node().is_leader() && current < version::FLOOR {
            if let Err(status) = member.record_floor().await {
                tracing::debug!(%status, "cannot record the cluster version; will retry");
            }
        } else if member.node().is_leader() {
            if let Err(status) = member.end_repair_holds().await {
                tracing::debug!(%status, "cannot end a repair's hold of the cluster version; will retry");
            }
            let members = member.member_versions().await;
            let waiting = versions::obstacles(&members, next);
            let is_allowed = |version: &u32| versions::obstacles(&members, *version).is_empty();
            if let Some(version) = (next..=version::SUPPORTED).rfind(is_allowed) {
                if let Err(status) = member.raise_cluster_version(version).await {
                    tracing::debug!(%status, "cannot raise the cluster version; will retry");
                }
            } else if pause == MAX_PAUSE && waiting != logged {
                tracing::info!("the cluster version stays at {current}: {waiting}");
                logged = waiting;
            }
        }
        tokio::time::sleep(pause).await;
    }
}

/// Adopts the version in the catalog, if it is above `known`, the one in the data directory. The directory records it
/// first, so that an older binary refuses to start. Returns the directory's version.
///
/// # Errors
/// The version is newer than this binary, or the directory cannot be written.
pub fn adopt(member: &Member, data_dir: &DataDir, known: u32) -> Result<u32, Failure> {
    let recorded = versions::recorded(&member.catalog());
    if recorded > known {
        data_dir.record_cluster_version(recorded)?;
        version::check_supported(recorded).map_err(|why| data_dir.rejected(why))?;
        member.options().cluster_version.raise(recorded);
        tracing::info!(
            "the cluster version is now {recorded}; releases that do not support it can no longer run in this cluster"
        );
    }
    Ok(recorded.max(known))
}

/// Adopts every new version; returns only if the member must stop.
pub async fn follow(member: &Member, data_dir: &DataDir) -> Failure {
    let mut changes = member.store().catalog();
    changes.mark_changed();
    let mut known = data_dir.identity().cluster_version();
    while changes.changed().await.is_ok() {
        match adopt(member, data_dir, known) {
            Ok(version) => known = version,
            Err(failure) => return failure,
        }
    }
    std::future::pending().await
}
