//! `agent/health/service/...`: the health of registrations as a status code, for load balancers.

use std::sync::Arc;

use axum::Json;
use axum::extract::Path;
use axum::response::{IntoResponse, Response};
use http::header::ACCEPT;
use http::{HeaderMap, StatusCode};
use quorate_mapping::consul::folded;
use quorate_types::{Error, ErrorCode};
use serde::Serialize;

use super::agent::nameable;
use super::error::Rejection;
use super::json::{AgentService, Check, Listed};
use super::request::{Listing, Query};
use crate::record::{CheckStatus, Record};
use crate::service::{ServiceView, Subject};

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Health<'a> {
    aggregated_status: &'static str,
    service: AgentService<'a>,
    checks: Vec<Check<'a>>,
}

pub(super) async fn by_id(
    Listing(query): Listing,
    headers: HeaderMap,
    Path(id): Path<String>,
) -> Result<Response, Rejection> {
    Ok(respond(&query, &headers, query.all_services(), Some(&id)).await?)
}

pub(super) async fn by_name(
    Listing(query): Listing,
    headers: HeaderMap,
    Path(service): Path<String>,
) -> Result<Response, Rejection> {
    Ok(respond(&query, &headers, query.service(&service)?, None).await?)
}

/// Reports on the sending host's registrations if it has any, as its own agent would.
async fn respond(
    query: &Query,
    headers: &HeaderMap,
    subject: Subject,
    id: Option<&str>,
) -> Result<Response, Error> {
    let consul = &query.api.consul;
    let views = match (query.is_anonymous, subject) {
        (true, _) => Default::default(),
        // An edge node has its host's registrations by namespace.
        (false, Subject::Service(key)) if consul.is_edge() => {
            let mut reader = consul.reader(&query.caller, query.all_services())?;
            let all = Box::pin(reader.read_from(None)).await?;
            let is_named = |view: &&Arc<ServiceView>| folded(view.key.name()) == folded(key.name());
            all.iter().filter(is_named).cloned().collect()
        }
        (false, subject) => {
            let mut reader = consul.reader(&query.caller, subject)?;
            Box::pin(reader.read_from(query.origin.as_deref())).await?
        }
    };
    let sender = query.sender()?;
    let all = nameable(&views, query, &sender);
    let mut found = Vec::from_iter(all.filter(|one| id.is_none_or(|id| one.entry.id() == id)));
    let is_own = |one: &Listed<'_>| one.entry.is_from(&sender);
    if found.iter().any(is_own) {
        found.retain(is_own);
    }
    let Some(worst) = found.iter().max_by_key(|one| severity(one)) else {
        let why = "no such service is registered; /v1/agent/services lists them";
        return Err(Error::new(ErrorCode::NotFound, why));
    };
    let (code, status) = aggregated(worst);
    let accepts = headers.get(ACCEPT).map(|accept| accept.as_bytes());
    if query.get("format") == Some("text")
        || accepts.is_some_and(|it| it.starts_with(b"text/plain"))
    {
        return Ok((code, status).into_response());
    }
    Ok(match id {
        Some(_) => (code, Json(health(worst))).into_response(),
        None => (code, Json(Vec::from_iter(found.iter().map(health)))).into_response(),
    })
}

fn severity(one: &Listed<'_>) -> (bool, CheckStatus) {
    (
        one.record().is_some_and(Record::is_in_maintenance),
        one.entry.overall(),
    )
}

fn aggregated(one: &Listed<'_>) -> (StatusCode, &'static str) {
    match severity(one) {
        (true, _) => (StatusCode::SERVICE_UNAVAILABLE, "maintenance"),
        (_, status @ CheckStatus::Critical) => (StatusCode::SERVICE_UNAVAILABLE, status.name()),
        (_, status @ CheckStatus::Warning) => (StatusCode::TOO_MANY_REQUESTS, status.name()),
        (_, status @ CheckStatus::Passing) => (StatusCode::OK, status.name()),
    }
}

fn health<'a>(one: &Listed<'a>) -> Health<'a> {
    Health {
        aggregated_status: aggregated(one).1,
        service: one.agent_service(),
        checks: one.checks(),
    }
}
