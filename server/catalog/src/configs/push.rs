//! A push also replaces an earlier push that is in release, and deletes documents.
//!
//! A document that a push prunes has that push's id until the group fails or the document is published again. A
//! version whose content comes from elsewhere is marked as *unpushed*, until a push has the same content. So a fresh
//! checkout finds drift without any state of its own.

use std::collections::{BTreeSet, HashSet};

use quorate_documents::state::{candidate, number};
use quorate_proto::convert;
use quorate_proto::v1::{
    self, ChangeConfigRequest, ConfigAction, ConfigDocument, ConfigPlan, ConfigPublication,
    ConfigVersion, PublishConfigRequest, Signature,
};
use quorate_store::Catalog;
use quorate_types::{Error, ServiceKey};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::change::{change, delete};
use super::group::{self, group_of};
use super::store::{self, Editor};
use super::{MAX_DOCUMENTS, Request, invalid, rejected};

/// `None` unless the request is a push.
pub(super) fn id(
    catalog: &Catalog,
    given: &PublishConfigRequest,
    request: &Request<'_>,
) -> Option<u64> {
    // With the time, because a restored cluster or a standby counts the catalog's versions anew.
    let id = xxh3_64_with_seed(&catalog.version().to_le_bytes(), request.signature.at_ms);
    given.is_directory.then_some(id.max(1))
}

/// Whether a file comes after the push that its document is in release with. One that was pulled without that version
/// is another author's, and says nothing about it.
pub(super) fn follows(document: &ConfigDocument, file: &ConfigPublication) -> bool {
    group_of(document).is_some()
        && file
            .if_version
            .is_none_or(|base| base == number(candidate(document)))
}

fn stored(catalog: &Catalog, key: Option<&v1::ServiceKey>) -> ConfigDocument {
    let key = convert::service_key(key).ok();
    key.and_then(|key| store::document(catalog, &key))
        .unwrap_or_default()
}

fn has_content(catalog: &Catalog, file: &ConfigPublication, head: Option<&ConfigVersion>) -> bool {
    let key = convert::service_key(file.document.as_ref());
    let version = key.and_then(|key| store::version(catalog, &key, number(head)));
    version.is_ok_and(|version| version.body.map(|body| body.content) == file.content)
}

/// The group whose success deletes the document.
fn deleting_group(document: &ConfigDocument) -> Option<u64> {
    Some(document.pruned_by).filter(|id| *id != 0 && document.deleted.is_none())
}

/// The groups of the earlier pushes that this one comes after, unless it only repeats them.
fn outdated(catalog: &Catalog, given: &PublishConfigRequest) -> BTreeSet<u64> {
    let (mut earlier, mut foreign, mut differs) = (BTreeSet::new(), BTreeSet::new(), false);
    if !given.is_directory || given.draft || given.skips_busy {
        return earlier;
    }
    for file in given.documents.iter().take(MAX_DOCUMENTS) {
        let document = stored(catalog, file.document.as_ref());
        let (id, is_later) = (
            group_of(&document).map(|group| group.id),
            follows(&document, file),
        );
        match is_later {
            true => earlier.extend(id),
            false => foreign.extend(id),
        }
        earlier.extend(deleting_group(&document));
        let is_known = has_content(catalog, file, candidate(&document))
            || (!is_later && has_content(catalog, file, document.current.as_ref()));
        differs |= !is_known || deleting_group(&document).is_some();
    }
    for deletion in given.deletions.iter().take(MAX_DOCUMENTS) {
        let document = stored(catalog, deletion.document.as_ref());
        earlier.extend(group_of(&document).map(|group| group.id));
        differs |= document.pruned_by == 0;
    }
    earlier.retain(|id| differs && !foreign.contains(id));
    earlier
}

/// The plan for a push that has none, and repeats a content of the push that it replaces. That content has not passed yet.
pub fn inherited_plan(catalog: &Catalog, given: &PublishConfigRequest) -> Option<ConfigPlan> {
    if given.plan.is_some() {
        return None;
    }
    let outdated = outdated(catalog, given);
    given.documents.iter().take(MAX_DOCUMENTS).find_map(|file| {
        let document = stored(catalog, file.document.as_ref());
        let group = group_of(&document).filter(|group| outdated.contains(&group.id))?;
        group
            .plan
            .clone()
            .filter(|_| has_content(catalog, file, candidate(&document)))
    })
}

/// Aborts the groups that the push replaces. Returns their versions, for people.
pub(super) fn replace(
    editor: &mut Editor<'_>,
    given: &PublishConfigRequest,
    request: &Request<'_>,
) -> Result<Vec<String>, Error> {
    let signature = Signature {
        why: "a later push replaces it".to_owned(),
        ..request.signature.clone()
    };
    let mut ended = Vec::new();
    for id in outdated(&editor.after, given) {
        let versions = group::abort(editor, id, &signature)?.into_iter();
        ended.extend(versions.map(|(key, version)| format!("version {version} of {key}")));
    }
    Ok(ended)
}

/// Notes that the directory has a version's content, so that the file's next edit overwrites nobody's.
pub(super) fn adopt(editor: &mut Editor<'_>, key: &ServiceKey, number: u64) -> Result<(), Error> {
    let mut version = store::version(&editor.after, key, number)?;
    if std::mem::take(&mut version.is_unpushed) {
        let mut document = store::existing(&editor.after, key)?;
        let released = document.release.as_mut().and_then(|it| it.version.as_mut());
        for head in document
            .current
            .iter_mut()
            .chain(&mut document.draft)
            .chain(released)
        {
            head.is_unpushed &= head.number != number;
        }
        editor.put_version(key, &version);
        editor.put_document(key, &mut document);
    }
    Ok(())
}

/// Makes the request's deletions, or leaves them to its group if it `has_release`. Returns the documents, whose heirs the
/// caller checks, and whether any deletion waits.
pub(super) fn prune(
    editor: &mut Editor<'_>,
    (id, has_release): (Option<u64>, bool),
    files: &HashSet<ServiceKey>,
    given: &PublishConfigRequest,
    request: &Request<'_>,
) -> Result<(Vec<ServiceKey>, bool), Error> {
    if given.deletions.len() > MAX_DOCUMENTS {
        return Err(invalid(format!(
            "a push deletes at most {MAX_DOCUMENTS} documents, not {}; check the directory and the namespace",
            given.deletions.len()
        )));
    }
    let (mut pruned, mut waits) = (Vec::new(), false);
    for deletion in &given.deletions {
        let key = convert::service_key(deletion.document.as_ref())?;
        let id = id
            .filter(|_| !given.draft && !files.contains(&key))
            .ok_or_else(|| {
                rejected(format!(
                    "deleting {key} needs a push that is no draft and lacks its file"
                ))
            })?;
        let alone = ChangeConfigRequest {
            action: ConfigAction::Delete.into(),
            version: deletion.if_version,
            ..ChangeConfigRequest::default()
        };
        // Only for its checks.
        change(&editor.after, &key, &alone, &request.forced())?;
        let mut document = store::existing(&editor.after, &key)?;
        if document.pruned_by == 0 {
            document.pruned_by = id;
            if !has_release {
                delete(editor, &key, &mut document, request.signature);
            }
            editor.put_document(&key, &mut document);
            pruned.push(key);
        }
        waits |= document.deleted.is_none();
    }
    Ok((pruned, waits))
}
