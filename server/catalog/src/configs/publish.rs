//! Publishes new versions of configuration documents.

use std::collections::{BTreeMap, HashSet};

use quorate_auth::ServiceRight;
use quorate_documents::secrets::{self, MAX_SECRET_BYTES, MAX_SECRETS_BYTES};
use quorate_documents::state::{candidate, number, state_of};
use quorate_documents::{MAX_CONTENT_BYTES, MAX_SCHEMA_BYTES, is_env_file};
use quorate_proto::convert;
use quorate_proto::log::Amendment;
use quorate_proto::v1::{
    ConfigBody, ConfigChange, ConfigChanges, ConfigDocument, ConfigDrift, ConfigFormat,
    ConfigGroup, ConfigPublication, ConfigVersion, ConfigVersionState, PublishConfigRequest,
};
use quorate_store::Catalog;
use quorate_types::{Error, ErrorCode, ServiceKey};

use super::check::check;
use super::foreign::Edit;
use super::resolve::{context, unreadable};
use super::review::{diff, drift, was_taken_back};
use super::store::{self, Editor, without_body};
use super::{Request, draft, gray, group, invalid, push, rejected, release, restore};
use crate::catalog::audited;

/// Maximum number of documents in one publication.
pub const MAX_DOCUMENTS: usize = 200;
const MAX_PARENTS: usize = 8;

/// The amendment is `None` if every publication is identical to a version that exists.
///
/// # Errors
/// `InvalidArgument`, `FailedPrecondition`, `Conflict`, `PermissionDenied` or `ResourceExhausted`.
pub fn publish(
    catalog: &Catalog,
    given: &PublishConfigRequest,
    request: &Request<'_>,
) -> Result<(Option<Amendment>, ConfigChanges), Error> {
    let count = given.documents.len();
    if !(1..=MAX_DOCUMENTS).contains(&count) {
        return Err(invalid(format!(
            "a publication has 1 to {MAX_DOCUMENTS} documents, not {count}"
        )));
    }
    if given.plan.is_some() && given.draft {
        return Err(invalid(
            "a draft has no steps; give them to 'quorate config release'",
        ));
    }
    let mut editor = Editor::new(catalog, &request.signature.user)?;
    let (mut seen, mut named, mut new) = (HashSet::new(), Vec::new(), Vec::new());
    for publication in &given.documents {
        let key = convert::service_key(publication.document.as_ref())?;
        if !seen.insert(key.clone()) {
            return Err(invalid(format!("the document {key} is given twice")));
        }
        named.push((named.len(), key, publication));
    }
    let id = push::id(catalog, given, request);
    let replaced = push::replace(&mut editor, given, request)?;
    // Those with listeners come first: they decide whether the others have a release to follow.
    named.sort_by_cached_key(|(_, key, publication)| {
        let rank = restore::rank(catalog, key, publication);
        (rank, is_unheard(key, given, request))
    });
    let (mut added, mut has_release) = (BTreeMap::new(), false);
    for (index, key, publication) in named {
        let is_unjudged = is_unheard(&key, given, request);
        let group = id
            .filter(|_| has_release || !is_unjudged)
            .map(|id| ConfigGroup {
                id,
                plan: given.plan.clone(),
                is_unjudged,
            });
        let change = add(&mut editor, &key, (publication, group), given, request)?;
        has_release |= change.is_new && change.state() == ConfigVersionState::Releasing;
        if id.is_some() && !change.is_new && !change.is_skipped {
            push::adopt(&mut editor, &key, change.version)?;
        }
        added.insert(index, (change, key));
    }
    let mut changes = Vec::from_iter(added.into_values());
    let (pruned, defers_deletions) =
        push::prune(&mut editor, (id, has_release), &seen, given, request)?;
    let checked = match id.filter(|_| has_release) {
        Some(id) => group::begin(&mut editor, id, request.signature)?,
        None => editor.after.clone(),
    };
    for key in &pruned {
        check(&checked, (key, None), request)?;
    }
    // After all, so that a document and one that it inherits can change together.
    for (change, key) in &mut changes {
        let version = store::version(&editor.after, key, change.version)?;
        let before = store::document(catalog, key).unwrap_or_default();
        if change.is_new {
            // No heir gets a gray version.
            let force = request.force || change.state() == ConfigVersionState::Gray;
            let request = &Request { force, ..*request };
            change
                .warnings
                .extend(was_taken_back(catalog, key, &before, &version));
            change
                .warnings
                .extend(check(&checked, (key, Some(&version)), request)?);
            new.push(format!("version {} of {key}", version.number));
        }
        let current =
            store::version(catalog, key, number(before.current.as_ref())).unwrap_or_default();
        if current.number != version.number {
            let versions = [(catalog, &current), (&editor.after, &version)];
            change.diff = diff(key, versions, request.require);
        }
    }
    let changes = changes.into_iter().map(|(change, _)| change).collect();
    new.extend(pruned.iter().map(|key| format!("the deletion of {key}")));
    new.extend(replaced.iter().map(|one| format!("the end of {one}")));
    if new.is_empty() {
        new.push("no new version".to_owned());
    }
    let names = new.iter().take(10).cloned();
    let more = new
        .len()
        .checked_sub(10)
        .filter(|more| *more > 0)
        .map(|more| format!("{more} more"));
    let flag = if given.draft { " --draft" } else { "" };
    let action = format!(
        "config publish{flag}: {}",
        Vec::from_iter(names.chain(more)).join(", ")
    );
    let amendment = editor
        .finish()?
        .map(|amendment| audited(catalog, amendment, action, request.signature));
    let warnings = replaced
        .iter()
        .map(|one| format!("this push ends the release of {one}, from an earlier push"));
    let changes = ConfigChanges {
        changes,
        warnings: warnings.collect(),
        defers_deletions,
    };
    Ok((amendment.transpose()?, changes))
}

