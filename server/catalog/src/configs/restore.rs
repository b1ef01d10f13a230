//! A publication restores a deleted document if it has one of its contents: it edits the version that was last current.
//!
//! A deletion also frees the name. So another content starts anew, unless it is valid only with the former settings,
//! and no content that is valid in a new document is refused for one of those. A warning names the settings that are lost.

use quorate_auth::ServiceRight;
use quorate_documents::foreign::TYPE;
use quorate_documents::state::number;
use quorate_documents::{Profiles, format_name, format_of_file};
use quorate_proto::convert;
use quorate_proto::v1::{
    ConfigDocument, ConfigForm, ConfigPublication, ConfigVersion, PublishConfigRequest,
};
use quorate_store::Catalog;
use quorate_types::{Error, ServiceKey};

use super::check::check;
use super::publish::next_version;
use super::{Choice, Request, resolve, store};

/// The version that was current until the document's deletion.
pub(super) fn last_current(
    catalog: &Catalog,
    key: &ServiceKey,
    document: &ConfigDocument,
) -> Option<ConfigVersion> {
    let deleted = document.deleted.as_ref();
    store::version(catalog, key, *deleted.and(document.history.last())?).ok()
}

/// A document's place in a request. A deleted one is fitted to the others, so it comes after them, and after its parents.
pub(super) fn rank(catalog: &Catalog, key: &ServiceKey, publication: &ConfigPublication) -> u8 {
    let document = store::document(catalog, key).unwrap_or_default();
    last_current(catalog, key, &document).map_or(0, |last| {
        let given = publication.inherits.as_ref();
        let parents = given.map_or(&last.inherits, |given| &given.documents);
        1 + u8::from(!parents.is_empty())
    })
}

/// The version that follows `last`, and warnings about the settings that it keeps and loses.
pub(super) fn next(
    catalog: &Catalog,
    (key, last): (&ServiceKey, &ConfigVersion),
    publication: &ConfigPublication,
    given: &PublishConfigRequest,
    request: &Request<'_>,
) -> Result<(ConfigVersion, Vec<String>), Error> {
    let (mut whole, mut publication, mut obstacle) = (last.clone(), publication.clone(), None);
    let is_known = repeats(catalog, (key, last), &mut publication, request);
    let pruned = || given.deletions.iter().flat_map(|pruned| &pruned.document);
    if pruned().any(|parent| whole.inherits.contains(parent)) {
        whole
            .inherits
            .retain(|parent| pruned().all(|key| key != parent));
        obstacle = Some("this push deletes a parent".to_owned());
    }
    let edit =
        |old: &ConfigVersion| next_version(key, old, &publication, given.is_directory, request);
    // The caller checks the heirs, once the request's other documents are in place.
    let alone = request.forced();
    let valid = |old: &ConfigVersion| {
        let version = edit(old)?;
        check(catalog, (key, Some(&version)), &alone).map(|_| version)
    };
    let version = match (valid(&whole), valid(&ConfigVersion::default())) {
        (_, Ok(new)) if !is_known => {
            obstacle = Some("it has never had this content".to_owned());
            new
        }
        (Ok(version), _) => version,
        (Err(error), Ok(new)) => {
            obstacle = Some(error.message().to_owned());
            let mut parts = parts_of(&whole).into_iter();
            parts.find_map(|part| valid(&part).ok()).unwrap_or(new)
        }
        // The caller's check reports the mistake.
        (Err(_), Err(_)) => edit(&whole)?,
    };
    let warnings = warnings((key, last), &version, &publication, obstacle);
    Ok((version, warnings))
}

/// The version without its schema, without its parents, and without both.
fn parts_of(whole: &ConfigVersion) -> [ConfigVersion; 3] {
    [(false, true), (true, false), (false, false)].map(|(has_schema, has_parents)| {
        let mut part = whole.clone();
        if !has_schema {
            part.body.get_or_insert_default().schema.clear();
        }
        if !has_parents {
            part.inherits.clear();
        }
        part
    })
}

