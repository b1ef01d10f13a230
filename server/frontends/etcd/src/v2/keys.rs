//! The handler of `/v2/keys`.

use std::convert::Infallible;

use axum::Extension;
use axum::body::{Body, Bytes};
use axum::extract::{Request, State};
use axum::response::Response;
use futures::StreamExt as _;
use http::header::CONTENT_TYPE;
use http::request::Parts;
use http::{Method, StatusCode};
use parking_lot::Mutex;
use quorate_server_api::budget;
use quorate_server_api::budget::{Paced, StreamKind};
use quorate_server_service::{Caller, V2Failure, V2Position, V2Service};
use quorate_v2::{Path, V2Action, V2Write, Wait};

use super::error::KeyError;
use super::form::{self, Operation};
use super::{json, read_body};

/// Percent-encoding takes up to three bytes for one.
const FORM_EXPANSION: usize = 3;

pub(super) async fn handle(
    State(v2): State<V2Service>,
    Extension(caller): Extension<Caller>,
    request: Request,
) -> Result<Response, KeyError> {
    let (parts, body) = request.into_parts();
    let limit = FORM_EXPANSION * v2.shared().max_message_bytes();
    let mut body = read_body(body, limit).await?;
    if !has_form(&parts) {
        body = Bytes::new();
    }
    let path = parts.uri.path().strip_prefix("/v2/keys");
    let (path, query) = (path.unwrap_or_default(), parts.uri.query());
    let operation = form::parse(&parts.method, path, query.unwrap_or_default(), &body)?;
    drop(body);
    match operation {
        Operation::Get {
            path,
            recursive,
            quorum,
        } => get(&v2, &caller, &path, recursive, quorum).await,
        Operation::Wait {
            wait,
            since,
            stream,
        } => watch(&v2, &caller, wait, since, stream).await,
        Operation::Write {
            write,
            ttl_seconds,
            with_nodes,
        } => change(&v2, &caller, write, ttl_seconds, with_nodes).await,
    }
}

/// Whether the request is a PUT or POST with a URL-encoded form. As in etcd, any other body is
/// ignored.
fn has_form(request: &Parts) -> bool {
    let kind = request.headers.get(CONTENT_TYPE);
    let kind = kind.and_then(|kind| kind.to_str().ok()?.split(';').next());
    let kind = kind.unwrap_or_default().trim();
    kind.eq_ignore_ascii_case("application/x-www-form-urlencoded")
        && [Method::PUT, Method::POST].contains(&request.method)
}

async fn get(
    v2: &V2Service,
    caller: &Caller,
    path: &Path,
    recursive: bool,
    quorum: bool,
) -> Result<Response, KeyError> {
    // The budget may have the read repeated.
    let last = &Mutex::new(V2Position::default());
    let held = budget::read(move || async move {
        let read = v2.get(caller, path.clone(), recursive, quorum, json::listing);
        let (position, body) = read.await?;
        *last.lock() = position;
        Ok::<_, V2Failure>(body)
    })
    .await?;
    let position = *last.lock();
    Ok(respond(StatusCode::OK, position, held.send()))
}

/// The headers are sent at once, and each event as one chunk.
async fn watch(
    v2: &V2Service,
    caller: &Caller,
    wait: Wait,
    since: u64,
    stream: bool,
) -> Result<Response, KeyError> {
    let (position, events) = v2.wait(caller, wait, since).await?;
    let events = events.take(if stream { usize::MAX } else { 1 });
    let lines = events.map(|event| Ok::<_, Infallible>(json::event(&event, true)));
    let body = Paced::new(Body::from_stream(lines), StreamKind::Subscription);
    Ok(respond(StatusCode::OK, position, Body::new(body)))
}

async fn change(
    v2: &V2Service,
    caller: &Caller,
    write: V2Write,
    ttl_seconds: Option<u64>,
    with_nodes: bool,
) -> Result<Response, KeyError> {
    let (position, event) = match v2.write(caller, write, ttl_seconds).await {
        // A failed comparison quotes the stored value.
        Err(V2Failure::Rejected(error)) => return Err(budget::written(error)?.send().into()),
        outcome => outcome?,
    };
    let is_new =
        matches!(event.action(), V2Action::Set | V2Action::Create) && event.prev_node.is_none();
    let status = if is_new {
        StatusCode::CREATED
    } else {
        StatusCode::OK
    };
    let body = budget::written(json::event(&event, with_nodes))?;
    Ok(respond(status, position, body.send()))
}

fn respond(status: StatusCode, position: V2Position, body: impl Into<Body>) -> Response {
    let mut response = json::respond(status, body);
    let headers = response.headers_mut();
    headers.insert("x-etcd-index", position.index.into());
    headers.insert("x-raft-index", position.raft_index.into());
    headers.insert("x-raft-term", position.raft_term.into());
    response
}
