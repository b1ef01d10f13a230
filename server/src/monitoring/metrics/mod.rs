//! `/metrics`, in Prometheus' text format.
//!
//! Nothing is counted here: a scrape reads each value from the component that keeps it. There is a file per subject,
//! and `sheet` encodes.

mod clients;
mod cluster;
mod process;
mod registry;
mod sheet;
mod store;
mod tls;

use std::fmt;

use axum::extract::State;
use axum::response::IntoResponse;
use http::StatusCode;
use http::header::CONTENT_TYPE;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, prometheus_text};
use prometheus_client::registry::Registry;

use self::sheet::Sheet;
use super::Watched;

pub(super) async fn metrics(
    State(watched): State<Watched>,
) -> Result<impl IntoResponse, StatusCode> {
    let mut registry = Registry::default();
    registry.register_collector(Box::new(watched));
    let mut text = String::new();
    match prometheus_text::encode(&mut text, &registry) {
        Ok(()) => Ok(([(CONTENT_TYPE, prometheus_text::CONTENT_TYPE)], text)),
        // A number that the format can't hold.
        Err(fmt::Error) => Err(StatusCode::INTERNAL_SERVER_ERROR),
    }
}

impl Collector for Watched {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let mut sheet = Sheet(encoder);
        self.identity(&mut sheet)?;
        self.clients(&mut sheet)?;
        self.tls(&mut sheet)?;
        self.available_plane(&mut sheet)?;
        self.slots(&mut sheet)?;
        self.services(&mut sheet)?;
        self.consensus(&mut sheet)?;
        self.peers(&mut sheet)?;
        self.store(&mut sheet)?;
        process::write(&mut sheet)
    }
}

impl fmt::Debug for Watched {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Watched").finish_non_exhaustive()
    }
}
