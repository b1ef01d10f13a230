//! Where policies are in the catalog, and how much of them is kept.
//!
//! | Name | Holds a `PolicyRevision` |
//! |---|---|
//! | `policy/NAMESPACE NAME` | the current one |
//! | `policy-deleted/NAMESPACE NAME` | the record of a deletion, which clients that were offline still need |
//! | `policy-history/REVISION NAMESPACE NAME` | an earlier one |
//! | `policy-clock` | only the newest revision and its time |

use std::collections::{BTreeMap, BTreeSet};

use prost::Message;
use quorate_policy::Scope;
use quorate_proto::log::Amendment;
use quorate_proto::v1::{self, PolicyRevision};
use quorate_store::Catalog;
use quorate_types::{Error, ErrorCode};

use super::{key_of, scope_of};
use crate::catalog::{decode, document};

const CURRENT: &str = "policy/";
const DELETED: &str = "policy-deleted/";
const HISTORY: &str = "policy-history/";
const CLOCK: &str = "policy-clock";

const MAX_POLICIES: usize = 10_000;
const MAX_POLICY_BYTES: usize = 32 << 20;
/// Of defaults, counted once for each document that inherits them.
const MAX_INHERITED_BYTES: usize = 32 << 20;
/// Beyond these, the oldest records go.
const MAX_DELETED: usize = 10_000;
const MAX_HISTORY_PER_POLICY: usize = 20;
const MAX_HISTORY: usize = 20_000;
const MAX_HISTORY_BYTES: usize = 32 << 20;

/// A scope's current revision, which may be a deletion.
pub fn current(catalog: &Catalog, scope: &Scope) -> Option<PolicyRevision> {
    let id = id(&key_of(scope));
    let mut names = [CURRENT, DELETED].into_iter();
    names.find_map(|directory| read(catalog, &format!("{directory}{id}")))
}

/// One revision of a document, current or earlier.
pub fn revision(catalog: &Catalog, scope: &Scope, number: u64) -> Result<PolicyRevision, Error> {
    let found = current(catalog, scope).filter(|current| current.revision == number);
    let found = found.or_else(|| read(catalog, &history_name(number, &id(&key_of(scope)))));
    found.ok_or_else(|| {
        let why = format!("the policy {scope} has no revision {number}; 'quorate policy history' lists those that are kept");
        Error::new(ErrorCode::NotFound, why)
    })
}

/// All revisions of a document that are kept, the newest first.
pub fn history(catalog: &Catalog, scope: &Scope) -> Vec<PolicyRevision> {
    let id = id(&key_of(scope));
    let earlier = catalog.under(HISTORY);
    let earlier = earlier.filter(|(name, _)| id_in_history(name) == id);
    let earlier = earlier.filter_map(|(name, content)| decode(name, content));
    let mut all: Vec<PolicyRevision> = earlier.chain(current(catalog, scope)).collect();
    all.retain(|one| one.revision > 0);
    all.reverse();
    all
}

/// The current revisions in one namespace or in all, by name.
pub fn list<'a>(
    catalog: &'a Catalog,
    namespace: Option<&str>,
    after: Option<&v1::ServiceKey>,
    with_deleted: bool,
) -> impl Iterator<Item = PolicyRevision> + use<'a> {
    let start = namespace.map_or_else(String::new, |namespace| format!("{namespace} "));
    let after = after.map(id).unwrap_or_default();
    let mut names = BTreeMap::new();
    for directory in [CURRENT].into_iter().chain(with_deleted.then_some(DELETED)) {
        for (name, _) in catalog.under(&format!("{directory}{start}")) {
            if name[directory.len()..] > *after {
                names.insert(name[directory.len()..].to_owned(), name.to_owned());
            }
        }
    }
    let all = names.into_values().filter_map(|name| read(catalog, &name));
    all.filter(move |one| with_deleted || !one.deleted)
}

/// The services and namespaces that have a document or a split.
pub fn scopes(catalog: &Catalog) -> Vec<Scope> {
    scopes_under(catalog, CURRENT)
}

/// The services of a namespace that have a document or a split.
pub(super) fn services_of(catalog: &Catalog, namespace: &str) -> Vec<Scope> {
    let mut scopes = scopes_under(catalog, &format!("{CURRENT}{namespace} "));
    scopes.retain(|scope| matches!(scope, Scope::Service(_)));
    scopes
}

