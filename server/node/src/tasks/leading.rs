//! What the loops of rollouts and alerts share: they act only on the leader of a primary, and only through the catalog.

use quorate_auth::Actor;
use quorate_proto::log::Amendment;
use quorate_server_base::service_error::to_error;
use quorate_server_base::version;
use quorate_store::Catalog;
use quorate_types::Error;

use crate::member::Member;

/// The term in which this member is in charge of rollouts and alerts, if it is.
pub(super) fn term(member: &Member) -> Option<u64> {
    let is_in_charge = member.node().is_leader()
        && member.has_leader()
        && member.options().cluster_version.get() >= version::POLICIES
        && !member.catalog().is_standby();
    is_in_charge.then(|| member.node().status().term)
}

/// Commits a change of the newest catalog. `change` returns `None`, and this `false`, if nothing is left to change.
pub(super) async fn amend(
    member: &Member,
    mut change: impl FnMut(&Catalog) -> Result<Option<Amendment>, Error>,
) -> Result<bool, Error> {
    let mut turn = member.catalog_turn(None).await;
    loop {
        let catalog = member.catalog();
        let Some(amendment) = change(&catalog)?.filter(|_| !catalog.is_standby()) else {
            return Ok(false);
        };
        let amended = turn.amend(Actor::Server, Vec::new(), amendment).await;
        if amended.map_err(|status| to_error(&status))? {
            return Ok(true);
        }
    }
}
