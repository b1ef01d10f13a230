//! The HTTP API below `/v1`: JSON on the client port, over the same operations as gRPC.
//!
//! - `routing` builds the router from the handlers' annotations, and `document` builds the OpenAPI document from them;
//! - `cors`: which web pages may use the API; `browsers`: what other pages must not do; `login`: tokens and cookies;
//! - `extract`: strict extractors, which reject a misspelt name; `fields`, `registration`: the accepted spellings;
//! - `json`: the registry's documents; `index`: a reader's position in a service; `error`: the error document;
//! - `console` serves the web console, below `/ui/`; `dot_names`: the names `.` and `..` in a path;
//! - every other module has the routes of one subject, as a thin adapter over `Service` or `RegistryService`.

mod alerts;
mod browsers;
mod cluster;
pub(crate) mod console;
mod cors;
mod document;
pub(super) mod dot_names;
mod edges;
mod error;
mod events;
mod extract;
mod fields;
mod index;
mod instances;
mod inventory;
mod json;
mod key_query;
mod keys;
mod locks;
mod login;
mod me;
mod page;
mod policies;
mod prometheus;
mod registration;
mod roles;
mod rollouts;
mod routing;
mod services;
#[cfg(test)]
mod tests;
mod traffic;
mod users;
mod websocket;
mod xds;

use std::sync::Arc;

use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use axum::routing::MethodRouter;
use axum::{Extension, Router};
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
use self::routing::{Group, router};
use crate::service::{RegistryService, Service};

/// Largest body: an instance with all the metadata it may have, each character escaped.
const LARGEST_BODY: usize = 64 << 10;

/// What the handlers share.
#[derive(Clone)]
struct Api {
    registry: RegistryService,
}

/// The routes that need only the registry, and so never wait for a quorum.
fn registry_groups() -> Vec<Group<Api>> {
    vec![
        Group::without_host_check("Services", services::routes()),
        Group::without_host_check("Services", events::routes()),
        Group::without_host_check("Instances", instances::routes()),
        Group::without_host_check("Traffic", traffic::routes()),
        Group::new("Traffic", edges::routes()),
        Group::without_host_check("Reference", document::routes()),
    ]
}

/// All other routes.
fn groups() -> Vec<Group<Service>> {
    vec![
        Group::new("Cluster", cluster::routes()),
        Group::new("Inventory", inventory::routes()),
        Group::with_host_check_for_pages("Policies", policies::routes()),
        Group::with_host_check_for_pages("Rollouts", rollouts::routes()),
        Group::with_host_check_for_pages("Alerts", alerts::routes()),
        Group::without_host_check("Services", prometheus::routes()),
        Group::with_host_check_for_pages("Traffic", xds::routes()),
        Group::without_host_check("Login", login::routes()),
        Group::new("Login", me::routes()),
        Group::new("Keys", keys::routes()),
        Group::new("Locks", locks::routes()),
        Group::new("Access", users::routes()),
        Group::new("Access", roles::routes()),
    ]
}

/// Adds the paths below `/v1` to the gRPC services of a listener.
pub(super) fn add(service: &Service, policy: &Arc<BrowserPolicy>, routes: Routes) -> Routes {
    let paths = routing::paths(groups(), service, policy);
    add_with_registry(paths, service.registry(), policy, routes)
}

fn add_with_registry(
    mut paths: Vec<(String, MethodRouter)>,
    registry: &RegistryService,
    policy: &Arc<BrowserPolicy>,
    routes: Routes,
) -> Routes {
    let registry = registry.clone();
    paths.extend(routing::paths(registry_groups(), &Api { registry }, policy));
    let router = router(paths, &policy.origins).layer(Extension(Arc::clone(policy)));
    let routes = routes.into_axum_router().merge(router);
    routes.fallback(nothing_here).into()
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

/// A path nobody has, answered in the language of who asks.
async fn nothing_here(request: Request) -> Response {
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
