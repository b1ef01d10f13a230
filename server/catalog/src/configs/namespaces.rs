//! The descriptions of namespaces: `config-namespace/NAMESPACE` is a `ConfigNamespace`.

use quorate_proto::log::Amendment;
use quorate_proto::v1::{ConfigNamespace, Signature};
use quorate_store::Catalog;
use quorate_store::kinds::CONFIG_NAMESPACES;
use quorate_types::{Error, ErrorCode};

use super::{invalid, rejected};
use crate::catalog::{self, audited, deleting, putting};
use crate::holder::Owner;
use crate::pool::Pool;

const MAX_TEXT_BYTES: usize = 1 << 10;
const NAMESPACES: Pool = Pool {
    directory: CONFIG_NAMESPACES,
    max_count: 10_000,
    max_bytes: usize::MAX >> 1,
    holder: Owner::holder,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NamespaceAction {
    /// Leaves an existing description.
    Create,
    Put,
    /// Leaves the namespace's documents and services.
    Delete,
}

pub fn all(catalog: &Catalog) -> Vec<ConfigNamespace> {
    catalog::all(catalog, CONFIG_NAMESPACES)
}

/// `None` if there is nothing to do.
///
/// # Errors
/// `InvalidArgument`; `FailedPrecondition` on a standby; `ResourceExhausted`.
pub fn change(
    catalog: &Catalog,
    action: NamespaceAction,
    given: &ConfigNamespace,
    signature: &Signature,
) -> Result<Option<Amendment>, Error> {
    if catalog.is_standby() {
        let why = "this cluster is a standby; change the namespace at the primary";
        return Err(rejected(why.to_owned()));
    }
    if given.display_name.len().max(given.description.len()) > MAX_TEXT_BYTES {
        return Err(invalid(format!(
            "a namespace's name and its description have at most {MAX_TEXT_BYTES} bytes each"
        )));
    }
    let name = format!("{CONFIG_NAMESPACES}{}", given.namespace);
    let (amendment, verb) = match (action, catalog.get(&name)) {
        (NamespaceAction::Create, Some(_)) | (NamespaceAction::Delete, None) => return Ok(None),
        (NamespaceAction::Delete, Some(_)) => (deleting(catalog, [name]), "delete"),
        (_, old) => {
            let owner = old.map_or_else(|| Owner::named(&signature.user), Owner::of);
            (putting(catalog, [owner.document(name, given)]), "describe")
        }
    };
    if NAMESPACES.check(catalog, &amendment).is_err() {
        let why = format!(
            "namespace limit reached ({}); delete some",
            NAMESPACES.max_count
        );
        return Err(Error::new(ErrorCode::ResourceExhausted, why));
    }
    let record = format!("namespace {verb}: {}", given.namespace);
    audited(catalog, amendment, record, signature).map(Some)
}
