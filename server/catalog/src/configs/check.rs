//! Validates a version before listeners can get it: merged with its parents, and in each document that inherits it.

use std::collections::BTreeMap;

use quorate_auth::ServiceRight;
use quorate_documents::state::candidate;
use quorate_documents::{Problem, Schema, Stack, format_name, secrets};
use quorate_proto::convert;
use quorate_proto::v1::{self, ConfigFormat, ConfigVersion};
use quorate_store::Catalog;
use quorate_types::{Error, ErrorCode, ServiceKey};

use super::resolve::open_secrets;
use super::{Request, invalid, rejected, store};

/// Maximum number of documents that inherit one document. Every change of the parent validates them all.
const MAX_HEIRS: usize = 1_000;
const MAX_WARNINGS: usize = 10;

/// The document that is being changed, with its new version, or none if it is being deleted.
type Changed<'a> = (&'a ServiceKey, Option<&'a ConfigVersion>);

/// A version after those of its parents.
pub(super) type Layers = [(ServiceKey, ConfigVersion)];

/// Returns the warnings about the version.
///
/// # Errors
/// `InvalidArgument` for the version's own mistakes; `FailedPrecondition` for those that it causes in another document.
pub(super) fn check(
    catalog: &Catalog,
    changed: Changed<'_>,
    request: &Request<'_>,
) -> Result<Vec<String>, Error> {
    let ((key, version), mut warnings) = (changed, Vec::new());
    if let Some(version) = version {
        open_secrets(key, version, request.keys)?;
        warnings = check_merged(catalog, key, version, changed, request)?;
    }
    let own = v1::ServiceKey::from(key);
    let parents = version.map_or(&[][..], |version| &version.inherits);
    let mut siblings = vec![0; parents.len()];
    for (other, document) in store::all(catalog).filter(|(other, _)| other != key) {
        let live = || document.current.iter().chain(candidate(&document));
        for (parent, count) in parents.iter().zip(&mut siblings) {
            *count += usize::from(live().any(|version| version.inherits.contains(parent)));
            if *count >= MAX_HEIRS {
                let why = format!(
                    "{MAX_HEIRS} documents inherit {} already, which is the limit; inherit a copy of it",
                    parent.name
                );
                return Err(Error::new(ErrorCode::ResourceExhausted, why));
            }
        }
        for heir in live().filter(|version| !request.force && version.inherits.contains(&own)) {
            let heir = store::version(catalog, &other, heir.number)?;
            check_merged(catalog, &other, &heir, changed, request).map_err(|error| {
                let why = match (request.require)(&other, ServiceRight::ReadConfig) {
                    Ok(()) => error.message().to_owned(),
                    Err(_) => "one that you may not read".to_owned(),
                };
                rejected(format!("this would break a document that inherits {key}: {why}; change that first (or use --force)"))
            })?;
        }
    }
    Ok(warnings)
}

pub(super) fn schema_of(
    key: &ServiceKey,
    version: &ConfigVersion,
) -> Result<Option<Schema>, Error> {
    let text = version.body.as_ref().map_or("", |body| &body.schema);
    let schema = (!text.is_empty())
        .then(|| Schema::new(text, version.rules()))
        .transpose();
    schema.map_err(|why| invalid(format!("the schema of {key} is invalid: {why}")))
}

