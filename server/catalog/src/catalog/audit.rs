//! The audit log in the catalog: `audit/NUMBER` holds an `AuditRecord`.

use prost::Message;
use quorate_proto::log::Amendment;
use quorate_proto::v1;
use quorate_store::Catalog;
use quorate_types::Error;

use super::{all, check_texts, document, instances, next_name, numbered};
use crate::history::{self, Record};
use crate::holder::Holder;

const AUDIT: &str = "audit/";
pub const AUDIT_RECORDS: usize = 1_000;
/// The author of the changes of `quorate sync`.
pub const SYNC_AUTHOR: &str = "quorate sync";
/// The author of the changes through Consul's API.
pub const CONSUL_AUTHOR: &str = "Consul API";
/// The author of the changes through Nacos's API.
pub const NACOS_AUTHOR: &str = "Nacos API";
/// How the actions of changes of keys and documents start.
const KEY_ACTIONS: [&str; 5] = [
    "put key ",
    "delete key",
    "fire job ",
    "revoke lease ",
    "config publish",
];

/// The audit records, oldest first.
pub fn audit(catalog: &Catalog) -> Vec<v1::AuditRecord> {
    all(catalog, AUDIT)
}

/// The audit records, each with its number, which is never reused.
pub fn numbered_audit(catalog: &Catalog) -> impl Iterator<Item = (u64, v1::AuditRecord)> {
    numbered(catalog, AUDIT)
}

/// Rejects an author or a reason that cannot be shown.
pub fn check_signature(signature: &v1::Signature) -> Result<(), Error> {
    check_texts([&signature.by, &signature.why])
}

/// Adds an audit record to a catalog update, so that both are committed atomically.
///
/// # Errors
/// `InvalidArgument` for a signature that can't be shown.
pub fn audited(
    catalog: &Catalog,
    amendment: Amendment,
    action: String,
    signature: &v1::Signature,
) -> Result<Amendment, Error> {
    let mut amendment = recorded(catalog, amendment, action, signature)?;
    amendment.delete.extend(surplus_records(catalog, 1));
    Ok(amendment)
}

/// As [`audited`], for one of many changes in a commit. That commit must delete the [`surplus_records`].
pub fn recorded(
    catalog: &Catalog,
    mut amendment: Amendment,
    action: String,
    signature: &v1::Signature,
) -> Result<Amendment, Error> {
    check_signature(signature)?;
    let record = v1::AuditRecord {
        signature: Some(signature.clone()),
        action,
    };
    amendment
        .put
        .push(document(next_name(catalog, AUDIT), &record));
    Ok(amendment)
}

/// Frequent kinds of change displace their own records first, also where programs and operators are one user, or none.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Kind {
    Keys,
    Registrations,
    Other,
}

impl Kind {
    fn of(record: &v1::AuditRecord) -> Self {
        let is_any = |starts: &[&str]| starts.iter().any(|start| record.action.starts_with(start));
        let author = record.signature.as_ref().map(|signature| &*signature.by);
        match author {
            _ if is_any(&KEY_ACTIONS) => Self::Keys,
            Some(SYNC_AUTHOR | CONSUL_AUTHOR | NACOS_AUTHOR)
                if is_any(&[instances::ADD, instances::REMOVE, super::updates::ACTION]) =>
            {
                Self::Registrations
            }
            _ => Self::Other,
        }
    }
}

/// The records that must go for the log to fit its limit with `added` more. Reads the whole log if there are any.
pub fn surplus_records(catalog: &Catalog, added: usize) -> Vec<String> {
    let records = catalog.under(AUDIT).map(|(name, content)| {
        let record = v1::AuditRecord::decode(content).unwrap_or_default();
        Record {
            name,
            group: Kind::of(&record),
            holder: Holder::signer(record.signature, ""),
            size: 1,
        }
    });
    let total = catalog.usage(AUDIT).0 + added;
    history::evicted(records, total, AUDIT_RECORDS, |holder| {
        holder.is_root(catalog.auth())
    })
}
