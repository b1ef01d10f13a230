//! Configuration documents in the catalog.
//!
//! - `store`: their records, limits and history; `check`: what a version must pass;
//! - `publish`: new versions; `change`: all other actions; `release`: the steps of a release;
//! - `lineage`: the versions that a listener gets; `resolve`: their merged content.

mod change;
mod check;
mod lineage;
mod publish;
mod release;
mod resolve;
mod store;
#[cfg(test)]
mod tests;

use quorate_auth::ServiceRight;
use quorate_proto::v1::{ConfigListenerState, Signature};
use quorate_server_base::secret_keys::SecretKeys;
use quorate_types::{Error, ErrorCode, ServiceKey};

pub use self::change::change;
pub use self::lineage::{Choice, Lineage};
pub use self::publish::publish;
pub use self::release::{advance, unsettled};
pub use self::resolve::{Resolved, resolve, secrets_key};
pub use self::store::{all, changed, document, existing, version, versions};

/// Who makes a change, and what it needs from outside the catalog.
pub struct Request<'a> {
    pub signature: &'a Signature,
    /// Fails unless the user has a right on a document. The caller checks the right to change the request's own.
    pub require: &'a dyn Fn(&ServiceKey, ServiceRight) -> Result<(), Error>,
    pub is_root: bool,
    pub keys: &'a SecretKeys,
    /// The document's listeners, if the change can begin a step of a release.
    pub listeners: &'a [ConfigListenerState],
    /// Skips the checks of the documents that inherit the changed ones.
    pub force: bool,
}

fn invalid(why: String) -> Error {
    Error::new(ErrorCode::InvalidArgument, why)
}

fn rejected(why: String) -> Error {
    Error::new(ErrorCode::FailedPrecondition, why)
}
