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
use quorate_server_service::browse::survey::Figures;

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

/// The response with the metrics that a collector writes.
pub(crate) fn respond(scrape: impl Collector) -> Response {
    let mut registry = Registry::default();
    registry.register_collector(Box::new(scrape));
    let mut text = String::new();
    match prometheus_text::encode(&mut text, &registry) {
        Ok(()) => ([(CONTENT_TYPE, prometheus_text::CONTENT_TYPE)], text).into_response(),
        // A number that the format can't hold.
        Err(fmt::Error) => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
    }
}

/// One request for a member's metrics.
struct Scrape {
    watched: Watched,
    /// The scraping user; `None` for an unauthenticated request.
    user: Option<User>,
    replica: traffic::ReplicaState,
    jobs: Figures,
}

pub(super) async fn metrics(State(watched): State<Watched>, Calling(caller): Calling) -> Response {
    let user = User::of(&watched.auth, &caller).ok();
    let replica = watched.replica_state().await;
    let jobs = watched.jobs(user.as_ref()).await;
    respond(Scrape {
        watched,
        user,
        replica,
        jobs,
    })
}

impl Collector for Scrape {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let (watched, mut sheet) = (&self.watched, Sheet(encoder));
        cluster::build(&mut sheet)?;
        watched.identity(&mut sheet)?;
        watched.node.discovery(self.user.as_ref(), &mut sheet)?;
        watched.traffic(&self.replica, self.user.as_ref(), &mut sheet)?;
        watched.node.front_ends(&mut sheet)?;
        watched.consensus(&mut sheet)?;
        watched.peers(&mut sheet)?;
        watched.store(&mut sheet)?;
        watched.standby(&mut sheet)?;
        watched.quotas(self.user.as_ref(), &mut sheet)?;
        jobs::write(&self.jobs, &mut sheet)?;
        watched.backups(&mut sheet)?;

        process::write(&mut sheet)?;
        watched.etcd_server(&mut sheet)?;
        watched.etcd_operations(&mut sheet)?;
        watched.etcd_network(&mut sheet)?;
        watched.etcd_grpc(&mut sheet)?;
        watched.edges(&mut sheet)
    }
}

impl fmt::Debug for Scrape {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Scrape").finish_non_exhaustive()
    }
}
