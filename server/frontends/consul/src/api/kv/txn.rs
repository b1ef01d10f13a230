//! The handler of `/v1/txn`.

use axum::Extension;
use axum::body::Body;
use axum::response::IntoResponse;
use http::StatusCode;
use quorate_server_service::Service;

use super::exchange::{Reply, json, read_body, read_options};
use super::wire::Transaction;
use crate::api::request::Query;

pub(super) async fn run(Extension(service): Extension<Service>, query: Query, body: Body) -> Reply {
    let is_stale = read_options(&query)?.is_stale;
    let body = read_body(body, service.max_message_bytes()).await?;
    let (request, command) = Transaction::parse(&body)?;
    let outcome = Box::pin(service.consul_txn(&query.caller, command, is_stale)).await?;
    let status = if outcome.failures.is_empty() {
        StatusCode::OK
    } else {
        StatusCode::CONFLICT
    };
    Ok((status, json(&request.response(&outcome))?).into_response())
}