fn warnings(
    (key, last): (&ServiceKey, &ConfigVersion),
    version: &ConfigVersion,
    publication: &ConfigPublication,
    obstacle: Option<String>,
) -> Vec<String> {
    let has_schema =
        |version: &ConfigVersion| version.body.iter().any(|body| !body.schema.is_empty());
    let format = format!("format {}", format_name(last.format()));
    let keeps_format = version.format == last.format;
    let is_implied = keeps_format && format_of_file(key.name()) == Some(last.format());
    // The settings that `last` has and the publication does not name, and whether the new version keeps each.
    let settings = [
        (publication.schema.is_none() && has_schema(last)).then(|| ("schema", has_schema(version))),
        (publication.inherits.is_none() && !last.inherits.is_empty())
            .then(|| ("parents", version.inherits == last.inherits)),
        (publication.secrets.is_empty() && !version.secret_names.is_empty())
            .then_some(("secrets", true)),
        (publication.format == 0 && !is_implied).then_some((&*format, keeps_format)),
    ];
    let [kept, lost] = [true, false].map(|wanted| {
        let chosen = settings
            .iter()
            .flatten()
            .filter(|(_, is_kept)| *is_kept == wanted);
        Vec::from_iter(chosen.map(|(name, _)| *name)).join(" and ")
    });
    let (number, why) = (last.number, obstacle.map(|why| format!(" ({why})")));
    let kept = (!kept.is_empty()).then(|| {
        format!(
            "it was deleted, and gets back the {kept} of version {number}; to start anew, purge it first ('quorate config delete --purge')"
        )
    });
    let lost = (!lost.is_empty()).then(|| {
        format!(
            "it was deleted, and comes back without the {lost} of version {number}{}; a revert restores that version whole ('quorate config revert --to {number}')",
            why.unwrap_or_default()
        )
    });
    kept.into_iter().chain(lost).collect()
}

/// Whether a publication has a content that the document has had. One from Nacos then keeps the fields that it leaves out.
///
/// A Nacos client's copy and an export have the secrets and the inherited values filled in, so their source takes their place.
fn repeats(
    catalog: &Catalog,
    (key, last): (&ServiceKey, &ConfigVersion),
    publication: &mut ConfigPublication,
    request: &Request<'_>,
) -> bool {
    let source = |version: ConfigVersion| version.body.map(|body| body.content);
    if publication.content.is_none() {
        return true;
    }
    if publication.foreign.is_some() && publication.content == served(catalog, (key, last), request)
    {
        publication.content = source(last.clone());
    }
    let history = store::document(catalog, key).unwrap_or_default().history;
    let is_known = history.into_iter().rev().any(|number| {
        store::version(catalog, key, number).is_ok_and(|old| source(old) == publication.content)
    });
    if let Some(foreign) = publication.foreign.as_mut().filter(|_| is_known) {
        // Clients send the type `text` by default.
        let is_given =
            |name: &str, value: &str| !value.is_empty() && (name, value) != (TYPE, "text");
        let had = |name: &str| {
            last.body
                .iter()
                .any(|body| body.attributes.contains_key(name))
        };
        foreign
            .attributes
            .retain(|name, value| is_given(name, value) || !had(name));
    }
    is_known
}

/// The text that a reader would get of a version. `None` without the right to its secrets, which a comparison would reveal.
fn served(
    catalog: &Catalog,
    (key, version): (&ServiceKey, &ConfigVersion),
    request: &Request<'_>,
) -> Option<String> {
    let mut choice = Choice::default();
    for parent in &version.inherits {
        let parent = convert::service_key(Some(parent)).ok()?;
        let current = number(store::document(catalog, &parent)?.current.as_ref());
        choice.versions.push((parent, current));
    }
    choice.versions.push((key.clone(), version.number));
    for (key, number) in &choice.versions {
        let layer = store::version(catalog, key, *number).ok()?;
        if !layer.secret_names.is_empty() {
            (request.require)(key, ServiceRight::Secrets).ok()?;
        }
    }
    let form = (ConfigForm::Content, &Profiles::default());
    let resolved = resolve(catalog, &choice, form, request.keys).ok()?;
    String::from_utf8(resolved.update.data.to_vec()).ok()
}