/// Whether it is a directory's document without a listener to judge it by.
fn is_unheard(key: &ServiceKey, given: &PublishConfigRequest, request: &Request<'_>) -> bool {
    given.is_directory && request.listeners_of(key).iter().all(|one| one.is_gone)
}

fn add(
    editor: &mut Editor<'_>,
    key: &ServiceKey,
    (publication, group): (&ConfigPublication, Option<ConfigGroup>),
    given: &PublishConfigRequest,
    request: &Request<'_>,
) -> Result<ConfigChange, Error> {
    let document = store::document(&editor.after, key);
    let mut document = document.unwrap_or_else(|| ConfigDocument {
        key: Some(key.into()),
        ..Default::default()
    });
    if let Some(rule) = publication
        .foreign
        .as_ref()
        .and_then(|one| one.gray.as_ref())
    {
        if given.draft || given.plan.is_some() {
            return Err(invalid("a gray version is no draft, and has no steps"));
        }
        return gray::publish(editor, (key, document), (publication, rule), request);
    }
    let whole = |version: Option<&ConfigVersion>| {
        version
            .map(|one| store::version(&editor.after, key, one.number))
            .transpose()
    };
    let current = whole(document.current.as_ref())?;
    let mut replaced = whole(document.draft.as_ref().filter(|_| given.draft))?;
    if let Some(replaced) = replaced.as_mut().filter(|_| publication.merged_version > 0) {
        draft::merge_secrets(&editor.after, key, replaced, publication.merged_version)?;
    }
    let base = replaced
        .as_ref()
        .and_then(|replaced| draft::base(replaced, publication));
    let pending = replaced.or(whole(candidate(&document))?);
    let edited = pending.as_ref().or(current.as_ref());
    let none = ConfigVersion::default();
    let deleted = restore::last_current(&editor.after, key, &document);
    let (mut version, warnings) = match deleted.filter(|_| edited.is_none()) {
        Some(last) => restore::next(&editor.after, (key, &last), publication, given, request)?,
        None => {
            let old = edited.unwrap_or(&none);
            let version = next_version(key, old, publication, given.is_directory, request)?;
            (version, Vec::new())
        }
    };
    // Repeating a content succeeds also where the document can take no new version for its attributes.
    if let (Some(new), Some(old)) = (&mut version.body, edited.and_then(|old| old.body.as_ref()))
        && (document.requires_approval || pending.is_some())
        && !given.draft
        && new.content == old.content
    {
        new.attributes.clone_from(&old.attributes);
    }
    let mut change = ConfigChange {
        document: Some(key.into()),
        warnings,
        ..ConfigChange::default()
    };
    let unchanged = |change: ConfigChange, version: u64| ConfigChange {
        version,
        state: state_of(&document, version).into(),
        ..change
    };
    if let Some(releasing) = candidate(&document)
        .map(|one| one.number)
        .filter(|_| !given.draft)
    {
        let is_candidate = edited.is_some_and(|old| is_identical(old, &version));
        let is_several = given.is_directory || given.documents.len() > 1;
        let plan = given.plan.as_ref();
        let is_as_asked = plan.is_some_and(|plan| release::follows(key, &document, plan));
        if is_candidate && (is_as_asked || given.awaits_release || is_several) {
            change.warnings.extend((!is_as_asked).then(|| {
                format!("version {releasing} has this content, and keeps the steps of its release")
            }));
            return Ok(unchanged(change, releasing));
        }
        // A file that has had the version in release was edited back, which asks for an abort.
        let is_unedited = is_several
            && publication.if_version != Some(releasing)
            && !(given.is_directory && push::follows(&document, publication))
            && current.as_ref().is_some_and(|current| {
                let plain = ConfigPublication {
                    foreign: None,
                    ..publication.clone()
                };
                next_version(key, current, &plain, true, request)
                    .is_ok_and(|same| is_identical(current, &same))
            });
        if is_unedited {
            change.warnings.push(format!(
                "version {releasing} is being released, and will replace this content"
            ));
            return Ok(unchanged(change, number(current.as_ref())));
        }
        if given.skips_busy {
            return Ok(ConfigChange {
                is_skipped: true,
                ..unchanged(change, releasing)
            });
        }
        let hint = if given.is_directory {
            "; --skip-busy pushes the other files"
        } else {
            ""
        };
        return Err(rejected(release::busy(key, releasing) + hint));
    }
    // A draft that is written during a release is meant to follow it.
    version.base = base.unwrap_or(number(candidate(&document).or(current.as_ref())));
    let is_same = |old: &&ConfigVersion| {
        is_identical(old, &version)
            && (old.rules == version.rules || drift(&editor.after, key, old) == ConfigDrift::None)
            && (old.base == version.base || old.number != number(document.draft.as_ref()))
    };
    // Rewriting a document that requires approval needs a draft, which is the author's to ask for.
    let must_stay = |old: &&ConfigVersion| {
        document.requires_approval && !given.draft && is_identical(old, &version)
    };
    if let Some(old) = edited.filter(|old| is_same(old) || must_stay(old)) {
        return Ok(unchanged(change, old.number));
    }
    // The file of a release that was rolled back has missed nobody's change.
    let is_correction = |expected: u64| {
        given.is_directory
            && state_of(&document, expected) == ConfigVersionState::Withdrawn
            && store::version(&editor.after, key, expected)
                .is_ok_and(|old| old.base == number(edited))
    };
    if let Some(expected) = publication.if_version.filter(|expected| {
        *expected != number(edited)
            && !edited.is_some_and(|old| is_identical(old, &version))
            && !is_correction(*expected)
    }) {
        let why = format!(
            "{key} is at version {}, not {expected}; read it again, and repeat your edit",
            number(edited)
        );
        return Err(Error::new(ErrorCode::Conflict, why));
    }
    if current.as_ref().is_some_and(|old| {
        old.rules != version.rules && drift(&editor.after, key, old) == ConfigDrift::Values
    }) {
        change.warnings.push(
            "its syntax, sections and parents now give other values than before; see 'quorate config diff'"
                .to_owned(),
        );
    }
    document.last_version += 1;
    document.pruned_by = 0;
    version.number = document.last_version;
    editor.put_version(key, &version);
    if given.draft {
        if let Some(old) = document.draft.replace(without_body(&version)) {
            editor.delete_version(key, old.number);
        }
    } else if document.requires_approval {
        return Err(rejected(format!(
            "{key} requires approval; publish it as a draft (--draft), have another user approve it ('quorate config approve'), and release it"
        )));
    } else {
        let has_steps = given.plan.as_ref().is_some_and(|plan| plan.steps != [100]);
        change.warnings.extend(gray::warnings(&document));
        let group = group.filter(|_| document.grays.is_empty());
        let is_unheard = is_unheard(key, given, request);
        let reason = if current.is_none() {
            Some("it is the first")
        } else {
            is_unheard.then_some("it has no listener")
        };
        let fate = match current.is_some() && group.is_some() {
            true => "follows the push's other releases",
            false => "has no steps",
        };
        change.warnings.extend(
            reason
                .filter(|_| has_steps)
                .map(|reason| format!("version {} {fate}, because {reason}", version.number)),
        );
        let plan = given
            .plan
            .as_ref()
            .filter(|_| !is_unheard || group.is_some());
        release::start(key, &mut document, &version, (plan, group), request)?;
    }
    editor.put_document(key, &mut document);
    Ok(ConfigChange {
        version: version.number,
        is_new: true,
        state: state_of(&document, version.number).into(),
        ..change
    })
}

