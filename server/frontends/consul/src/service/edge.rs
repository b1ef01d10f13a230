//! An edge node's background task. Its queries for one service are marked as stale while it is cut off.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::OptionFuture;
use quorate_server_service::{Service, Trusted};
use quorate_types::ServiceKey;

use super::{ConsulService, Journal, Keeper, MemberSettings, batch};

const CONTACT_INTERVAL: Duration = Duration::from_millis(250);
/// Longer than an ordinary election, or a move to another member.
const STALE_AFTER: Duration = Duration::from_secs(3);

impl ConsulService {
    /// Also returns the background task, which runs until it is dropped.
    pub(crate) fn on_edge(
        service: Service,
        server: Trusted,
        datacenter: String,
        keeper: Option<Keeper>,
    ) -> (Arc<Self>, impl Future<Output = ()>) {
        let consul = Self::new(
            service,
            server,
            Journal::default(),
            batch::Queue::new().0,
            MemberSettings::default(),
            keeper,
        );
        *consul.last_contact.lock() = Some(Instant::now());
        let observed = Arc::clone(&consul);
        let observing = async move {
            let mut compared = None;
            loop {
                let upstream = observed.server.upstream_consul_datacenter();
                if upstream != compared {
                    compared = upstream;
                    if let Some(other) = compared
                        .as_ref()
                        .filter(|other| !other.eq_ignore_ascii_case(&datacenter))
                    {
                        tracing::warn!(
                            "--consul-datacenter is {datacenter:?} here, but {other:?} at the member that serves the \
                             forwarded requests; set the same value on members and edge nodes"
                        );
                    }
                }
                tokio::time::sleep(CONTACT_INTERVAL).await;
                if observed.server.has_leader() {
                    *observed.last_contact.lock() = Some(Instant::now());
                }
            }
        };
        let kept = Arc::clone(&consul);
        let task = async move {
            let keeping = kept.keeper.as_ref().map(|keeper| keeper.run(&kept));
            tokio::join!(observing, OptionFuture::from(keeping));
        };
        (consul, task)
    }

    /// The time since the last contact with a leader, if this is an edge node whose view of a service may be outdated.
    pub(crate) fn staleness(&self, service: &ServiceKey) -> Option<Duration> {
        let age = self.last_contact.lock().as_ref()?.elapsed();
        (age > STALE_AFTER || self.server.has_stale_view(service)).then_some(age)
    }
}
