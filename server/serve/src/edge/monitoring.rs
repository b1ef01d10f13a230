//! An edge node's health endpoints and metrics.

use axum::Router;
use axum::routing::get;
use http::StatusCode;
use quorate_server_edge::node::EdgeNode;

pub(super) fn is_local(_: &http::Method, path: &str) -> bool {
    matches!(path, "/metrics" | "/livez" | "/readyz" | "/readyz/registry")
        || path.starts_with("/grpc.health.v1.")
}

/// An edge node that is cut off stays ready: it serves what it has, and the others may be cut off too.
pub(super) fn router(node: &EdgeNode) -> Router {
    let auth = node.auth.clone();
    let ready = move || {
        std::future::ready(match auth.current_state() {
            Ok(_) => (StatusCode::OK, "ok\n"),
            Err(_) => (
                StatusCode::SERVICE_UNAVAILABLE,
                "the members reject this edge node's credentials\n",
            ),
        })
    };
    Router::new()
        .route("/livez", get(async || "ok\n"))
        .route("/readyz", get(ready.clone()))
        .route("/readyz/registry", get(ready))
}
