//! A running server: starts its parts, and reports readiness.

mod stop;

use quorate_server_backup::Destination;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::{BoxFuture, Shared};
use quorate_raft::{ConsensusThread, Peers};
use quorate_registry::{Planner, Registry, SystemClock};
use quorate_server_api::connection_limit::ConnectionLimit;
use quorate_server_api::http::HttpApi;
use quorate_server_api::{BrowserPolicy, Budget, FrontEnd, Host, Origins, Router, Tasks};
use quorate_server_base::failure::{Failure, failed, no_resources, usage};
use quorate_server_config as config;
use quorate_server_config::{Config, Transport};
use quorate_server_data_dir::{DataDir, Origin};
use quorate_server_edge::upstream::Upstream;
use quorate_server_node::auth::{Auth, Exposure};
use quorate_server_node::member::Member;
use quorate_server_node::member::traffic::Traffic;
use quorate_server_node::peers;
use quorate_server_node::peers::{Admission, Bootstrapped, Party, PeerLinks};
use quorate_server_node::tasks::{
    alert_delivery, alert_rules, auth_copy, auto_defrag, cluster_version, compaction,
    config_releases, corruption_check, credentials, disk_watch, installation, lease_expiry,
    lock_delays, peer_address, persistent_instances, policy_delivery, quota_alarm, registry_expiry,
    registry_replication, registry_rights, rollouts, silence_expiry, slot_placement, succession,
    traffic, v2_upkeep, voter_warning,
};
use quorate_server_service::Service;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;
use tonic_health::server::HealthReporter;

use super::options::{client_limits, member_options, registry_options};
use super::ready_file::{Ready, ReadyFile};
use super::{advertised, banner, history_check, repair, service_manager, state};
use crate::listener::client_threads::ClientThreads;
use crate::listener::{self, Addresses, Listeners, descriptors};
use crate::monitoring::grpc_health;
use crate::{bootstrap, monitoring};

/// Over how long clients spread their return after a drain notice.
pub(super) const RECONNECT_WITHIN: Duration = Duration::from_secs(2);

