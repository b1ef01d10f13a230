//! The cluster version in the catalog, and the versions that the members support.

use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::join_all;
use prost::Message as _;
use quorate_auth::Actor;
use quorate_proto::log::command::Op;
use quorate_proto::log::{Amendment, Document};
use quorate_proto::v1::{Done, MemberVersion, VersionSupport};
use quorate_raft::{PeerAnswer, PeerRequest};
use quorate_server_base::service_error::ServiceError;
use quorate_server_base::version;
use quorate_store::Catalog;
use quorate_store::kinds::CLUSTER_VERSION;
use tokio::time::Instant;

use super::{Member, version_hold};

const QUERY_TIMEOUT: Duration = Duration::from_secs(2);
const VERSION_POLL: Duration = Duration::from_millis(10);

/// The cluster version that a catalog records; 0 in a new or restored cluster.
pub(crate) fn recorded(catalog: &Catalog) -> u32 {
    catalog.cluster_version().unwrap_or(0)
}

fn record(catalog: &Catalog, version: u32) -> Amendment {
    Amendment {
        version: catalog.version(),
        put: vec![Document {
            name: CLUSTER_VERSION.to_owned(),
            content: version.encode_to_vec(),
        }],
        delete: Vec::new(),
    }
}

/// Names the members that keep the cluster from a version, each with the reason; empty if none does.
pub(crate) fn obstacles(members: &[MemberVersion], version: u32) -> String {
    let obstacles = members.iter().filter_map(|member| {
        let reason = match member.support {
            None => "does not respond",
            Some(support) if support.supported < version => "runs an older release",
            Some(support) if support.allowed >= version => return None,
            Some(support) if support.is_held => {
                "holds it until a repair ends, or until 'quorate cluster-version release'"
            }
            Some(_) => "holds it with --max-cluster-version",
        };
        Some(format!("member {:x} {:?} {reason}", member.id, member.name))
    });
    obstacles.collect::<Vec<_>>().join("; ")
}

impl Member {
    /// Commits the oldest version that this binary runs at, unless the catalog records it. Some entries have another effect
    /// below that version, so every proposal waits for this. It needs only a quorum, and no hold applies.
    pub(crate) async fn record_floor(&self) -> Result<(), ServiceError> {
        loop {
            let catalog = self.catalog();
            if recorded(&catalog) >= version::FLOOR {
                self.0.has_recorded_floor.store(true, Ordering::Relaxed);
                return Ok(());
            }
            self.propose_own(Op::Amend(record(&catalog, version::FLOOR)))
                .await?;
        }
    }

    pub(crate) fn version_support(&self) -> VersionSupport {
        let options = self.options();
        let is_held = version_hold::is_held(&self.catalog());
        let max = if is_held {
            version::FLOOR
        } else {
            options.max_cluster_version
        };
        VersionSupport {
            supported: version::SUPPORTED,
            allowed: max.clamp(options.cluster_version.get(), version::SUPPORTED),
            is_held,
        }
    }

    /// Waits until the cluster has a version, unless a member keeps it from that. `need` begins the error's message.
    pub async fn await_version(&self, needed: u32, need: &str) -> Result<(), ServiceError> {
        let current = || self.options().cluster_version.get();
        if current() >= needed {
            return Ok(());
        }
        self.require_quorum().await?;
        let mut cause = obstacles(&self.member_versions().await, needed);
        if cause.is_empty() {
            let deadline = Instant::now() + self.options().timing.answer;
            while current() < needed && Instant::now() < deadline {
                tokio::time::sleep(VERSION_POLL).await;
            }
            cause = "the leader has not raised it yet".to_owned();
        }
        match current() {
            current if current >= needed => Ok(()),
            current => Err(ServiceError::failed_precondition(format!(
                "{need}, but this one is at {current}: {cause}; finish the upgrade of all members"
            ))),
        }
    }

    /// Queries every member, voting or not.
    pub async fn member_versions(&self) -> Vec<MemberVersion> {
        let members = self.node().status().members.into_iter();
        join_all(members.map(|known| async move {
            MemberVersion {
                id: known.id,
                name: known.member.name,
                support: self.query_support(known.id).await,
            }
        }))
        .await
    }

    async fn query_support(&self, id: u64) -> Option<VersionSupport> {
        if id == self.options().member_id {
            return Some(self.version_support());
        }
        let call = self.peers().call(id, PeerRequest::Version(Done {}));
        match tokio::time::timeout(QUERY_TIMEOUT, call).await.ok()?.ok()? {
            PeerAnswer::Version(support) => Some(support),
            _ => None,
        }
    }

    /// Records a higher cluster version, unless the catalog has it or a hold.
    pub(crate) async fn raise_cluster_version(&self, version: u32) -> Result<(), ServiceError> {
        let change = |catalog: &Catalog| {
            let is_due = recorded(catalog) < version && !version_hold::is_held(catalog);
            Ok(is_due.then(|| record(catalog, version)))
        };
        self.amend_in_turn(Actor::Server, change).await.map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_member_that_is_silent_old_or_held_is_an_obstacle() {
        let member = |id, versions: Option<(u32, u32)>| MemberVersion {
            id,
            name: format!("m{id}"),
            support: versions.map(|(supported, allowed)| VersionSupport {
                supported,
                allowed,
                is_held: false,
            }),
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
