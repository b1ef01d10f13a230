//! Which web pages may use the API from a browser: those of the origins that a flag names.
//!
//! Browsers ask before they let a page of elsewhere read or change anything, but for WebSockets, where the server has to
//! look at the origin itself.

use std::sync::Arc;

use axum::Router;
use http::{HeaderMap, HeaderValue, Method, header};
use tower_http::cors::{AllowOrigin, CorsLayer};

/// The origins of `--cors`.
#[derive(Clone, Debug)]
pub(crate) struct Origins(Arc<[HeaderValue]>);

impl Origins {
    /// These; `*` stands for all.
    pub(crate) fn new(origins: impl IntoIterator<Item = HeaderValue>) -> Self {
        Self(origins.into_iter().collect())
    }

    /// Answers browsers on these paths.
    pub(super) fn allow(&self, router: Router) -> Router {
        if self.0.is_empty() {
            return router;
        }
        let origins = if self.has("*") {
            AllowOrigin::any()
        } else {
            AllowOrigin::list(self.0.iter().cloned())
        };
        let methods = [Method::GET, Method::PUT, Method::POST, Method::DELETE];
        router.layer(
            CorsLayer::new()
                .allow_origin(origins)
                .allow_methods(methods)
                .allow_headers([header::CONTENT_TYPE]),
        )
    }

    /// Whether a WebSocket is for no browser, for a page of this server, or for one of these origins.
    pub(super) fn may_connect(&self, headers: &HeaderMap) -> bool {
        let Some(origin) = headers.get(header::ORIGIN) else {
            return true;
        };
        let host = headers.get(header::HOST).map(HeaderValue::as_bytes);
        let own = host.is_some() && authority(origin.as_bytes()) == host;
        own || self.has("*") || self.0.contains(origin)
    }

    fn has(&self, origin: &str) -> bool {
        self.0.iter().any(|allowed| allowed == origin)
    }
}

/// What follows the scheme.
fn authority(origin: &[u8]) -> Option<&[u8]> {
    let scheme = origin.windows(3).position(|three| three == b"://")?;
    Some(&origin[scheme + 3..])
}
