//! Changes of policies: an operator's documents, and a rollout's split.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{SystemTime, UNIX_EPOCH};

use quorate_policy::{Effective, Scope};
use quorate_proto::log::Amendment;
use quorate_proto::v1::{self, PolicyChangeKind as Kind, PolicyRevision};
use quorate_store::Catalog;
use quorate_types::{Error, ErrorCode, ServiceKey};
use serde_json::Value;

use super::file::{self, Source};
use super::{Draft, key_of, store};
use crate::{catalog, rollouts};

/// The documents that an audit record names.
const MAX_AUDITED_NAMES: usize = 5;

/// The new content of one document.
#[derive(Clone)]
pub struct Edit {
    pub scope: Scope,
    /// `None` deletes it.
    pub source: Option<Source>,
    /// For the history.
    pub action: String,
    /// Whether the source is new text, and not an earlier revision. Only that must follow the rules for new documents.
    pub is_authored: bool,
    /// The splits that a rollback puts in force again.
    pub splits: BTreeMap<ServiceKey, v1::RolloutSplit>,
}

/// The result of planning edits: the catalog update, the reported changes and the resulting policies.
pub struct Plan {
    /// `None` if nothing changes, and for a dry run.
    pub amendment: Option<Amendment>,
    pub outcome: v1::PolicyChanges,
    pub after: Draft,
}

/// Validates edits against all other documents, and plans to make them at one revision, with an audit record.
///
/// # Errors
/// `InvalidArgument`; `Conflict`; `NotFound` if there is nothing to delete; `ResourceExhausted`; `FailedPrecondition`
/// on a standby.
pub fn plan(
    catalog: &Catalog,
    edits: &[Edit],
    options: &v1::PolicyChangeOptions,
) -> Result<Plan, Error> {
    let signature = options.signature.clone().unwrap_or_default();
    let (revision, changed_at_ms) = next_version(catalog);
    let (mut after, mut outcome) = (Draft::new(catalog), v1::PolicyChanges::default());
    for edit in edits {
        let old = store::current(catalog, &edit.scope);
        check_revision(catalog, &edit.scope, old.as_ref(), options.if_revision)?;
        let old = old.unwrap_or_else(|| absent(&edit.scope));
        let source = edit.source.as_ref();
        let keeps_split = source.is_some() && !options.force;
        let new = PolicyRevision {
            service: old.service.clone(),
            revision,
            changed_at_ms,
            text: source.map(|one| one.text.clone()).unwrap_or_default(),
            json: source.map(|one| one.document.to_json()).unwrap_or_default(),
            deleted: source.is_none(),
            split: old.split.clone().filter(|_| keeps_split),
            split_revision: 0,
            signature: Some(signature.clone()),
            action: edit.action.clone(),
            dropped_splits: Default::default(),
        };
        let is_needed = options.force || !edit.splits.is_empty();
        let kind = kind_of(&edit.scope, &old, &new, is_needed)?;
        let previous_revision = if old.deleted { 0 } else { old.revision };
        let is_stored = kind != Kind::Unchanged && !options.dry_run;
        outcome.changes.push(v1::PolicyChange {
            service: new.service.clone(),
            kind: kind.into(),
            revision: if is_stored {
                revision
            } else {
                previous_revision
            },
            previous_revision,
            fields: field_changes(&old.json, &new.json),
        });
        if kind != Kind::Unchanged {
            after.changed.insert(edit.scope.clone(), new);
        }
    }
    let action = audit_action(edits, &after, revision);
    let mut ended_rollouts = Vec::new();
    let restored = edits.iter().flat_map(|edit| &edit.splits);
    for (service, split) in restored.filter(|_| !options.force) {
        let scope = Scope::Service(service.clone());
        let mut record = after.current(&scope).unwrap_or_else(|| absent(&scope));
        record.split = Some(split.clone());
        (record.split_revision, record.changed_at_ms) = (revision, changed_at_ms);
        outcome.warnings.push(format!(
            "{scope}: this change restores the split of an earlier rollout ({}), but does not resume that rollout",
            held(split)
        ));
        after.changed.insert(scope, record);
        // A later rollout at the same percentage would take the split for its own.
        if let Some(later) = rollouts::stored(catalog, service).filter(|one| one.percent.is_some())
        {
            let ended = quorate_rollout::release(&later, changed_at_ms);
            ended_rollouts.extend(rollouts::put(catalog, service, &ended)?.put);
        }
    }
    // It also bounds the work of the validation.
    store::check_inherited(catalog, &after.changed)?;
    for scope in validate(&mut after, edits, (revision, changed_at_ms))? {
        let splits = [store::current(catalog, &scope), after.current(&scope)];
        let [before, now] = splits.map(|record| record?.split);
        outcome
            .warnings
            .extend(split_warning(catalog, &scope, before, now));
        outcome
            .warnings
            .extend(region_warning(catalog, &after, &scope));
    }
    let mut amendment = None;
    if !after.changed.is_empty() {
        let mut written = store::write(catalog, &after.changed)?;
        written.put.extend(ended_rollouts);
        let audited = catalog::audited(catalog, written, action, &signature)?;
        if !options.dry_run {
            check_not_standby(catalog)?;
            amendment = Some(audited);
        }
    }
    Ok(Plan {
        amendment,
        outcome,
        after,
    })
}

