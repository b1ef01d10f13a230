//! Which web pages may use the API from a browser: those of the origins that a flag names.
//!
//! This answers the browser's own checks. `browsers` rejects the requests that it sends without asking.

use std::sync::Arc;

use axum::Router;
use http::{HeaderValue, Method, header};
use tower_http::cors::{AllowOrigin, CorsLayer};

/// The origins of `--cors`.
#[derive(Clone, Debug)]
pub struct Origins(Arc<[HeaderValue]>);

impl Origins {
    /// These; `*` stands for all.
    pub fn new(origins: impl IntoIterator<Item = HeaderValue>) -> Self {
        Self(origins.into_iter().collect())
    }

    /// Answers browsers on these paths.
    pub(super) fn allow<S: Clone + Send + Sync + 'static>(&self, router: Router<S>) -> Router<S> {
        match self.layer() {
            Some(layer) => router.layer(layer),
            None => router,
        }
    }

    /// Responds to preflight requests, and adds the CORS headers to other responses. `None` without origins.
    pub(super) fn layer(&self) -> Option<CorsLayer> {
        if self.0.is_empty() {
            return None;
        }
        let origins = if self.allows_any() {
            AllowOrigin::any()
        } else {
            AllowOrigin::list(self.0.iter().cloned())
        };
        let methods = [Method::GET, Method::PUT, Method::POST, Method::DELETE];
        let layer = CorsLayer::new()
            .allow_origin(origins)
            .allow_credentials(!self.allows_any())
            .allow_methods(methods)
            .allow_headers([header::CONTENT_TYPE, header::AUTHORIZATION]);
        Some(layer)
    }

    pub(super) fn allows_any(&self) -> bool {
        self.0.iter().any(|allowed| allowed == "*")
    }

    /// Whether an origin is listed by name.
    pub(super) fn lists(&self, origin: &HeaderValue) -> bool {
        origin != "*" && self.0.contains(origin)
    }
}
