//! The registry's documents: the slot table here, and overrides, persistent instances and the audit log in submodules.

mod audit;
mod instances;
pub mod nacos_services;
mod overrides;
pub mod updates;

use prost::Message;
use quorate_proto::log::{Amendment, Document};
use quorate_proto::v1;
use quorate_proto::v1::decision::What;
use quorate_store::Catalog;
use quorate_store::kinds::KINDS;
use quorate_types::{Error, ErrorCode};

pub use self::audit::{
    AUDIT_RECORDS, CONSUL_AUTHOR, NACOS_AUTHOR, SYNC_AUTHOR, audit, audited, check_signature,
    numbered_audit, recorded, surplus_records,
};
pub(crate) use self::instances::INSTANCES;
pub use self::instances::{
    adopt_instances, adoptable_instances, changed_instances, find_persistent_instances,
    instance_owner, orphaned_instances, persistent_instance, persistent_instances, remove_orphans,
    replace_instance,
};
use self::overrides::OVERRIDES;
pub use self::overrides::{
    changed_overrides, clear_override, effect_text, numbered_overrides, overrides, target_text,
};
use crate::holder::Owner;
use crate::links;

const SLOTS: &str = "cluster/slots";
/// Maximum length of each text field in an override's target or in audit information, in bytes.
const LONGEST_TEXT: usize = 512;

/// The slot table, once there is one.
pub fn slot_table(catalog: &Catalog) -> Option<v1::SlotTable> {
    read(catalog, SLOTS)
}

/// Whether the slot table, an override, an update, the region or an import changed between two versions.
pub fn slots_or_overrides_changed(before: &Catalog, now: &Catalog) -> bool {
    let mut names = now.changed_since(before).into_iter();
    names.any(|name| {
        [SLOTS, links::REGION].contains(&name)
            || name.starts_with(OVERRIDES)
            || name.starts_with(updates::UPDATES)
            || name.starts_with(links::IMPORTS)
    })
}

/// An amendment that changes nothing yet.
pub fn unchanged(catalog: &Catalog) -> Amendment {
    Amendment {
        version: catalog.version(),
        ..Amendment::default()
    }
}

/// An amendment of this version of the catalog that stores `documents`.
pub(crate) fn putting(
    catalog: &Catalog,
    documents: impl IntoIterator<Item = Document>,
) -> Amendment {
    let mut amendment = unchanged(catalog);
    amendment.put.extend(documents);
    amendment
}

/// An amendment of this version of the catalog that deletes `names`.
pub(crate) fn deleting(catalog: &Catalog, names: impl IntoIterator<Item = String>) -> Amendment {
    let mut amendment = unchanged(catalog);
    amendment.delete.extend(names);
    amendment
}

/// The catalog update that stores this slot table.
pub fn set_slot_table(catalog: &Catalog, table: &v1::SlotTable) -> Amendment {
    putting(catalog, [document(SLOTS.to_owned(), table)])
}

/// The catalog update that applies an admin change and adds its audit record.
///
/// # Errors
/// `InvalidArgument`; `NotFound` if there is nothing to remove; `ResourceExhausted`.
pub fn decide(
    catalog: &Catalog,
    what: What,
    signature: &v1::Signature,
    max_instances: usize,
) -> Result<Amendment, Error> {
    let owner = Owner::named(&signature.user);
    let replace = |old, new| replace_instance(catalog, old, new, &owner, max_instances);
    let (amendment, action) = match what {
        What::SetOverride(new) => overrides::set(catalog, new, signature),
        What::ClearOverrides(target) => overrides::clear_all(catalog, &target),
        What::PutInstance(new) => replace(None, Some(new)),
        What::DeleteInstance(old) => replace(Some(old), None),
    }?;
    audited(catalog, amendment, action, signature)
}

/// Whether a mirror would delete a document. What deleted policies leave behind does not count.
pub fn has_mirrored_data(catalog: &Catalog) -> bool {
    let mut kinds =
        (KINDS.iter()).filter(|kind| kind.is_mirrored() && !kind.prefix.starts_with("policy-"));
    kinds.any(|kind| catalog.under(kind.prefix).next().is_some())
}

fn check_texts<const N: usize>(texts: [&String; N]) -> Result<(), Error> {
    if texts
        .iter()
        .any(|text| text.len() > LONGEST_TEXT || text.contains(char::is_control))
    {
        let why = format!(
            "names and reasons must be at most {LONGEST_TEXT} bytes long, without control characters"
        );
        return Err(Error::new(ErrorCode::InvalidArgument, why));
    }
    Ok(())
}

/// The next numbered document name under `prefix`, which sorts after the existing ones.
fn next_name(catalog: &Catalog, prefix: &str) -> String {
    let last = catalog
        .last_in(prefix)
        .and_then(|name| name[prefix.len()..].parse().ok());
    format!("{prefix}{:020}", last.unwrap_or(0u64) + 1)
}

pub fn document(name: String, content: &impl Message) -> Document {
    Document {
        name,
        content: content.encode_to_vec(),
    }
}

pub fn all<T: Message + Default>(catalog: &Catalog, prefix: &str) -> Vec<T> {
    let documents = catalog.under(prefix);
    documents
        .filter_map(|(name, content)| decode(name, content))
        .collect()
}

/// The document `name`, if it exists and can be decoded.
pub(crate) fn read<T: Message + Default>(catalog: &Catalog, name: &str) -> Option<T> {
    decode(name, catalog.get(name)?)
}

/// The documents under `prefix` that [`next_name`] has named, with their numbers.
fn numbered<'a, T: Message + Default>(
    catalog: &'a Catalog,
    prefix: &'a str,
) -> impl Iterator<Item = (u64, T)> {
    catalog.under(prefix).filter_map(move |(name, content)| {
        Some((name[prefix.len()..].parse().ok()?, decode(name, content)?))
    })
}

pub fn decode<T: Message + Default>(name: &str, content: &[u8]) -> Option<T> {
    T::decode(content)
        .inspect_err(|error| tracing::error!(name, %error, "cannot decode a catalog entry"))
        .ok()
}
