//! Contents from Nacos, which checks none. One that is invalid in its format is stored as a text.
//!
//! Such a version records the *lapsed* format, so that readers of values get a refusal instead of losing their keys.
//! The next valid content restores the format.

use quorate_proto::v1::{ConfigBody, ConfigFormat, ConfigRules, ConfigVersion};
use serde_json::Value;

use crate::syntax::{Text, parse};
use crate::{MAX_CONTENT_BYTES, Problem, Stack};

/// The attribute that names the content's syntax, in Nacos's terms.
pub const TYPE: &str = "type";
/// The attribute with the key by which a client has encrypted the content.
pub const DATA_KEY: &str = "encryptedDataKey";

/// Whether a document without parents or a schema could have this content.
pub fn is_valid(format: ConfigFormat, content: &str, rules: ConfigRules) -> bool {
    content.len() <= MAX_CONTENT_BYTES && mistake(format, content, rules).is_none()
}

/// The first reason why the content is invalid.
pub fn mistake(format: ConfigFormat, content: &str, rules: ConfigRules) -> Option<Problem> {
    let version = ConfigVersion {
        format: format.into(),
        rules: rules.into(),
        body: Some(ConfigBody {
            content: content.to_owned(),
            ..ConfigBody::default()
        }),
        ..ConfigVersion::default()
    };
    Stack::unchecked([&version])
        .check(None)
        .err()?
        .into_iter()
        .next()
}

/// Parses one YAML document into a JSON value.
pub fn yaml_value(content: &str) -> Option<Value> {
    let text = Text::new(content, ConfigFormat::Yaml, ConfigRules::OneParser);
    serde_json::to_value(parse(text).ok()?.first()?).ok()
}
