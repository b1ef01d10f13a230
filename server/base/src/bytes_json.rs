//! Keys and values in JSON, for the command line and the HTTP API: a string, or `{"hex": …}` if they are not UTF-8.

use std::fmt::{self, Write};

use serde::{Deserialize, Deserializer, Serialize, de};
use utoipa::ToSchema;

/// Any bytes: a string if they are UTF-8, otherwise an object with their hexadecimal digits. Requests may use either.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[serde(untagged)]
pub enum AnyBytes {
    Text(String),
    Binary {
        /// Two digits for each byte.
        #[serde(serialize_with = "serialize_hex")]
        #[schema(value_type = String)]
        hex: Vec<u8>,
    },
}

impl AnyBytes {
    pub fn into_vec(self) -> Vec<u8> {
        match self {
            Self::Text(text) => text.into_bytes(),
            Self::Binary { hex } => hex,
        }
    }
}

impl From<&[u8]> for AnyBytes {
    fn from(bytes: &[u8]) -> Self {
        match std::str::from_utf8(bytes) {
            Ok(text) => Self::Text(text.to_owned()),
            Err(_) => Self::Binary {
                hex: bytes.to_vec(),
            },
        }
    }
}

/// For messages and the audit log.
impl fmt::Display for AnyBytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Text(text) => f.write_str(text),
            Self::Binary { hex } => write!(f, "{}", hex.escape_ascii()),
        }
    }
}

impl<'de> Deserialize<'de> for AnyBytes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        #[serde(
            untagged,
            deny_unknown_fields,
            expecting = r#"expected a string, or {"hex": "DIGITS"}"#
        )]
        enum Given {
            Text(String),
            Binary { hex: String },
        }
        Ok(match Given::deserialize(deserializer)? {
            Given::Text(text) => Self::Text(text),
            Given::Binary { hex } => Self::Binary {
                hex: from_hex(&hex).map_err(de::Error::custom)?,
            },
        })
    }
}

fn serialize_hex<S: serde::Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&to_hex(bytes))
}

pub fn to_hex(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(2 * bytes.len());
    for byte in bytes {
        let _ = write!(text, "{byte:02x}");
    }
    text
}

pub fn from_hex(text: &str) -> Result<Vec<u8>, &'static str> {
    let digit = |letter: u8| char::from(letter).to_digit(16);
    let byte = |pair: &[u8]| u8::try_from(digit(pair[0])? * 16 + digit(*pair.get(1)?)?).ok();
    let bytes = text.as_bytes().chunks(2).map(byte).collect::<Option<_>>();
    bytes.ok_or("expected two hexadecimal digits for each byte")
}
