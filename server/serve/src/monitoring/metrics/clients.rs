//! The metrics of clients' requests and connections.

use std::fmt;

use quorate_server_api::request_metrics;
use quorate_server_api::sheet::Sheet;

use super::Node;

impl Node {
    pub(super) fn clients(&self, to: &mut Sheet<'_>) -> fmt::Result {
        let requests = request_metrics::durations().map(|(method, code, durations)| {
            let labels = [
                ("api", method.api.name().into()),
                ("method", method.name().into()),
                ("code", code),
            ];
            (labels, durations)
        });
        to.histograms(
            "quorate_request_duration_seconds",
            "Time from receiving a request until its response is ready, or until its stream is open",
            requests,
        )?;
        let connections = &self.connections;
        to.gauge(
            "quorate_client_open_connections",
            "Number of open client connections",
            connections.open(),
        )?;
        to.gauge(
            "quorate_client_max_connections",
            "Limit on open client connections: --max-connections, or less if the open file limit is low",
            connections.limit(),
        )?;
        to.counters(
            "quorate_client_connections",
            "Client connections accepted, or rejected at the limit",
            "outcome",
            &[
                ("accepted", connections.accepted()),
                ("rejected", connections.rejected()),
            ],
        )
    }
}