/// The scopes whose effective policies may differ between two versions of the catalog.
pub fn affected_since(before: &Catalog, now: &Catalog) -> BTreeSet<Scope> {
    let names = now.changed_since(before).into_iter();
    let mut scopes: BTreeSet<Scope> = names.filter_map(scope_in).collect();
    for scope in scopes.clone() {
        if let Scope::Namespace(namespace) = scope {
            for directory in [CURRENT, DELETED] {
                scopes.extend(scopes_under(now, &format!("{directory}{namespace} ")));
            }
        }
    }
    scopes
}

pub fn has_any(catalog: &Catalog) -> bool {
    catalog.usage(CURRENT).0 > 0
}

/// Of all documents; 0 before the first.
pub fn newest_revision(catalog: &Catalog) -> u64 {
    clock(catalog).0
}

/// The newest revision, and its time.
pub(super) fn clock(catalog: &Catalog) -> (u64, u64) {
    version(&read(catalog, CLOCK).unwrap_or_default())
}

/// The revision and the time of a record's last change, that of a split included.
pub(super) fn version(record: &PolicyRevision) -> (u64, u64) {
    (
        record.revision.max(record.split_revision),
        record.changed_at_ms,
    )
}

/// Makes these the current revisions, and moves those that they replace to the history.
///
/// # Errors
/// `ResourceExhausted`.
pub(super) fn write(
    catalog: &Catalog,
    records: &BTreeMap<Scope, PolicyRevision>,
) -> Result<Amendment, Error> {
    let mut amendment = Amendment {
        version: catalog.version(),
        ..Amendment::default()
    };
    let (mut revision, mut changed_at_ms) = clock(catalog);
    let mut touched = BTreeMap::new();
    for (scope, record) in records {
        let id = id(&key_of(scope));
        let is_gone = record.deleted && record.split.is_none();
        let [kept, other] = if is_gone {
            [DELETED, CURRENT]
        } else {
            [CURRENT, DELETED]
        };
        amendment.put.push(document(format!("{kept}{id}"), record));
        amendment.delete.push(format!("{other}{id}"));
        let old =
            current(catalog, scope).filter(|old| (1..record.revision).contains(&old.revision));
        let room = MAX_HISTORY_PER_POLICY - usize::from(old.is_some());
        if let Some(mut old) = old {
            (old.split, old.split_revision) = (None, 0);
            amendment
                .put
                .push(document(history_name(old.revision, &id), &old));
        }
        touched.insert(id, (record.revision, room));
        revision = revision.max(version(record).0);
        changed_at_ms = changed_at_ms.max(record.changed_at_ms);
    }
    check_room(catalog, &amendment)?;
    check_inherited(catalog, records)?;
    trim_history(catalog, &touched, &mut amendment);
    trim_deleted(catalog, &mut amendment);
    let clock = PolicyRevision {
        revision,
        changed_at_ms,
        ..PolicyRevision::default()
    };
    amendment.put.push(document(CLOCK.to_owned(), &clock));
    Ok(amendment)
}

/// The number and the bytes of a directory's documents after an amendment.
fn usage_after(catalog: &Catalog, amendment: &Amendment, directory: &str) -> (usize, usize) {
    let (mut count, mut bytes) = catalog.usage(directory);
    let put = amendment
        .put
        .iter()
        .filter(|one| one.name.starts_with(directory));
    let deleted = amendment
        .delete
        .iter()
        .filter(|name| name.starts_with(directory));
    let replaced: BTreeSet<_> = put.clone().map(|one| &one.name).chain(deleted).collect();
    for old in replaced.into_iter().filter_map(|name| catalog.get(name)) {
        (count, bytes) = (count - 1, bytes - old.len());
    }
    put.fold((count, bytes), |(count, bytes), one| {
        (count + 1, bytes + one.content.len())
    })
}

/// A change that adds no document and no text is always accepted, so a full catalog can still stop a canary.
fn check_room(catalog: &Catalog, amendment: &Amendment) -> Result<(), Error> {
    /// More than a split and a signature take.
    const SLACK: usize = 4 << 10;
    let (before, after) = (
        catalog.usage(CURRENT),
        usage_after(catalog, amendment, CURRENT),
    );
    let max_bytes = if after.1 <= before.1 + SLACK && after.0 <= before.0 {
        2 * MAX_POLICY_BYTES
    } else {
        MAX_POLICY_BYTES
    };
    if after.0 > before.0.max(MAX_POLICIES) || after.1 > before.1.max(max_bytes) {
        let why = format!(
            "policy limit reached ({MAX_POLICIES} documents or {} MiB); remove some with 'quorate policy delete'",
            MAX_POLICY_BYTES >> 20
        );
        return Err(Error::new(ErrorCode::ResourceExhausted, why));
    }
    Ok(())
}

