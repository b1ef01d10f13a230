//! The version that a draft builds on. A draft can be released only while that version is current, so that it undoes no
//! newer one.

use std::collections::BTreeMap;

use quorate_proto::v1::{ConfigPublication, ConfigVersion};
use quorate_store::Catalog;
use quorate_types::{Error, ServiceKey};

use super::store;

/// The base of a publication that replaces `draft`. `None` if it is no edit of that draft, but a whole new content.
pub(super) fn base(draft: &ConfigVersion, publication: &ConfigPublication) -> Option<u64> {
    let is_edit = publication.if_version.is_some() || publication.content.is_none();
    match publication.merged_version {
        0 => is_edit.then_some(draft.base),
        merged => Some(merged),
    }
}

/// The draft with the secrets of the `merged` version, except those that it has changed itself. An author cannot merge
/// secrets, because no editor shows them.
pub(super) fn merge_secrets(
    catalog: &Catalog,
    key: &ServiceKey,
    draft: &mut ConfigVersion,
    merged: u64,
) -> Result<(), Error> {
    let secrets = |version: &ConfigVersion| {
        let sealed = version.body.iter().flat_map(|body| body.secrets.clone());
        BTreeMap::from_iter(version.secret_names.iter().cloned().zip(sealed))
    };
    let before = secrets(&store::version(catalog, key, draft.base).unwrap_or_default());
    let mut own = secrets(draft);
    for (name, sealed) in secrets(&store::version(catalog, key, merged)?) {
        if own.get(&name) == before.get(&name) {
            own.insert(name, sealed);
        }
    }
    let body = draft.body.get_or_insert_default();
    (draft.secret_names, body.secrets) = own.into_iter().unzip();
    Ok(())
}
