//! Transcodes a request from JSON to protobuf.

use std::fmt;

use prost::encoding::{WireType, encode_key, encode_varint};
use serde::de::{
    Deserialize, DeserializeSeed, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Visitor,
};
use serde_json::value::RawValue;

use crate::scalar;
use crate::schema::{Field, Kind, Message};

/// A request is not JSON, or does not fit its message type.
#[derive(Debug, thiserror::Error)]
pub enum InvalidJson {
    /// The text ends inside a value.
    #[error("unexpected EOF")]
    Truncated,
    /// Any other cause, with its line and column.
    #[error(transparent)]
    Malformed(serde_json::Error),
}

/// Appends the protobuf encoding of the first value in `json` to `output`. As in etcd, whatever follows that value is
/// ignored, and a blank text is the empty message.
///
/// # Errors
/// [`InvalidJson`]; `output` then ends with part of a message.
pub fn parse(
    message: &'static Message,
    json: &[u8],
    output: &mut Vec<u8>,
) -> Result<(), InvalidJson> {
    if json.trim_ascii_start().is_empty() {
        return Ok(());
    }
    let mut parser = serde_json::Deserializer::from_slice(json);
    parser
        .deserialize_map(Object(message, output))
        .map_err(|error| {
            if error.is_eof() {
                InvalidJson::Truncated
            } else {
                InvalidJson::Malformed(error)
            }
        })
}

/// Encodes the fields of a message.
struct Object<'a>(&'static Message, &'a mut Vec<u8>);

impl<'de> Visitor<'de> for Object<'_> {
    type Value = ();

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "an object ({})", self.0.name)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<(), A::Error> {
        let Self(message, output) = self;
        let (mut seen_fields, mut seen_oneofs) = (0, 0);
        while let Some(found) = entries.next_key_seed(Name(message))? {
            let Some((index, field)) = found else {
                entries.next_value::<IgnoredAny>()?;
                continue;
            };
            let name = field.name;
            if !insert(&mut seen_fields, index) {
                return Err(Error::custom(format_args!("duplicate field {name}")));
            }
            let is_set = entries.next_value_seed(Nullable(field, output))?;
            if is_set
                && field
                    .oneof
                    .is_some_and(|oneof| !insert(&mut seen_oneofs, oneof.into()))
            {
                return Err(Error::custom(format_args!(
                    "field {name} and an earlier one exclude each other; set only one"
                )));
            }
        }
        Ok(())
    }
}

/// Adds to a bit set, and returns whether the element is new.
fn insert(set: &mut u64, element: usize) -> bool {
    let is_new = *set & (1 << element) == 0;
    *set |= 1 << element;
    is_new
}

/// Finds the field that a key names, and its index.
struct Name(&'static Message);

impl<'de> DeserializeSeed<'de> for Name {
    type Value = Option<(usize, &'static Field)>;

    fn deserialize<D: Deserializer<'de>>(self, parser: D) -> Result<Self::Value, D::Error> {
        parser.deserialize_str(self)
    }
}

impl Visitor<'_> for Name {
    type Value = Option<(usize, &'static Field)>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a field name")
    }

    fn visit_str<E>(self, name: &str) -> Result<Self::Value, E> {
        let mut fields = self.0.fields.iter().enumerate();
        Ok(fields.find(|(_, field)| field.name == name || field.camel_case == name))
    }
}

/// Encodes a field unless it is `null`, and returns whether it did.
struct Nullable<'a>(&'static Field, &'a mut Vec<u8>);

impl<'de> DeserializeSeed<'de> for Nullable<'_> {
    type Value = bool;

    fn deserialize<D: Deserializer<'de>>(self, parser: D) -> Result<bool, D::Error> {
        parser.deserialize_option(self)
    }
}

impl<'de> Visitor<'de> for Nullable<'_> {
    type Value = bool;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "an array for field {}", self.0.name)
    }

    fn visit_none<E>(self) -> Result<bool, E> {
        Ok(false)
    }

    fn visit_some<D: Deserializer<'de>>(self, parser: D) -> Result<bool, D::Error> {
        if self.0.is_repeated {
            parser.deserialize_seq(self)
        } else {
            Element(self.0, self.1).deserialize(parser).map(|()| true)
        }
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<bool, A::Error> {
        while elements
            .next_element_seed(Element(self.0, self.1))?
            .is_some()
        {}
        Ok(true)
    }
}

/// Encodes one value of a field.
struct Element<'a>(&'static Field, &'a mut Vec<u8>);

impl<'de> DeserializeSeed<'de> for Element<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, parser: D) -> Result<(), D::Error> {
        let Self(field, output) = self;
        if let Kind::Message(message) = field.kind {
            return delimited(field, output, |output| {
                parser.deserialize_map(Object(message, output))
            });
        }
        let json = <&RawValue>::deserialize(parser)?.get();
        // Without the value, which may be a password.
        encode_scalar(field, json, output).ok_or_else(|| {
            let (name, expected) = (field.name, expected(field.kind));
            Error::custom(format_args!(
                "invalid value for field {name}: expected {expected}"
            ))
        })
    }
}

fn encode_scalar(field: &Field, json: &str, output: &mut Vec<u8>) -> Option<()> {
    let varint = match field.kind {
        Kind::Bool => json.parse::<bool>().ok()?.into(),
        Kind::Uint32 => scalar::integer::<u32>(json)?.into(),
        Kind::Uint64 => scalar::integer(json)?,
        Kind::Int64 => scalar::integer::<i64>(json)?.cast_unsigned(),
        Kind::Enum(values) => {
            let number = match scalar::string(json) {
                Some(name) => match values.iter().find(|(known, _)| *known == name) {
                    Some((_, number)) => *number,
                    None => return Some(()),
                },
                None => scalar::integer(json)?,
            };
            i64::from(number).cast_unsigned()
        }
        Kind::String => {
            let text = scalar::string(json)?;
            delimited(field, output, |output| {
                output.extend_from_slice(text.as_bytes())
            });
            return Some(());
        }
        Kind::Bytes => return delimited(field, output, |output| scalar::bytes(json, output)),
        Kind::Message(_) => return None,
    };
    encode_key(field.number, WireType::Varint, output);
    encode_varint(varint, output);
    Some(())
}

fn expected(kind: Kind) -> &'static str {
    match kind {
        Kind::Bool => "true or false",
        Kind::Uint32 => "an unsigned 32-bit integer",
        Kind::Uint64 => "an unsigned 64-bit integer",
        Kind::Int64 => "a 64-bit integer",
        Kind::Enum(_) => "the name or number of an enum value",
        Kind::String => "a string",
        Kind::Bytes => "a string in base64",
        Kind::Message(_) => "an object",
    }
}

/// Encodes a length-delimited field, whose length is known only after `content` has written it.
fn delimited<T>(field: &Field, output: &mut Vec<u8>, content: impl FnOnce(&mut Vec<u8>) -> T) -> T {
    encode_key(field.number, WireType::LengthDelimited, output);
    let start = output.len();
    let result = content(output);
    let length = output.len() - start;
    encode_varint(length as u64, output);
    let prefix = output.len() - start - length;
    output[start..].rotate_right(prefix);
    result
}
