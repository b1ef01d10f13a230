//! Whether any server of a cluster is reachable, and the notices about an outage.
//!
//! A failed request proves little, and an idle client would never see the recovery. So while the latest request has
//! failed, a task probes the servers.

use std::fmt;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::servers::Servers;
use crate::notice::notice;

/// The time for an ordinary failover, before the first probe.
const FAILOVER: Duration = Duration::from_secs(1);
/// The time between probes. The second one that fails causes the warning.
const PROBE_INTERVAL: Duration = Duration::from_secs(9);

/// Whether a client reaches a server. It reconnects by itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[repr(u8)]
pub enum ConnectionState {
    /// No server was needed yet, or the first attempt is in progress.
    #[default]
    Idle = 0,
    /// A server has responded. This says nothing about a quorum.
    Connected = 1,
    /// No server has responded for a second or more, or none accepts the client.
    Disconnected = 2,
    /// The client was closed.
    Closed = 3,
}

impl ConnectionState {
    /// The lower-case name, as every language shows it.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Idle => "idle",
            Self::Connected => "connected",
            Self::Disconnected => "disconnected",
            Self::Closed => "closed",
        }
    }
}

impl fmt::Display for ConnectionState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Status {
    state: ConnectionState,
    /// The first failure since the latest response.
    failing_since: Option<Instant>,
    was_reached: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Reachability(watch::Sender<Status>);

impl Reachability {
    pub(crate) fn state(&self) -> ConnectionState {
        self.0.borrow().state
    }

    /// Whether a server has ever responded.
    pub(crate) fn was_reached(&self) -> bool {
        self.0.borrow().was_reached
    }

    /// The time for which all requests have failed.
    pub(super) fn outage(&self) -> Duration {
        let since = self.0.borrow().failing_since;
        since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    pub(super) fn succeeded(&self) {
        let connected = Status {
            state: ConnectionState::Connected,
            failing_since: None,
            was_reached: true,
        };
        if *self.0.borrow() != connected {
            self.0.send_replace(connected);
        }
    }

    pub(super) fn failed(&self) {
        self.0.send_modify(|status| {
            status.failing_since.get_or_insert_with(Instant::now);
        });
    }
}

/// Runs until it is dropped. The notices call a server by its `role`.
pub(crate) async fn monitor(servers: Servers, role: &'static str) {
    let reachability = servers.reachability();
    let mut status = reachability.0.subscribe();
    loop {
        let failing = status.wait_for(|status| status.failing_since.is_some());
        let Some(since) = failing.await.ok().and_then(|status| status.failing_since) else {
            return;
        };
        let mut has_warned = false;
        tokio::select! {
            biased;
            _ = status.wait_for(|status| status.failing_since != Some(since)) => {}
            () = Box::pin(probe_until_reached(&servers, role, since, &mut has_warned)) => reachability.succeeded(),
        }
        if has_warned {
            let seconds = since.elapsed().as_secs();
            notice!("a {role} is reachable again after {seconds} s");
        }
    }
}

async fn probe_until_reached(servers: &Servers, role: &str, since: Instant, has_warned: &mut bool) {
    sleep(FAILOVER).await;
    while let Err(cause) = servers.probe().await {
        let mut is_repeated = false;
        servers.reachability().0.send_modify(|status| {
            if status.failing_since == Some(since) {
                is_repeated = status.state == ConnectionState::Disconnected;
                status.state = ConnectionState::Disconnected;
            }
        });
        if is_repeated && !std::mem::replace(has_warned, true) {
            notice!(
                "no {role} has been reachable for {} s ({cause}); check the endpoints, the credentials and \
                 the servers. The client keeps trying",
                since.elapsed().as_secs()
            );
        }
        sleep(PROBE_INTERVAL).await;
    }
}
