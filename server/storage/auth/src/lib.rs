//! Users, roles and their rights, as a pure and deterministic model.
//!
//! An [`AuthState`] is immutable. [`AuthState::apply`] returns the next one, with the catalog documents that differ, and
//! [`AuthState::load`] reads those documents again. [`AuthState::rights`] says what a sender may do. Semantics and error
//! texts are etcd's; rights on services are our own.
//!
//! Hashing, tokens and clocks are the server's job.

mod change;
mod edge;
mod error;
mod etcd;
mod external;
mod key_set;
mod rights;
pub mod serial;
mod services;
mod staging;
mod state;
#[cfg(test)]
mod tests;
mod validate;

pub use self::edge::{EDGE_ROLE, without_secrets};
pub use change::{
    DocumentChanges, MAX_BYTES, MAX_PERMISSIONS_PER_ROLE, MAX_ROLES, MAX_ROLES_PER_USER, MAX_USERS,
};
pub use error::AuthError;
pub use etcd::EtcdAuth;
pub use external::{
    External, GROUP_PREFIX, MAX_GROUPS_PER_PERSON, MAX_PEOPLE, PERSON_PREFIX, Person,
};
pub use key_set::{Access, key_ranges};
pub use quorate_proto::log::auth_change::Change;
pub use rights::{Actor, Rights};
pub use services::{ServiceRight, all_services, is_in_scope, service_role, service_user};
pub use staging::with_new_credentials;
pub use state::{AuthState, DIRECTORY, Role, User};
pub use validate::{MAX_KEY_BYTES, MAX_NAME_BYTES, describe, validate};

/// The user that must exist while authentication is enabled, and the role that may do everything.
pub const ROOT: &str = "root";
