//! Between the two planes: the registry goes by what is agreed on, and whoever leads agrees on the next slot table.

use std::time::Duration;

use quorate_auth::Actor;
use quorate_registry::{Planner, Registry};
use quorate_server_catalog::catalog;
use quorate_server_catalog::links;
use quorate_store::Catalog;

use crate::member::Member;

/// Between two steps.
const EVERY: Duration = Duration::from_millis(250);

/// Gives the registry what is agreed on.
/// `before` is the catalog of the previous call.
pub fn hand_over(before: Option<&Catalog>, catalog: &Catalog, registry: &Registry) {
    if let Some(table) = catalog::slot_table(catalog) {
        registry.adopt(table);
    }
    registry.set_overrides(catalog::overrides(catalog));
    registry.change_updates(&catalog::updates::changes(before, catalog));
    registry.set_region(links::region(catalog));
}

/// Does that with every change, and removes the updates of departed instances, until this future is dropped.
/// The registry already has the catalog `known`.
pub async fn follow(member: Member, known: Catalog) {
    let expiring = Box::pin(super::update_expiry::run(member.clone()));
    tokio::join!(expiring, follow_changes(member, known));
}

async fn follow_changes(member: Member, mut known: Catalog) {
    let mut changes = member.store().catalog();
    changes.mark_changed();
    while changes.changed().await.is_ok() {
        let (catalog, registry) = (member.catalog(), member.registry().clone());
        let before = std::mem::replace(&mut known, catalog.clone());
        if !catalog::slots_or_overrides_changed(&before, &catalog) {
            continue;
        }
        // It may look at a million instances. It fails only when this process ends.
        drop(
            tokio::task::spawn_blocking(move || hand_over(Some(&before), &catalog, &registry))
                .await,
        );
    }
}

/// Brings the slots to where they belong whenever this member leads, until this future is dropped.
pub async fn plan(member: Member, mut planner: Planner) {
    loop {
        tokio::time::sleep(EVERY).await;
        if !member.node().is_leader() {
            continue;
        }
        let (catalog, members) = (member.catalog(), member.registry().members());
        // Whoever is missing would be taken for removed.
        let agreed = member.node().status().members;
        if !agreed
            .iter()
            .map(|one| one.id)
            .eq(members.iter().map(|one| one.id))
        {
            continue;
        }
        let Some(next) = planner.next(catalog::slot_table(&catalog).as_ref(), &members) else {
            continue;
        };
        // The plan holds only for the table that it was made from.
        let change = |now: &Catalog| {
            let is_current = catalog::slot_table(now) == catalog::slot_table(&catalog);
            Ok(is_current.then(|| catalog::set_slot_table(now, &next)))
        };
        match member.amend_in_turn(Actor::Server, change).await {
            Ok(true) if members.len() > 1 => tracing::info!(
                epoch = next.epoch,
                slots_to_move = next.unsettled,
                "slot table updated"
            ),
            Ok(_) => {}
            Err(status) => {
                tracing::debug!(%status, "cannot commit the next slot table; will retry")
            }
        }
    }
}
