//! The task that polls a client's other cluster for a promotion, and moves keys, leases and locks there.

use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use quorate_proto::etcdserverpb::StatusRequest;
use quorate_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use quorate_proto::v1;
use quorate_proto::v1::standby_client::StandbyClient;
use tokio::time::{Instant, sleep, timeout_at};
use tonic::{Code, Status};

use super::channel::Channel;
use super::duplex::requiring_leader;
use super::servers::Servers;
use super::sites::Sites;
use crate::builder::Options;
use crate::engine::promotion::{Decision, Promotions, Report, Site};
use crate::error::{Failure, Reach};

/// The mean time between two polls.
const INTERVAL: Duration = Duration::from_secs(1);
/// The mean time to the next poll after a poll that got no response.
const OUTAGE_INTERVAL: Duration = Duration::from_secs(3);
/// A poll goes to the other servers too if the first has not responded in this time.
const HEAD_START: Duration = Duration::from_millis(200);

pub(crate) struct Poller {
    sites: Sites,
    /// The timeout for one cluster's report.
    timeout: Duration,
    random: fastrand::Rng,
    promotions: Promotions,
    /// The index of the server that responded last, for the primary and the backup cluster.
    preferred: [usize; 2],
    /// The last warning, kept so that a lasting problem is logged once.
    last_warning: Option<String>,
}

impl Poller {
    pub(crate) fn new(sites: Sites, options: &Options, mut random: fastrand::Rng) -> Self {
        Self {
            sites,
            // The first call waits for two reports, and needs time for itself.
            timeout: options.connect_timeout.min(options.request_timeout / 3),
            preferred: [random.usize(..), random.usize(..)],
            random,
            promotions: Promotions::default(),
            last_warning: None,
        }
    }

    /// Never returns.
    pub(crate) async fn run(mut self) {
        self.sites.wanted().await;
        loop {
            let interval = self.poll().await;
            self.sites.mark_decided();
            sleep(interval.mul_f64(0.75 + self.random.f64() / 2.0)).await;
        }
    }

    /// Returns the time until the next poll.
    async fn poll(&mut self) -> Duration {
        let active = self.sites.active_site();
        let other = match self.report(active.other()).await {
            Ok(report) => report,
            Err(cause) if active == Site::Primary => {
                self.warn(format!(
                    "cannot check whether the backup cluster was promoted: {cause}"
                ));
                return OUTAGE_INTERVAL;
            }
            Err(_) => return OUTAGE_INTERVAL,
        };
        if self.promotions.is_candidate(&other)
            && let Ok(current) = self.report(active).await
        {
            self.promotions.observe(current);
        }
        let cluster = format!("{:x}", other.cluster_id);
        match self.promotions.decide(&other) {
            Decision::Stay => self.last_warning = None,
            Decision::Unrelated(source) => self.warn(format!(
                "cluster {cluster} was promoted, but its source was cluster {source:x} and not the one in use; \
                 keys and locks stay where they are. Check backup_endpoints"
            )),
            Decision::Move => {
                self.sites.switch(&other);
                tracing::warn!(
                    cluster,
                    revision = other.revision,
                    "the standby was promoted; keys, leases and locks use it from now on"
                );
            }
        }
        INTERVAL
    }

    /// The first report from any of a cluster's servers, or the cause of a failure.
    async fn report(&mut self, site: Site) -> Result<Report, String> {
        let servers: &Servers = self.sites.get(site);
        let given = servers.given();
        let first = self.preferred[site as usize] % given.len();
        let deadline = Instant::now() + self.timeout;
        let (head_start, timeout) = (HEAD_START.min(self.timeout / 4), self.timeout);
        let mut requests = FuturesUnordered::new();
        for (server, channel) in given {
            requests.push(async move {
                if server.index != first {
                    sleep(head_start).await;
                }
                (server, timeout_at(deadline, request(channel)).await)
            });
        }
        let mut causes = Vec::new();
        while let Some((server, result)) = requests.next().await {
            let failure = match result {
                Ok(Ok(report)) => {
                    servers.succeeded(server);
                    self.preferred[site as usize] = server.index;
                    return Ok(report);
                }
                Ok(Err(status)) => Failure::from_status(&status),
                Err(_) => Failure::no_answer(timeout),
            };
            // A rejected client may have a renewed certificate, which needs a new connection.
            if failure.reach != Reach::Answered || failure.rejection.is_some() {
                servers.failed(server, None);
            }
            causes.push(format!("{}: {}", servers.address(server), failure.cause));
        }
        Err(causes.into_iter().min().unwrap_or_default())
    }

    fn warn(&mut self, warning: String) {
        if self.last_warning.as_ref() != Some(&warning) {
            tracing::warn!("{warning}");
            self.last_warning = Some(warning);
        }
    }
}

async fn request(channel: Channel) -> Result<Report, Status> {
    // A member without a leader may have missed the promotion.
    let request = requiring_leader(v1::StandbyStatusRequest { serializable: true });
    let mut standby = StandbyClient::new(channel.clone());
    let (header, state) = match standby.standby_status(request).await {
        // The server is etcd.
        Err(status) if status.code() == Code::Unimplemented => {
            let mut maintenance = MaintenanceClient::new(channel);
            let status = maintenance.status(StatusRequest {}).await?;
            (status.into_inner().header, None)
        }
        response => {
            let response = response?.into_inner();
            (response.header, response.state)
        }
    };
    let header = header.unwrap_or_default();
    Ok(Report {
        cluster_id: header.cluster_id,
        revision: header.revision,
        state,
    })
}
