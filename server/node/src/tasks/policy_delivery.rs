//! Gives the registry the effective policies of this member's catalog, which needs no quorum.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use quorate_policy::{Policy, Scope};
use quorate_registry::{Registry, ServicePolicy};
use quorate_server_catalog::policies;
use quorate_server_catalog::policies::Draft;
use quorate_store::Catalog;
use tokio::sync::watch;

/// An effective policy as JSON, and parsed.
type Content = (Bytes, Arc<Policy>);

struct Delivery {
    registry: Registry,
    delivered: Catalog,
    /// The default policy of each namespace. Services whose documents were deleted share it.
    defaults: HashMap<String, Content>,
}

/// Hands the current policies over before it returns. The future does that with every change, until it is dropped.
pub fn follow(
    mut changes: watch::Receiver<Catalog>,
    registry: Registry,
) -> impl Future<Output = ()> {
    let now = changes.borrow_and_update().clone();
    let first = Delivery {
        registry,
        delivered: Catalog::default(),
        defaults: HashMap::new(),
    };
    let mut delivery = first.advance(now);
    async move {
        while changes.changed().await.is_ok() {
            let now = changes.borrow_and_update().clone();
            // New defaults can change thousands of policies. It fails only when this process ends.
            match tokio::task::spawn_blocking(move || delivery.advance(now)).await {
                Ok(next) => delivery = next,
                Err(_) => return,
            }
        }
    }
}

impl Delivery {
    fn advance(mut self, now: Catalog) -> Self {
        let (draft, mut changes) = (Draft::new(&now), Vec::new());
        let affected = policies::affected_since(&self.delivered, &now).into_iter();
        let (namespaces, services): (Vec<_>, Vec<_>) =
            affected.partition(|scope| matches!(scope, Scope::Namespace(_)));
        for scope in namespaces.into_iter().chain(services) {
            let Some((document, policy)) = self.content(&draft, &scope) else {
                continue;
            };
            let (revision, changed_at_ms) = draft.version(&scope);
            let policy = draft.current(&scope).map(|_| ServicePolicy {
                revision,
                changed_at_ms,
                document,
                policy,
            });
            changes.push((scope, policy));
        }
        self.registry
            .set_policies(policies::newest_revision(&now), changes);
        self.delivered = now;
        self
    }

    /// `None` if the policy is invalid, as on a standby that has a service's document before its defaults.
    fn content(&mut self, draft: &Draft, scope: &Scope) -> Option<Content> {
        let has_own = draft
            .current(scope)
            .is_some_and(|one| !one.deleted || one.split.is_some());
        if !has_own {
            if let Scope::Namespace(namespace) = scope {
                self.defaults.remove(namespace);
            }
            return Some(
                self.defaults
                    .get(scope.namespace())
                    .cloned()
                    .unwrap_or_default(),
            );
        }
        let effective = draft.effective(scope).inspect_err(|problems| {
            tracing::warn!(%scope, problems = ?problems.to_string(), "cannot merge a stored policy; clients keep the previous one");
        });
        let content: Option<Content> = effective
            .ok()?
            .map(|one| (one.to_json().into(), Arc::new(one.policy().clone())));
        let content = content.unwrap_or_default();
        if let Scope::Namespace(namespace) = scope {
            self.defaults.insert(namespace.clone(), content.clone());
        }
        Some(content)
    }
}
