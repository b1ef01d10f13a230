//! The registry for everybody with an HTTP client: the same calls as `quorate.v1.Registry`, on the same port, in JSON.
//!
//! `openapi.json` is the reference. From the outside in:
//! - `cors`: which web pages may use it; `browsers`: what other pages must not do; `login`: tokens and cookies;
//! - `extract`: what comes in, read strictly, so that a misspelt name is told and not ignored;
//! - `fields`, `registration`: the values in a query or a body, in the spellings of every language;
//! - `services`, `instances`, `events`, `websocket`: a module per subject, each a thin adapter over `RegistryService`;
//! - `policies`: traffic policies, over `Service`;
//! - `json`: the documents; `index`: where a reader stands; `error`: how refusals look.

mod browsers;
mod cors;
mod error;
mod events;
mod extract;
mod fields;
mod index;
mod instances;
mod json;
mod login;
mod policies;
mod registration;
mod rollouts;
mod services;
#[cfg(test)]
mod tests;
mod traffic;
mod websocket;

use std::sync::Arc;

use axum::Router;
use axum::extract::{DefaultBodyLimit, Request};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, get, post, put};
use http::header::{CONTENT_SECURITY_POLICY, CONTENT_TYPE, UPGRADE, X_CONTENT_TYPE_OPTIONS};
use http::{HeaderMap, HeaderValue};
use quorate_types::ErrorCode;
use tonic::Status;
use tonic::service::Routes;
use tower::util::MapResponseLayer;

pub(crate) use self::browsers::BrowserPolicy;
pub(crate) use self::cors::Origins;
use self::error::HttpError;
pub(super) use self::login::basic;
use crate::service::{RegistryService, Service};

/// Largest body: an instance with all the metadata it may have, each character escaped.
const LARGEST_BODY: usize = 64 << 10;

/// What the handlers share.
#[derive(Clone)]
struct Api {
    registry: RegistryService,
}

/// Adds the paths below `/v1` to the gRPC services of a listener.
pub(super) fn add(service: &Service, policy: &Arc<BrowserPolicy>, routes: Routes) -> Routes {
    let routes = routes
        .into_axum_router()
        .merge(policies::routes(service, &policy.origins))
        .merge(rollouts::routes(service, &policy.origins))
        .merge(login::routes(service, policy));
    add_registry(service.registry(), &policy.origins, routes.into())
}

fn add_registry(registry: &RegistryService, origins: &Origins, routes: Routes) -> Routes {
    let instance = put(instances::register)
        .get(instances::get)
        .delete(instances::deregister);
    let paths = [
        ("/v1/services", get(services::list)),
        ("/v1/services/{service}", get(services::get)),
        ("/v1/services/{service}/events", get(events::follow)),
        ("/v1/services/{service}/instances/{instance}", instance),
        (
            "/v1/services/{service}/instances/{instance}/heartbeat",
            post(instances::heartbeat),
        ),
        ("/v1/traffic", get(traffic::list)),
        ("/v1/traffic/{service}", get(traffic::get)),
        ("/v1/graph", get(traffic::graph)),
        ("/v1/graph/{service}", get(traffic::neighbours)),
        ("/v1/openapi.json", get(reference)),
    ];
    let registry = registry.clone();
    routes
        .into_axum_router()
        .merge(router(paths, origins).with_state(Api { registry }))
        .fallback(nothing_here)
        .into()
}

/// Routes each path, also with a trailing slash, through the layers that all of them share.
fn router<S: Clone + Send + Sync + 'static>(
    paths: impl IntoIterator<Item = (&'static str, MethodRouter<S>)>,
    origins: &Origins,
) -> Router<S> {
    let router = paths
        .into_iter()
        .fold(Router::new(), |router, (path, handlers)| {
            router
                .route(&format!("{path}/"), handlers.clone())
                .route(path, handlers)
        })
        .method_not_allowed_fallback(wrong_method)
        .layer(DefaultBodyLimit::max(LARGEST_BODY))
        .layer(MapResponseLayer::new(inert));
    origins.allow(router)
}

/// Gives another API's routes the same CORS and security headers.
pub(super) fn for_browsers(router: Router, policy: &BrowserPolicy) -> Router {
    policy
        .origins
        .allow(router.layer(MapResponseLayer::new(inert)))
}

/// Responses hold users' text, which a browser must never run or frame.
fn inert(mut response: Response) -> Response {
    const POLICY: &str = "default-src 'none'; frame-ancestors 'none'";
    let headers = response.headers_mut();
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static(POLICY));
    response
}

fn is_grpc(headers: &HeaderMap) -> bool {
    let content_type = headers.get(CONTENT_TYPE);
    content_type.is_some_and(|kind| kind.as_bytes().starts_with(b"application/grpc"))
}

/// Some clients offer an upgrade to HTTP/2 instead, which is ignored.
pub(super) fn wants_websocket(headers: &HeaderMap) -> bool {
    let upgrade = headers.get(UPGRADE);
    upgrade.is_some_and(|to| to.as_bytes().eq_ignore_ascii_case(b"websocket"))
}

async fn reference() -> impl IntoResponse {
    const JSON: &str = "application/json";
    ([(CONTENT_TYPE, JSON)], include_str!("openapi.json"))
}

async fn wrong_method(request: Request) -> HttpError {
    HttpError::wrong_method(request.method(), request.uri().path())
}

/// A path nobody has, answered in the language of who asks.
async fn nothing_here(request: Request) -> Response {
    if is_grpc(request.headers()) {
        return Status::unimplemented("").into_http();
    }
    let path = request.uri().path();
    let advice = match path.split('/').nth(1) {
        Some("v2") => "the v2 API needs --enable-v2, and has keys, members, machines and stats",
        _ => "/v1/openapi.json lists the routes",
    };
    let message = format!("no route for {path}; {advice}");
    HttpError::new(ErrorCode::NotFound, message).into_response()
}
