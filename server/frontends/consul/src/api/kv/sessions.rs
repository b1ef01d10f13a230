//! The handlers of `/v1/session`.

use axum::body::Body;
use axum::extract::Path;
use http::StatusCode;
use quorate_proto::log::ConsulSessionId;

use super::exchange::{Failure, Reply, json, read_body, read_options, with_index};
use super::wire::{self, Session};
use crate::api::request::{Listing, Query};

const MAX_BODY: usize = 64 << 10;

pub(super) async fn create(query: Query, body: Body) -> Reply {
    let body = read_body(body, MAX_BODY).await?;
    let (api, consul, sender) = (&query.api, &query.api.consul, query.sender()?);
    let (server, node) = match &sender.agent {
        Some(agent) => (&*agent.name, consul.node_name(agent, &query.namespace)),
        None => (&*api.node_name, api.node_name.to_string()),
    };
    let mut session = wire::new_session(&body, &node, &query.namespace)?;
    let is_local = session.node == node || session.node.eq_ignore_ascii_case(server);
    if !session.checks.is_empty() {
        let has_own_checks = is_local || session.node == *api.node_name;
        Box::pin(consul.bind_checks(&sender, &mut session, has_own_checks)).await?;
    }
    Box::pin(consul.bind_agent(&sender, &mut session, is_local)).await?;
    let id = Box::pin(api.service.consul_create_session(&query.caller, session)).await?;
    json(&serde_json::json!({ "ID": wire::uuid(id) }))
}

pub(super) async fn destroy(Query { api, caller, .. }: Query, Path(id): Path<String>) -> Reply {
    let id = wire::session_id(&id);
    Box::pin(api.service.consul_destroy_session(&caller, id)).await?;
    json(&true)
}

pub(super) async fn renew(Query { api, caller, .. }: Query, Path(id): Path<String>) -> Reply {
    let session = wire::session_id(&id);
    match Box::pin(api.service.consul_renew_session(&caller, session)).await? {
        Some(session) => json(&[Session::from(&session)]),
        None => Err(Failure::Exact(
            StatusCode::NOT_FOUND,
            format!("Session id '{}' not found", id.escape_debug()),
        )),
    }
}

pub(super) async fn info(Listing(query): Listing, Path(id): Path<String>) -> Reply {
    read(&query, Some(wire::session_id(&id)), None).await
}

/// All sessions, or those of a node.
pub(super) async fn list(Listing(query): Listing, node: Option<Path<String>>) -> Reply {
    read(&query, None, node.as_deref().map(String::as_str)).await
}

async fn read(query: &Query, id: Option<ConsulSessionId>, node: Option<&str>) -> Reply {
    let (service, options) = (&query.api.service, read_options(query)?);
    let found = Box::pin(service.consul_sessions(&query.caller, id, options)).await?;
    let wanted = found
        .items
        .iter()
        .filter(|session| node.is_none_or(|node| session.node.eq_ignore_ascii_case(node)));
    let response = json(&Vec::from_iter(wanted.map(Session::from)))?;
    Ok(with_index(response, &found))
}
