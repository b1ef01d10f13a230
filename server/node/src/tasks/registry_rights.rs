//! Applies each change of the users and roles to the registry's sessions and instances.

use quorate_auth::ServiceRight::{self, Operate, Register};
use quorate_auth::{Actor, AuthError, AuthState};
use quorate_registry::{Registry, STOPPED_AFTER, Users};
use quorate_types::{Error, ServiceKey};

use crate::auth::Auth;

/// Gives the registry the users at once, and applies their changes until the future is dropped.
pub fn enforce(auth: Auth, registry: Registry) -> impl Future<Output = ()> {
    registry.set_users(auth.clone());
    let mut changes = auth.changes();
    async move {
        let mut is_repeat = false;
        loop {
            if auth.is_enabled() {
                let registry = registry.clone();
                drop(tokio::task::spawn_blocking(move || registry.enforce_rights()).await);
            }
            // Once more, for the sessions of a node that has stopped just before the change.
            is_repeat = tokio::select! {
                changed = changes.changed() => match changed {
                    Ok(()) => false,
                    Err(_) => return,
                },
                () = tokio::time::sleep(2 * STOPPED_AFTER), if !is_repeat => true,
            };
        }
    }
}

impl Users for Auth {
    fn bind(&self, user: &str, service: &ServiceKey) -> Result<u32, Error> {
        let state = self.state();
        if allows(&state, user, service, Operate) {
            Ok(0)
        } else if allows(&state, user, service, Register) {
            Ok(state.revision().try_into().unwrap_or(0))
        } else {
            Err(AuthError::PermissionDenied.into())
        }
    }

    fn has_lapsed(&self, user: &str, service: &ServiceKey, bound_at: u32) -> bool {
        let (state, bound_at) = (self.state(), u64::from(bound_at));
        let is_same_user = state
            .user(user)
            .is_some_and(|user| user.created() <= bound_at);
        state.is_enabled()
            && state.revision() > bound_at
            && !(is_same_user && allows(&state, user, service, Register))
    }
}

/// Whether a user has a right on a service, regardless of password changes. While authentication is off, everything is
/// allowed.
fn allows(state: &AuthState, name: &str, service: &ServiceKey, right: ServiceRight) -> bool {
    let rights = state.rights(Actor::User {
        name,
        generation: 0,
        serial: &[],
    });
    rights.is_ok_and(|rights| rights.allows(service.namespace(), service.name(), right))
}
