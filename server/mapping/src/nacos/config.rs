//! Nacos's configurations as documents. The fields beside a content are its version's attributes.

pub mod export;
pub mod history;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

pub use quorate_documents::foreign::{DATA_KEY, TYPE};
use quorate_documents::{format_name, format_named};
use quorate_proto::v1::{ConfigForeign, ConfigFormat, ConfigPublication, ConfigVersion};
use quorate_types::{Error, ServiceKey};

use super::names::{self, DEFAULT_GROUP, Name};
use crate::invalid;
use crate::name::{escape, unescape};

/// The application that a configuration belongs to.
pub const APP: &str = "appName";
/// The field with a configuration's description.
pub const DESCRIPTION: &str = "desc";
/// The field with a configuration's comma-separated tags for searches, which select no listeners.
pub const TAGS: &str = "configTags";
/// All fields, as responses name them. Nothing checks a content against `schema`.
pub const FIELDS: [&str; 8] = [
    TYPE,
    APP,
    DESCRIPTION,
    TAGS,
    "use",
    "effect",
    "schema",
    DATA_KEY,
];
/// The attribute with `GROUP@@DATA_ID`, if the document's name is shortened.
const FULL_NAME: &str = "name";
/// The known content types. Nacos stores any other as `text`.
const TYPES: [&str; 7] = ["properties", "xml", "json", "html", "yaml", "toml", "unset"];
/// Maximum length of a `dataId`, in characters.
const MAX_DATA_ID: usize = 256;
const MAX_GROUP: usize = 128;

/// The given values of [`FIELDS`], by name. An empty field differs from an absent one.
pub type Fields = BTreeMap<&'static str, String>;

/// Reads the fields from a request's parameters, or from an object of a response.
pub fn fields<T: Into<String>>(get: impl Fn(&str) -> Option<T>) -> Fields {
    let value = |name| get(name).or_else(|| get("config_tags").filter(|_| name == TAGS));
    FIELDS
        .into_iter()
        .filter_map(|name| Some((name, value(name)?.into())))
        .collect()
}

/// The fields of a version with its body. There is always a type.
#[must_use]
pub fn fields_of(version: &ConfigVersion) -> Fields {
    let mut all = fields(|name| version.body.as_ref()?.attributes.get(name).cloned());
    // Nacos has no type for `.env` files.
    let format = match version.format() {
        ConfigFormat::Env => ConfigFormat::Text,
        format => format,
    };
    all.entry(TYPE)
        .or_insert_with(|| format_name(format).to_owned());
    all
}

/// The document of a configuration. Letters of any script are valid, as in a Nacos without its parameter check.
///
/// # Errors
/// `InvalidArgument` for a name that is valid neither in Nacos nor in Quorate.
pub fn key(name: &Name) -> Result<ServiceKey, Error> {
    let is_word = |text: &str, max| {
        // In an export, dots alone would name another folder.
        !["", ".", ".."].contains(&text)
            && text.chars().count() <= max
            && text
                .chars()
                .all(|c| c.is_alphanumeric() || "_-.:".contains(c))
    };
    let (namespace, whole) = (names::namespace(&name.namespace), whole(name));
    if is_word(&name.name, MAX_DATA_ID) && is_word(&name.group, MAX_GROUP) {
        return ServiceKey::new(&namespace, &escape(&whole));
    }
    let key = name.key()?;
    if key.name() != whole {
        return Err(invalid(format!(
            "a dataId has up to {MAX_DATA_ID} letters, digits, '_', '-', '.' or ':', and neither it nor its group is '.' or '..'"
        )));
    }
    Ok(key)
}

fn whole(name: &Name) -> String {
    match &*name.group {
        DEFAULT_GROUP => name.name.clone(),
        _ => name.grouped(),
    }
}

/// The reverse of [`key`]. `namespace` is the id as the client has spelled it, and `version` one with its body.
#[must_use]
pub fn name_of(namespace: &str, stored: &ServiceKey, version: &ConfigVersion) -> Name {
    let full = version
        .body
        .as_ref()
        .and_then(|body| body.attributes.get(FULL_NAME));
    let named = |whole: &str| Name::new(namespace, "", whole);
    Some(full.map_or_else(|| named(&unescape(stored.name())), |full| named(full)))
        .filter(|name| key(name).is_ok_and(|key| key.name() == stored.name()))
        .unwrap_or_else(|| named(stored.name()))
}

/// Stands for Nacos's row number. It has 53 bits, which JavaScript reads exactly.
#[must_use]
pub fn id(key: &ServiceKey) -> u64 {
    key.stable_hash() >> 11
}

/// Stores a content unchanged. As in Nacos, an absent application or tags stay, and any other absent field is removed.
///
/// # Errors
/// As [`key`].
pub fn publication(
    name: &Name,
    content: String,
    mut fields: Fields,
) -> Result<ConfigPublication, Error> {
    let key = key(name)?;
    for field in FIELDS
        .into_iter()
        .filter(|field| ![APP, TAGS].contains(field))
    {
        fields.entry(field).or_default();
    }
    let kind = fields.entry(TYPE).or_default();
    // Clients send `text` by default, so it says nothing about the format. Nacos takes `env` for `text`.
    let format = format_named(kind)
        .ok()
        .filter(|format| ![ConfigFormat::Text, ConfigFormat::Env].contains(format));
    if !TYPES.contains(&kind.as_str()) {
        "text".clone_into(kind);
    }
    if ![key.name(), &*unescape(key.name())].contains(&&*whole(name)) {
        fields.insert(FULL_NAME, name.grouped());
    }
    let attributes = fields
        .into_iter()
        .map(|(name, value)| (name.to_owned(), value));
    Ok(ConfigPublication {
        document: Some((&key).into()),
        content: Some(content),
        format: format.unwrap_or_default().into(),
        foreign: Some(ConfigForeign {
            attributes: attributes.collect(),
            gray: None,
        }),
        ..ConfigPublication::default()
    })
}
