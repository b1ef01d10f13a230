//! Consul's documents, IDs and paths. No I/O.

mod session;
mod txn;

use std::borrow::Cow;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_proto::mvccpb::KeyValue;
use quorate_server_service::consul::holder;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

pub(super) use self::session::{Session, new_session, no_session, session_id, uuid};
pub(super) use self::txn::Transaction;

/// Consul's default limit of a value.
pub(super) const MAX_VALUE: usize = 512 << 10;

/// Why a body is rejected.
pub(crate) enum Invalid {
    Request(String),
    TooLarge(String),
    /// With the text that Patroni matches.
    Ttl(String),
}

/// A key as reads return it.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Entry<'a> {
    lock_index: u64,
    key: Cow<'a, str>,
    flags: u64,
    value: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    session: Option<String>,
    create_index: i64,
    modify_index: i64,
}

impl<'a> From<&'a KeyValue> for Entry<'a> {
    fn from(kv: &'a KeyValue) -> Self {
        let attributes = kv.consul.as_deref().copied().unwrap_or_default();
        Self {
            lock_index: attributes.lock_index,
            key: String::from_utf8_lossy(&kv.key),
            flags: attributes.flags,
            value: (!kv.value.is_empty()).then(|| STANDARD.encode(&kv.value)),
            session: holder(kv).map(uuid),
            create_index: kv.create_revision,
            modify_index: kv.mod_revision,
        }
    }
}

/// The names of sorted keys, each cut after the first separator that follows the prefix.
pub(super) fn names<'a>(
    keys: &'a [KeyValue],
    prefix: &str,
    separator: Option<&str>,
) -> Vec<&'a str> {
    let cut = |name: &'a str| {
        let end = separator.and_then(|separator| {
            Some(name.get(prefix.len()..)?.find(separator)? + separator.len())
        });
        end.map_or(name, |end| &name[..prefix.len() + end])
    };
    let mut names = Vec::from_iter(
        keys.iter()
            .filter_map(|kv| str::from_utf8(&kv.key).ok())
            .map(cut),
    );
    names.dedup();
    names
}

/// The path without empty and dot segments, if it has any.
pub(super) fn cleaned(path: &str) -> Option<String> {
    let mut segments = Vec::new();
    for segment in path.split('/') {
        match segment {
            "" | "." => {}
            ".." => segments.truncate(segments.len().saturating_sub(1)),
            _ => segments.push(segment),
        }
    }
    let end = if path.ends_with('/') && !segments.is_empty() {
        "/"
    } else {
        ""
    };
    Some(format!("/{}{end}", segments.join("/"))).filter(|cleaned| cleaned != path)
}

fn parse(body: &[u8]) -> Result<Value, Invalid> {
    let text = quorate_types::input::text::decode(body).map_err(Invalid::Request)?;
    serde_json::from_str(&text)
        .map_err(|error| Invalid::Request(format!("the body is not JSON: {error}")))
}

/// Decodes as Go does: names match in any case, and a null is an absent field.
fn from_value<T: DeserializeOwned>(value: Value) -> Result<T, Invalid> {
    fn normalized(value: Value) -> Value {
        match value {
            Value::Object(fields) => {
                let given = fields.into_iter().filter(|(_, value)| !value.is_null());
                Value::Object(
                    given
                        .map(|(name, value)| (name.to_lowercase(), normalized(value)))
                        .collect(),
                )
            }
            Value::Array(items) => Value::Array(items.into_iter().map(normalized).collect()),
            other => other,
        }
    }
    // serde's own message could quote a value.
    serde_path_to_error::deserialize(normalized(value)).map_err(|error| {
        Invalid::Request(format!(
            "the body has a missing field or a wrong type at '{}'; see Consul's API reference",
            error.path()
        ))
    })
}
