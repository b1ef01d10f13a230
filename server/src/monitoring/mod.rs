//! What monitoring asks a server, over HTTP, under the names etcd has: `/metrics`, `/health`, `/livez`, `/readyz`,
//! `/version`.

pub(crate) mod grpc_health;
mod health;
mod metrics;

use std::sync::Arc;

use axum::routing::get;
use axum::{Json, Router};
use quorate_registry::Registry;
use serde_json::{Value, json};

use crate::auth::Auth;
use crate::listener::connection_limit::ConnectionLimit;
use crate::member::ETCD_VERSION;
use crate::member::Member;
use crate::peers::PeerLinks;

/// What there is to know of this server.
#[derive(Clone)]
struct Watched {
    member: Member,
    registry: Registry,
    auth: Auth,
    links: Arc<PeerLinks>,
    connections: Arc<ConnectionLimit>,
}

/// The paths, for a listener's routes.
pub(crate) fn router(
    member: &Member,
    registry: &Registry,
    auth: &Auth,
    links: Arc<PeerLinks>,
    connections: Arc<ConnectionLimit>,
) -> Router {
    Router::new()
        .route("/metrics", get(metrics::metrics))
        .route("/health", get(health::health))
        .route("/livez", get(health::livez))
        .route("/readyz", get(health::readyz))
        .route("/readyz/registry", get(health::readyz_registry))
        .route("/version", get(version))
        .with_state(Watched {
            member: member.clone(),
            registry: registry.clone(),
            auth: auth.clone(),
            links,
            connections,
        })
}

/// The response to any other path on an address of `--listen-metrics-urls`.
pub(crate) async fn not_found() -> (http::StatusCode, &'static str) {
    let text = "this port serves only /metrics, /health, /livez, /readyz and /version; use the client port\n";
    (http::StatusCode::NOT_FOUND, text)
}

async fn version() -> Json<Value> {
    Json(json!({
        "etcdserver": ETCD_VERSION,
        "etcdcluster": ETCD_VERSION,
        "quorate": env!("CARGO_PKG_VERSION"),
    }))
}
