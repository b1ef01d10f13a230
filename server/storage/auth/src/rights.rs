//! Permission checks for the sender of a request. The same checks run when a request is admitted and when it is
//! applied.

use std::borrow::Borrow;
use std::collections::BTreeSet;
use std::ops::Bound::{Included, Unbounded};

use quorate_proto::etcdserverpb::request_op::Request;
use quorate_proto::etcdserverpb::{DeleteRangeRequest, PutRequest, TxnRequest};
use quorate_proto::v1::ServiceScope;

use crate::key_set::{Access, End, key_ranges};
use crate::services::Scope;
use crate::{AuthError, AuthState, Role, ServiceRight, User};

/// The sender of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Actor<'a> {
    /// A client without credentials.
    Anonymous,
    /// The server itself, which may do everything.
    Server,
    /// An authenticated user.
    User {
        /// Never empty.
        name: &'a str,
        /// [`User::generation`] at the login; 0 for a certificate, which no password change affects.
        generation: u64,
        /// The serial number of the user's certificate; empty after a login.
        serial: &'a [u8],
    },
}

/// The rights of one sender in one state.
#[derive(Clone, Copy)]
pub struct Rights<'a> {
    state: &'a AuthState,
    /// `None`: everything is allowed.
    limited_to: Option<&'a User>,
}

impl AuthState {
    /// The rights of a sender. While authentication is disabled, everybody has all.
    ///
    /// # Errors
    /// The sender is anonymous, or its user was deleted or has a new password.
    pub fn rights(&self, actor: Actor<'_>) -> Result<Rights<'_>, AuthError> {
        let limited_to = match actor {
            _ if !self.is_enabled() => None,
            Actor::Server => None,
            Actor::Anonymous => return Err(AuthError::UserEmpty),
            Actor::User {
                name, generation, ..
            } => match (self.user(name), generation) {
                (None, 0) => return Err(AuthError::PermissionDenied),
                (Some(user), _) if generation == 0 || generation == user.generation() => {
                    (!user.is_root()).then_some(user)
                }
                _ => return Err(AuthError::InvalidToken),
            },
        };
        Ok(Rights {
            state: self,
            limited_to,
        })
    }
}

impl<'a> Rights<'a> {
    /// Whether everything is allowed.
    #[must_use]
    pub fn is_root(&self) -> bool {
        self.limited_to.is_none()
    }

    /// Whether the sender has this role, or is root.
    #[must_use]
    pub fn has_role(&self, role: &str) -> bool {
        self.limited_to.is_none_or(|user| user.has_role(role))
    }

    /// Whether the sender has this right on one service. An empty namespace is the default one.
    #[must_use]
    pub fn allows(&self, namespace: &str, name: &str, right: ServiceRight) -> bool {
        self.includes(Scope::new(namespace, name, false), right)
    }

    /// Whether the sender has this right on every service of a scope, by one permission.
    #[must_use]
    pub fn covers(&self, scope: &ServiceScope, right: ServiceRight) -> bool {
        self.includes(scope.into(), right)
    }

    /// Whether the sender has this right on any service of a namespace.
    #[must_use]
    pub fn allows_some(&self, namespace: &str, right: ServiceRight) -> bool {
        let granted = self.roles().flat_map(Role::services);
        let mut scopes = granted.filter(|own| right.is_in(own)).filter_map(Scope::of);
        self.is_root() || scopes.any(|scope| scope.includes(Scope { namespace, ..scope }))
    }

    fn includes(&self, wanted: Scope<'_>, right: ServiceRight) -> bool {
        let granted = self.roles().flat_map(Role::services);
        let mut scopes = granted.filter(|own| right.is_in(own)).filter_map(Scope::of);
        self.is_root() || scopes.any(|scope| scope.includes(wanted))
    }

    /// Whether every key of a range is allowed, by all roles together. The range is spelled as in etcd's requests.
    #[must_use]
    pub fn may_access(&self, access: Access, key: &[u8], range_end: &[u8]) -> bool {
        let wanted = match range_end {
            [0] => End::Open,
            end => End::Before(end),
        };
        let mut from = key;
        loop {
            match self.reach(access, from) {
                None => return false,
                Some(End::Before(next)) if End::Before(next) < wanted => from = next,
                Some(_) => return true,
            }
        }
    }

    /// The allowed keys of all roles together, as ranges in ascending order that neither overlap nor touch. They are
    /// spelled as in etcd's requests, and each has an end.
    #[must_use]
    pub fn key_ranges(&self, access: Access) -> Vec<(Vec<u8>, Vec<u8>)> {
        if self.is_root() {
            return vec![(vec![0], vec![0])];
        }
        let permissions = Vec::from_iter(self.roles().flat_map(Role::keys).cloned());
        key_ranges(&permissions, access)
    }

    /// Whether all of these keys are allowed. It skips the keys within one permission, so a large lease costs little.
    #[must_use]
    pub fn may_access_all<K: Borrow<[u8]> + Ord>(
        &self,
        access: Access,
        keys: &BTreeSet<K>,
    ) -> bool {
        let mut next = keys.first();
        while let Some(key) = next {
            next = match self.reach(access, key.borrow()) {
                None => return false,
                Some(End::Open) => None,
                Some(End::Before(end)) => keys.range::<[u8], _>((Included(end), Unbounded)).next(),
            };
        }
        true
    }

    /// Whether a put is allowed. `may_use` says whether the sender may write every key of a lease.
    #[must_use]
    pub fn may_put(&self, put: &PutRequest, may_use: &impl Fn(i64) -> bool) -> bool {
        self.may_write(&put.key, &[], put.prev_kv) && (put.lease == 0 || may_use(put.lease))
    }

    /// Whether a delete is allowed.
    #[must_use]
    pub fn may_delete(&self, delete: &DeleteRangeRequest) -> bool {
        self.may_write(&delete.key, &delete.range_end, delete.prev_kv)
    }

    /// Whether every comparison and operation is allowed, in both branches and at every depth.
    #[must_use]
    pub fn may_txn(&self, txn: &TxnRequest, may_use: &impl Fn(i64) -> bool) -> bool {
        let may_read = |key: &[u8], end: &[u8]| self.may_access(Access::Read, key, end);
        let mut compares = txn.compare.iter();
        let mut operations = txn.success.iter().chain(&txn.failure);
        compares.all(|compare| may_read(&compare.key, &compare.range_end))
            && operations.all(|operation| match &operation.request {
                Some(Request::RequestRange(range)) => may_read(&range.key, &range.range_end),
                Some(Request::RequestPut(put)) => self.may_put(put, may_use),
                Some(Request::RequestDeleteRange(delete)) => self.may_delete(delete),
                Some(Request::RequestTxn(nested)) => self.may_txn(nested, may_use),
                // Rejected as invalid.
                None => true,
            })
    }

    fn may_write(&self, key: &[u8], range_end: &[u8], prev_kv: bool) -> bool {
        self.may_access(Access::Write, key, range_end)
            && (!prev_kv || self.may_access(Access::Read, key, range_end))
    }

    /// How far the allowed keys go on from this one, by a single role; `None` if this one is not allowed.
    fn reach(&self, access: Access, key: &[u8]) -> Option<End<&'a [u8]>> {
        if self.is_root() {
            return Some(End::Open);
        }
        let ends = self.roles().map(|role| role.key_set(access).reach(key));
        ends.flatten().max()
    }

    fn roles(&self) -> impl Iterator<Item = &'a Role> + use<'a> {
        let state = self.state;
        let names = self.limited_to.into_iter().flat_map(User::roles);
        names.filter_map(move |name| state.role(name))
    }
}
