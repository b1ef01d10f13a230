//! Makes new versions.

use std::collections::{BTreeMap, HashSet};

use quorate_auth::ServiceRight;
use quorate_documents::secrets::{self, MAX_SECRET_BYTES, MAX_SECRETS_BYTES};
use quorate_documents::state::{candidate, number, state_of};
use quorate_documents::{MAX_CONTENT_BYTES, MAX_SCHEMA_BYTES, diff, format_of_file, parse};
use quorate_proto::convert;
use quorate_proto::log::Amendment;
use quorate_proto::v1::{
    ConfigBody, ConfigChange, ConfigChanges, ConfigDocument, ConfigFormat, ConfigPublication,
    ConfigVersion, PublishConfigRequest,
};
use quorate_store::Catalog;
use quorate_types::{Error, ErrorCode, ServiceKey};

use super::check::check;
use super::resolve::{context, unreadable};
use super::store::{self, Editor, without_body};
use super::{Request, invalid, rejected, release};
use crate::catalog::audited;

const MAX_DOCUMENTS: usize = 200;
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
    if given.plan.is_some() && (count > 1 || given.draft) {
        return Err(invalid(
            "a release in steps takes one document, and no draft".to_owned(),
        ));
    }
    let mut editor = Editor::new(catalog, &request.signature.user)?;
    let (mut seen, mut changes, mut new) = (HashSet::new(), Vec::new(), Vec::new());
    for publication in &given.documents {
        let key = convert::service_key(publication.document.as_ref())?;
        if !seen.insert(key.clone()) {
            return Err(invalid(format!("the document {key} is given twice")));
        }
        let (change, version) = add(&mut editor, &key, publication, given, request)?;
        new.extend(change.is_new.then_some((key, version)));
        changes.push(change);
    }
    // After all, so that a document and one that it inherits can change together.
    for (key, version) in &new {
        check(&editor.after, (key, Some(version)), request)?;
    }
    let names = new
        .iter()
        .take(10)
        .map(|(key, version)| format!("version {} of {key}", version.number));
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
    Ok((amendment.transpose()?, ConfigChanges { changes }))
}

fn add(
    editor: &mut Editor<'_>,
    key: &ServiceKey,
    publication: &ConfigPublication,
    given: &PublishConfigRequest,
    request: &Request<'_>,
) -> Result<(ConfigChange, ConfigVersion), Error> {
    let document = store::document(&editor.after, key);
    let mut document = document.unwrap_or_else(|| ConfigDocument {
        key: Some(key.into()),
        ..Default::default()
    });
    let whole = |version: Option<&ConfigVersion>| {
        version
            .map(|one| store::version(&editor.after, key, one.number))
            .transpose()
    };
    let current = whole(document.current.as_ref())?;
    let pending = whole(
        document
            .draft
            .as_ref()
            .filter(|_| given.draft)
            .or(candidate(&document)),
    )?;
    let edited = pending.as_ref().or(current.as_ref());
    let mut version = next_version(
        key,
        edited.unwrap_or(&ConfigVersion::default()),
        publication,
        request,
    )?;
    let identical = edited
        .filter(|old| is_identical(old, &version))
        .map(|old| old.number);
    version.number = identical.unwrap_or(document.last_version + 1);
    let diff = diff(&current.clone().unwrap_or_default(), &version);
    if identical.is_none() {
        if let Some(expected) = publication
            .if_version
            .filter(|expected| *expected != number(edited))
        {
            let why = format!(
                "{key} is at version {}, not {expected}; read it again, and repeat your edit",
                number(edited)
            );
            return Err(Error::new(ErrorCode::Conflict, why));
        }
        // A draft that is written during a release is meant to follow it.
        version.base = number(candidate(&document).or(current.as_ref()));
        document.last_version = version.number;
        editor.put_version(key, &version);
        if given.draft {
            if let Some(old) = document.draft.replace(without_body(&version)) {
                editor.delete_version(key, old.number);
            }
        } else if document.requires_approval {
            return Err(rejected(format!(
                "{key} requires approval; publish it with --draft, have another user run 'quorate config approve', and release it"
            )));
        } else {
            release::start(key, &mut document, &version, given.plan.as_ref(), request)?;
        }
        editor.put_document(key, &mut document);
    }
    let change = ConfigChange {
        document: Some(key.into()),
        version: version.number,
        is_new: identical.is_none(),
        state: state_of(&document, version.number).into(),
        diff,
    };
    Ok((change, version))
}

pub(super) fn is_identical(a: &ConfigVersion, b: &ConfigVersion) -> bool {
    (a.format, &a.inherits, &a.secret_names, &a.body)
        == (b.format, &b.inherits, &b.secret_names, &b.body)
}

/// The version `old` with the publication's fields.
fn next_version(
    key: &ServiceKey,
    old: &ConfigVersion,
    publication: &ConfigPublication,
    request: &Request<'_>,
) -> Result<ConfigVersion, Error> {
    let formats = [publication.format(), old.format()].into_iter();
    let format = formats
        .chain(format_of_file(key.name()))
        .find(|format| *format != ConfigFormat::Unspecified);
    let format = format.ok_or_else(|| {
        invalid(format!(
            "the name {key} does not show its format; give one, as with --format text"
        ))
    })?;
    let body = old.body.clone().unwrap_or_default();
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
    if content.trim().is_empty() && inherits.is_empty() {
        return Err(invalid(format!(
            "the content of {key} is empty; to remove the document, use 'quorate config delete'"
        )));
    }
    let located = |problem| invalid(format!("{key}: {problem}"));
    let names = parse(format, &content, 0)
        .and_then(secrets::names)
        .map_err(located)?;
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
        let sealed = seal(
            key,
            name,
            publication.secrets.get(name),
            kept.get(name),
            request,
        )?;
        sealed.ok_or_else(|| located(missing.clone()))
    });
    let secrets = secrets.collect::<Result<Vec<_>, Error>>()?;
    if secrets.iter().map(Vec::len).sum::<usize>() > MAX_SECRETS_BYTES {
        return Err(invalid(format!(
            "the secrets of {key} have more than {} KiB; split the document",
            MAX_SECRETS_BYTES >> 10
        )));
    }
    Ok(ConfigVersion {
        format: format.into(),
        inherits,
        signature: Some(request.signature.clone()),
        size: content.len() as u32,
        secret_names: names.into_keys().collect(),
        body: Some(ConfigBody {
            content,
            schema,
            secrets,
        }),
        ..ConfigVersion::default()
    })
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