/// Checks a version on its parents' current versions, and on those in release.
fn check_merged(
    catalog: &Catalog,
    key: &ServiceKey,
    version: &ConfigVersion,
    changed: Changed<'_>,
    request: &Request<'_>,
) -> Result<Vec<String>, Error> {
    let schema = schema_of(key, version)?;
    let (mut checked, mut warnings) = (None, Vec::new());
    for in_release in [false, true] {
        let parents = version.inherits.iter().map(|parent| {
            let parent = convert::service_key(Some(parent))?;
            let inherited = inherited(catalog, &parent, in_release, changed);
            let inherited = inherited.ok_or_else(|| {
                invalid(format!(
                    "{key} inherits {parent}, which has no current version"
                ))
            })?;
            Ok((parent, inherited))
        });
        let mut layers = parents.collect::<Result<Vec<_>, Error>>()?;
        let numbers = Some(Vec::from_iter(
            layers.iter().map(|(_, version)| version.number),
        ));
        if std::mem::replace(&mut checked, numbers) == checked {
            continue;
        }
        layers.push((key.clone(), version.clone()));
        check_parents(&layers)?;
        let (secrets, unchecked) = match schema.is_some() {
            true => judged_secrets(&layers, changed, request),
            false => Default::default(),
        };
        let found = Stack::unchecked(versions(&layers))
            .with_secrets(&secrets)
            .check(schema.as_ref());
        let found = found.map_err(|problems| described(&layers, &problems))?;
        if !in_release {
            warnings = found
                .iter()
                .take(MAX_WARNINGS)
                .map(|one| located(&layers, one))
                .chain(unchecked)
                .collect();
        }
    }
    Ok(warnings)
}

/// Each layer's secrets as the schema sees them, and warnings about those that it cannot see.
///
/// A schema's verdicts reveal a secret bit by bit, so they need the right to read it. A revert, and the other layers of
/// an heir, bring no new secret, and do not fail for one that was accepted before.
fn judged_secrets<'a>(
    layers: &'a Layers,
    changed: Changed<'_>,
    request: &Request<'_>,
) -> (Vec<BTreeMap<&'a str, String>>, Vec<String>) {
    let is_new = changed.1.is_some_and(|version| version.restores == 0);
    let is_own = layers.last().is_some_and(|(key, _)| key == changed.0);
    let (mut all, mut warnings) = (Vec::new(), Vec::new());
    for (key, version) in layers {
        let mut values = secrets::withheld(version);
        if is_new && (is_own || key == changed.0) && !values.is_empty() {
            let allowed = (request.require)(key, ServiceRight::Secrets);
            match allowed.and_then(|()| open_secrets(key, version, request.keys)) {
                Ok(opened) => values = opened,
                Err(error) => warnings.push(format!(
                    "the schema has checked only the type of the values with a secret of {key}: {}",
                    error.message()
                )),
            }
        }
        all.push(values);
    }
    (all, warnings)
}

fn inherited(
    catalog: &Catalog,
    parent: &ServiceKey,
    in_release: bool,
    changed: Changed<'_>,
) -> Option<ConfigVersion> {
    if parent == changed.0 {
        return changed.1.cloned();
    }
    store::offered(catalog, parent, in_release)
}

pub(super) fn versions(layers: &Layers) -> impl Iterator<Item = &ConfigVersion> {
    layers.iter().map(|(_, version)| version)
}

/// Whether the document can inherit these versions.
pub(super) fn check_parents(layers: &Layers) -> Result<(), Error> {
    let ((key, own), parents) = layers.split_last().expect("a document has its own version");
    for (parent, version) in parents {
        let why = match version.format() {
            _ if !version.inherits.is_empty() => {
                "which inherits others itself; list those too, in place of that".to_owned()
            }
            ConfigFormat::Text => "but a text cannot be merged".to_owned(),
            format if format != own.format() => format!(
                "which is {}, not {}",
                format_name(format),
                format_name(own.format())
            ),
            _ => continue,
        };
        return Err(invalid(format!("{key} inherits {parent}, {why}")));
    }
    Ok(())
}

fn located(layers: &Layers, problem: &Problem) -> String {
    match layers[..layers.len() - 1].get(problem.layer()) {
        Some((parent, _)) => format!("in {parent}, {problem}"),
        None => problem.to_string(),
    }
}

/// Such as `shop/orders.yaml: line 3: limit: want integer, but got string`.
pub(super) fn described(layers: &Layers, problems: &[Problem]) -> Error {
    let all = Vec::from_iter(problems.iter().map(|one| located(layers, one)));
    invalid(format!(
        "{}: {}",
        layers[layers.len() - 1].0,
        all.join("; ")
    ))
}