pub(super) fn is_identical(a: &ConfigVersion, b: &ConfigVersion) -> bool {
    (a.format, &a.inherits, &a.secret_names, &a.body)
        == (b.format, &b.inherits, &b.secret_names, &b.body)
}

/// The version `old` with the publication's fields. A file of a directory may be any text.
pub(super) fn next_version(
    key: &ServiceKey,
    old: &ConfigVersion,
    publication: &ConfigPublication,
    is_file: bool,
    request: &Request<'_>,
) -> Result<ConfigVersion, Error> {
    let body = old.body.clone().unwrap_or_default();
    let edit = Edit {
        key,
        old,
        body: &body,
        given: publication,
        rules: request.rules,
    };
    let (format, lapsed_format) = edit.formats();
    let format = format
        .or(is_env_file(key.name()).then_some(ConfigFormat::Env))
        .or(is_file.then_some(ConfigFormat::Text));
    let format = format.ok_or_else(|| {
        invalid(format!(
            "the name {key} does not show its format; give one (as with --format text)"
        ))
    })?;
    let (attributes, is_unchecked) = (edit.attributes(format)?, edit.is_unchecked());
    // A file that was emptied by accident must not empty its document.
    let may_be_empty = is_file && format != ConfigFormat::Json && body.content.trim().is_empty();
    let is_edit = publication
        .content
        .as_ref()
        .is_some_and(|new| *new != body.content);
    let content = publication.content.clone().unwrap_or(body.content);
    let schema = publication.schema.clone().unwrap_or(body.schema);
    for (part, text, max) in [
        ("content", &content, MAX_CONTENT_BYTES),
        ("schema", &schema, MAX_SCHEMA_BYTES),
    ] {
        if text.len() > max {
            return Err(invalid(format!(
                "the {part} of {key} has {} bytes; the maximum is {} KiB",
                text.len(),
                max >> 10
            )));
        }
    }
    let inherits = match &publication.inherits {
        Some(parents) => parents_of(key, &parents.documents, old, request)?,
        None => old.inherits.clone(),
    };
    if content.trim().is_empty() && inherits.is_empty() && !may_be_empty {
        return Err(invalid(format!(
            "the content of {key} is empty; to remove the document, use 'quorate config delete'"
        )));
    }
    let is_literal =
        is_unchecked || (publication.secrets.is_empty() && secrets::stay_literal(old, &content));
    let located = |problem| invalid(format!("{key}: {problem}"));
    let mut version = ConfigVersion {
        format: format.into(),
        rules: request.rules.into(),
        inherits,
        signature: Some(request.signature.clone()),
        size: content.len() as u32,
        is_unpushed: !is_file && (is_edit || old.is_unpushed),
        body: Some(ConfigBody {
            content,
            schema,
            secrets: Vec::new(),
            attributes,
            lapsed_format: lapsed_format.into(),
        }),
        ..ConfigVersion::default()
    };
    if is_literal {
        return Ok(version);
    }
    let names = secrets::names(&version).map_err(located)?;
    if let Some(unused) = publication
        .secrets
        .keys()
        .find(|name| !names.contains_key(*name))
    {
        return Err(invalid(format!(
            "{key} does not use the secret {unused:.64}; write ${{secret:{unused:.64}}} in a value"
        )));
    }
    let kept = BTreeMap::from_iter(old.secret_names.iter().zip(body.secrets));
    let secrets = names.iter().map(|(name, missing)| {
        let given = publication.secrets.get(name);
        let sealed = seal(key, name, given, kept.get(name), request)?;
        sealed.ok_or_else(|| located(missing.clone()))
    });
    let secrets = secrets.collect::<Result<Vec<_>, Error>>()?;
    if secrets.iter().map(Vec::len).sum::<usize>() > MAX_SECRETS_BYTES {
        return Err(invalid(format!(
            "the secrets of {key} have more than {} KiB; split the document",
            MAX_SECRETS_BYTES >> 10
        )));
    }
    version.body.get_or_insert_default().secrets = secrets;
    version.secret_names = names.into_keys().collect();
    Ok(version)
}

