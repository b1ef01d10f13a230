//! `/metrics`, in Prometheus' text format.
//!
//! Nothing is counted here: a scrape reads each value from the component that keeps it. There is a file per subject,
//! and `sheet` encodes.

mod clients;
mod cluster;
mod dns;
mod etcd;
mod process;
mod registry;
mod sheet;
mod standby;
mod store;
mod tls;
mod traffic;
mod xds;

use std::fmt;
use std::sync::atomic::Ordering;

use axum::extract::State;
use axum::response::IntoResponse;
use http::StatusCode;
use http::header::CONTENT_TYPE;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, prometheus_text};
use prometheus_client::registry::Registry;

use self::sheet::Sheet;
use super::Watched;
use crate::service::{Caller, User, consul};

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
    caller: Caller,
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
        xds::write(&mut sheet)?;
        sheet.gauge(
            "quorate_consul_pending_changes",
            "Changes through Consul's API that only this member has, until a quorum stores them",
            consul::PENDING.load(Ordering::Relaxed),
        )?;
        watched.consensus(&mut sheet)?;
        watched.peers(&mut sheet)?;
        watched.store(&mut sheet)?;
        watched.standby(&mut sheet)?;
        dns::write(&mut sheet)?;
        process::write(&mut sheet)?;
        watched.etcd_server(&mut sheet)?;
        watched.etcd_network(&mut sheet)?;
        watched.etcd_grpc(&mut sheet)
    }
}

impl fmt::Debug for Watched {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Watched").finish_non_exhaustive()
    }
}
