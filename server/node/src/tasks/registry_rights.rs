//! Applies each change of the users and roles to the registry's sessions.

use quorate_registry::Registry;

use crate::auth::Auth;

pub async fn enforce(auth: Auth, registry: Registry) {
    let mut changes = auth.changes();
    loop {
        if auth.is_enabled() {
            let registry = registry.clone();
            drop(tokio::task::spawn_blocking(move || registry.enforce_rights()).await);
        }
        if changes.changed().await.is_err() {
            return;
        }
    }
}
