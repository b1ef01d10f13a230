//! The file of `quorate config export` and `import`: a JSON object of keys and values.
//!
//! A string is stored as its text, `{"hex": …}` as its bytes, and any other value as the JSON that it is. With
//! `json_values`, every value is stored as the JSON that it is.

use std::collections::BTreeMap;
use std::fmt;

use bytes::Bytes;
use quorate::config::without_byte_order_mark;
use quorate_server_base::bytes_json::AnyBytes;
use serde::Deserializer;
use serde::de::{self, MapAccess, Visitor};
use serde_json::value::{RawValue, to_raw_value};

use super::Values;

/// Whether a key can be a name in a JSON object. The SDKs do not show other keys either.
pub(super) fn is_named(key: &[u8]) -> bool {
    str::from_utf8(key).is_ok()
}

pub(super) fn render(values: &Values, json_values: bool) -> Result<String, String> {
    let mut object = BTreeMap::new();
    for (key, value) in values {
        let Ok(key) = str::from_utf8(key) else {
            continue;
        };
        let json = if json_values {
            serde_json::from_slice(without_byte_order_mark(value))
        } else {
            to_raw_value(&AnyBytes::from(&value[..]))
        };
        let json: Box<RawValue> = json.map_err(|error| {
            format!("the value of {key:?} is not JSON: {error}; export without --json-values")
        })?;
        object.insert(key, json);
    }
    serde_json::to_string_pretty(&object).map_err(|error| error.to_string())
}

pub(super) fn parse(text: &str, json_values: bool) -> Result<Values, String> {
    // serde would quote a string, which may be a secret.
    if !text.trim_start().starts_with('{') {
        return Err(
            r#"expected a JSON object, such as {"db/host": "db1", "limit": 10}"#.to_owned(),
        );
    }
    let mut reader = serde_json::Deserializer::from_str(text);
    let values = reader.deserialize_map(Object { json_values });
    (values.and_then(|values| reader.end().map(|()| values))).map_err(|error| error.to_string())
}

struct Object {
    json_values: bool,
}

impl<'de> Visitor<'de> for Object {
    type Value = Values;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Values, A::Error> {
        let mut values = Values::new();
        while let Some((key, json)) = map.next_entry::<String, &RawValue>()? {
            let invalid = |why: &str| -> A::Error { de::Error::custom(format!("{key:?} {why}")) };
            let value = self.stored(json.get()).map_err(invalid)?;
            if values.insert(key.clone().into(), value.into()).is_some() {
                return Err(invalid("appears twice"));
            }
        }
        Ok(values)
    }
}

impl Object {
    fn stored(&self, json: &str) -> Result<Vec<u8>, &'static str> {
        // As the SDKs decode it, which is stricter than skipping over it.
        let decoded: serde_json::Value = serde_json::from_str(json)
            .map_err(|_| "has an invalid escape, a number out of range, or too much nesting")?;
        let is_hex = (decoded.as_object()).is_some_and(|o| o.len() == 1 && o.contains_key("hex"));
        match decoded {
            _ if self.json_values => Ok(json.into()),
            serde_json::Value::String(text) => Ok(text.into()),
            serde_json::Value::Null => Err("is null (to delete a key, omit it and use --prune)"),
            _ if is_hex => serde_json::from_str(json)
                .map(AnyBytes::into_vec)
                .map_err(|_| "needs two hexadecimal digits for each byte"),
            _ => Ok(json.into()),
        }
    }
}

/// The values after an import.
pub(super) fn merge(current: &Values, imported: Values, prune: bool, json_values: bool) -> Values {
    let mut wanted = current.clone();
    wanted.retain(|key, _| !prune || !is_named(key));
    for (key, value) in imported {
        // A file cannot hold the byte order mark and the white space around a JSON value.
        let is_same =
            |old: &&Bytes| json_values && without_byte_order_mark(old).trim_ascii() == &value[..];
        let value = current.get(&key).filter(is_same).cloned().unwrap_or(value);
        wanted.insert(key, value);
    }
    wanted
}

/// If all current values are JSON: the first existing key whose imported value is not.
pub(super) fn first_to_stop_being_json(current: &Values, imported: &Values) -> Option<String> {
    let is_json =
        |value: &Bytes| serde_json::from_slice::<&RawValue>(without_byte_order_mark(value)).is_ok();
    let (key, _) =
        (imported.iter()).find(|(key, value)| current.contains_key(*key) && !is_json(value))?;
    (current.values().all(is_json)).then(|| String::from_utf8_lossy(key).into_owned())
}
