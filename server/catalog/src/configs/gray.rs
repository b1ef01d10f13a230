//! Gray versions, which are Nacos's betas and tags. Nothing judges them, and the current version changes beside them.

use quorate_documents::state::number;
use quorate_proto::v1::{
    ConfigChange, ConfigDocument, ConfigGray, ConfigPublication, ConfigVersionState,
};
use quorate_types::{Error, ErrorCode, ServiceKey};

use super::publish::{is_identical, next_version};
use super::store::{self, Editor, without_body};
use super::{Request, invalid, rejected, release};

/// Maximum number of gray versions of one document, as in Nacos.
const MAX_GRAYS: usize = 10;
/// Maximum size of a gray version's tag, or of all its addresses together.
const MAX_RULE_BYTES: usize = 20 << 10;

pub(super) fn publish(
    editor: &mut Editor<'_>,
    (key, mut document): (&ServiceKey, ConfigDocument),
    (publication, gray): (&ConfigPublication, &ConfigGray),
    request: &Request<'_>,
) -> Result<ConfigChange, Error> {
    release::require_no_release(key, &document)?;
    let rule = gray.addresses.join(",") + &gray.tag;
    if gray.tag.is_empty() == gray.addresses.is_empty()
        || rule.len() > MAX_RULE_BYTES
        || rule.contains(char::is_control)
    {
        return Err(invalid(format!(
            "a gray version needs either a tag or addresses, in up to {} KiB without control characters",
            MAX_RULE_BYTES >> 10
        )));
    }
    let whole = |number| store::version(&editor.after, key, number).unwrap_or_default();
    let current = whole(number(document.current.as_ref()));
    let mut version = next_version(key, &current, publication, false, request)?;
    if document.requires_approval
        || !version.inherits.is_empty()
        || !version.secret_names.is_empty()
    {
        return Err(rejected(format!(
            "{key} requires approval, inherits or has secrets, so it takes no gray version; release a draft in steps"
        )));
    }
    let replaced = document.grays.iter().find(|one| one.tag == gray.tag);
    let old = whole(number(replaced.and_then(|one| one.version.as_ref())));
    let change = |version, is_new| ConfigChange {
        document: Some(key.into()),
        version,
        is_new,
        state: ConfigVersionState::Gray.into(),
        ..ConfigChange::default()
    };
    if replaced.is_some_and(|one| one.addresses == gray.addresses) && is_identical(&old, &version) {
        return Ok(change(old.number, false));
    }
    if publication
        .if_version
        .is_some_and(|expected| expected != old.number)
    {
        let why = format!("the gray version of {key} has changed; read it again");
        return Err(Error::new(ErrorCode::Conflict, why));
    }
    stop(editor, key, &mut document, |number| number == old.number);
    if document.grays.len() >= MAX_GRAYS {
        return Err(invalid(format!(
            "{key} has {MAX_GRAYS} gray versions, which is the limit; stop one"
        )));
    }
    document.last_version += 1;
    (version.number, version.base) = (document.last_version, current.number);
    editor.put_version(key, &version);
    document.grays.push(ConfigGray {
        version: Some(without_body(&version)),
        ..gray.clone()
    });
    document.grays.sort_by(|a, b| a.tag.cmp(&b.tag));
    editor.put_document(key, &mut document);
    Ok(change(version.number, true))
}

/// A warning for each gray version, whose listeners do not get a new main version.
pub(super) fn warnings(document: &ConfigDocument) -> impl Iterator<Item = String> {
    document.grays.iter().map(|gray| {
        let listeners = match &*gray.tag {
            "" => format!("of the beta for {:.200}", gray.addresses.join(", ")),
            tag => format!("with the tag {tag:.200}"),
        };
        format!(
            "the listeners {listeners} keep version {} until it is stopped, through Nacos's API or with 'quorate config abort'",
            number(gray.version.as_ref())
        )
    })
}

/// Removes the gray versions with these numbers. Like drafts, they leave no history.
pub(super) fn stop(
    editor: &mut Editor<'_>,
    key: &ServiceKey,
    document: &mut ConfigDocument,
    is_meant: impl Fn(u64) -> bool,
) {
    let version = |gray: &ConfigGray| number(gray.version.as_ref());
    for gray in document
        .grays
        .extract_if(.., |gray| is_meant(version(gray)))
    {
        editor.delete_version(key, version(&gray));
    }
}
