//! The rights of an edge node: those of its own user, and of the users that it has proven to have as clients.

use std::collections::HashMap;

use parking_lot::RwLock;
use quorate_auth::{AuthError, EDGE_ROLE, ROOT, Rights, ServiceRight};
use quorate_registry::EdgeRights;
use quorate_server_node::auth::{Auth, Identity};
use quorate_types::ServiceKey;

pub(super) struct Users {
    auth: Auth,
    own: Identity,
    /// By name. Only existing users are added, and [`check`](Self::check) removes the others.
    proven: RwLock<HashMap<String, Identity>>,
}

impl Users {
    pub(super) fn new(auth: Auth, own: Identity) -> Self {
        let users = Self {
            auth,
            own,
            proven: RwLock::default(),
        };
        users.add(users.own.clone());
        users
    }

    pub(super) fn own_name(&self) -> &str {
        self.own
            .name()
            .filter(|_| self.is_enforced())
            .unwrap_or_default()
    }

    pub(super) fn add(&self, identity: Identity) {
        let Some(name) = identity.name().map(str::to_owned) else {
            return;
        };
        let mut proven = self.proven.write();
        // Of a person's sessions, the one that ends last.
        if let (
            Some(Identity::Session {
                expires_at_ms: known,
                ..
            }),
            Identity::Session { expires_at_ms, .. },
        ) = (proven.get(&name), &identity)
            && known > expires_at_ms
            && self.is_valid(&proven[&name])
        {
            return;
        }
        proven.insert(name, identity);
    }

    /// Fails unless the edge node may still be one. Call it after each change of rights.
    pub(super) fn check(&self) -> Result<(), AuthError> {
        self.proven
            .write()
            .retain(|_, identity| self.is_valid(identity));
        self.auth.recheck(&self.own, |_| true)?;
        let state = self.auth.state();
        let user = self.own.name().and_then(|name| state.user(name));
        if !state.is_enabled()
            || user.is_some_and(|user| user.has_role(EDGE_ROLE) || user.has_role(ROOT))
        {
            return Ok(());
        }
        Err(AuthError::PermissionDenied)
    }

    fn is_valid(&self, identity: &Identity) -> bool {
        self.auth.recheck(identity, |_| true).is_ok()
    }

    /// Whether this user has a right, or without a name any user.
    fn allow(&self, user: Option<&str>, service: &ServiceKey, right: ServiceRight) -> bool {
        self.holds(user, |rights| {
            rights.allows(service.namespace(), service.name(), right)
        })
    }

    /// Whether this user's rights pass a check, or without a name any user's.
    pub(super) fn holds(&self, user: Option<&str>, check: impl Fn(&Rights<'_>) -> bool) -> bool {
        let has_right = |identity: &Identity| self.auth.recheck(identity, &check).is_ok();
        let proven = self.proven.read();
        !self.is_enforced()
            || match user {
                Some(name) => proven.get(name).is_some_and(has_right),
                None => proven.values().any(has_right),
            }
    }
}

impl EdgeRights for Users {
    fn is_enforced(&self) -> bool {
        self.auth.is_enabled()
    }

    fn may_register(&self, user: Option<&str>, service: &ServiceKey) -> bool {
        self.allow(user, service, ServiceRight::Register)
    }

    fn may_discover(&self, service: &ServiceKey) -> bool {
        self.allow(None, service, ServiceRight::Discover)
    }
}
