//! An edge node's health endpoints and metrics.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Router;
use axum::routing::get;
use http::StatusCode;
use quorate_server_api::caller::Calling;
use quorate_server_api::sheet::Sheet;
use quorate_server_base::edge_json::{self, EdgeState};
use quorate_server_edge::node::{Directory, EdgeNode};
use quorate_server_node::auth::Auth;
use quorate_server_node::quotas;
use quorate_server_service::User;
use tokio_util::sync::CancellationToken;
use tonic_health::server::HealthReporter;

use crate::monitoring::{grpc_health, metrics};

pub(super) fn is_local(_: &http::Method, path: &str) -> bool {
    matches!(
        path,
        "/metrics" | "/livez" | "/readyz" | "/readyz/registry" | edge_json::PATH
    ) || path.split('/').nth(1) == Some(tonic_health::pb::health_server::SERVICE_NAME)
}

/// An edge node that is only cut off stays ready: it serves what it has, and the others may be cut off too.
fn why_unready(auth: &Auth, directory: &Directory) -> Option<String> {
    let rejection = auth
        .rejection()
        .map(|why| format!("this edge node has stopped serving: {why}"));
    rejection.or_else(|| directory.findings.lock().gone.clone())
}

/// Keeps the gRPC status of the registry equal to `/readyz`, until the node drains.
pub(super) async fn report_health(
    reporter: HealthReporter,
    auth: Auth,
    directory: Arc<Directory>,
    draining: CancellationToken,
) {
    let is_ready = || !draining.is_cancelled() && why_unready(&auth, &directory).is_none();
    grpc_health::report(reporter, draining.clone(), is_ready).await;
}

pub(super) fn router(
    node: &EdgeNode,
    name: &str,
    directory: &Arc<Directory>,
    common: metrics::Node,
) -> Router {
    let identity = [
        ("name", name.to_owned()),
        ("edge_id", format!("{:x}", node.id)),
        ("cluster_id", format!("{:x}", node.status().cluster_id)),
    ];
    let (auth, upstream) = (node.auth.clone(), Arc::new(node.upstream()));
    let edge = node.edge.clone();
    let scrape = move |Calling(caller): Calling| async move {
        let (user, upstream) = (User::of(&auth, &caller).ok(), upstream());
        metrics::respond(move |to| {
            common.write(user.as_ref(), to)?;
            let catalog = edge.catalog.borrow().clone();
            let current = || quotas::current(&edge.quotas, None, &common.registry);
            metrics::quotas::write(user.as_ref(), &catalog, current, to)?;
            to.gauges(
                "quorate_edge_info",
                "Always 1; the labels identify this edge node",
                [(identity.clone(), 1)],
            )?;
            write_connected(upstream.is_some(), to)?;
            let upstream = upstream.iter();
            to.gauges(
                "quorate_edge_upstream_info",
                "Always 1; the labels identify the member that this edge node is connected to",
                upstream
                    .map(|(id, url)| ([("member_id", format!("{id:x}")), ("url", url.clone())], 1)),
            )
        })
    };
    let (auth, directory) = (node.auth.clone(), Arc::clone(directory));
    probes(
        name,
        Arc::new(move || why_unready(&auth, &directory)),
        Arc::new(node.cut_off_for()),
    )
    .route("/metrics", get(scrape))
}

/// The same routes for an edge node that has been trying to join `since` then.
pub(super) fn unjoined_router(name: &str, directory: &Arc<Directory>, since: Instant) -> Router {
    let directory = Arc::clone(directory);
    let why_unready = move || {
        let gone = directory.findings.lock().gone.clone();
        gone.or_else(|| {
            Some("this edge node has not joined its cluster yet; see its log".to_owned())
        })
    };
    probes(
        name,
        Arc::new(why_unready),
        Arc::new(move || Some(since.elapsed())),
    )
    .route(
        "/metrics",
        get(async || metrics::respond(|to| write_connected(false, to))),
    )
}

type Reading<T> = Arc<dyn Fn() -> Option<T> + Send + Sync>;

fn probes(name: &str, why_unready: Reading<String>, cut_off_for: Reading<Duration>) -> Router {
    let ready = move || {
        std::future::ready(match why_unready() {
            None => (StatusCode::OK, "ok\n".to_owned()),
            Some(why) => (StatusCode::SERVICE_UNAVAILABLE, why + "\n"),
        })
    };
    let name = name.to_owned();
    let state = move || {
        std::future::ready(axum::Json(EdgeState {
            name: name.clone(),
            cut_off_ms: cut_off_for().map(|time| time.as_millis() as u64),
        }))
    };
    Router::new()
        .route(edge_json::PATH, get(state))
        .route("/livez", get(async || "ok\n"))
        .route("/readyz", get(ready.clone()))
        .route("/readyz/registry", get(ready))
}

fn write_connected(is_connected: bool, to: &mut Sheet<'_>) -> fmt::Result {
    to.gauge(
        "quorate_edge_connected",
        "1 while this edge node is connected to a member",
        i64::from(is_connected),
    )
}
