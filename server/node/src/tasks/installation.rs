//! Keeps the installation's record current: after an upgrade, a restore, a forced new cluster and a promotion.
//!
//! Every step can be repeated, so a crash only delays it.

use std::time::Duration;

use quorate_auth::{Actor, AuthState, Change, EDGE_ROLE};
use quorate_proto::log::{RoleServices, UserPassword, UserRole};
use quorate_server_base::authority::{now, records};
use quorate_server_base::service_error::ServiceError;
use quorate_server_catalog::{Catalog, handover, installation};
use quorate_server_data_dir::random_id;

use crate::member::Member;

const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// Runs until this future is dropped.
pub async fn keep(member: Member) {
    let mut changes = member.store().catalog();
    loop {
        if !is_due(&member.catalog()) {
            if changes.changed().await.is_err() {
                return;
            }
            continue;
        }
        if member.node().is_leader()
            && let Err(error) = Box::pin(update(&member)).await
        {
            tracing::debug!(%error, "cannot update the installation's record; will retry");
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}

fn is_due(catalog: &Catalog) -> bool {
    installation::is_outdated(catalog) || records::upgrade_tokens(catalog).is_some()
}

/// Makes the changes that are due, on any member.
pub async fn update(member: &Member) -> Result<(), ServiceError> {
    if !is_due(&member.catalog()) {
        return Ok(());
    }
    let mut turn = member.catalog_turn(None).await;
    loop {
        let catalog = member.catalog();
        if !is_due(&catalog) {
            return Ok(());
        }
        let amendment = match next_auth_change(&catalog) {
            None => records::upgrade_tokens(&catalog).unwrap_or_else(|| {
                let (cluster_id, now_ms) = (member.options().cluster_id, now().as_millis() as u64);
                installation::begin_epoch(&catalog, cluster_id, random_id().0, now_ms)
            }),
            Some(change) => match locked_out_tokens(&catalog).first() {
                Some(id) => records::remove_token(&catalog, id, now())?.0,
                None => {
                    let changed = member.change_auth(Actor::Server, change.clone()).await;
                    // Another member may have made the same change.
                    if next_auth_change(&member.catalog()) == Some(change) {
                        return changed;
                    }
                    continue;
                }
            },
        };
        turn.amend(Actor::Server, Vec::new(), amendment).await?;
    }
}

/// The next step towards the user and the rights that the edge nodes of a promoted standby's source need.
fn next_auth_change(catalog: &Catalog) -> Option<Change> {
    let handover = handover::pending(catalog)?;
    if catalog.is_standby() || handover.edge_tokens.is_empty() {
        return None;
    }
    next_edge_user_change(catalog.auth()).or_else(|| {
        let granted = catalog.auth().role(EDGE_ROLE)?.services();
        let mut rights = handover.edge_rights.into_iter();
        let missing = rights.find(|right| granted.iter().all(|own| own.scope != right.scope))?;
        Some(Change::GrantServices(RoleServices {
            role: EDGE_ROLE.to_owned(),
            permission: Some(missing),
        }))
    })
}

/// The tokens to revoke before the user of edge nodes is created: deleting it has locked their edge nodes out.
pub fn locked_out_tokens(catalog: &Catalog) -> Vec<String> {
    if catalog.auth().user(EDGE_ROLE).is_some() {
        return Vec::new();
    }
    let tokens = records::tokens(catalog, now()).into_iter();
    tokens
        .filter(records::is_for_edges)
        .map(|token| token.id)
        .collect()
}

/// The next step towards a user of edge nodes that has their role.
pub fn next_edge_user_change(state: &AuthState) -> Option<Change> {
    let name = EDGE_ROLE.to_owned();
    match state.user(EDGE_ROLE) {
        _ if state.role(EDGE_ROLE).is_none() => Some(Change::AddRole(name)),
        None => Some(Change::AddUser(UserPassword {
            user: name,
            ..UserPassword::default()
        })),
        Some(user) if user.has_role(EDGE_ROLE) => None,
        Some(_) => Some(Change::GrantRole(UserRole {
            user: name.clone(),
            role: name,
        })),
    }
}
