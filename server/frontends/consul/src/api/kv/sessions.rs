//! The handlers of `/v1/session`.

use axum::Extension;
use axum::body::Body;
use axum::extract::{Path, State};
use http::StatusCode;
use quorate_proto::log::ConsulSessionId;
use quorate_server_service::Service;

use super::exchange::{Failure, Reply, json, read_body, read_options, with_index};
use super::wire::{self, Session};
use crate::api::Api;
use crate::api::request::{Listing, Query};

const MAX_BODY: usize = 64 << 10;

pub(super) async fn create(
    State(api): State<Api>,
    Extension(service): Extension<Service>,
    query: Query,
    body: Body,
) -> Reply {
    let body = read_body(body, MAX_BODY).await?;
    let sender = query.sender(&api)?;
    let (server, node) = match &sender.agent {
        Some(agent) => (
            agent.name.as_str(),
            api.consul.node_name(agent, &query.namespace),
        ),
        None => (&*api.node_name, api.node_name.to_string()),
    };
    let mut session = wire::new_session(&body, &node, &query.namespace)?;
    let is_local = session.node == node || session.node.eq_ignore_ascii_case(server);
    if !session.checks.is_empty() {
        let has_own_checks = is_local || session.node == *api.node_name;
        Box::pin(
            api.consul
                .bind_checks(&sender, &mut session, has_own_checks),
        )
        .await?;
    }
    Box::pin(api.consul.bind_agent(&sender, &mut session, is_local)).await?;
    let id = Box::pin(service.consul_create_session(&query.caller, session)).await?;
    json(&serde_json::json!({ "ID": wire::uuid(id) }))
}

pub(super) async fn destroy(
    Extension(service): Extension<Service>,
    query: Query,
    Path(id): Path<String>,
) -> Reply {
    Box::pin(service.consul_destroy_session(&query.caller, wire::session_id(&id))).await?;
    json(&true)
}

pub(super) async fn renew(
    Extension(service): Extension<Service>,
    query: Query,
    Path(id): Path<String>,
) -> Reply {
    match Box::pin(service.consul_renew_session(&query.caller, wire::session_id(&id))).await? {
        Some(session) => json(&[Session::from(&session)]),
        None => Err(Failure::Exact(
            StatusCode::NOT_FOUND,
            format!("Session id '{}' not found", id.escape_debug()),
        )),
    }
}

pub(super) async fn info(
    Extension(service): Extension<Service>,
    Listing(query): Listing,
    Path(id): Path<String>,
) -> Reply {
    read(&service, &query, Some(wire::session_id(&id)), None).await
}

/// All sessions, or those of a node.
pub(super) async fn list(
    Extension(service): Extension<Service>,
    Listing(query): Listing,
    node: Option<Path<String>>,
) -> Reply {
    read(
        &service,
        &query,
        None,
        node.as_ref().map(|node| node.0.as_str()),
    )
    .await
}

async fn read(
    service: &Service,
    query: &Query,
    id: Option<ConsulSessionId>,
    node: Option<&str>,
) -> Reply {
    let found = Box::pin(service.consul_sessions(&query.caller, id, read_options(query)?)).await?;
    let wanted = found
        .items
        .iter()
        .filter(|session| node.is_none_or(|node| session.node.eq_ignore_ascii_case(node)));
    Ok(with_index(
        json(&Vec::from_iter(wanted.map(Session::from)))?,
        &found,
    ))
}
