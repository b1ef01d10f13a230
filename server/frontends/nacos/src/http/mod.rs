//! Nacos's HTTP API, below `/nacos`: v1, and v2 and the client and admin routes of v3, whose responses have an envelope.
//!
//! - `request`: the caller and the parameters;
//! - `naming`: the routes of instances; `services`: changes of services and clusters; `catalog`: operators' reads.

mod catalog;
mod naming;
pub(crate) mod request;
mod services;

use std::convert::Infallible;
use std::future::ready;
use std::sync::Arc;

use axum::extract::State;
use axum::response::{IntoResponse, Response};
use http::header::CONTENT_TYPE;
use http::{HeaderValue, StatusCode};
use quorate_server_api::budget;
use quorate_server_api::http::retry_after;
use quorate_server_base::printable::printable;
use quorate_server_service::Caller;
use quorate_types::{Error, ErrorCode};
use serde_json::{Value, json};

use self::request::Request;
use crate::{Api, configs, unidentified};

const MAX_MESSAGE: usize = 1_024;
pub(crate) const JSON: [(http::HeaderName, &str); 1] =
    [(CONTENT_TYPE, "application/json;charset=UTF-8")];
/// A token's TTL in seconds. While authentication is off, clients log in this often, and so notice when it is turned
/// on.
const OPEN_TOKEN_TTL: u64 = 30;

/// Nacos's codes in an envelope.
pub(crate) const RESOURCE_NOT_FOUND: u32 = 20_004;
pub(crate) const RESOURCE_CONFLICT: u32 = 20_005;

pub(crate) fn set_token(caller: &mut Caller, token: Option<&str>) {
    if let Some(token) = token
        .filter(|token| !token.is_empty())
        .and_then(|token| HeaderValue::from_str(token).ok())
    {
        caller.credentials.set_token(token);
    }
}

pub(crate) async fn handle(
    State(api): State<Arc<Api>>,
    request: axum::extract::Request,
) -> Response {
    let (parts, body) = request.into_parts();
    let path = parts.uri.path();
    let path = Vec::from_iter(
        path.strip_prefix("/nacos")
            .unwrap_or(path)
            .split('/')
            .filter(|segment| !segment.is_empty()),
    );
    let version = match path.first() {
        Some(&"v3") => 3,
        Some(&"v2") => 2,
        _ => 1,
    };
    let response = async {
        let request = Request::read(&api, &parts, body, version).await?;
        route(parts.method.as_str(), &path, request).await
    };
    Box::pin(response).await.unwrap_or_else(|error| {
        if error.code() == ErrorCode::Unimplemented {
            let route = format!("{} /nacos/{}", parts.method, path.join("/"));
            api.service.count_unserved("nacos", &route);
        }
        failure(&error, version > 1)
    })
}

async fn route(method: &str, path: &[&str], mut request: Request<'_>) -> Result<Response, Error> {
    match (method, path) {
        (
            "POST",
            ["v3", "auth", "user", "login"]
            | ["v1", "auth", "users", "login"]
            | ["v1", "auth", "login"],
        ) => {
            return Box::pin(log_in(&request)).await;
        }
        (
            "GET",
            ["v1" | "v2", "console", "health", "liveness" | "readiness"]
            | ["v3", "admin", "core", "state", "liveness" | "readiness"],
        ) => {
            if path.last() == Some(&"readiness") && !request.api.server.is_listing_complete() {
                return Err(Error::new(
                    ErrorCode::Unavailable,
                    "this member's view of the instances is incomplete",
                ));
            }
            return Ok(request.done(if request.version == 2 { "ok" } else { "OK" }));
        }
        (
            "GET",
            ["v1" | "v2", "ns", "operator", "metrics"] | ["v3", "admin", "ns", "ops", "metrics"],
        ) => {
            return Ok(request.data(json!({"status": "UP"})));
        }
        _ => {}
    }
    let is_beat = path.last() == Some(&"beat") || request.get(&["heartBeat"]) == "true";
    request.identify(is_beat).await?;
    match path {
        ["v1" | "v2", "ns", rest @ ..] | ["v3", "client", "ns", rest @ ..] => {
            Box::pin(naming::route(method, rest, &request, false)).await
        }
        ["v3", "admin", "ns", rest @ ..] => {
            Box::pin(naming::route(method, rest, &request, true)).await
        }
        _ => Box::pin(configs::routes::route(method, path, request)).await,
    }
}

async fn log_in(request: &Request<'_>) -> Result<Response, Error> {
    let (name, password) = request.login();
    let (mut token, mut seconds) = ("none".to_owned(), OPEN_TOKEN_TTL);
    if !request.api.service.is_auth_enabled() {
        // Another member may just have enabled it.
        request.api.service.catch_up().await;
    }
    if request.api.service.is_auth_enabled() {
        let (given, lifetime) = request
            .api
            .service
            .log_in(&request.caller, name.clone(), password)
            .await
            .map_err(unidentified)?;
        (token, seconds) = (given, lifetime.as_secs());
    }
    let body =
        json!({"accessToken": token, "tokenTtl": seconds, "globalAdmin": false, "username": name});
    Ok((JSON, body.to_string()).into_response())
}

/// Waits until the server has room for a large response.
pub(crate) async fn within_budget(encode: impl Fn() -> String) -> String {
    let Ok(held) = budget::read(|| ready(Ok::<_, Infallible>(encode()))).await;
    held.send()
}

/// The error for an unimplemented route. Its status is not 404, which clients take for a configuration that does not
/// exist.
pub(crate) fn unsupported() -> Error {
    let why = "Quorate does not implement this part of Nacos's API; the guide 'Moving from Nacos' lists the routes that it has";
    Error::new(ErrorCode::Unimplemented, why)
}

pub(crate) fn envelope(code: u32, message: &str, data: &str) -> String {
    format!(
        "{{\"code\":{code},\"message\":{},\"data\":{data}}}",
        Value::from(message)
    )
}

/// A failure with only Nacos's own message. `code` is Nacos's, for the envelope.
pub(crate) fn verbatim_failure(
    request: &Request<'_>,
    status: StatusCode,
    code: u32,
    message: &str,
) -> Response {
    match request.has_envelope() {
        true => (status, JSON, envelope(code, message, "null")).into_response(),
        false => (status, format!("{message}\n")).into_response(),
    }
}

fn failure(error: &Error, has_envelope: bool) -> Response {
    let (status, code) = match error.code() {
        ErrorCode::InvalidArgument | ErrorCode::FailedPrecondition => {
            (StatusCode::BAD_REQUEST, 20_002)
        }
        ErrorCode::Unauthenticated | ErrorCode::PermissionDenied => (StatusCode::FORBIDDEN, 10_001),
        ErrorCode::NotFound => (StatusCode::NOT_FOUND, RESOURCE_NOT_FOUND),
        ErrorCode::Conflict => (StatusCode::CONFLICT, RESOURCE_CONFLICT),
        code => (quorate_server_api::http::error::status(code), 30_000),
    };
    failure_with(status, code, error, has_envelope)
}

/// `code` is Nacos's, for the envelope.
fn failure_with(status: StatusCode, code: u32, error: &Error, has_envelope: bool) -> Response {
    let message = message(error);
    let pause = retry_after(error);
    match has_envelope {
        true => (status, pause, JSON, envelope(code, &message, "null")).into_response(),
        false => (status, pause, message + "\n").into_response(),
    }
}

/// An error as both protocols report it.
pub(crate) fn message(error: &Error) -> String {
    let text = printable(error.message(), MAX_MESSAGE);
    format!("{}: {text}", error.code().name())
}
