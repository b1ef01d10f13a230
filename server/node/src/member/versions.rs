//! The cluster version in the catalog, and the versions that the members support.

use std::time::Duration;

use futures::future::join_all;
use prost::Message as _;
use quorate_auth::Actor;
use quorate_proto::log::{Amendment, Document};
use quorate_proto::v1::{Done, MemberVersion, RefusalReason, VersionSupport};
use quorate_raft::{PeerAnswer, PeerRequest};
use quorate_server_base::service_error::ServiceError;
use quorate_server_base::version;
use quorate_store::Catalog;
use quorate_store::kinds::CLUSTER_VERSION as VERSION;

use super::{Member, version_hold};

/// Present if the data has been subject to the limits of version 2 from its start. A backup keeps it.
const NEVER_UPGRADED: &str = "never-upgraded";
/// Present if the cluster was created by a release that compacts near the quota by default. A backup keeps it.
const COMPACTS_NEAR_QUOTA: &str = "compacts-near-quota";
/// The same for automatic defragmentation.
const AUTO_DEFRAG: &str = "auto-defrag";
const QUERY_TIMEOUT: Duration = Duration::from_secs(2);

/// The cluster version that a catalog records.
pub(crate) fn recorded(catalog: &Catalog) -> u32 {
    // A restored cluster has no record, but its standby state, users and roles must be enforced from the start.
    let unrecorded = if catalog.is_standby() {
        version::STANDBY
    } else if catalog.auth().is_configured() {
        version::AUTH
    } else {
        version::FIRST
    };
    catalog.cluster_version().unwrap_or(unrecorded)
}

/// Whether a catalog has a record of at least this version. One that is only inferred can fall, as at a promotion.
pub(crate) fn has_record_of(catalog: &Catalog, version: u32) -> bool {
    catalog.get(VERSION).is_some() && recorded(catalog) >= version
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
    /// Whether the data may predate the limits that came with cluster version 2. Their defaults only warn then,
    /// because the cluster may have served writes that exceed them.
    pub fn is_upgraded(&self) -> bool {
        !self.options().began_new_cluster
            && self
                .store()
                .catalog()
                .borrow()
                .get(NEVER_UPGRADED)
                .is_none()
    }

    pub(crate) fn compacts_near_quota_by_default(&self) -> bool {
        self.catalog().get(COMPACTS_NEAR_QUOTA).is_some()
    }

    pub(crate) fn defragments_by_default(&self) -> bool {
        self.catalog().get(AUTO_DEFRAG).is_some()
    }

    pub(crate) fn version_support(&self) -> VersionSupport {
        let options = self.options();
        let is_held = version_hold::is_held(&self.catalog());
        let max = if is_held {
            version::FIRST
        } else {
            options.max_cluster_version
        };
        VersionSupport {
            supported: version::SUPPORTED,
            allowed: max.clamp(options.cluster_version.get(), version::SUPPORTED),
            is_held,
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
            // The request is newer than that member.
            PeerAnswer::Refused(refusal) if refusal.reason() == RefusalReason::Invalid => {
                Some(VersionSupport {
                    supported: version::FIRST,
                    allowed: version::FIRST,
                    is_held: false,
                })
            }
            _ => None,
        }
    }

    /// Records a higher cluster version, unless the catalog has it or a hold.
    pub(crate) async fn raise_cluster_version(&self, version: u32) -> Result<(), ServiceError> {
        let mut turn = self.catalog_turn(None).await;
        while let Some(amendment) = self.raising(&self.catalog(), version) {
            if turn.amend(Actor::Server, Vec::new(), amendment).await? {
                break;
            }
        }
        Ok(())
    }

    fn raising(&self, catalog: &Catalog, version: u32) -> Option<Amendment> {
        if recorded(catalog) > version
            || has_record_of(catalog, version)
            || version_hold::is_held(catalog)
        {
            return None;
        }
        let mut put = vec![Document {
            name: VERSION.to_owned(),
            content: version.encode_to_vec(),
        }];
        if self.options().began_new_cluster {
            put.push(Document {
                name: NEVER_UPGRADED.to_owned(),
                content: Vec::new(),
            });
        }
        let (began_with, is_first) = (
            self.options().began_cluster_with,
            catalog.get(VERSION).is_none(),
        );
        if is_first && began_with.min(version) >= version::PROTOCOL_EXTENSIONS {
            put.push(super::protocol_rules::marker());
        }
        if is_first && began_with >= version::COMPACTS_NEAR_QUOTA {
            put.push(Document {
                name: COMPACTS_NEAR_QUOTA.to_owned(),
                content: Vec::new(),
            });
        }
        if is_first && began_with.min(version) >= version::AUTO_DEFRAG {
            put.push(Document {
                name: AUTO_DEFRAG.to_owned(),
                content: Vec::new(),
            });
        }
        Some(Amendment {
            version: catalog.version(),
            put,
            delete: Vec::new(),
        })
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