/// Sets or removes a rollout's split, at a new effective revision. The document and its history stay as they are.
///
/// # Errors
/// `FailedPrecondition` on a standby; `ResourceExhausted`.
pub fn set_split(
    catalog: &Catalog,
    service: &ServiceKey,
    split: Option<v1::RolloutSplit>,
) -> Result<Amendment, Error> {
    check_not_standby(catalog)?;
    let scope = Scope::Service(service.clone());
    let mut record = store::current(catalog, &scope).unwrap_or_else(|| absent(&scope));
    record.split = split;
    (record.split_revision, record.changed_at_ms) = next_version(catalog);
    store::write(catalog, &[(scope, record)].into())
}

/// The differences between two canonical documents; an empty text is no document.
pub fn field_changes(before: &str, after: &str) -> Vec<v1::PolicyFieldChange> {
    let [before, after] =
        [before, after].map(|json| serde_json::from_str(json).unwrap_or(Value::Null));
    let text = |value: Option<Value>| value.map(|value| value.to_string()).unwrap_or_default();
    let changes = quorate_policy::diff(&before, &after).into_iter();
    let changes = changes.map(|change| v1::PolicyFieldChange {
        field: change.field,
        before: text(change.before),
        after: text(change.after),
    });
    changes.collect()
}

fn absent(scope: &Scope) -> PolicyRevision {
    PolicyRevision {
        service: Some(key_of(scope)),
        deleted: true,
        ..PolicyRevision::default()
    }
}

/// The next revision, and a time that is above the previous one's even if the clock is not.
fn next_version(catalog: &Catalog) -> (u64, u64) {
    let (revision, changed_at_ms) = store::clock(catalog);
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    let now = now.unwrap_or_default().as_millis() as u64;
    (
        revision.saturating_add(1),
        now.max(changed_at_ms.saturating_add(1)),
    )
}

fn kind_of(
    scope: &Scope,
    old: &PolicyRevision,
    new: &PolicyRevision,
    force: bool,
) -> Result<Kind, Error> {
    Ok(match (old.deleted, new.deleted) {
        (true, true) if !force => {
            let why = format!("there is no policy {scope}; 'quorate policy list' lists them");
            return Err(Error::new(ErrorCode::NotFound, why));
        }
        (_, true) => Kind::Deleted,
        (true, false) => Kind::Created,
        _ if !force && (&old.text, &old.json) == (&new.text, &new.json) => Kind::Unchanged,
        _ => Kind::Updated,
    })
}

fn check_revision(
    catalog: &Catalog,
    scope: &Scope,
    current: Option<&PolicyRevision>,
    expected: Option<u64>,
) -> Result<(), Error> {
    let Some(expected) = expected else {
        return Ok(());
    };
    let newest = store::newest_revision(catalog);
    let why = match current {
        _ if expected > newest => {
            format!("there is no revision {expected}; the newest is {newest}")
        }
        Some(current) if current.revision > expected && !(current.deleted && expected == 0) => {
            format!(
                "the policy {scope} has changed at revision {}, after revision {expected}; review it with \
             'quorate policy history', and try again with the new revision",
                current.revision
            )
        }
        _ => return Ok(()),
    };
    Err(Error::new(ErrorCode::Conflict, why))
}

