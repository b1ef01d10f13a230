//! The edit that returns a policy to an earlier revision, with the rollouts' splits that were in force on it.

use std::collections::BTreeMap;

use quorate_policy::{Document, Scope};
use quorate_proto::v1::{PolicyRevision, RolloutSplit};
use quorate_store::Catalog;
use quorate_types::{Error, ErrorCode, ServiceKey};

use super::file::Source;
use super::{Draft, Edit, store};

/// Restores a revision; with 0, the newest one that had other settings in force than the current one.
pub fn rollback(catalog: &Catalog, scope: &Scope, revision: u64) -> Result<Edit, Error> {
    let history = store::history(catalog, scope);
    let splits = |target: &PolicyRevision| lost_splits(catalog, scope, &history, target);
    let target = if revision == 0 {
        let differs = |one: &PolicyRevision| one.json != history[0].json || !splits(one).is_empty();
        let earlier = history.iter().find(|one| !one.deleted && differs(one));
        earlier.cloned().ok_or_else(|| {
            let why = format!(
                "the policy {scope} has no earlier revision with other settings; 'quorate policy delete' removes \
                 a policy, and 'quorate rollout abort' undoes a rollout"
            );
            Error::new(ErrorCode::NotFound, why)
        })?
    } else {
        store::revision(catalog, scope, revision)?
    };
    let document = (!target.deleted).then(|| Document::from_json(&target.json));
    Ok(Edit {
        scope: scope.clone(),
        action: format!("roll back to revision {}", target.revision),
        is_authored: false,
        splits: splits(&target),
        source: document.transpose()?.map(|document| Source {
            text: target.text,
            document,
        }),
    })
}

/// The splits that fit `target`, and that changes since then have dropped. A service gets its newest one, which is the
/// latest verdict on those targets, and none if its current split fits.
fn lost_splits(
    catalog: &Catalog,
    scope: &Scope,
    history: &[PolicyRevision],
    target: &PolicyRevision,
) -> BTreeMap<ServiceKey, RolloutSplit> {
    let (mut restored, mut lost) = (Draft::new(catalog), BTreeMap::new());
    let document = PolicyRevision {
        dropped_splits: Default::default(),
        ..target.clone()
    };
    restored.changed.insert(scope.clone(), document);
    let since = history.iter().filter(|one| one.revision >= target.revision);
    for (name, split) in since.flat_map(|one| &one.dropped_splits) {
        if let Ok(service) = ServiceKey::new(scope.namespace(), name)
            && let Ok(Some(merged)) = restored.merged(&Scope::Service(service.clone()))
        {
            let fits = |split: &RolloutSplit| quorate_rollout::overlay(&merged, split).is_some();
            if fits(split) && !super::split(catalog, &service).as_ref().is_some_and(fits) {
                lost.entry(service).or_insert_with(|| split.clone());
            }
        }
    }
    lost
}
