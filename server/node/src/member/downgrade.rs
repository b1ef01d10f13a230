//! The state of etcd's downgrade procedure, in the catalog. It lowers the etcd version that the cluster reports for itself
//! and for its storage. Quorate's own cluster version never falls.

use quorate_auth::Actor;
use quorate_proto::etcdserverpb::DowngradeInfo;
use quorate_proto::log::{Amendment, Document};
use quorate_server_base::service_error::ServiceError;
use quorate_server_base::version::ETCD_VERSION;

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
        let mut turn = self.catalog_turn(None).await;
        loop {
            let mut amendment = Amendment {
                version: self.catalog().version(),
                ..Amendment::default()
            };
            let name = DOWNGRADE.to_owned();
            if enabled {
                let content = TARGET.into();
                amendment.put.push(Document { name, content });
            } else {
                amendment.delete.push(name);
            }
            if turn.amend(by, Vec::new(), amendment).await? {
                return Ok(());
            }
        }
    }
}
