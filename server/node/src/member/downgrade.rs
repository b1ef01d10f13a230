//! The state of etcd's downgrade procedure, in the catalog. It lowers the etcd version that the cluster reports for itself
//! and for its storage. Quorate's own cluster version never falls.

use quorate_auth::Actor;
use quorate_proto::etcdserverpb::DowngradeInfo;
use quorate_proto::log::Document;
use quorate_server_base::service_error::ServiceError;
use quorate_server_base::version::ETCD_VERSION;
use quorate_server_catalog::catalog;
use quorate_store::Catalog;

use super::Member;

/// Present during a downgrade. A backup leaves it out.
const DOWNGRADE: &str = "cluster/etcd-downgrade";
/// The minor version before `ETCD_VERSION`.
const TARGET: &str = "3.6.0";

impl Member {
    pub fn is_downgrading(&self) -> bool {
        self.store().catalog().borrow().get(DOWNGRADE).is_some()
    }

    /// The etcd version of the cluster and its storage.
    pub fn etcd_cluster_version(&self) -> &'static str {
        if self.is_downgrading() {
            TARGET
        } else {
            ETCD_VERSION
        }
    }

    pub(super) fn downgrade_info(&self) -> DowngradeInfo {
        let enabled = self.is_downgrading();
        DowngradeInfo {
            enabled,
            target_version: if enabled { TARGET } else { "" }.to_owned(),
        }
    }

    /// Starts or cancels the downgrade.
    pub async fn set_downgrade(&self, by: Actor<'_>, enabled: bool) -> Result<(), ServiceError> {
        let change = |catalog: &Catalog| {
            let mut amendment = catalog::unchanged(catalog);
            let name = DOWNGRADE.to_owned();
            if enabled {
                let content = TARGET.into();
                amendment.put.push(Document { name, content });
            } else {
                amendment.delete.push(name);
            }
            Ok(Some(amendment))
        };
        self.amend_in_turn(by, change).await.map(drop)
    }
}
