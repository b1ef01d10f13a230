//! Checks the installation of each new connection before it carries a login or a request.
//!
//! `engine/installation.rs` has the rules. If they need the other addresses' reports, those come over short connections.

use std::sync::Arc;
use std::time::Duration;

use antidote::Mutex;
use futures::StreamExt;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use quorate_proto::etcdserverpb::StatusRequest;
use quorate_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use quorate_proto::v1::ClusterIdentity;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tonic::Status;

use super::channel::Channel;
use super::dialer::Dialer;
use super::reachability::Reachability;
use super::socket::{Socket, Target, not_connected};
use super::transport::Transport;
use crate::builder::Options;
use crate::engine::installation::{Decision, KnownInstallation, Report, are_related};
use crate::error::Failure;
use crate::notice::notice;

/// Part of the cause of every request that was kept from a server.
pub(crate) const FOREIGN: &str = "the server belongs to another installation";
/// Further connections to an address that has led to another installation. It may stand for several servers.
const REDIALS: usize = 2;
/// How often the client looks for its own installation while it uses a substitute.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Installation {
    known: Mutex<KnownInstallation>,
    /// The program's endpoints, then the learned addresses.
    targets: Mutex<Vec<Arc<Target>>>,
    endpoints: usize,
    dialer: Dialer,
    reachability: Arc<Reachability>,
    /// The timeout for an address's report. A call waits for it, and needs time for itself.
    report_timeout: Duration,
    login_timeout: Duration,
    /// The id of the cluster in the last warning.
    warned_of: Mutex<u64>,
}

impl Installation {
    pub(super) fn new(
        endpoints: usize,
        options: &Options,
        dialer: Dialer,
        reachability: Arc<Reachability>,
    ) -> Self {
        Self {
            known: Mutex::new(KnownInstallation::new(endpoints)),
            targets: Mutex::default(),
            endpoints,
            dialer,
            reachability,
            report_timeout: options.connect_timeout.min(options.request_timeout / 8),
            login_timeout: options.request_timeout,
            warned_of: Mutex::default(),
        }
    }

    pub(super) fn set_targets(&self, targets: Vec<Arc<Target>>) {
        *self.targets.lock() = targets;
    }

    /// A connection that the client may use.
    pub(super) async fn connect(self: Arc<Self>, target: Arc<Target>) -> Result<Socket, Status> {
        let socket = target.connect().await?;
        self.check(target, socket).await
    }

    /// The same, starting with a new connection to `target`.
    pub(super) async fn check(
        self: Arc<Self>,
        target: Arc<Target>,
        mut socket: Socket,
    ) -> Result<Socket, Status> {
        let is_foreign = |cluster| self.known.lock().is_foreign(cluster);
        for _ in 0..REDIALS {
            if socket.server.cluster.is_some_and(is_foreign)
                && let Ok(Ok(next)) = timeout(self.report_timeout, target.connect()).await
            {
                socket = next;
            }
        }
        let is_new = |cluster: &ClusterIdentity| !self.known.lock().accepts(*cluster);
        let Some(cluster) = socket.server.cluster.filter(is_new) else {
            return Ok(socket);
        };
        let (mut reports, others) = self.survey(&target, cluster).await;
        let (is_foreign, is_conclusive) = {
            let known = self.known.lock();
            (known.is_foreign(cluster), known.is_conclusive(&reports))
        };
        let is_contested =
            is_foreign || reports.iter().any(|one| !are_related(cluster, one.cluster));
        let mut rejection = None;
        if is_contested && !is_conclusive {
            let rivals = others.iter().filter(|_| !is_foreign);
            let asked = [&socket].into_iter().chain(rivals);
            let mut rejections = join_all(asked.map(|one| self.rejection(one))).await;
            for (report, rejection) in reports.iter_mut().zip(&rejections) {
                report.rejects_client = rejection.is_some();
            }
            rejection = rejections.swap_remove(0);
        }
        match self.decide(&reports) {
            Decision::Use => {}
            Decision::Substitute => {
                let closed = socket.closed.clone();
                let watching = self.await_own(target, cluster, closed.clone());
                tokio::spawn(closed.run_until_cancelled_owned(watching));
            }
            Decision::Avoid => return Err(self.avoid(&target, cluster, rejection)),
        }
        Ok(socket)
    }

    fn decide(&self, reports: &[Report]) -> Decision {
        self.known
            .lock()
            .decide(reports, self.reachability.outage())
    }

    /// Breaks the connection to a substitute when the client's own installation responds.
    async fn await_own(
        self: Arc<Self>,
        target: Arc<Target>,
        cluster: ClusterIdentity,
        closed: CancellationToken,
    ) {
        loop {
            sleep(POLL_INTERVAL).await;
            match self.decide(&self.survey(&target, cluster).await.0) {
                Decision::Use => return,
                Decision::Substitute => {}
                Decision::Avoid => return closed.cancel(),
            }
        }
    }

    /// The report of `first`, which is in `cluster`, and those of the other addresses; and the connections to the others.
    async fn survey(
        &self,
        first: &Arc<Target>,
        cluster: ClusterIdentity,
    ) -> (Vec<Report>, Vec<Socket>) {
        let report = |cluster, is_endpoint| Report {
            cluster,
            is_endpoint,
            rejects_client: false,
        };
        let (mut reports, mut sockets) = (vec![report(cluster, false)], Vec::new());
        let mut pending = FuturesUnordered::new();
        for (index, target) in self.targets.lock().iter().enumerate() {
            let (is_endpoint, limit) = (index < self.endpoints, self.report_timeout);
            if Arc::ptr_eq(target, first) {
                reports[0].is_endpoint = is_endpoint;
                continue;
            }
            let mut target = Target::clone(target);
            target.connector.ignore_route();
            // The task outlives an early decision, because servers count an abandoned handshake as a failure.
            pending.push(tokio::spawn(async move {
                let socket = timeout(limit, target.connect()).await.ok()?.ok()?;
                Some((report(socket.server.cluster?, is_endpoint), socket))
            }));
        }
        while !self.known.lock().is_conclusive(&reports) {
            match pending.next().await {
                Some(Ok(Some((report, socket)))) => {
                    reports.push(report);
                    sockets.push(socket);
                }
                Some(_) => {}
                None => break,
            }
        }
        (reports, sockets)
    }

    /// Why a server does not accept the client, if it does not. The client's own login is not affected.
    async fn rejection(&self, socket: &Socket) -> Option<String> {
        let transport = Transport::Unchecked(socket.channel.clone());
        let mut server =
            MaintenanceClient::new(Channel::new(transport, "", self.dialer.with_own_login()));
        match timeout(self.login_timeout, server.status(StatusRequest {})).await {
            Ok(response) => Some(Failure::from_status(&response.err()?).cause),
            Err(_) => Some(Failure::no_answer(self.login_timeout).cause),
        }
    }

    fn avoid(
        &self,
        target: &Target,
        cluster: ClusterIdentity,
        rejection: Option<String>,
    ) -> Status {
        let id = cluster.cluster_id;
        let rejection = rejection.map_or_else(String::new, |why| {
            format!(" and rejects the client ({why})")
        });
        let cause = format!(
            "{FOREIGN} (cluster {id:x}){rejection}; check the endpoints and that server's data directory"
        );
        // A member that has just joined does not know its installation yet.
        if cluster.installation_id != 0 && std::mem::replace(&mut *self.warned_of.lock(), id) != id
        {
            notice!("not using {}: {cause}", target.address);
        }
        not_connected(cause)
    }
}
