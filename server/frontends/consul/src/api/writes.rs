//! The handlers of the agent API's writes.

use std::fmt::Display;

use axum::body::Body;
use axum::extract::{Path, State};
use quorate_types::Error;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::check::CheckDefinition;
use super::error::{Rejection, invalid};
use super::registration::ServiceDefinition;
use super::request::Query;
use super::{Api, unsupported};
use crate::record::CheckStatus;
use crate::status::CheckState;

const MAX_BODY: usize = 64 << 10;

type Reply = Result<(), Rejection>;

#[derive(Deserialize)]
struct CheckUpdate {
    status: CheckStatus,
    #[serde(default)]
    output: String,
}

pub(super) async fn register(State(api): State<Api>, query: Query, body: Body) -> Reply {
    let definition: ServiceDefinition = read(body).await?;
    let sender = query.sender(&api)?;
    let host = match sender.source() {
        Some(source) => Some(api.consul.host_at(source).await),
        None => None,
    };
    let (new, checks) = definition.registration(&query.namespace, host)?;
    let replaces_checks = query.flag("replace-existing-checks")?.unwrap_or_default();
    Ok(Box::pin(api.consul.register(&sender, new, checks, replaces_checks)).await?)
}

pub(super) async fn deregister(
    State(api): State<Api>,
    query: Query,
    Path(id): Path<String>,
) -> Reply {
    let (sender, id) = (query.sender(&api)?, query.name(&id));
    Ok(api.consul.deregister(&sender, &id).await?)
}

pub(super) async fn maintenance(
    State(api): State<Api>,
    query: Query,
    Path(id): Path<String>,
) -> Reply {
    let enable = query.flag("enable")?;
    let enable = enable.ok_or_else(|| invalid("pass enable=true or enable=false"))?;
    let reason = enable.then(|| query.get("reason").unwrap_or_default().to_owned());
    let (sender, id) = (query.sender(&api)?, query.name(&id));
    Ok(api.consul.set_maintenance(&sender, &id, reason).await?)
}

pub(super) async fn add_check(State(api): State<Api>, query: Query, body: Body) -> Reply {
    let (service, new) = read::<CheckDefinition>(body)
        .await?
        .separate(&query.namespace)?;
    let sender = query.sender(&api)?;
    Ok(Box::pin(api.consul.add_check(&sender, &service, new)).await?)
}

pub(super) async fn remove_check(
    State(api): State<Api>,
    query: Query,
    Path(id): Path<String>,
) -> Reply {
    let (sender, id) = (query.sender(&api)?, query.name(&id));
    Ok(api.consul.remove_check(&sender, &id).await?)
}

pub(super) async fn heartbeat(
    State(api): State<Api>,
    query: Query,
    Path((verb, id)): Path<(String, String)>,
    body: Body,
) -> Reply {
    let noted = |status| CheckState::new(status, query.get("note").unwrap_or_default());
    let state = match verb.as_str() {
        "pass" => noted(CheckStatus::Passing),
        "warn" => noted(CheckStatus::Warning),
        "fail" => noted(CheckStatus::Critical),
        "update" => {
            let update: CheckUpdate = read(body).await?;
            CheckState::new(update.status, &update.output)
        }
        _ => return Err(unsupported()),
    };
    let (sender, id) = (query.sender(&api)?, query.name(&id));
    Ok(Box::pin(api.consul.heartbeat(&sender, &id, state)).await?)
}

/// Reads JSON of any content type.
async fn read<T: DeserializeOwned>(body: Body) -> Result<T, Error> {
    let bytes = axum::body::to_bytes(body, MAX_BODY).await;
    let bytes = bytes.map_err(|error| {
        invalid(format!(
            "cannot read the body, which may have 64 KiB: {error}"
        ))
    })?;
    let text = quorate_server_config::decode(&bytes).map_err(invalid)?;
    let bad_body = |error: &dyn Display| invalid(format!("invalid request body: {error}"));
    let document = serde_json::from_str(&text).map_err(|error| bad_body(&error))?;
    serde_path_to_error::deserialize(normalize(document)).map_err(|error| bad_body(&error))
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
                let name = name.to_ascii_lowercase().replace('_', "");
                let value = match (name.as_str(), value) {
                    ("meta" | "tags" | "header", data) => data,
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
