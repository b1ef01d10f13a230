//! Traffic policies in the catalog. A function reads one version of the catalog, or returns the amendment that makes
//! the next. `change` reads the wall clock, for the time of a revision.
//!
//! - `file`: the documents of a file; `store`: names, limits and history; `draft`: the policies after some changes;
//! - `change`: what operators, rollouts and mirrors change; `rollback`: the edit that restores a revision;
//! - `standby`: the records that only a standby has.

mod change;
mod draft;
pub mod file;
mod rollback;
mod standby;
mod store;
#[cfg(test)]
mod tests;

use quorate_policy::{Effective, Scope};
use quorate_proto::v1;
use quorate_store::Catalog;
use quorate_types::{Error, ServiceKey};

pub use self::change::{Edit, field_changes, plan, set_split};
pub use self::draft::Draft;
pub use self::rollback::rollback;
pub use self::standby::own_deletions;
pub use self::store::{affected_since, current, history, list, newest_revision, revision, scopes};

/// The service name that stands for a namespace's defaults.
pub const DEFAULTS: &str = "*";

/// The scope that a key on the wire names.
pub fn scope_of(key: Option<&v1::ServiceKey>) -> Result<Scope, Error> {
    match key {
        Some(key) if key.name == DEFAULTS => Scope::parse(DEFAULTS, &key.namespace),
        key => quorate_proto::convert::service_key(key).map(Scope::Service),
    }
}

/// A scope on the wire.
pub fn key_of(scope: &Scope) -> v1::ServiceKey {
    match scope {
        Scope::Service(key) => key.into(),
        Scope::Namespace(namespace) => v1::ServiceKey {
            namespace: namespace.clone(),
            name: DEFAULTS.to_owned(),
        },
    }
}

/// The split that a rollout holds on a service.
pub fn split(catalog: &Catalog, service: &ServiceKey) -> Option<v1::RolloutSplit> {
    current(catalog, &Scope::Service(service.clone()))?.split
}

/// A service's document with its namespace's defaults, and without a rollout's split.
pub fn merged(catalog: &Catalog, service: &ServiceKey) -> Option<Effective> {
    let scope = Scope::Service(service.clone());
    Draft::new(catalog).merged(&scope).ok()?
}

/// A namespace's defaults on their own.
pub fn defaults(catalog: &Catalog, namespace: &str) -> Option<Effective> {
    let scope = Scope::Namespace(namespace.to_owned());
    Draft::new(catalog).merged(&scope).ok()?
}
