//! Turns groups of documented handlers into one router, with the layers that all routes share.

use std::sync::Arc;

use axum::extract::{DefaultBodyLimit, Request, State};
use axum::middleware::map_request_with_state;
use axum::routing::MethodRouter;
use axum::{Extension, Router};
use tower::util::MapResponseLayer;
use utoipa_axum::router::UtoipaMethodRouter;

use super::document::{self, Describe};
use super::error::HttpError;
use super::{BrowserPolicy, LARGEST_BODY, Origins, inert, nothing_here};

/// A module's routes: one `routes!` for each path.
pub type Routes<S> = Vec<UtoipaMethodRouter<S>>;

/// Routes under one tag of the OpenAPI document.
pub struct Group<S> {
    pub(super) tag: &'static str,
    pub(super) routes: Routes<S>,
    /// Whether programs too must address one of this server's names, as browsers must everywhere.
    checks_host: bool,
}

impl<S: Clone + Send + Sync + 'static> Group<S> {
    /// Routes that reject a host name that is not this server's, which stops DNS rebinding.
    pub fn new(tag: &'static str, routes: Routes<S>) -> Self {
        Self {
            tag,
            routes,
            checks_host: true,
        }
    }

    /// Routes that programs call under any host name.
    pub fn without_host_check(tag: &'static str, routes: Routes<S>) -> Self {
        Self {
            checks_host: false,
            ..Self::new(tag, routes)
        }
    }
}

/// The documented routes of all front ends.
pub struct HttpApi {
    policy: Arc<BrowserPolicy>,
    paths: Vec<(String, MethodRouter)>,
    /// The descriptions are built again when somebody reads them, so that they take no memory until then.
    descriptions: Vec<Describe>,
}

impl HttpApi {
    pub fn new(policy: &Arc<BrowserPolicy>) -> Self {
        Self {
            policy: Arc::clone(policy),
            paths: Vec::new(),
            descriptions: Vec::new(),
        }
    }

    /// Adds routes, whose handlers get `state`.
    pub fn add<S: Clone + Send + Sync + 'static>(
        &mut self,
        groups: fn() -> Vec<Group<S>>,
        state: &S,
    ) {
        self.paths.extend(paths(groups(), state, &self.policy));
        self.descriptions.push(document::describe(groups));
    }

    /// Adds all paths and their OpenAPI document to the other routes of a listener.
    pub fn merge(mut self, others: tonic::service::Routes) -> tonic::service::Routes {
        let reference = document::Reference::new(self.descriptions);
        self.paths
            .extend(paths(document::groups(), &reference, &self.policy));
        let router = router(self.paths, &self.policy.origins).layer(Extension(self.policy));
        let merged = others.into_axum_router().merge(router);
        merged.fallback(nothing_here).into()
    }
}

/// The paths of `groups`, each with its handlers.
fn paths<S: Clone + Send + Sync + 'static>(
    groups: Vec<Group<S>>,
    state: &S,
    policy: &Arc<BrowserPolicy>,
) -> Vec<(String, MethodRouter)> {
    let mut all = Vec::new();
    for group in groups {
        for (_, documented, handlers) in group.routes {
            assert_eq!(documented.paths.len(), 1, "one routes! for each path");
            let policy = Arc::clone(policy);
            let handlers = match group.checks_host {
                true => handlers.route_layer(map_request_with_state(policy, check_host)),
                false => handlers,
            };
            let handlers: MethodRouter = handlers.with_state(state.clone());
            all.extend(documented.paths.into_keys().zip([handlers]));
        }
    }
    all
}

/// Routes each path, also with a trailing slash.
fn router(paths: Vec<(String, MethodRouter)>, origins: &Origins) -> Router {
    let router = paths
        .into_iter()
        .fold(Router::new(), |router, (path, handlers)| {
            router
                .route(&format!("{path}/"), handlers.clone())
                .route(&path, handlers)
        })
        .method_not_allowed_fallback(wrong_method)
        .layer(DefaultBodyLimit::max(LARGEST_BODY))
        .layer(MapResponseLayer::new(inert));
    origins.allow(router)
}

async fn check_host(
    State(policy): State<Arc<BrowserPolicy>>,
    request: Request,
) -> Result<Request, HttpError> {
    policy.check_host(request.uri(), request.headers())?;
    Ok(request)
}

async fn wrong_method(request: Request) -> HttpError {
    let (method, path) = (request.method(), request.uri().path());
    HttpError::invalid(format!("method {method} is not allowed for {path}"))
        .with_status(http::StatusCode::METHOD_NOT_ALLOWED)
}
