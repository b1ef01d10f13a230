//! Logging in over HTTP, without a quorum: a token for programs, a cookie for a browser's `EventSource` and WebSocket.

use std::sync::Arc;

use axum::extract::State;
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use http::{HeaderMap, HeaderValue, Uri, header};
use quorate_types::ErrorCode;
use serde::Serialize;
use serde_json::{Map, Value};
use tonic::{Code, Status};
use utoipa::ToSchema;
use utoipa_axum::routes;

use super::BrowserPolicy;
use super::error::HttpError;
use super::extract::{Asked, Given, NoQuery};
use super::routing::Routes;
use crate::api::Scope;
use crate::service::{Caller, Service};

pub(super) const COOKIE: &str = "quorate_token";
const EXPECTED: &str = "send {\"user\": \"NAME\", \"password\": \"PASSWORD\"}, optionally with \"cookie\": true, or use \
                        Basic authentication as 'curl -u NAME -X POST' does";

/// A user and a password. Both may be sent as Basic authentication instead, on this route only.
#[derive(ToSchema)]
#[serde(deny_unknown_fields)]
struct LoginRequest {
    #[schema(required = false)]
    user: String,
    #[schema(required = false, format = Password)]
    password: String,
    /// Set an HttpOnly cookie instead of returning the token.
    #[schema(required = false)]
    cookie: bool,
}

#[derive(Serialize, ToSchema)]
struct LoginResponse {
    user: String,
    /// Absent if a cookie was set.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    token: Option<String>,
    /// How long the token is valid. Each use extends a simple token, but not a JWT.
    ttl_ms: u64,
}

#[derive(Serialize, ToSchema)]
struct LoggedOut {}

pub(super) fn routes() -> Routes<Service> {
    vec![routes!(log_in), routes!(log_out)]
}

/// The token in a request's cookie.
pub(super) fn cookie(headers: &HeaderMap) -> Option<HeaderValue> {
    crate::api::caller::cookie(headers, COOKIE)
}

/// Exchanges a password for a token or a cookie.
///
/// Needs no quorum.
#[utoipa::path(
    post,
    path = "/v1/login",
    security(()),
    request_body = Option<LoginRequest>,
    responses((status = 200, body = LoginResponse)),
)]
async fn log_in(
    State(service): State<Service>,
    Extension(policy): Extension<Arc<BrowserPolicy>>,
    caller: Caller,
    Asked(NoQuery {}): Asked<NoQuery>,
    uri: Uri,
    headers: HeaderMap,
    // Not a struct, because serde's errors quote values.
    Given(body): Given<Value>,
) -> Result<Response, HttpError> {
    let form = match body {
        Value::Object(fields) => form(fields, &headers),
        _ => None,
    };
    let LoginRequest {
        user,
        password,
        cookie,
    } = form.ok_or_else(|| HttpError::invalid(format!("invalid login request: {EXPECTED}")))?;
    if cookie {
        policy.check_host(&uri, &headers)?;
    }
    let token = service.log_in(&caller, user.clone(), password).await;
    let (token, ttl) = (token.map_err(failed)?, service.auth().token_ttl());
    // Without a lifetime of its own, because each use extends a simple token.
    let cookie = cookie.then(|| set_cookie(&token, ""));
    let response = LoginResponse {
        user,
        token: cookie.is_none().then_some(token),
        ttl_ms: ttl.as_millis() as u64,
    };
    let no_store = [(header::CACHE_CONTROL, "no-store")];
    Ok((no_store, cookie, Json(response)).into_response())
}

/// Deletes the login cookie.
#[utoipa::path(post, path = "/v1/logout", security(()), responses((status = 200, body = LoggedOut)))]
async fn log_out(Asked(NoQuery {}): Asked<NoQuery>) -> impl IntoResponse {
    (set_cookie("", "; Max-Age=0"), Json(LoggedOut {}))
}

fn form(mut fields: Map<String, Value>, headers: &HeaderMap) -> Option<LoginRequest> {
    let cookie = match fields.remove("cookie") {
        Some(value) => value.as_bool()?,
        None => false,
    };
    // `name` is what etcd's gateway takes.
    let user = fields.remove("user").or_else(|| fields.remove("name"));
    let (user, password) = match (user, fields.remove("password")) {
        (Some(Value::String(user)), Some(Value::String(password))) => (user, password),
        (None, None) => basic(headers)?,
        _ => return None,
    };
    fields.is_empty().then_some(LoginRequest {
        user,
        password,
        cookie,
    })
}

/// The user and the password of Basic authentication.
pub(in crate::api) fn basic(headers: &HeaderMap) -> Option<(String, String)> {
    let given = headers.get(header::AUTHORIZATION)?.to_str().ok()?;
    let (scheme, encoded) = given.split_once(' ')?;
    let pair = String::from_utf8(BASE64_STANDARD.decode(encoded.trim()).ok()?).ok()?;
    let (user, password) = pair.split_once(':')?;
    let is_basic = scheme.eq_ignore_ascii_case("basic");
    is_basic.then(|| (user.to_owned(), password.to_owned()))
}

fn set_cookie(token: &str, lifetime: &str) -> [(header::HeaderName, String); 1] {
    let secure = if Scope::is_tls() { "; Secure" } else { "" };
    let cookie = format!("{COOKIE}={token}; Path=/v1{lifetime}; HttpOnly; SameSite=Strict{secure}");
    [(header::SET_COOKIE, cookie)]
}

pub(super) fn failed(status: Status) -> HttpError {
    let code = match status.code() {
        Code::FailedPrecondition => ErrorCode::FailedPrecondition,
        Code::ResourceExhausted => ErrorCode::ResourceExhausted,
        Code::Unavailable => ErrorCode::Unavailable,
        Code::Internal => ErrorCode::Internal,
        _ => ErrorCode::Unauthenticated,
    };
    HttpError::new(code, status.message().trim_start_matches("etcdserver: "))
}
