//! The HTTP endpoints for monitoring, under etcd's paths: metrics, health checks, and descriptions of the member.

pub(crate) mod grpc_health;
mod health;
mod info;
mod methods;
pub(crate) mod metrics;
pub(crate) mod peer_port;

use std::sync::Arc;

use axum::Router;
use axum::routing::get;
use quorate_server_api::WriteMetrics;
use quorate_server_api::connection_limit::ConnectionLimit;
use quorate_server_config::Config;
use quorate_server_node::auth::Auth;
use quorate_server_node::member::Member;
use quorate_server_node::peers::PeerLinks;
use quorate_server_service::browse::survey::Surveyor;

pub(crate) use self::methods::METHODS;

/// The parts of the server that the monitoring endpoints read.
#[derive(Clone)]
struct Watched {
    member: Member,
    auth: Auth,
    links: Arc<PeerLinks>,
    node: metrics::Node,
    /// False for data nodes, session nodes and proxies, which are ready without a vote.
    may_vote: bool,
    has_grpc_histograms: bool,
    health_checks: Arc<health::Outcomes>,
    surveyor: Arc<Surveyor>,
}

/// The paths, for a listener's routes.
pub(crate) fn router(
    config: &Config,
    member: &Member,

    auth: &Auth,
    links: Arc<PeerLinks>,
    connections: Arc<ConnectionLimit>,
    front_ends: Arc<[WriteMetrics]>,
) -> Router {
    health::router()
        .route("/metrics", get(metrics::metrics))
        .route("/version", get(info::version).with_state(member.clone()))
        .route(
            "/debug/vars",
            get(info::variables).with_state(member.clone()),
        )
        .with_state(Watched {
            member: member.clone(),
            auth: auth.clone(),
            links,
            node: metrics::Node {
                id: member.options().member_id,
                registry: member.registry().clone(),
                tls: Arc::clone(&member.options().tls),
                connections,
                front_ends,
            },
            health_checks: Arc::default(),
            surveyor: Arc::new(metrics::jobs::surveyor()),
            may_vote: config.role.may_vote(),
            has_grpc_histograms: config.etcd.extensive_metrics || !config.from_etcd,
        })
}

/// The response to any other path on an address of `--listen-metrics-urls`.
pub(crate) async fn not_found() -> (http::StatusCode, &'static str) {
    let text = "this port serves only /metrics, /health, /livez, /readyz, /version and /debug/vars; use the client port\n";
    (http::StatusCode::NOT_FOUND, text)
}