fn parents_of(
    key: &ServiceKey,
    given: &[quorate_proto::v1::ServiceKey],
    old: &ConfigVersion,
    request: &Request<'_>,
) -> Result<Vec<quorate_proto::v1::ServiceKey>, Error> {
    let mut parents = Vec::new();
    for parent in given {
        let parent = convert::service_key(Some(parent))?;
        let wire = (&parent).into();
        if parent == *key || parents.contains(&wire) || parents.len() == MAX_PARENTS {
            return Err(invalid(format!(
                "{key} can inherit up to {MAX_PARENTS} other documents, each one once"
            )));
        }
        if !old.inherits.contains(&wire) {
            (request.require)(&parent, ServiceRight::ReadConfig)?;
        }
        parents.push(wire);
    }
    Ok(parents)
}

/// The cipher text of a secret. It stays the same while the value and the key do, so that versions can be compared.
fn seal(
    key: &ServiceKey,
    name: &str,
    given: Option<&String>,
    kept: Option<&Vec<u8>>,
    request: &Request<'_>,
) -> Result<Option<Vec<u8>>, Error> {
    let context = context(key, name);
    let opened = kept.and_then(|sealed| request.keys.open(&context, sealed));
    if let Some(given) = given {
        (request.require)(key, ServiceRight::Secrets)?;
        if !(1..=MAX_SECRET_BYTES).contains(&given.len()) {
            return Err(invalid(format!(
                "the secret {name} must have from 1 byte to {} KiB",
                MAX_SECRET_BYTES >> 10
            )));
        }
    }
    match (given, &opened) {
        (_, Some((old, true))) if given.is_none_or(|given| given == old) => Ok(kept.cloned()),
        (Some(value), _) | (None, Some((value, _))) => request.keys.seal(&context, value).map(Some),
        (None, None) if kept.is_some() => Err(unreadable(key, name)),
        (None, None) => Ok(None),
    }
}
