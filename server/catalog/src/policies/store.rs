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
use quorate_share::{Tally, Usage};
use quorate_store::Catalog;
use quorate_types::{Error, ErrorCode};

use super::{key_of, scope_of};
use crate::catalog::{decode, document, read, unchanged};
use crate::history::{self, Record};
use crate::holder::{Holder, namespace_in};
use crate::pool::{Pool, usage_after};

pub(super) const CURRENT: &str = "policy/";
pub(super) const DELETED: &str = "policy-deleted/";
const HISTORY: &str = "policy-history/";
pub(super) const CLOCK: &str = "policy-clock";

const MAX_POLICIES: usize = 10_000;
const MAX_POLICY_BYTES: usize = 32 << 20;
/// Maximum total size of namespace defaults, counted once for each document that inherits them.
const MAX_INHERITED_BYTES: usize = 32 << 20;
/// Maximum number of deletion records. Beyond it, the largest holder's oldest records are removed.
pub(super) const MAX_DELETED: usize = 10_000;
const MAX_HISTORY_PER_POLICY: usize = 20;
const MAX_HISTORY: usize = 20_000;
const MAX_HISTORY_BYTES: usize = 32 << 20;

const POOL: Pool = Pool {
    directory: CURRENT,
    max_count: MAX_POLICIES,
    max_bytes: MAX_POLICY_BYTES,
    holder: |name, content| Summary::of(content).holder(namespace_in(name)),
};

/// Two fields of a `PolicyRevision`, which are cheap to read without its texts.
#[derive(Message)]
struct Summary {
    #[prost(uint64, tag = "3")]
    changed_at_ms: u64,
    #[prost(message, optional, tag = "8")]
    signature: Option<v1::Signature>,
}

impl Summary {
    fn of(content: &[u8]) -> Self {
        Self::decode(content).unwrap_or_default()
    }

    fn holder(self, namespace: &str) -> Holder {
        Holder::signer(self.signature, namespace)
    }
}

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
    all.filter(move |one: &PolicyRevision| with_deleted || !one.deleted)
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

/// The newest revision among all policy documents; 0 before the first.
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

/// Makes these the current revisions, and moves those that they replace to the history. The history
/// also keeps the splits that this drops.
///
/// # Errors
/// `ResourceExhausted`.
pub(super) fn write(
    catalog: &Catalog,
    records: &BTreeMap<Scope, PolicyRevision>,
) -> Result<Amendment, Error> {
    let mut amendment = unchanged(catalog);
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
            old.dropped_splits
                .extend(dropped_splits(catalog, records, scope));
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

/// The splits within a scope that are in force, and that `records` do not keep; by service name.
fn dropped_splits(
    catalog: &Catalog,
    records: &BTreeMap<Scope, PolicyRevision>,
    scope: &Scope,
) -> Vec<(String, v1::RolloutSplit)> {
    let within = records.iter().filter(|(other, _)| match scope {
        Scope::Service(_) => *other == scope,
        Scope::Namespace(_) => other.namespace() == scope.namespace(),
    });
    let dropped = within.filter_map(|(other, record)| {
        let split = current(catalog, other)?.split?;
        (record.split.as_ref() != Some(&split)).then(|| (key_of(other).name, split))
    });
    dropped.collect()
}

/// A change that adds no document and no text is always accepted, so a full catalog can still stop a canary.
fn check_room(catalog: &Catalog, amendment: &Amendment) -> Result<(), Error> {
    /// More than a split and a signature take.
    const SLACK: usize = 4 << 10;
    let (before, after) = (
        catalog.usage(CURRENT),
        usage_after(catalog, amendment, CURRENT),
    );
    let is_small = after.0 <= before.0 && after.1 <= (before.1 + SLACK).min(2 * MAX_POLICY_BYTES);
    if !is_small && POOL.check(catalog, amendment).is_err() {
        let why = format!(
            "policy limit reached ({MAX_POLICIES} documents or {} MiB); remove some with 'quorate policy delete'",
            MAX_POLICY_BYTES >> 20
        );
        return Err(Error::new(ErrorCode::ResourceExhausted, why));
    }
    Ok(())
}

/// Every member holds a merged copy of a namespace's defaults for each of its documents. Namespaces share the limit.
pub(super) fn check_inherited(
    catalog: &Catalog,
    records: &BTreeMap<Scope, PolicyRevision>,
) -> Result<(), Error> {
    let inherited = |changed: &BTreeMap<Scope, PolicyRevision>| -> Tally<String> {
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
            Some((namespace.to_owned(), count * defaults.json.len()))
        });
        bytes.collect()
    };
    let after = inherited(records);
    let total = |of: &Tally<String>| of.usage("", false).total;
    if total(&after) <= MAX_INHERITED_BYTES {
        return Ok(());
    }

    let namespaces: BTreeSet<_> = records.keys().map(Scope::namespace).collect();
    let newest = records.values().max_by_key(|record| record.revision);
    let author = Holder::signer(newest.and_then(|record| record.signature.clone()), "");
    let held = namespaces
        .into_iter()
        .map(|namespace| after.usage(namespace, false).held);
    // Only the totals after the change are at hand, so its last byte is judged.
    let usage = Usage {
        total: total(&after) - 1,
        held: held.sum::<usize>().saturating_sub(1),
        is_root: author.is_root(catalog.auth()),
    };
    if !usage.admits(1, MAX_INHERITED_BYTES) && total(&after) > total(&inherited(&BTreeMap::new()))
    {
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
    for (is_in_bytes, limit) in [(false, MAX_HISTORY), (true, MAX_HISTORY_BYTES)] {
        let (count, bytes) = usage_after(catalog, amendment, HISTORY);
        let dropped: BTreeSet<&str> = amendment.delete.iter().map(String::as_str).collect();
        let kept = catalog
            .under(HISTORY)
            .filter(|(name, _)| !dropped.contains(name));
        let records = kept.map(|(name, content)| Record {
            name,
            holder: Summary::of(content).holder(name.split(' ').nth(1).unwrap_or_default()),
            group: (),
            size: if is_in_bytes { content.len() } else { 1 },
        });
        let total = if is_in_bytes { bytes } else { count };
        let evicted = history::evicted(records, total, limit, |holder| {
            holder.is_root(catalog.auth())
        });
        amendment.delete.extend(evicted);
    }
}

fn trim_deleted(catalog: &Catalog, amendment: &mut Amendment) {
    let total = usage_after(catalog, amendment, DELETED).0;
    if total <= MAX_DELETED {
        return;
    }
    let all = catalog.under(DELETED);
    let mut all = Vec::from_iter(all.map(|(name, content)| (name, Summary::of(content))));
    all.sort_by_key(|(_, summary)| summary.changed_at_ms);
    let records = all.into_iter().map(|(name, summary)| Record {
        name,
        holder: summary.holder(namespace_in(name)),
        group: (),
        size: 1,
    });
    let evicted = history::evicted(records, total, MAX_DELETED, |holder| {
        holder.is_root(catalog.auth())
    });
    amendment.delete.extend(evicted);
}

/// A service's key as `NAMESPACE NAME`, which is unambiguous because names contain no spaces.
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