const LEADER_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A running server.
pub(super) struct Server {
    pub(super) member: Member,
    auth: Auth,
    /// Cancelled once clients may connect, which under `--secure` is when authentication is enabled.
    secured: CancellationToken,
    /// Resolves with the reason if the member's settings are unsafe for the state of authentication.
    exposed: Shared<BoxFuture<'static, String>>,
    admission: Arc<Admission>,
    health: HealthReporter,
    threads: ClientThreads,
    front_ends: Vec<Box<dyn FrontEnd>>,
    /// The addresses of the sockets that front ends serve themselves.
    addresses: Vec<(&'static str, Vec<SocketAddr>)>,
    accepting: listener::Accepting,
    /// The background tasks that maintain leases, history, and the registry's sessions.
    keepers: Tasks,
    stopping: CancellationToken,
}

impl Server {
    /// Recovers what is stored and starts every part.
    pub(super) async fn start(
        config: &Config,
        mut listeners: Listeners,
        mut front_ends: Vec<Box<dyn FrontEnd>>,
        data_dir: &Arc<DataDir>,
        renewal: Option<credentials::Renewal>,
        destination: Option<Destination>,
        exposure: Exposure,
    ) -> Result<Self, Failure> {
        let stopping = CancellationToken::new();
        let options = member_options(config, &listeners, &front_ends, data_dir);
        let party = Party::of(&options);
        let thread = ConsensusThread::start().map_err(no_resources)?;
        let peers_runtime = thread.runtime().clone();
        let admission = Admission::new(party.clone());
        let links = PeerLinks::new(party, Arc::clone(&admission), peers_runtime.clone());
        let links = Arc::new(links);
        let peers: Arc<dyn Peers> = links.clone();
        let (store, node) = {
            let (data_dir, options) = (Arc::clone(data_dir), options.clone());
            let peers = Arc::clone(&peers);
            tokio::task::spawn_blocking(move || state::open(&data_dir, &options, peers, thread))
                .await
                .map_err(failed)??
        };
        let identity = data_dir.identity();
        admission.attach(
            node.history(),
            identity.created_ms,
            identity.restored_from,
            data_dir.peer_marks(),
        );
        let is_alone = matches!(&node.status().members[..], [_]);
        let registry = Registry::new(
            registry_options(config, &options, data_dir, is_alone),
            Arc::new(SystemClock::new()),
        );
        let (id, interval) = (options.member_id, config.traffic_interval);
        let traffic = Traffic::new(id, interval, &registry, Arc::clone(&peers));
        let member = Member::new(
            node,
            store,
            peers,
            traffic.clone(),
            options,
            stopping.clone(),
        );
        cluster_version::adopt(&member, data_dir, identity.cluster_version())?;
        let auth = Auth::new(
            member.store().auth().clone(),
            identity.cluster_id.0,
            &config.auth,
            data_dir.path(),
            exposure,
        )
        .map_err(usage)?;
        member.report_issuers_of(&auth);
        let mut keepers = Tasks::default();
        let bootstrapped = (identity.began_new_cluster() && !config.force_new_cluster)
            .then(|| Bootstrapped::new(!data_dir.used_before()));
        keepers.spawn(history_check::admit(
            member.clone(),
            Arc::clone(&admission),
            bootstrapped,
        ));
        let probed = listeners.share_probed(config).map_err(no_resources)?;
        let probes = listener::waiting::serve_probes(probed, member.options().timing.election);
        let gate = Arc::clone(&admission);
        keepers.spawn(async move {
            tokio::select! {
                () = gate.until_open() => {}
                never = probes => match never {},
            }
        });
        keepers.spawn(auth.follow_logouts(member.store().catalog()));
        let exposed = auth_copy::enforce(
            member.clone(),
            Arc::clone(&admission),
            auth.clone(),
            identity.origin() == Origin::Joined,
            config.auth.is_expected,
        )
        .boxed()
        .shared();
        keepers.spawn(exposed.clone().map(drop));
        keepers.spawn(history_check::save_marks(
            member.clone(),
            Arc::clone(&admission),
            Arc::clone(data_dir),
        ));
        if config.auto_repair {
            keepers.spawn(repair::record_contacts(
                member.clone(),
                Arc::clone(data_dir),
            ));
        }
        keepers.spawn(registry_replication::replicate(member.clone()));
        // Before any client is answered.
        let known = member.catalog();
        slot_placement::hand_over(None, &known, &registry);
        keepers.spawn(slot_placement::follow(member.clone(), known));
        keepers.spawn(policy_delivery::follow(
            member.store().catalog(),
            registry.clone(),
        ));
        keepers.spawn(quorate_server_node::quotas::keep(member.clone()));
        keepers.spawn(persistent_instances::keep(member.clone()));
        keepers.spawn(quorate_server_node::tasks::links::import(member.clone()));
        let planner = Planner::new(config.slot_moves, config.data_node_patience);
        keepers.spawn(slot_placement::plan(member.clone(), planner));
        keepers.spawn(cluster_version::raise(member.clone()));
        keepers.spawn(lease_expiry::keep(member.clone()));
        keepers.spawn(lock_delays::end(member.clone()));
        keepers.spawn(v2_upkeep::keep(member.clone()));
        keepers.spawn(traffic::exchange(traffic.clone()));
        keepers.spawn(traffic::fetch_history(traffic));
        keepers.spawn(registry_expiry::sweep(registry.clone()));
        keepers.spawn(rollouts::advance(member.clone()));
        let secured = CancellationToken::new();
        if let Some((to, settings)) = destination.zip(config.backups.clone()) {
            // A shutdown waits for its last write to the log archive.
            let (own, secured) = (member.clone(), secured.clone());
            member.spawn_chore(async move {
                // A backup from before the CA and the users would restore as an open cluster.
                if own
                    .stopping()
                    .run_until_cancelled(secured.cancelled())
                    .await
                    .is_some()
                {
                    Box::pin(quorate_server_backup::run(own, to, settings)).await;
                }
            });
        }
        keepers.spawn(alert_rules::evaluate(member.clone()));
        keepers.spawn(config_releases::run(member.clone()));
        keepers.spawn(alert_delivery::deliver(member.clone()));
        keepers.spawn(installation::keep(member.clone()));
        let has_asked_standbys = CancellationToken::new();
        keepers.spawn(succession::watch(
            member.clone(),
            has_asked_standbys.clone(),
        ));
        keepers.spawn(silence_expiry::expire(member.clone()));
        keepers.spawn(voter_warning::watch(member.clone()));
        let listening = listeners.addresses.peers.clone();
        keepers.spawn(peer_address::warn_if_changed(member.clone(), listening));
        keepers.spawn(Arc::clone(&listeners.tls).refresh());
        if config.peer_transport() == Transport::Tls {
            keepers.spawn(peer_address::record_tls(member.clone()));
        }
        match renewal {
            Some(renewal) => {
                let keeping =
                    credentials::keep(member.clone(), auth.clone(), renewal, secured.clone());
                keepers.spawn(keeping);
            }
            None => secured.cancel(),
        }
        keepers.spawn(quota_alarm::keep(member.clone()));
        keepers.spawn(disk_watch::watch(member.clone()));
        if let Some(interval) = config.corruption_check_interval {
            let comparing =
                corruption_check::compare_members(member.clone(), Arc::clone(&admission), interval);
            keepers.spawn(comparing);
        }
        keepers.spawn(compaction::near_quota::compact(
            member.clone(),
            config.keeps_all_history,
        ));
        keepers.spawn(member.node().clone().hand_over_when_unreachable());
        keepers.spawn(auto_defrag::defragment(
            member.clone(),
            config.auto_defrag_after,
        ));
        if let Some(retention) = config.auto_compaction {
            keepers.spawn(compaction::compact(member.clone(), retention));
        }

        keepers.spawn(registry_rights::enforce(auth.clone(), registry.clone()));

        let health = HealthReporter::new();
        keepers.spawn(grpc_health::report_registry(health.clone(), member.clone()));
        let base = Routes::new(grpc_health::service(&health, &stopping));
        let origins = Origins::new(config.cors.iter().map(config::Origin::header));
        let urls = &member.options().client_urls;
        let browsers = BrowserPolicy::new(origins, &config.host_whitelist, urls);
        let browsers = Arc::new(browsers.guarding_loopback(config, &auth));
        let connections = descriptors::connections(config.max_connections, config.client_threads);
        let connections = ConnectionLimit::new(connections);
        let monitoring = monitoring::router(
            config,
            &member,
            &auth,
            Arc::clone(&links),
            Arc::clone(&connections),
            front_ends.iter().filter_map(|one| one.metrics()).collect(),
        );
        let monitored = base.clone().into_axum_router().merge(monitoring);
        let only_monitoring = monitored.clone().fallback(monitoring::not_found).into();
        let edges = Upstream::new(
            member.clone(),
            registry.clone(),
            auth.clone(),
            connections.limit(),
        );
        let (service, server) = Service::new(
            member.clone(),
            auth.clone(),
            Arc::clone(&links),
            Arc::new(edges.clone()),
        );
        let trusted = corruption_check::until_trusted(member.clone(), Arc::clone(&admission));
        let may_serve = futures::future::join(trusted, secured.clone().cancelled_owned());
        let budget = Budget::new(service.max_response_bytes());
        let mut host = Host {
            config,
            service,
            server,
            connections: Arc::clone(&connections),
            may_serve: may_serve.map(drop).boxed().shared(),
            tasks: &mut keepers,
            router: Router::before(Routes::default(), budget, Arc::clone(&browsers)),
            routes: monitored.into(),
            http: HttpApi::new(&browsers),
            port_routes: Vec::new(),
            upstream: None,
            consul_names: Arc::default(),
            addresses: Vec::new(),
            edge_user: None,
            browsers,
        };
        for front_end in &mut front_ends {
            front_end.start(&mut host)?;
        }
        host.tasks.spawn(edges.clone().run());
        host.add_routes(|routes| routes.add_service(edges.server()));
        let client_routes = host.router.with_others(host.http.merge(host.routes));
        for (name, routes) in host.port_routes {
            listeners
                .front_end_routes
                .push((name, client_routes.only(routes)));
        }
        let client_routes =
            client_routes.with_forwarded(edges.has_key(), listeners.front_end_routes.clone());
        let addresses = host.addresses;
        let threads = ClientThreads::start(
            client_limits(config),
            connections,
            &client_routes,
            &stopping,
        )
        .map_err(no_resources)?;
        let peer_routes = peers::server::routes(
            base,
            member.clone(),
            Arc::clone(&admission),
            links,
            Arc::new(edges),
            bootstrapped,
        );
        let peer_routes =
            monitoring::peer_port::with_http(peer_routes, &member, &config.host_whitelist);
        if let Some(threshold) = config.etcd.slow_request {
            quorate_server_api::request_metrics::slow::warn_above(threshold);
        }
        let trusted = corruption_check::until_trusted(member.clone(), Arc::clone(&admission));
        let trusted = auth_copy::briefly_after(trusted, auth.clone());
        let trusted =
            futures::future::join(trusted, has_asked_standbys.cancelled_owned()).map(drop);
        let accepting = listeners.accept(
            trusted,
            secured.clone(),
            &threads.dealer(),
            client_routes.only(only_monitoring),
            peer_routes,
            &peers_runtime,
        )?;
        Ok(Self {
            member,
            auth,
            secured,
            exposed,
            admission,
            health,
            threads,
            front_ends,
            addresses,
            accepting,
            keepers,
            stopping,
        })
    }

