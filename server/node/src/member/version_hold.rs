//! Holds of the cluster version: an operator's, and one for each repair in progress.
//!
//! While the catalog has a hold, this member allows no higher version.

use quorate_auth::Actor;
use quorate_proto::log::{self, Amendment, Document};
use quorate_server_base::address::all_bare;
use quorate_server_base::service_error::ServiceError;
use quorate_server_base::version;
use quorate_store::Catalog;
use quorate_store::kinds::VERSION_HOLDS;

use super::Member;

/// The name of the operator's hold, which is empty. A repair's has the lost member's ID, and its peer URLs as lines.
const OPERATOR: &str = "operator";

pub(super) fn is_held(catalog: &Catalog) -> bool {
    catalog.under(VERSION_HOLDS).next().is_some()
}

fn of_repair(lost: u64) -> String {
    format!("{VERSION_HOLDS}{lost:x}")
}

/// The holds of the repairs whose servers are members again.
fn finished_repairs(catalog: &Catalog, members: &[log::Member]) -> Vec<String> {
    let finished = catalog.under(VERSION_HOLDS).filter(|&(name, content)| {
        let text = String::from_utf8_lossy(content);
        let urls: Vec<String> = text.lines().map(str::to_owned).collect();
        let is_successor = |member: &log::Member| {
            of_repair(member.id) != name && all_bare(&member.peer_urls) == all_bare(&urls)
        };
        !urls.is_empty() && members.iter().any(is_successor)
    });
    finished.map(|(name, _)| name.to_owned()).collect()
}

impl Member {
    /// Holds the cluster version until [`release_version`](Self::release_version).
    pub async fn hold_version(&self, by: Actor<'_>) -> Result<(), ServiceError> {
        let hold = Document {
            name: format!("{VERSION_HOLDS}{OPERATOR}"),
            content: Vec::new(),
        };
        self.change_holds(by, Some(hold), |_| Vec::new()).await
    }

    /// Ends every hold, also that of a repair whose server will not return.
    pub async fn release_version(&self, by: Actor<'_>) -> Result<(), ServiceError> {
        let all = |catalog: &Catalog| {
            let holds = catalog.under(VERSION_HOLDS);
            holds.map(|(name, _)| name.to_owned()).collect()
        };
        self.change_holds(by, None, all).await
    }

    /// Holds the version until a member replaces the `lost` one, whose release or flags may be all that holds it now.
    pub(crate) async fn hold_version_for(&self, lost: &log::Member) -> Result<(), ServiceError> {
        if self.options().cluster_version.get() >= version::SUPPORTED {
            return Ok(());
        }
        let hold = Document {
            name: of_repair(lost.id),
            content: lost.peer_urls.join("\n").into_bytes(),
        };
        self.change_holds(Actor::Server, Some(hold), |_| Vec::new())
            .await
    }

    /// Call it before querying the members, so that the query includes the successors.
    pub(crate) async fn end_repair_holds(&self) -> Result<(), ServiceError> {
        let finished = |catalog: &Catalog| finished_repairs(catalog, &self.node().members());
        if finished(&self.catalog()).is_empty() {
            return Ok(());
        }
        self.change_holds(Actor::Server, None, finished).await
    }

    async fn change_holds(
        &self,
        by: Actor<'_>,
        put: Option<Document>,
        delete: impl Fn(&Catalog) -> Vec<String>,
    ) -> Result<(), ServiceError> {
        let change = |catalog: &Catalog| {
            Ok(Some(Amendment {
                version: catalog.version(),
                put: put.iter().cloned().collect(),
                delete: delete(catalog),
            }))
        };
        self.amend_in_turn(by, change).await.map(drop)
    }
}
