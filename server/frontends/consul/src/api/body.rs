//! Reads the JSON of a request on services, checks or nodes.

use std::fmt::Display;

use axum::body::{Body, Bytes};
use quorate_types::Error;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::error::invalid;
use super::{Api, left_out};

const MAX_BODY: usize = 64 << 10;

pub(super) async fn bytes(body: Body) -> Result<Bytes, Error> {
    let bytes = axum::body::to_bytes(body, MAX_BODY).await;
    bytes.map_err(|error| {
        invalid(format!(
            "cannot read the body, which may have 64 KiB: {error}"
        ))
    })
}

/// Reads JSON of any content type.
pub(super) async fn read<T: DeserializeOwned>(api: &Api, body: Body) -> Result<T, Error> {
    let bytes = bytes(body).await?;
    let text = quorate_server_config::decode(&bytes).map_err(invalid)?;
    decode(api, serde_json::from_str(&text).map_err(bad_body)?)
}

pub(super) fn decode<T: DeserializeOwned>(api: &Api, document: Value) -> Result<T, Error> {
    left_out::check_sidecar(api, &document)?;
    let document = normalize(document);
    left_out::check_fields(api, &document)?;
    serde_path_to_error::deserialize(document).map_err(bad_body)
}

fn bad_body(error: impl Display) -> Error {
    invalid(format!("invalid request body: {error}"))
}

pub(super) fn field_name(given: &str) -> String {
    given.to_ascii_lowercase().replace('_', "")
}

/// Treats a document as Go does: a field's name has any case, and its zero value is the same as its absence.
fn normalize(value: Value) -> Value {
    match value {
        Value::Array(items) => items
            .into_iter()
            .map(normalize)
            .filter(|item| !is_zero(item))
            .collect(),
        Value::Object(fields) => {
            let fields = fields.into_iter().map(|(name, value)| {
                let name = field_name(&name);
                let value = match (name.as_str(), value) {
                    ("meta" | "nodemeta" | "tags" | "header", data) => data,
                    ("taggedaddresses", Value::Object(all)) => {
                        let all = all.into_iter().map(|(tag, one)| (tag, normalize(one)));
                        all.collect()
                    }
                    (_, value) => normalize(value),
                };
                (name, value)
            });
            fields.filter(|(_, value)| !is_zero(value)).collect()
        }
        other => other,
    }
}

fn is_zero(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Bool(flag) => !flag,
        Value::Number(number) => number.as_u64() == Some(0),
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.is_empty(),
    }
}
