//! Gives the registry the effective policies of this member's catalog, which needs no quorum.

use quorate_registry::{Registry, ServicePolicy};
use quorate_store::Catalog;

use crate::member::Member;
use crate::member::policies::{self, Draft};

/// Hands the current policies over before it returns. The future does that with every change, until it is dropped.
pub(crate) fn follow(member: &Member, registry: Registry) -> impl Future<Output = ()> + use<> {
    let mut changes = member.store().catalog();
    let mut before = changes.borrow_and_update().clone();
    hand_over(&Catalog::default(), &before, &registry);
    async move {
        while changes.changed().await.is_ok() {
            let now = changes.borrow_and_update().clone();
            let (before, registry) = (
                std::mem::replace(&mut before, now.clone()),
                registry.clone(),
            );
            // New defaults can change thousands of policies. It fails only when this process ends.
            drop(tokio::task::spawn_blocking(move || hand_over(&before, &now, &registry)).await);
        }
    }
}

fn hand_over(before: &Catalog, now: &Catalog, registry: &Registry) {
    let (draft, mut changes) = (Draft::new(now), Vec::new());
    for scope in policies::affected_since(before, now) {
        let effective = match draft.effective(&scope) {
            Ok(effective) => effective,
            // As on a standby that has a service's document before its defaults.
            Err(problems) => {
                tracing::warn!(%scope, problems = ?problems.to_string(), "cannot merge a stored policy; clients keep the previous one");
                continue;
            }
        };
        let (revision, changed_at_ms) = draft.version(&scope);
        let policy = draft.current(&scope).map(|_| ServicePolicy {
            revision,
            changed_at_ms,
            document: effective
                .as_ref()
                .map(|one| one.to_json())
                .unwrap_or_default()
                .into(),
            policy: effective
                .map(|one| one.policy().clone())
                .unwrap_or_default(),
        });
        changes.push((scope, policy));
    }
    registry.set_policies(policies::newest_revision(now), changes);
}
