//! Logging in over HTTP, with a password or by single sign-on: a token for programs, a cookie for a browser's `EventSource` and WebSocket.

use std::sync::Arc;

use axum::extract::State;
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use http::{HeaderMap, Uri, header};
use quorate_server_api::Scope;
use quorate_server_api::caller::Calling;
use quorate_server_api::http::BrowserPolicy;
use quorate_server_api::http::credentials::{COOKIE, basic, cookie};
use quorate_server_api::http::error::HttpError;
use quorate_server_api::http::extract::{Asked, Given, NoQuery};
use quorate_server_api::http::routing::Routes;
use quorate_server_base::service_error::ServiceError;
use quorate_server_service::Service;
use quorate_server_service::sso::{Grant, Session};
use quorate_types::ErrorCode;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use utoipa::ToSchema;
use utoipa_axum::routes;

use super::call::RawReply;

const NO_STORE: [(header::HeaderName, &str); 1] = [(header::CACHE_CONTROL, "no-store")];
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
    /// How long the token is valid. Each use extends a simple token, but not a JWT or the token of an external user.
    ttl_ms: u64,
}

#[derive(Serialize, ToSchema)]
struct LoggedOut {}

#[derive(Serialize, ToSchema)]
struct SsoOffer {
    /// Whether a provider is configured, and authentication is on.
    enabled: bool,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct SsoBeginRequest {
    /// Where the provider sends the browser afterwards. It must be registered there.
    redirect_uri: String,
}

#[derive(Serialize, ToSchema)]
struct SsoBeginResponse {
    /// The provider's page, to open in a browser.
    url: String,
    /// The client must ignore a redirect whose parameter `state` differs.
    state: String,
    /// A secret that the client keeps until it finishes the login.
    verifier: String,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct SsoFinishRequest {
    /// The parameter `code` of the provider's redirect.
    code: String,
    verifier: String,
    /// The same as at the beginning.
    redirect_uri: String,
    /// Set an HttpOnly cookie instead of returning the token.
    #[serde(default)]
    cookie: bool,
}

pub(super) fn routes() -> Routes<Service> {
    vec![
        routes!(log_in),
        routes!(log_out),
        routes!(get_sso),
        routes!(begin_sso),
        routes!(finish_sso),
    ]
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
    Calling(caller): Calling,
    Asked(NoQuery {}): Asked<NoQuery>,
    uri: Uri,
    headers: HeaderMap,
    // Not a struct, because serde's errors quote values.
    Given(body): Given<Value>,
) -> RawReply {
    let form = match body {
        Value::Object(fields) => form(fields, &headers),
        _ => None,
    };
    let login =
        form.ok_or_else(|| HttpError::invalid(format!("invalid login request: {EXPECTED}")))?;
    if login.cookie {
        policy.check_host(&uri, &headers)?;
    }
    let user = login.user;
    let granted = service.log_in(&caller, user.clone(), login.password).await;
    let (token, ttl) = granted.map_err(failed)?;
    Ok(logged_in(
        Session { user, token, ttl },
        login.cookie.then_some(&headers),
    ))
}

/// `for_cookie` has the headers of a request for a cookie.
fn logged_in(Session { user, token, ttl }: Session, for_cookie: Option<&HeaderMap>) -> Response {
    // Without a lifetime of its own, because each use extends a simple token.
    let cookie = for_cookie.map(|request| set_cookie(&token, "", request));
    let response = LoginResponse {
        user,
        token: cookie.is_none().then_some(token),
        ttl_ms: ttl.as_millis() as u64,
    };
    (NO_STORE, cookie, Json(response)).into_response()
}

/// Reports whether this member offers single sign-on.
#[utoipa::path(get, path = "/v1/login/sso", security(()), responses((status = 200, body = SsoOffer)))]
async fn get_sso(
    State(service): State<Service>,
    Asked(NoQuery {}): Asked<NoQuery>,
) -> Json<SsoOffer> {
    let enabled = service.offers_sso();
    Json(SsoOffer { enabled })
}

/// Begins a login at the identity provider.
///
/// The member stores nothing, so any member can finish the login.
#[utoipa::path(
    post,
    path = "/v1/login/sso/begin",
    security(()),
    request_body = SsoBeginRequest,
    responses((status = 200, body = SsoBeginResponse)),
)]
async fn begin_sso(
    State(service): State<Service>,
    Asked(NoQuery {}): Asked<NoQuery>,
    Given(request): Given<SsoBeginRequest>,
) -> RawReply {
    let begun = service.begin_sso(&request.redirect_uri).await?;
    let response = SsoBeginResponse {
        url: begun.url,
        state: begun.state,
        verifier: begun.verifier,
    };
    Ok((NO_STORE, Json(response)).into_response())
}

