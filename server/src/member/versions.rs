//! The cluster version in the catalog, and the versions that the members support.

use std::time::Duration;

use futures::future::join_all;
use prost::Message as _;
use quorate_proto::log::{Amendment, Document};
use quorate_proto::v1::{Done, MemberVersion, RefusalReason, VersionSupport};
use quorate_raft::{PeerAnswer, PeerRequest};
use quorate_store::Catalog;
use tonic::Status;

use super::Member;
use crate::version;

/// The cluster version. A backup leaves it out, so any release that reads the snapshot format can restore one.
const VERSION: &str = "cluster/version";
/// Present if the data has been subject to the limits of version 2 from its start. A backup keeps it.
const NEVER_UPGRADED: &str = "never-upgraded";
const QUERY_TIMEOUT: Duration = Duration::from_secs(2);

/// The cluster version that a catalog records.
pub(crate) fn recorded(catalog: &Catalog) -> u32 {
    // Content that this release cannot read is from a newer one.
    let decoded = |content| u32::decode(content).unwrap_or(u32::MAX);
    catalog.get(VERSION).map_or(version::FIRST, decoded)
}

impl Member {
    /// Whether the data may predate the limits that came with cluster version 2. Their defaults only warn then,
    /// because the cluster may have served writes that exceed them.
    pub(crate) fn is_upgraded(&self) -> bool {
        !self.options().began_new_cluster
            && self
                .store()
                .catalog()
                .borrow()
                .get(NEVER_UPGRADED)
                .is_none()
    }

    pub(crate) fn version_support(&self) -> VersionSupport {
        let options = self.options();
        VersionSupport {
            supported: version::SUPPORTED,
            allowed: options
                .max_cluster_version
                .clamp(options.cluster_version.get(), version::SUPPORTED),
        }
    }

    /// Queries every member, voting or not.
    pub(crate) async fn member_versions(&self) -> Vec<MemberVersion> {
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
                })
            }
            _ => None,
        }
    }

    /// Records a higher cluster version; `false` if the catalog has changed meanwhile or has that version.
    pub(crate) async fn raise_cluster_version(&self, version: u32) -> Result<bool, Status> {
        let catalog = self.catalog();
        if recorded(&catalog) >= version {
            return Ok(false);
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
        self.amend(Amendment {
            version: catalog.version(),
            put,
            delete: Vec::new(),
        })
        .await
    }
}
