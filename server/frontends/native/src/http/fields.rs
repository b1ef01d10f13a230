//! Reads JSON objects and query parameters with the grammar of [`input`], so that `3`, `3.0` and `"3"` are the same
//! number, and an error names its field.

use std::fmt;
use std::time::Duration;

use quorate_types::{Error, ErrorCode, input};
use serde::de::{self, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

/// The members of a JSON object that are not `null`, in order. Values stay text, because the version `1.10` is not the
/// number 1.1.
pub(super) struct Fields(pub Vec<(String, Box<RawValue>)>);

impl<'de> Deserialize<'de> for Fields {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Self(Vec::new()))
    }
}

impl<'de> Visitor<'de> for Fields {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some((name, value)) = map.next_entry::<String, Option<Box<RawValue>>>()? {
            self.0.extend(value.map(|value| (name, value)));
        }
        Ok(self)
    }

    fn visit_unit<E: de::Error>(self) -> Result<Self, E> {
        Ok(self)
    }

    /// PHP and Lua write an empty object as `[]`.
    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Self, A::Error> {
        match items.next_element::<IgnoredAny>()? {
            None => Ok(self),
            Some(_) => Err(de::Error::custom("expected an object, not an array")),
        }
    }
}

/// The content of a string, or a number or boolean as it is written.
pub(super) fn text(name: &str, value: &RawValue) -> Result<String, Error> {
    let invalid = |cause: &str| {
        Error::new(
            ErrorCode::InvalidArgument,
            format!("invalid {name}: {cause}"),
        )
    };
    match value.get().as_bytes().first() {
        Some(b'"') => {
            serde_json::from_str(value.get()).map_err(|error| invalid(&error.to_string()))
        }
        Some(b'{' | b'[') => Err(invalid("expected a string, a number or a boolean")),
        _ => Ok(value.get().to_owned()),
    }
}

/// A query parameter that is a boolean.
pub(super) fn boolean<'de, D: Deserializer<'de>>(parameter: D) -> Result<bool, D::Error> {
    parse(parameter, input::boolean)
}

/// A query parameter that is a whole number; empty is 0.
pub(super) fn count<'de, D: Deserializer<'de>>(parameter: D) -> Result<u32, D::Error> {
    parse(parameter, |text| match text {
        "" => Ok(0),
        _ => input::count(text),
    })
}

/// A query parameter that is a duration; empty is unset.
pub(super) fn duration<'de, D: Deserializer<'de>>(
    parameter: D,
) -> Result<Option<Duration>, D::Error> {
    parse(parameter, |text| match text {
        "" => Ok(None),
        _ => input::duration(text, None).map(Some),
    })
}

/// A JSON field as [`text`]; `null` and an empty string are unset.
pub(super) fn json_text<'de, D: Deserializer<'de>>(field: D) -> Result<Option<String>, D::Error> {
    let value = Option::<Box<RawValue>>::deserialize(field)?;
    let text = value.map(|value| text("value", &value)).transpose();
    Ok(text
        .map_err(de::Error::custom)?
        .filter(|text| !text.is_empty()))
}

/// A JSON field that is a whole number, also as a string.
pub(super) fn json_count<'de, D: Deserializer<'de>>(field: D) -> Result<Option<u32>, D::Error> {
    let count = json_text(field)?.map(|text| input::named("number", &text, input::count));
    count.transpose().map_err(de::Error::custom)
}

/// axum adds the parameter's name to the error.
fn parse<'de, D: Deserializer<'de>, T>(
    parameter: D,
    parser: impl FnOnce(&str) -> Result<T, Error>,
) -> Result<T, D::Error> {
    let text = String::deserialize(parameter)?;
    parser(&text).map_err(|cause| de::Error::custom(format!("invalid value '{text}': {cause}")))
}
