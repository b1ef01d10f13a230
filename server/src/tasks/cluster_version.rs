//! Raises the cluster version on the leader, and adopts it on every member.

use std::time::Duration;

use quorate_proto::v1::MemberVersion;

use crate::data_dir::DataDir;
use crate::failure::Failure;
use crate::member::{Member, versions};
use crate::version;

/// The pause between attempts starts short, so that a new cluster gets its version at once, and doubles.
const MIN_PAUSE: Duration = Duration::from_millis(10);
const MAX_PAUSE: Duration = Duration::from_secs(1);

/// Raises the version whenever this member leads and all members allow it. Returns at the newest supported one.
pub(crate) async fn raise(member: Member) {
    let mut pause = MIN_PAUSE;
    let mut logged = String::new();
    let (held, current) = (
        member.options().max_cluster_version,
        member.options().cluster_version.get(),
    );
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
        if member.node().is_leader() {
            let members = member.member_versions().await;
            let waiting = obstacles(&members, current + 1);
            if waiting.is_empty() {
                if let Err(status) = member.raise_cluster_version(current + 1).await {
                    tracing::debug!(%status, "cannot raise the cluster version; will retry");
                }
            } else if pause == MAX_PAUSE && waiting != logged {
                tracing::info!("the cluster version stays at {current}: {waiting}");
                logged = waiting;
            }
        }
        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(MAX_PAUSE);
    }
}

/// Names the members that keep the cluster from a version, each with the reason; empty if none does.
fn obstacles(members: &[MemberVersion], version: u32) -> String {
    let obstacles = members.iter().filter_map(|member| {
        let reason = match member.support {
            None => "does not respond",
            Some(support) if support.supported < version => "runs an older release",
            Some(support) if support.allowed < version => "holds it with --max-cluster-version",
            Some(_) => return None,
        };
        Some(format!("member {:x} {:?} {reason}", member.id, member.name))
    });
    obstacles.collect::<Vec<_>>().join("; ")
}

/// Adopts the version in the catalog. The data directory records it first, so that an older binary refuses to start.
///
/// # Errors
/// The version is newer than this binary, or the directory cannot be written.
pub(crate) fn adopt(member: &Member, data_dir: &DataDir) -> Result<(), Failure> {
    let recorded = versions::recorded(&member.catalog());
    let known = &member.options().cluster_version;
    if recorded > known.get() {
        data_dir.record_cluster_version(recorded)?;
        version::check_supported(recorded).map_err(|why| data_dir.rejected(why))?;
        known.raise(recorded);
        tracing::info!(
            "the cluster version is now {recorded}; releases that do not support it can no longer run in this cluster"
        );
    }
    Ok(())
}

/// Adopts every new version; returns only if the member must stop.
pub(crate) async fn follow(member: &Member, data_dir: &DataDir) -> Failure {
    let mut changes = member.store().catalog();
    changes.mark_changed();
    while changes.changed().await.is_ok() {
        if let Err(failure) = adopt(member, data_dir) {
            return failure;
        }
    }
    std::future::pending().await
}

#[cfg(test)]
mod tests {
    use quorate_proto::v1::VersionSupport;

    use super::*;

    #[test]
    fn any_member_that_is_silent_old_or_held_is_an_obstacle() {
        let member = |id, versions: Option<(u32, u32)>| MemberVersion {
            id,
            name: format!("m{id}"),
            support: versions.map(|(supported, allowed)| VersionSupport { supported, allowed }),
        };
        let ready = [member(1, Some((2, 2))), member(2, Some((3, 2)))];
        assert_eq!(obstacles(&ready, 2), "");
        let others = [
            member(3, None),
            member(4, Some((1, 1))),
            member(5, Some((2, 1))),
        ];
        assert_eq!(
            obstacles(&[&ready[..], &others[..]].concat(), 2),
            "member 3 \"m3\" does not respond; member 4 \"m4\" runs an older release; \
             member 5 \"m5\" holds it with --max-cluster-version"
        );
    }
}
