//! Finds out whether a slow call waits because its server has no leader.
//!
//! A server holds a request while it has no leader, so that an election is only a delay. If the quorum is lost, the
//! call just times out. This check runs beside the call, so that the error can name the cause within the same deadline.

use std::time::{Duration, Instant};

use quorate_proto::etcdserverpb::StatusRequest;
use quorate_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use tokio::sync::Mutex;

use super::channel::Channel;
use super::duplex::requiring_leader;
use super::now;
use crate::error::NO_LEADER;

/// The longest time that a call waits before its first check, and between two checks.
const MAX_INTERVAL: Duration = Duration::from_secs(1);
/// Calls share a result for this long, so that an overloaded server does not get a check for each of them.
const FRESH_FOR: Duration = Duration::from_millis(250);

/// The time between checks, for a wait of this length.
pub(crate) fn interval(wait: Duration) -> Duration {
    (wait / 4).min(MAX_INTERVAL)
}

/// The last result of one connection's check, and its time.
#[derive(Debug, Default)]
pub(super) struct LeaderCheck(Mutex<Option<(Instant, Option<bool>)>>);

impl LeaderCheck {
    /// Whether the server has a leader; `None` if the check fails for another reason.
    pub(super) async fn has_leader(&self, channel: Channel) -> Option<bool> {
        let mut last = self.0.lock().await;
        if let Some((at, result)) = *last
            && now() < at + FRESH_FOR
        {
            return result;
        }
        let mut server = MaintenanceClient::new(channel);
        let result = match server.status(requiring_leader(StatusRequest {})).await {
            Ok(_) => Some(true),
            Err(status) => (status.message() == NO_LEADER).then_some(false),
        };
        *last = Some((now(), result));
        result
    }
}
