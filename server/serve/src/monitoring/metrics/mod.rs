//! `/metrics`, in Prometheus' text format.
//!
//! Nothing is counted here: a scrape reads each value from the component that keeps it. There is a file per subject,
//! and `sheet` encodes.

mod backups;
mod clients;
mod cluster;

mod etcd;
mod etcd_operations;
mod process;
mod quotas;
mod registry;

mod standby;
mod store;
mod tls;
mod traffic;

use std::fmt;

use axum::extract::State;
use axum::response::IntoResponse;
use http::StatusCode;
use http::header::CONTENT_TYPE;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, prometheus_text};
use prometheus_client::registry::Registry;
use quorate_server_api::caller::Calling;
use quorate_server_api::sheet::Sheet;
use quorate_server_service::User;

use super::Watched;

/// One request for the metrics.
#[derive(Debug)]
struct Scrape {
    watched: Watched,
    /// `None` for a stranger.
    user: Option<User>,
    replica: traffic::ReplicaState,
}

pub(super) async fn metrics(
    State(watched): State<Watched>,
    Calling(caller): Calling,
) -> Result<impl IntoResponse, StatusCode> {
    let mut registry = Registry::default();
    let user = User::of(&watched.auth, &caller).ok();
    let replica = watched.replica_state().await;
    registry.register_collector(Box::new(Scrape {
        watched,
        user,
        replica,
    }));
    let mut text = String::new();
    match prometheus_text::encode(&mut text, &registry) {
        Ok(()) => Ok(([(CONTENT_TYPE, prometheus_text::CONTENT_TYPE)], text)),
        // A number that the format can't hold.
        Err(fmt::Error) => Err(StatusCode::INTERNAL_SERVER_ERROR),
    }
}

impl Collector for Scrape {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let (watched, mut sheet) = (&self.watched, Sheet(encoder));
        watched.identity(&mut sheet)?;
        watched.clients(&mut sheet)?;
        watched.tls(&mut sheet)?;
        watched.available_plane(&mut sheet)?;
        watched.slots(&mut sheet)?;
        watched.services(self.user.as_ref(), &mut sheet)?;
        watched.traffic(&self.replica, self.user.as_ref(), &mut sheet)?;
        for write in &*watched.front_ends {
            write(&mut sheet)?;
        }
        watched.consensus(&mut sheet)?;
        watched.peers(&mut sheet)?;
        watched.store(&mut sheet)?;
        watched.standby(&mut sheet)?;
        watched.quotas(self.user.as_ref(), &mut sheet)?;
        watched.backups(&mut sheet)?;

        process::write(&mut sheet)?;
        watched.etcd_server(&mut sheet)?;
        watched.etcd_operations(&mut sheet)?;
        watched.etcd_network(&mut sheet)?;
        watched.etcd_grpc(&mut sheet)
    }
}

impl fmt::Debug for Watched {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Watched").finish_non_exhaustive()
    }
}
