//! The parts of HTTP that front ends share, and the documented API below `/v1`, to which each can add routes.
//!
//! - `routing` builds the router from the handlers' annotations, and `document` builds the OpenAPI document from them;
//! - `cors`: which web pages may use the API; `browsers`: what other pages must not do; `credentials`: cookies and passwords;
//! - `extract`: strict extractors, which reject a misspelt name; `error`: the error document;
//! - `dot_names`: the names `.` and `..` in a path.

mod browsers;
mod cors;
pub mod credentials;
mod document;
pub(crate) mod dot_names;
pub mod error;
pub mod extract;
pub mod routing;

use axum::Router;
use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use http::header::{CONTENT_SECURITY_POLICY, CONTENT_TYPE, UPGRADE, X_CONTENT_TYPE_OPTIONS};
use http::{HeaderMap, HeaderValue};
use quorate_types::ErrorCode;
use tonic::Status;
use tower::util::MapResponseLayer;

pub use self::browsers::BrowserPolicy;
pub use self::cors::Origins;
pub use self::credentials::basic;
use self::error::HttpError;
pub use self::error::retry_after;
pub use self::routing::HttpApi;

/// Largest body: an instance with all the metadata it may have, each character escaped.
pub const LARGEST_BODY: usize = 64 << 10;

/// Gives another API's routes the same CORS and security headers.
pub fn for_browsers(router: Router, policy: &BrowserPolicy) -> Router {
    policy
        .origins
        .allow(router.layer(MapResponseLayer::new(inert)))
}

/// Responses hold users' text, which a browser must never run or frame.
pub fn inert(mut response: Response) -> Response {
    const POLICY: &str = "default-src 'none'; frame-ancestors 'none'";
    let headers = response.headers_mut();
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static(POLICY));
    response
}

pub fn is_grpc(headers: &HeaderMap) -> bool {
    let content_type = headers.get(CONTENT_TYPE);
    content_type.is_some_and(|kind| kind.as_bytes().starts_with(b"application/grpc"))
}

/// Some clients offer an upgrade to HTTP/2 instead, which is ignored.
pub fn wants_websocket(headers: &HeaderMap) -> bool {
    let upgrade = headers.get(UPGRADE);
    upgrade.is_some_and(|to| to.as_bytes().eq_ignore_ascii_case(b"websocket"))
}

/// Responds to an unknown path: `Unimplemented` for gRPC, and otherwise a 404 with a hint.
pub async fn nothing_here(request: Request) -> Response {
    if is_grpc(request.headers()) {
        return Status::unimplemented("").into_http();
    }
    let path = request.uri().path();
    let advice = match path.split('/').nth(1) {
        Some("v2") => "the v2 API needs --enable-v2, and has keys, members, machines and stats",
        Some("ui") => "the web console is turned off by --enable-console=false",
        _ => "/v1/openapi.json lists the routes",
    };
    let message = format!("no route for {path}; {advice}");
    HttpError::new(ErrorCode::NotFound, message).into_response()
}