fn check_not_standby(catalog: &Catalog) -> Result<(), Error> {
    if catalog.is_standby() {
        let why = "this cluster is a standby, which copies its policies from its source; change them there, or run \
                   'quorate standby promote'";
        return Err(Error::new(ErrorCode::FailedPrecondition, why));
    }
    Ok(())
}

/// Checks every effective policy that the edits touch, and drops the splits that no longer fit. Returns those scopes.
fn validate(
    after: &mut Draft,
    edits: &[Edit],
    version: (u64, u64),
) -> Result<BTreeSet<Scope>, Error> {
    let mut scopes: BTreeSet<Scope> = edits.iter().map(|edit| edit.scope.clone()).collect();
    for scope in after.changed.keys() {
        if let Scope::Namespace(namespace) = scope {
            scopes.extend(store::services_of(&after.catalog, namespace));
        }
    }
    let mut problems = Vec::new();
    let (before, is_authored) = (
        Draft::new(&after.catalog),
        edits.iter().any(|edit| edit.is_authored),
    );
    for scope in &scopes {
        match after.merged(scope) {
            Ok(merged) => {
                let is_silent = |policy: &Option<Effective>| {
                    policy
                        .as_ref()
                        .is_some_and(Effective::trusts_callers_unasked)
                };
                if is_authored
                    && is_silent(&merged)
                    && !before.merged(scope).is_ok_and(|old| is_silent(&old))
                {
                    problems.push(format!(
                        "the policy {scope} has a caller list, but does not say who names a caller; add \
                         'verified: true' to callers to require a client certificate, or 'verified: false' to \
                         trust the header quorate-caller, which anyone can send"
                    ));
                }
                let is_stale = |record: &PolicyRevision| {
                    let fits = |split| quorate_rollout::overlay(merged.as_ref()?, split);
                    record
                        .split
                        .as_ref()
                        .is_some_and(|split| fits(split).is_none())
                };
                if let Some(mut record) = after.current(scope).filter(is_stale) {
                    record.split = None;
                    (record.split_revision, record.changed_at_ms) = version;
                    after.changed.insert(scope.clone(), record);
                }
            }
            Err(found) => {
                let found = found.0.into_iter();
                problems.extend(
                    found.map(|problem| format!("the policy {scope} would be invalid: {problem}")),
                );
            }
        }
    }
    if problems.is_empty() {
        return Ok(scopes);
    }
    Err(file::rejection(&problems))
}

fn region_warning(catalog: &Catalog, draft: &Draft, scope: &Scope) -> Option<String> {
    let (document, imported) = (
        draft.effective(scope).ok()??,
        crate::links::imported_regions(catalog),
    );
    let unknown = document
        .policy()
        .regions
        .then
        .iter()
        .find(|it| !imported.contains(it))?;
    Some(format!(
        "regions.then names {unknown}, which this cluster does not import; see 'quorate link list'"
    ))
}

fn held(split: &v1::RolloutSplit) -> String {
    format!(
        "subset {} at {}% of route {}",
        split.subset, split.percent, split.route
    )
}

fn split_warning(
    catalog: &Catalog,
    scope: &Scope,
    before: Option<v1::RolloutSplit>,
    after: Option<v1::RolloutSplit>,
) -> Option<String> {
    let before = before?;
    let held = held(&before);
    let rollout = match scope {
        Scope::Service(service) => rollouts::stored(catalog, service),
        Scope::Namespace(_) => None,
    };
    // A mirror copies splits without their rollouts.
    let name = rollout.as_ref().map_or("a rollout".to_owned(), |one| {
        format!("rollout {}", one.number)
    });
    Some(match after.filter(|after| *after == before) {
        Some(_) => {
            format!("{scope}: {name} keeps {held}, until the route's targets or weights change")
        }
        None if rollout.as_ref().is_some_and(quorate_rollout::is_active) => {
            format!("{scope}: this change aborts {name}, and drops its split ({held})")
        }
        None => format!("{scope}: this change drops the split of {name} ({held})"),
    })
}

fn audit_action(edits: &[Edit], after: &Draft, revision: u64) -> String {
    let action = edits.first().map_or("", |edit| &edit.action);
    let names = after.changed.keys().take(MAX_AUDITED_NAMES);
    let mut names: Vec<String> = names.map(Scope::to_string).collect();
    if after.changed.len() > names.len() {
        names.push(format!("and {} more", after.changed.len() - names.len()));
    }
    format!(
        "policy {}: {action} (revision {revision})",
        names.join(", ")
    )
}
