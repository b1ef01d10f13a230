//! The users and roles at one auth revision, and the catalog documents that store them.

use std::fmt;
use std::sync::Arc;

use prost::Message;
use quorate_proto::authpb::Permission;
use quorate_proto::log::{AuthRole, AuthSettings, AuthUser};
use quorate_proto::v1::ServicePermission;
use rpds::RedBlackTreeMapSync;

use crate::ROOT;
use crate::key_set::{Access, KeySet};

/// The catalog directory of all documents below.
pub const DIRECTORY: &str = "auth/";
pub(crate) const SETTINGS: &str = "auth/settings";
pub(crate) const USERS: &str = "auth/user/";
pub(crate) const ROLES: &str = "auth/role/";

/// The revision before any change, as in etcd.
pub(crate) const FIRST_REVISION: u64 = 1;

/// The users and roles, and whether they are enforced. Cheap to clone: versions share their structure.
#[derive(Clone, PartialEq)]
pub struct AuthState {
    pub(crate) revision: u64,
    pub(crate) token_key: Option<Arc<[u8]>>,
    pub(crate) users: RedBlackTreeMapSync<String, User>,
    pub(crate) roles: RedBlackTreeMapSync<String, Role>,
    /// The size of the documents of users and roles, with their names.
    pub(crate) bytes: usize,
}

impl Default for AuthState {
    fn default() -> Self {
        Self {
            revision: FIRST_REVISION,
            token_key: None,
            users: RedBlackTreeMapSync::default(),
            roles: RedBlackTreeMapSync::default(),
            bytes: 0,
        }
    }
}

/// Leaves out the key and the password hashes.
impl fmt::Debug for AuthState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AuthState")
            .field("revision", &self.revision)
            .field("enabled", &self.is_enabled())
            .finish_non_exhaustive()
    }
}

impl AuthState {
    /// Reads the documents under [`DIRECTORY`].
    ///
    /// # Errors
    /// The name of a document that cannot be read. Skipping it could disable authentication.
    pub fn load<'a>(documents: impl Iterator<Item = (&'a str, &'a [u8])>) -> Result<Self, &'a str> {
        let mut state = Self::default();
        let mut has_settings = false;
        for (document, content) in documents {
            if let Some(name) = document.strip_prefix(USERS) {
                let user = AuthUser::decode(content).map_err(|_| document)?;
                state.bytes += name.len() + user.encoded_len();
                state.users.insert_mut(name.to_owned(), User::new(user));
            } else if let Some(name) = document.strip_prefix(ROLES) {
                let role = AuthRole::decode(content).map_err(|_| document)?;
                state.bytes += name.len() + role.encoded_len();
                state.roles.insert_mut(name.to_owned(), Role::new(role));
            } else if document == SETTINGS {
                let settings = AuthSettings::decode(content).map_err(|_| document)?;
                let key = Some(settings.token_key).filter(|key| !key.is_empty());
                (state.revision, state.token_key) = (settings.revision, key.map(Arc::from));
                has_settings = true;
            } else {
                return Err(document);
            }
        }
        if !has_settings && state.bytes > 0 {
            return Err(SETTINGS);
        }
        state.update_group_roles();
        Ok(state)
    }

    /// Whether requests need a user.
    #[must_use]
    pub fn is_enabled(&self) -> bool {
        self.token_key.is_some()
    }

    /// Whether a user or a role was ever added.
    #[must_use]
    pub fn is_configured(&self) -> bool {
        self.revision != FIRST_REVISION
    }

    /// etcd's auth revision. Every change raises it, except enabling.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// The key that signs tokens, while authentication is enabled.
    #[must_use]
    pub fn token_key(&self) -> Option<&[u8]> {
        self.token_key.as_deref()
    }

    /// A user by name.
    #[must_use]
    pub fn user(&self, name: &str) -> Option<&User> {
        self.users.get(name)
    }

    /// A role by name. Users can have the role `root` although it was never added.
    #[must_use]
    pub fn role(&self, name: &str) -> Option<&Role> {
        self.roles.get(name)
    }

    /// The users' names, in ascending order.
    pub fn user_names(&self) -> impl Iterator<Item = &str> {
        self.users.keys().map(String::as_str)
    }

    /// The roles' names, in ascending order.
    pub fn role_names(&self) -> impl Iterator<Item = &str> {
        self.roles.keys().map(String::as_str)
    }
}

/// A user.
#[derive(Clone, PartialEq)]
pub struct User {
    pub(crate) stored: AuthUser,
    /// A single sign-on user's own roles, and those of its groups.
    pub(crate) all_roles: Option<Vec<String>>,
}

impl User {
    pub(crate) fn new(stored: AuthUser) -> Self {
        Self {
            stored,
            all_roles: None,
        }
    }

    /// The user's roles in ascending order, including those of its groups.
    #[must_use]
    pub fn roles(&self) -> &[String] {
        self.all_roles.as_ref().unwrap_or(&self.stored.roles)
    }

    /// Whether the user has this role.
    #[must_use]
    pub fn has_role(&self, role: &str) -> bool {
        let roles = self.roles();
        roles.binary_search_by(|own| own.as_str().cmp(role)).is_ok()
    }

    pub(crate) fn is_root(&self) -> bool {
        self.has_role(ROOT)
    }

    /// The auth revision at which the user was added.
    #[must_use]
    pub fn created(&self) -> u64 {
        self.stored.created
    }

    /// The auth revision at which the user was added or its password was last changed.
    #[must_use]
    pub fn generation(&self) -> u64 {
        self.stored.generation
    }

    /// Whether the user can log in with a password.
    #[must_use]
    pub fn has_password(&self) -> bool {
        !self.stored.password_hash.is_empty() && self.external().is_none()
    }

    /// The bcrypt hash, or an [`External`](crate::External) credential; empty if the user has neither.
    #[must_use]
    pub fn password_hash(&self) -> &str {
        &self.stored.password_hash
    }
}

/// A role.
#[derive(Clone, Debug, PartialEq)]
pub struct Role {
    pub(crate) stored: AuthRole,
    readable: KeySet,
    writable: KeySet,
}

impl Role {
    pub(crate) fn new(stored: AuthRole) -> Self {
        Self {
            readable: KeySet::new(&stored.keys, Access::Read),
            writable: KeySet::new(&stored.keys, Access::Write),
            stored,
        }
    }

    /// The permissions on keys, ordered by key.
    #[must_use]
    pub fn keys(&self) -> &[Permission] {
        &self.stored.keys
    }

    /// The permissions on services, ordered by namespace and name.
    #[must_use]
    pub fn services(&self) -> &[ServicePermission] {
        &self.stored.services
    }

    pub(crate) fn key_set(&self, access: Access) -> &KeySet {
        match access {
            Access::Read => &self.readable,
            Access::Write => &self.writable,
        }
    }
}
