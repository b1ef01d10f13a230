//! The registry for everybody with an HTTP client: the same calls as `quorate.v1.Registry`, on the same port, in JSON.
//!
//! `openapi.json` is the reference. From the outside in:
//! - `cors`: which web pages may use it;
//! - `extract`: what comes in, read strictly, so that a misspelt name is told and not ignored;
//! - `fields`, `registration`: the values in a query or a body, in the spellings of every language;
//! - `services`, `instances`, `events`, `websocket`: a module per subject, each a thin adapter over `RegistryService`;
//! - `json`: the documents; `index`: where a reader stands; `error`: how refusals look.

mod cors;
mod error;
mod events;
mod extract;
mod fields;
mod index;
mod instances;
mod json;
mod registration;
mod services;
#[cfg(test)]
mod tests;
mod websocket;

use axum::Router;
use axum::extract::{DefaultBodyLimit, Request};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post, put};
use http::header::CONTENT_TYPE;
use quorate_types::ErrorCode;
use tonic::Status;
use tonic::service::Routes;

pub(crate) use self::cors::Origins;
use self::error::HttpError;
use crate::service::RegistryService;

/// Largest body: an instance with all the metadata it may have, each character escaped.
const LARGEST_BODY: usize = 64 << 10;

/// What the handlers share.
#[derive(Clone)]
struct Api {
    registry: RegistryService,
    /// Whose web pages may read.
    origins: Origins,
}

/// Adds the paths below `/v1` to the gRPC services of a listener.
pub(super) fn add(registry: &RegistryService, origins: &Origins, routes: Routes) -> Routes {
    let api = Api {
        registry: registry.clone(),
        origins: origins.clone(),
    };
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
    ];
    // Each path also with a trailing slash.
    let router = paths
        .into_iter()
        .fold(Router::new(), |router, (path, handlers)| {
            router
                .route(&format!("{path}/"), handlers.clone())
                .route(path, handlers)
        })
        .route("/v1/openapi.json", get(reference))
        .method_not_allowed_fallback(wrong_method)
        .layer(DefaultBodyLimit::max(LARGEST_BODY))
        .with_state(api);
    let router = origins.allow(router);
    routes
        .into_axum_router()
        .merge(router)
        .fallback(nothing_here)
        .into()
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
    let content_type = request.headers().get(CONTENT_TYPE);
    if content_type.is_some_and(|kind| kind.as_bytes().starts_with(b"application/grpc")) {
        return Status::unimplemented("").into_http();
    }
    let message = format!(
        "no route for {}; /v1/openapi.json lists the routes",
        request.uri().path()
    );
    HttpError::new(ErrorCode::NotFound, message).into_response()
}
