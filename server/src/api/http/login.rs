//! Logging in over HTTP, without a quorum: a token for programs, a cookie for a browser's `EventSource` and WebSocket.

use std::sync::Arc;

use axum::extract::State;
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use axum::{Json, Router};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use http::{HeaderMap, HeaderValue, Uri, header};
use quorate_types::ErrorCode;
use serde::Deserialize;
use serde_json::{Map, Value, json};
use tonic::{Code, Status};

use super::BrowserPolicy;
use super::error::HttpError;
use super::extract::{Asked, Given};
use crate::api::Scope;
use crate::service::{Caller, Service};

const COOKIE: &str = "quorate_token";
const EXPECTED: &str = "send {\"user\": \"NAME\", \"password\": \"PASSWORD\"}, optionally with \"cookie\": true, or use \
                        Basic authentication as 'curl -u NAME -X POST' does";

#[derive(Clone)]
struct Login {
    service: Service,
    policy: Arc<BrowserPolicy>,
}

/// A secret must not be in a URL, so there are no parameters.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NoQuery {}

pub(super) fn routes(service: &Service, policy: &Arc<BrowserPolicy>) -> Router {
    let paths = [("/v1/login", post(log_in)), ("/v1/logout", post(log_out))];
    super::router(paths, &policy.origins).with_state(Login {
        service: service.clone(),
        policy: Arc::clone(policy),
    })
}

/// The token in a request's cookie.
pub(super) fn cookie(headers: &HeaderMap) -> Option<HeaderValue> {
    crate::api::caller::cookie(headers, COOKIE)
}

async fn log_in(
    State(login): State<Login>,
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
    let (user, password, wants_cookie) =
        form.ok_or_else(|| HttpError::invalid(format!("invalid login request: {EXPECTED}")))?;
    if wants_cookie {
        login.policy.check_host(&uri, &headers)?;
    }
    let token = login.service.log_in(&caller, user.clone(), password).await;
    let (token, ttl) = (token.map_err(failed)?, login.service.auth().token_ttl());
    let mut document = json!({"user": user, "ttl_ms": ttl.as_millis() as u64});
    let no_store = [(header::CACHE_CONTROL, "no-store")];
    if wants_cookie {
        let cookie = set_cookie(&token, ttl.as_secs().max(1));
        return Ok((no_store, cookie, Json(document)).into_response());
    }
    document["token"] = token.into();
    Ok((no_store, Json(document)).into_response())
}

async fn log_out(Asked(NoQuery {}): Asked<NoQuery>) -> impl IntoResponse {
    (set_cookie("", 0), Json(json!({})))
}

/// The user, the password, and whether a cookie is wanted.
fn form(mut fields: Map<String, Value>, headers: &HeaderMap) -> Option<(String, String, bool)> {
    let wants_cookie = match fields.remove("cookie") {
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
    fields.is_empty().then_some((user, password, wants_cookie))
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

fn set_cookie(token: &str, seconds: u64) -> [(header::HeaderName, String); 1] {
    let secure = if Scope::is_tls() { "; Secure" } else { "" };
    let cookie =
        format!("{COOKIE}={token}; Path=/v1; Max-Age={seconds}; HttpOnly; SameSite=Strict{secure}");
    [(header::SET_COOKIE, cookie)]
}

fn failed(status: Status) -> HttpError {
    let code = match status.code() {
        Code::FailedPrecondition => ErrorCode::FailedPrecondition,
        Code::ResourceExhausted => ErrorCode::ResourceExhausted,
        Code::Unavailable => ErrorCode::Unavailable,
        Code::Internal => ErrorCode::Internal,
        _ => ErrorCode::Unauthenticated,
    };
    HttpError::new(code, status.message().trim_start_matches("etcdserver: "))
}
