//! Finds out whether an endpoint is an edge node, and whether that is cut off.

use std::time::Duration;

use futures::future::join_all;
use quorate_server_base::edge_json::{self, EdgeState};
use quorate_server_base::readable::duration;

use super::Connection;
use super::reach::connect;

const TIMEOUT: Duration = Duration::from_secs(2);
const MAX_RESPONSE_BYTES: usize = 64 << 10;

/// `None` for a member, and without a response.
pub(super) async fn at(connection: &Connection, address: &str) -> Option<EdgeState> {
    let query = async {
        let server = connect(connection, address).await.ok()?;
        let (_, body) = server.get(edge_json::PATH, MAX_RESPONSE_BYTES).await.ok()?;
        serde_json::from_slice(&body).ok()
    };
    let timeout = TIMEOUT.min(connection.request_timeout);
    tokio::time::timeout(timeout, Box::pin(query)).await.ok()?
}

/// A clause that names the endpoints that are edge nodes without an upstream; `None` if there are none.
pub(super) async fn cut_off(connection: &Connection) -> Option<String> {
    let clauses = connection.endpoints.iter().map(|address| async move {
        let EdgeState { name, cut_off_ms } = at(connection, address).await?;
        let time = duration(Duration::from_millis(cut_off_ms?));
        Some(format!(
            "edge node {name} at {address} has been cut off from the members for {time}"
        ))
    });
    let clauses = Vec::from_iter(join_all(clauses).await.into_iter().flatten());
    (!clauses.is_empty()).then(|| clauses.join(", and "))
}
