//! Configuration documents in the catalog.
//!
//! - `store`: their records, limits and history; `check`: what a version must pass;
//! - `publish`: new versions; `draft`: their base; `restore`: those of a deleted document;
//! - `change`: all other actions; `release`: the steps of a release;
//! - `push`: what a directory's publication replaces and deletes; `group`: its releases, which move together;
//! - `foreign`: unchecked contents from Nacos; `gray`: its betas and tags; `namespaces`: its descriptions of those;
//! - `lineage`: the versions that a listener gets; `resolve`: their merged content; `review`: diffs and warnings;
//! - `search`: a text in their contents.

mod change;
mod check;
mod draft;
mod foreign;
mod gray;
mod group;
mod lineage;
pub mod namespaces;
mod publish;
mod push;
mod release;
mod resolve;
mod restore;
mod review;
mod search;
mod store;
#[cfg(test)]
mod tests;

use std::collections::HashMap;

use quorate_auth::ServiceRight;
use quorate_proto::v1::{ConfigListenerState, ConfigRules, Signature};
use quorate_server_base::secret_keys::SecretKeys;
use quorate_types::{Error, ErrorCode, ServiceKey};

use crate::invalid;

pub use self::change::change;
pub use self::group::{Transition, advance, group_of, released_with};
pub use self::lineage::{Choice, Lineage, bucket};
pub use self::publish::{MAX_DOCUMENTS, publish};
pub use self::push::inherited_plan;
pub use self::release::unsettled;
pub use self::resolve::{Resolved, resolve, secrets_key};
pub use self::review::{diff, drift};
pub use self::search::search;
pub use self::store::{all, changed, document, existing, version, versions};

/// The author of a change, and the inputs that the change needs from outside the catalog.
pub struct Request<'a> {
    pub signature: &'a Signature,
    /// Fails unless the user has a right on a document. The caller checks the right to change the request's own.
    pub require: &'a dyn Fn(&ServiceKey, ServiceRight) -> Result<(), Error>,
    pub is_root: bool,
    /// The newest rules that every member knows.
    pub rules: ConfigRules,
    pub keys: &'a SecretKeys,
    /// The listeners of each document for which the change can begin a step of a release.
    pub listeners: &'a HashMap<ServiceKey, Vec<ConfigListenerState>>,
    /// Skips the checks of the documents that inherit the changed ones.
    pub force: bool,
}

impl Request<'_> {
    fn forced(&self) -> Self {
        Self {
            force: true,
            ..*self
        }
    }

    fn listeners_of(&self, key: &ServiceKey) -> &[ConfigListenerState] {
        self.listeners.get(key).map_or(&[], Vec::as_slice)
    }
}

fn rejected(why: String) -> Error {
    Error::new(ErrorCode::FailedPrecondition, why)
}