    /// Joins the cluster if necessary, and announces that the server is ready. Returns only on failure.
    pub(super) async fn open(
        &self,
        config: &Config,
        addresses: &Addresses,
        data_dir: &DataDir,
        ready_file: &ReadyFile,
    ) -> Result<Infallible, Failure> {
        self.admission.until_open().await;
        let identity = data_dir.identity();
        if identity.origin() == Origin::Joined {
            let joined = bootstrap::join(self.member.node(), config, identity).await;
            joined.map_err(failed)?;
        }
        auth_copy::before_ready(&self.auth).await;
        self.secured.cancelled().await;
        if self.member.store().is_recovering() && self.member.node().members().len() == 1 {
            // A watch that opens before the revision jumps would be cancelled.
            drop(self.member.read_barrier().await);
        }
        check_advertised(&self.member, config);
        for warning in self
            .member
            .options()
            .tls
            .exposure_warnings(self.auth.is_enabled())
        {
            tracing::warn!("{warning}");
        }
        for (port, addresses) in config.front_end_ports.iter().zip(&addresses.front_ends) {
            if !addresses.is_empty() {
                tracing::info!(?addresses, "listening for {}", port.purpose);
            }
        }
        let own = self
            .addresses
            .iter()
            .map(|(name, addresses)| (*name, &addresses[..]));
        let ports = config.front_end_ports.iter().zip(&addresses.front_ends);
        let mut front_ends: Vec<_> = own
            .chain(ports.map(|(port, addresses)| (port.name, &addresses[..])))
            .collect();
        front_ends.retain(|(_, addresses)| !addresses.is_empty());
        ready_file.write(&Ready {
            pid: std::process::id(),
            client: &addresses.clients,
            peer: &addresses.peers,
            metrics: &addresses.metrics,
            front_ends: front_ends.iter().copied().collect(),
            identity,
        })?;
        service_manager::notify(service_manager::READY);
        // Programs that start etcd send their first request after the next line.
        if config.from_etcd && !self.member.catch_up().await {
            tracing::info!("waiting for a leader");
            while !self.member.catch_up().await {
                tokio::time::sleep(LEADER_POLL_INTERVAL).await;
            }
        }
        tracing::info!(
            cluster = %identity.cluster_id,
            member = %identity.member_id,
            clients = ?addresses.clients,
            peers = ?addresses.peers,
            data = %data_dir.path().display(),
            "ready to serve client requests"
        );
        banner::print(config, &addresses.clients, &addresses.peers, &front_ends);
        std::future::pending().await
    }
}

/// Warns about this member's published addresses, if others cannot connect to them.
fn check_advertised(member: &Member, config: &Config) {
    let status = member.node().status();
    let options = member.options();
    // The others dial what the membership records, whatever the flags say now.
    let own = status
        .members
        .iter()
        .find(|known| known.id == status.member_id);
    let own = own.map_or(&options.peer_urls, |own| &own.member.peer_urls);
    let all = status
        .members
        .iter()
        .flat_map(|known| known.member.peer_urls.clone());
    let warnings = advertised::warnings(&options.client_urls, own, &all.collect::<Vec<_>>());
    let unnamed = options.tls.name_warning(&options.client_urls);
    for warning in warnings.into_iter().chain(unnamed) {
        tracing::warn!("{}", config.etcd.spelling.apply(&warning));
    }
}