/// Every member holds a merged copy of a namespace's defaults for each of its documents.
pub(super) fn check_inherited(
    catalog: &Catalog,
    records: &BTreeMap<Scope, PolicyRevision>,
) -> Result<(), Error> {
    let inherited = |changed: &BTreeMap<Scope, PolicyRevision>| -> usize {
        let mut all: BTreeSet<Scope> = scopes(catalog)
            .into_iter()
            .chain(changed.keys().cloned())
            .collect();
        all.retain(|scope| {
            changed
                .get(scope)
                .is_none_or(|one| !one.deleted || one.split.is_some())
        });
        let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
        for scope in &all {
            *counts.entry(scope.namespace()).or_default() += 1;
        }
        let bytes = counts.into_iter().filter_map(|(namespace, count)| {
            let scope = Scope::Namespace(namespace.to_owned());
            let defaults = changed
                .get(&scope)
                .cloned()
                .or_else(|| current(catalog, &scope))?;
            Some(count * defaults.json.len())
        });
        bytes.sum()
    };
    let after = inherited(records);
    if after > MAX_INHERITED_BYTES && after > inherited(&BTreeMap::new()) {
        let why = format!(
            "policy limit reached ({} MiB of namespace defaults, counted once for each document that inherits \
             them); shorten the defaults, or remove documents with 'quorate policy delete'",
            MAX_INHERITED_BYTES >> 20
        );
        return Err(Error::new(ErrorCode::ResourceExhausted, why));
    }
    Ok(())
}

/// `touched` has, for each document that changes, its new revision and how many stored ones may stay.
fn trim_history(
    catalog: &Catalog,
    touched: &BTreeMap<String, (u64, usize)>,
    amendment: &mut Amendment,
) {
    let mut stored: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (name, _) in catalog.under(HISTORY) {
        if touched.contains_key(id_in_history(name)) {
            stored.entry(id_in_history(name)).or_default().push(name);
        }
    }
    let mut dropped = BTreeSet::new();
    for (id, names) in stored {
        let (revision, room) = touched[id];
        // A mirror can set a document back, if this cluster was once ahead of its source.
        let own = history_name(revision, id);
        let earlier = names.partition_point(|name| *name < &*own);
        dropped.extend(names[..earlier.saturating_sub(room)].iter().copied());
        dropped.extend(names[earlier..].iter().copied());
    }
    amendment
        .delete
        .extend(dropped.iter().map(|name| (*name).to_owned()));
    let (mut count, mut bytes) = usage_after(catalog, amendment, HISTORY);
    for (name, content) in catalog
        .under(HISTORY)
        .filter(|(name, _)| !dropped.contains(name))
    {
        if count <= MAX_HISTORY && bytes <= MAX_HISTORY_BYTES {
            break;
        }
        (count, bytes) = (count.saturating_sub(1), bytes.saturating_sub(content.len()));
        amendment.delete.push(name.to_owned());
    }
}

fn trim_deleted(catalog: &Catalog, amendment: &mut Amendment) {
    let excess = usage_after(catalog, amendment, DELETED)
        .0
        .saturating_sub(MAX_DELETED);
    if excess == 0 {
        return;
    }
    let mut all: Vec<_> = catalog.under(DELETED).collect();
    all.sort_by_cached_key(|(_, content)| {
        PolicyRevision::decode(*content).map_or(0, |one| one.changed_at_ms)
    });
    let oldest = all.into_iter().take(excess);
    amendment
        .delete
        .extend(oldest.map(|(name, _)| name.to_owned()));
}

fn read(catalog: &Catalog, name: &str) -> Option<PolicyRevision> {
    decode(name, catalog.get(name)?)
}

/// No name has a space.
fn id(key: &v1::ServiceKey) -> String {
    format!("{} {}", key.namespace, key.name)
}

fn history_name(revision: u64, id: &str) -> String {
    format!("{HISTORY}{revision:020} {id}")
}

fn id_in_history(name: &str) -> &str {
    name.split_once(' ').map_or("", |(_, id)| id)
}

fn scopes_under(catalog: &Catalog, prefix: &str) -> Vec<Scope> {
    let names = catalog.under(prefix);
    names.filter_map(|(name, _)| scope_in(name)).collect()
}

/// The scope whose current revision has this name.
fn scope_in(name: &str) -> Option<Scope> {
    let id = name.strip_prefix(CURRENT).or(name.strip_prefix(DELETED))?;
    let (namespace, name) = id.split_once(' ')?;
    let (namespace, name) = (namespace.to_owned(), name.to_owned());
    scope_of(Some(&v1::ServiceKey { namespace, name })).ok()
}
