//! The handlers of the agent API's writes.

use axum::body::Body;
use axum::extract::{Path, State};
use quorate_types::Error;
use serde::Deserialize;

use super::body::read;
use super::check::CheckDefinition;
use super::error::{Rejection, invalid};
use super::registration::ServiceDefinition;
use super::request::Query;
use super::{Api, left_out};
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

pub(super) async fn register(State(api): State<Api>, query: Query, body: Body) -> Reply {
    let definition: ServiceDefinition = read(&api, body).await?;
    let sender = query.sender(&api)?;
    let host = match sender.node_address() {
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
    let (sender, name) = (query.sender(&api)?, query.name(&id));
    let done = api.consul.edit(&sender, &name, Edit::Deregister).await;
    done.map_err(|error| Rejection::of_service(error, &id))
}

pub(super) async fn maintenance(
    State(api): State<Api>,
    query: Query,
    Path(id): Path<String>,
) -> Reply {
    let maintenance = Edit::Maintenance(maintenance_reason(&query)?);
    let (sender, name) = (query.sender(&api)?, query.name(&id));
    let done = api.consul.edit(&sender, &name, maintenance).await;
    done.map_err(|error| Rejection::of_service(error, &id))
}

pub(super) async fn node_maintenance(State(api): State<Api>, query: Query) -> Reply {
    let (sender, reason) = (query.sender(&api)?, maintenance_reason(&query)?);
    Ok(Box::pin(
        api.consul
            .set_node_maintenance(&sender, &query.namespace, reason),
    )
    .await?)
}

/// `None` ends maintenance mode.
fn maintenance_reason(query: &Query) -> Result<Option<String>, Error> {
    let enable = query.flag("enable")?;
    let enable = enable.ok_or_else(|| invalid("pass enable=true or enable=false"))?;
    Ok(enable.then(|| query.get("reason").unwrap_or_default().to_owned()))
}

pub(super) async fn add_check(State(api): State<Api>, query: Query, body: Body) -> Reply {
    let definition: CheckDefinition = read(&api, body).await?;
    let (namespace, service, new) = definition.separate(&query.namespace)?;
    let sender = query.sender(&api)?;
    match service {
        Some(id) => {
            let (name, edit) = (Name::new(&namespace, &id), Edit::AddCheck(Box::new(new)));
            api.consul.edit(&sender, &name, edit).await?;
        }
        None => Box::pin(api.consul.add_node_check(&sender, &namespace, new)).await?,
    }
    Ok(())
}

pub(super) async fn remove_check(
    State(api): State<Api>,
    query: Query,
    Path(id): Path<String>,
) -> Reply {
    let (sender, name) = (query.sender(&api)?, query.name(&id));
    let done = api
        .consul
        .edit(&sender, &name, Edit::RemoveCheck(id.clone()))
        .await;
    done.map_err(|error| Rejection::of_check(error, &id))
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
            let update: CheckUpdate = read(&api, body).await?;
            CheckState::new(update.status, &update.output)
        }
        _ => return Err(left_out::route(&api, "PUT /v1/agent/check")),
    };
    let (sender, name) = (query.sender(&api)?, query.name(&id));
    let done = api.consul.heartbeat(&sender, &name, state).await;
    done.map_err(|error| Rejection::of_check(error, &id))
}