/// Exchanges the identity provider's code for a token or a cookie.
///
/// Needs a quorum only at a person's first login, and after a change of its mapped groups.
#[utoipa::path(
    post,
    path = "/v1/login/sso/finish",
    security(()),
    request_body = SsoFinishRequest,
    responses((status = 200, body = LoginResponse)),
)]
async fn finish_sso(
    State(service): State<Service>,
    Extension(policy): Extension<Arc<BrowserPolicy>>,
    Calling(caller): Calling,
    Asked(NoQuery {}): Asked<NoQuery>,
    uri: Uri,
    headers: HeaderMap,
    Given(request): Given<SsoFinishRequest>,
) -> RawReply {
    if request.cookie {
        policy.check_host(&uri, &headers)?;
    }
    let grant = Grant {
        code: request.code,
        verifier: request.verifier,
        redirect_uri: request.redirect_uri,
    };
    let session = service.finish_sso(&caller, &grant).await?;
    Ok(logged_in(session, request.cookie.then_some(&headers)))
}

/// Ends the request's token, and deletes the login cookie.
///
/// Needs a quorum if the token is valid.
#[utoipa::path(post, path = "/v1/logout", security(()), responses((status = 200, body = LoggedOut)))]
async fn log_out(
    State(service): State<Service>,
    Calling(mut caller): Calling,
    Asked(NoQuery {}): Asked<NoQuery>,
    headers: HeaderMap,
) -> Result<impl IntoResponse, HttpError> {
    if let Some(token) = cookie(&headers).filter(|_| !caller.credentials.has_token()) {
        caller.credentials.set_token(token);
    }
    service.log_out(&caller).await?;
    Ok((set_cookie("", "; Max-Age=0", &headers), Json(LoggedOut {})))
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

fn set_cookie(
    token: &str,
    lifetime: &str,
    request: &HeaderMap,
) -> [(header::HeaderName, String); 1] {
    // Behind several proxies, the first is the browser's. A false claim only costs its sender the cookie.
    let proxied = request
        .get("x-forwarded-proto")
        .and_then(|list| list.to_str().ok()?.split(',').next());
    let is_https = proxied.is_some_and(|scheme| scheme.trim().eq_ignore_ascii_case("https"));
    let secure = if Scope::is_tls() || is_https {
        "; Secure"
    } else {
        ""
    };
    let cookie = format!("{COOKIE}={token}; Path=/v1{lifetime}; HttpOnly; SameSite=Strict{secure}");
    [(header::SET_COOKIE, cookie)]
}

pub(super) fn failed(status: ServiceError) -> HttpError {
    let code = match status.code() {
        ErrorCode::FailedPrecondition => ErrorCode::FailedPrecondition,
        ErrorCode::ResourceExhausted => ErrorCode::ResourceExhausted,
        ErrorCode::Unavailable => ErrorCode::Unavailable,
        ErrorCode::Internal => ErrorCode::Internal,
        _ => ErrorCode::Unauthenticated,
    };
    HttpError::new(code, status.message().trim_start_matches("etcdserver: "))
}
