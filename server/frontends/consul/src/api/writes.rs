//! The handlers of the agent API's writes.

use axum::body::Body;
use axum::extract::Path;
use quorate_types::Error;
use serde::Deserialize;

use super::body::read;
use super::check::CheckDefinition;
use super::error::{Rejection, invalid};
use super::left_out;
use super::registration::ServiceDefinition;
use super::request::Query;
use crate::record::CheckStatus;
use crate::service::{Edit, Name};
use crate::status::CheckState;

type Reply = Result<(), Rejection>;

#[derive(Deserialize)]
struct CheckUpdate {
    status: CheckStatus,
    #[serde(default)]
    output: String,
}

pub(super) async fn register(query: Query, body: Body) -> Reply {
    let definition: ServiceDefinition = read(&query.api, body).await?;
    let (consul, sender) = (&query.api.consul, query.sender()?);
    let host = match sender.node_address() {
        Some(source) => Some(consul.host_at(source).await),
        None => None,
    };
    let (new, checks) = definition.registration(&query.namespace, host)?;
    let replaces_checks = query.flag("replace-existing-checks")?.unwrap_or_default();
    Ok(Box::pin(consul.register(&sender, new, checks, replaces_checks)).await?)
}

pub(super) async fn deregister(query: Query, Path(id): Path<String>) -> Reply {
    edit(&query, &id, Edit::Deregister, Rejection::of_service).await
}

pub(super) async fn maintenance(query: Query, Path(id): Path<String>) -> Reply {
    let maintenance = Edit::Maintenance(maintenance_reason(&query)?);
    edit(&query, &id, maintenance, Rejection::of_service).await
}

pub(super) async fn node_maintenance(query: Query) -> Reply {
    let (sender, reason) = (query.sender()?, maintenance_reason(&query)?);
    let consul = &query.api.consul;
    Ok(Box::pin(consul.set_node_maintenance(&sender, &query.namespace, reason)).await?)
}

/// `None` ends maintenance mode.
fn maintenance_reason(query: &Query) -> Result<Option<String>, Error> {
    let enable = query.flag("enable")?;
    let enable = enable.ok_or_else(|| invalid("pass enable=true or enable=false"))?;
    Ok(enable.then(|| query.get("reason").unwrap_or_default().to_owned()))
}

pub(super) async fn add_check(query: Query, body: Body) -> Reply {
    let definition: CheckDefinition = read(&query.api, body).await?;
    let (namespace, service, new) = definition.separate(&query.namespace)?;
    let sender = query.sender()?;
    match service {
        Some(id) => {
            let (name, edit) = (Name::new(&namespace, &id), Edit::AddCheck(Box::new(new)));
            query.api.consul.edit(&sender, &name, edit).await?;
        }
        None => Box::pin(query.api.consul.add_node_check(&sender, &namespace, new)).await?,
    }
    Ok(())
}

pub(super) async fn remove_check(query: Query, Path(id): Path<String>) -> Reply {
    let removal = Edit::RemoveCheck(id.clone());
    edit(&query, &id, removal, Rejection::of_check).await
}

pub(super) async fn heartbeat(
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
            let update: CheckUpdate = read(&query.api, body).await?;
            CheckState::new(update.status, &update.output)
        }
        _ => return Err(left_out::route(&query.api, "PUT /v1/agent/check")),
    };
    let (sender, name) = (query.sender()?, query.name(&id));
    let done = query.api.consul.heartbeat(&sender, &name, state).await;
    done.map_err(|error| Rejection::of_check(error, &id))
}

async fn edit(query: &Query, id: &str, edit: Edit, reject: fn(Error, &str) -> Rejection) -> Reply {
    let (sender, name) = (query.sender()?, query.name(id));
    let done = query.api.consul.edit(&sender, &name, edit).await;
    done.map_err(|error| reject(error, id))
}
