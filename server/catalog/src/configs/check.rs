//! What a version must pass before a listener can get it: together with what it inherits, and inside each document that
//! inherits it.

use quorate_auth::ServiceRight;
use quorate_documents::state::candidate;
use quorate_documents::{Node, Problem, Schema, format_name, parse, values};
use quorate_proto::convert;
use quorate_proto::v1::{self, ConfigFormat, ConfigVersion};
use quorate_store::Catalog;
use quorate_types::{Error, ErrorCode, ServiceKey};

use super::resolve::open_secrets;
use super::{Request, invalid, rejected, store};

/// Of one document. Its every change checks them all.
const MAX_HEIRS: usize = 1_000;

/// The document that is being changed, with its new version, or none if it is being deleted.
type Changed<'a> = (&'a ServiceKey, Option<&'a ConfigVersion>);

/// # Errors
/// `InvalidArgument` for the version's own mistakes; `FailedPrecondition` for those that it causes in another document.
pub(super) fn check(
    catalog: &Catalog,
    changed: Changed<'_>,
    request: &Request<'_>,
) -> Result<(), Error> {
    let (key, version) = changed;
    if let Some(version) = version {
        open_secrets(key, version, request.keys)?;
        check_merged(catalog, key, version, changed)?;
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
            check_merged(catalog, &other, &heir, changed).map_err(|error| {
                let why = match (request.require)(&other, ServiceRight::ReadConfig) {
                    Ok(()) => error.message().to_owned(),
                    Err(_) => "one that you may not read".to_owned(),
                };
                rejected(format!("this would break a document that inherits {key}: {why}; change that first, or use --force"))
            })?;
        }
    }
    Ok(())
}

/// Checks a version on its parents' current versions, and on those in release.
fn check_merged(
    catalog: &Catalog,
    key: &ServiceKey,
    version: &ConfigVersion,
    changed: Changed<'_>,
) -> Result<(), Error> {
    let text = version.body.as_ref().map_or("", |body| &body.schema);
    let schema = (!text.is_empty()).then(|| Schema::new(text)).transpose();
    let schema = schema.map_err(|why| invalid(format!("the schema of {key} is invalid: {why}")))?;
    let mut checked = None;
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
        let tree = merge(&layers, |_, _| Ok(()))?;
        let too_many = values(&tree, false).and_then(|_| values(&tree, true)).err();
        let violations = schema
            .iter()
            .flat_map(|schema| schema.check(version.format(), &tree));
        let problems = Vec::from_iter(too_many.into_iter().chain(violations));
        if !problems.is_empty() {
            return Err(described(&layers, &problems));
        }
    }
    Ok(())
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
    let document = store::document(catalog, parent)?;
    let version = candidate(&document)
        .filter(|_| in_release)
        .or(document.current.as_ref())?;
    store::version(catalog, parent, version.number).ok()
}

/// Parses versions, lets `prepare` change each one's tree, and merges them. The last is the document's own.
pub(super) fn merge(
    layers: &[(ServiceKey, ConfigVersion)],
    mut prepare: impl FnMut(&(ServiceKey, ConfigVersion), &mut Node) -> Result<(), Error>,
) -> Result<Node, Error> {
    let mut merged: Option<Node> = None;
    let (key, own) = layers.last().expect("a document has its own version");
    for (index, layer @ (parent, version)) in layers.iter().enumerate() {
        if index + 1 < layers.len() {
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
                _ => String::new(),
            };
            if !why.is_empty() {
                return Err(invalid(format!("{key} inherits {parent}, {why}")));
            }
        }
        let content = version.body.as_ref().map_or("", |body| &body.content);
        let mut tree = parse(version.format(), content, index)
            .map_err(|problem| described(layers, &[problem]))?;
        prepare(layer, &mut tree)?;
        match &mut merged {
            Some(earlier) => earlier.merge(tree),
            None => merged = Some(tree),
        }
    }
    Ok(merged.expect("a document has its own version"))
}

/// Such as `shop/orders.yaml: line 3: limit: want integer, but got string`.
pub(super) fn described(layers: &[(ServiceKey, ConfigVersion)], problems: &[Problem]) -> Error {
    let own = layers.len() - 1;
    let one = |problem: &Problem| match layers
        .get(problem.layer())
        .filter(|_| problem.layer() < own)
    {
        Some((parent, _)) => format!("in {parent}, {problem}"),
        None => problem.to_string(),
    };
    invalid(format!(
        "{}: {}",
        layers[own].0,
        Vec::from_iter(problems.iter().map(one)).join("; ")
    ))
}
