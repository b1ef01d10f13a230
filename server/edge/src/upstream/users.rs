//! The rights of an edge node: those of its own user, and of the users that it has proven to have as clients.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::RwLock;
use quorate_auth::{AuthError, EDGE_ROLE, ROOT, Rights, ServiceRight};
use quorate_proto::v1::RegistryEdgeUsers;
use quorate_registry::EdgeRights;
use quorate_server_node::auth::{AttachedEdge, Auth, Identity};
use quorate_types::ServiceKey;

use crate::node::link::MAX_TICKETS_PER_USER;

pub(super) struct Users {
    auth: Auth,
    own: Identity,
    /// The proven identities by user name, oldest first: one certificate or session may end before another. Only valid
    /// ones are added, and [`check`](Self::check) removes the others.
    proven: RwLock<HashMap<String, Vec<Identity>>>,
    pub(super) attached: AttachedEdge,
}

impl Users {
    pub(super) fn new(auth: Auth, own: Identity, secret: &[u8]) -> Self {
        Self {
            attached: AttachedEdge::new(auth.clone(), secret),
            auth,
            own,
            proven: RwLock::default(),
        }
    }

    pub(super) fn own_name(&self) -> &str {
        self.own.name().unwrap_or_default()
    }

    pub(super) fn add(&self, identity: Identity) {
        let Some(name) = identity.name().filter(|_| self.is_valid(&identity)) else {
            return;
        };
        let mut proven = self.proven.write();
        let known = proven.entry(name.to_owned()).or_default();
        known.retain(|old| !outlasts(&identity, old));
        if known.len() >= MAX_TICKETS_PER_USER {
            known.remove(0);
        }
        known.push(identity);
    }

    /// Drops invalid identities, and returns whether a user lost its last one. Fails if the edge node's own user may no
    /// longer act as an edge node. Call it after each change of rights.
    pub(super) fn check(&self) -> Result<bool, AuthError> {
        let mut proven = self.proven.write();
        let before = proven.len();
        proven.retain(|_, known| {
            known.retain(|identity| self.is_valid(identity));
            !known.is_empty()
        });
        may_be_edge(&self.auth, &self.own).map(|()| proven.len() < before)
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
        // All of a user's valid identities have the same rights.
        let any_has_right = |known: &Vec<Identity>| {
            known
                .iter()
                .find(|one| self.is_valid(one))
                .is_some_and(has_right)
        };
        let proven = self.proven.read();
        !self.is_enforced()
            || (user.is_none_or(|name| self.own.name() == Some(name)) && has_right(&self.own))
            || match user {
                Some(name) => proven.get(name).is_some_and(any_has_right),
                None => proven.values().any(any_has_right),
            }
    }
}

pub(super) fn may_be_edge(auth: &Auth, own: &Identity) -> Result<(), AuthError> {
    auth.recheck(own, |_| true)?;
    let state = auth.state();
    let user = own.name().and_then(|name| state.user(name));
    if !state.is_enabled()
        || user.is_some_and(|user| user.has_role(EDGE_ROLE) || user.has_role(ROOT))
    {
        return Ok(());
    }
    Err(AuthError::PermissionDenied)
}

/// Whether a valid identity makes another of the same user redundant.
fn outlasts(new: &Identity, old: &Identity) -> bool {
    match (new, old) {
        (Identity::Certificate(new), Identity::Certificate(old)) => Arc::ptr_eq(new, old),
        (
            Identity::Session {
                expires_at_ms: new, ..
            },
            Identity::Session {
                expires_at_ms: old, ..
            },
        ) => new >= old,
        (Identity::Token { .. }, Identity::Token { .. }) => true,
        _ => false,
    }
}

impl EdgeRights for Users {
    fn is_enforced(&self) -> bool {
        self.auth.is_enabled()
    }

    fn revision(&self) -> u32 {
        self.auth.state().revision().try_into().unwrap_or(0)
    }

    fn users(&self) -> RegistryEdgeUsers {
        let own = self.own.name().map(str::to_owned);
        RegistryEdgeUsers {
            names: self.proven.read().keys().cloned().chain(own).collect(),
        }
    }

    fn may_register(&self, user: Option<&str>, service: &ServiceKey) -> bool {
        self.allow(user, service, ServiceRight::Register)
    }

    fn may_discover(&self, service: &ServiceKey) -> bool {
        self.allow(None, service, ServiceRight::Discover)
    }
}
