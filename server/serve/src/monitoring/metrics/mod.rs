//! `/metrics`, in Prometheus' text format.
//!
//! Nothing is counted here: a scrape reads each value from the component that keeps it. There is a file per subject,
//! and `sheet` encodes.

mod backups;
mod clients;
mod cluster;

mod etcd;
mod etcd_operations;
pub(super) mod jobs;
mod process;
pub(crate) mod quotas;
mod registry;

mod standby;
mod store;
mod tls;
mod traffic;

use std::fmt;
use std::sync::Arc;

use axum::extract::State;
use axum::response::{IntoResponse as _, Response};
use http::StatusCode;
use http::header::CONTENT_TYPE;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, prometheus_text};
use prometheus_client::registry::Registry;
use quorate_server_api::WriteMetrics;
use quorate_server_api::caller::Calling;
use quorate_server_api::connection_limit::ConnectionLimit;
use quorate_server_api::sheet::Sheet;
use quorate_server_node::tls::Tls;
use quorate_server_service::User;

use super::Watched;

/// The sources of the metrics that members and edge nodes have in common.
#[derive(Clone)]
pub(crate) struct Node {
    pub(crate) id: u64,
    pub(crate) registry: quorate_registry::Registry,
    pub(crate) tls: Arc<Tls>,
    pub(crate) connections: Arc<ConnectionLimit>,
    pub(crate) front_ends: Arc<[WriteMetrics]>,
}

impl Node {
    /// Writes all common metrics. A member writes the same parts among its own, in the order of the reference page.
    pub(crate) fn write(&self, user: Option<&User>, to: &mut Sheet<'_>) -> fmt::Result {
        cluster::build(to)?;
        self.discovery(user, to)?;
        self.front_ends(to)?;
        process::write(to)
    }

    fn discovery(&self, user: Option<&User>, to: &mut Sheet<'_>) -> fmt::Result {
        self.clients(to)?;
        self.tls(to)?;
        self.available_plane(to)?;
        self.slots(to)?;
        self.services(user, to)
    }

    fn front_ends(&self, to: &mut Sheet<'_>) -> fmt::Result {
        self.front_ends.iter().try_for_each(|write| write(to))
    }
}

/// The response with the metrics that a function writes.
pub(crate) fn respond(
    write: impl Fn(&mut Sheet<'_>) -> fmt::Result + Send + Sync + 'static,
) -> Response {
    let mut registry = Registry::default();
    registry.register_collector(Box::new(Scrape(write)));
    let mut text = String::new();
    match prometheus_text::encode(&mut text, &registry) {
        Ok(()) => ([(CONTENT_TYPE, prometheus_text::CONTENT_TYPE)], text).into_response(),
        // A number that the format can't hold.
        Err(fmt::Error) => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
    }
}

pub(super) async fn metrics(State(watched): State<Watched>, Calling(caller): Calling) -> Response {
    let user = User::of(&watched.auth, &caller).ok();
    let replica = watched.replica_state().await;
    let jobs = watched.jobs(user.as_ref()).await;
    respond(move |to| {
        cluster::build(to)?;
        watched.identity(to)?;
        watched.node.discovery(user.as_ref(), to)?;
        watched.traffic(&replica, user.as_ref(), to)?;
        watched.node.front_ends(to)?;
        watched.consensus(to)?;
        watched.peers(to)?;
        watched.store(to)?;
        watched.standby(to)?;
        watched.quotas(user.as_ref(), to)?;
        jobs::write(&jobs, to)?;
        watched.backups(to)?;

        process::write(to)?;
        watched.etcd_server(to)?;
        watched.etcd_operations(to)?;
        watched.etcd_network(to)?;
        watched.etcd_grpc(to)?;
        watched.edges(to)
    })
}

/// One request for the metrics.
struct Scrape<F>(F);

impl<F: Fn(&mut Sheet<'_>) -> fmt::Result + Send + Sync + 'static> Collector for Scrape<F> {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        self.0(&mut Sheet(encoder))
    }
}

impl<F> fmt::Debug for Scrape<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Scrape").finish_non_exhaustive()
    }
}
