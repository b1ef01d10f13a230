//! An edge node from its start to its end. It has the listeners and the front ends of a member, and no disk.
//!
//! It joins and serves. When its cluster is replaced, it does both again on the same sockets, with no state of the old one.

mod enrollment;
mod joining;
mod monitoring;
mod next_start;
mod ports;
mod settings;
mod state_file;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::OptionFuture;
use quorate_proto::v1;
use quorate_server_api::connection_limit::ConnectionLimit;
use quorate_server_api::http::HttpApi;
use quorate_server_api::{BrowserPolicy, Budget, FrontEnd, Host, IsLocal, Origins, Router, Tasks};
use quorate_server_base::dial::Outgoing;
use quorate_server_base::failure::{Failure, failed, no_resources, usage};
use quorate_server_config::{Config, Origin};
use quorate_server_edge::gate;
use quorate_server_edge::node::{Directory, EdgeNode, Options, Seeds, scout};
use quorate_server_node::auth::Exposure;
use quorate_server_node::tls::Acceptor;
use quorate_server_service::Service;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;
use tonic_health::ServingStatus;
use tonic_health::server::HealthReporter;

use self::enrollment::Enrollment;
use self::next_start::NextStart;
use self::ports::Ports;
use self::settings::EdgeArguments;
pub use self::settings::{SHARED_FLAGS, flags};
use self::state_file::StateFile;
use crate::listener::client_threads::ClientThreads;
use crate::listener::{Accepting, Addresses, Listeners, descriptors};
use crate::monitoring::{grpc_health, metrics};
use crate::options::{client_limits, session_options};
use crate::ready_file::{Ready, ReadyFile};
use crate::server::RECONNECT_WITHIN;
use crate::signals::StopSignals;
use crate::{CHORES_WITHIN, advertised, label_requests, service_manager};

/// For how long DNS serves the view of a replaced cluster, unless the successor is joined sooner.
const DNS_HANDOVER: Duration = Duration::from_secs(5);

/// The parts of an edge node that outlast a change of cluster.
struct Process {
    config: Config,
    listeners: Listeners,
    options: Options,
    /// For connections to members, unless it has a join token.
    tls: Outgoing,
    browsers: Arc<BrowserPolicy>,
    connections: Arc<ConnectionLimit>,
}

/// The parts that serve one cluster.
struct Serving {
    node: EdgeNode,
    health: HealthReporter,
    draining: CancellationToken,
    accepting: Accepting,
    threads: ClientThreads,
    _tasks: Tasks,
}

/// Runs an edge node with these front ends until it is asked to stop.
///
/// # Errors
/// When it cannot start, or cannot go on.
pub fn run(mut config: Config, mut front_ends: Vec<Box<dyn FrontEnd>>) -> Result<(), Failure> {
    let arguments: EdgeArguments = config.front_ends.parse()?;
    config.tls.apply_to_process();
    arguments.check(&config)?;
    settings::restrict(&mut config)?;
    config.startup_files.extend(arguments.files());
    label_requests(&front_ends);
    front_ends.retain(|one| one.runs_on_edge());
    for front_end in &mut front_ends {
        front_end.bind(&mut config)?;
    }
    let mut enrollment = Enrollment::prepare(&mut config)?;
    config.settle_schemes();
    let bound = Listeners::bind(&config)?;
    let join = Vec::from_iter(config.join.iter().map(ToString::to_string));
    let seeds = enrollment.as_ref().map_or_else(
        || Seeds {
            urls: join.clone(),
            pin: None,
        },
        Enrollment::seeds,
    );
    let state_file = arguments
        .state_file
        .clone()
        .map(|path| StateFile { path, join });
    let stored = state_file.as_ref().map(StateFile::read).transpose()?;
    let own = advertised::urls_of(&config.listen_client, &bound.addresses.clients);
    let directory = Arc::new(Directory::new(seeds, own, stored));
    let outlook = watch::Sender::default();
    let mut options = options(
        &config,
        &arguments,
        &bound.addresses,
        &directory,
        outlook.subscribe(),
    )?;
    let tls = options.tls.borrow().clone();
    if let Some(enrollment) = &mut enrollment {
        options.tls = enrollment.tls.subscribe();
        let issued = enrollment.placeholder(&config, &bound.addresses);
        config.tls.client.issued = Some(issued.map_err(failed)?);
    }
    let ready_file = ReadyFile::prepare(config.ready_file.clone())?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    let runtime = runtime.map_err(no_resources)?;
    let ended = runtime.block_on(Box::pin(async {
        let mut signals = StopSignals::catch().map_err(no_resources)?;
        let listeners = bound.secure(&config)?;
        options.exposure = Exposure::of(&config, &listeners.tls).map_err(usage)?;
        tokio::spawn(Arc::clone(&listeners.tls).refresh());
        let next_start = NextStart {
            secure: config.secure.clone(),
            directory,
            state_file,
            tls: Arc::clone(&listeners.tls),
            outlook,
        };
        tokio::spawn(next_start.run());
        let origins = Origins::new(config.cors.iter().map(Origin::header));
        let urls = advertised::client_urls(&config, &listeners.addresses);
        let process = Process {
            browsers: Arc::new(BrowserPolicy::new(origins, &config.host_whitelist, &urls)),
            connections: ConnectionLimit::new(descriptors::connections(
                config.max_connections,
                config.client_threads,
            )),
            config,
            listeners,
            options,
            tls,
        };
        let serving = loop {
            let mut node = tokio::select! {
                node = Box::pin(process.join(&mut enrollment)) => node?,
                _ = signals.next() => return Ok(()),
            };
            node.user = node.user.take().or_else(|| arguments.certificate_user());
            let (directory, auth) = (&process.options.directory, node.auth.clone());
            if let Some(why) = auth.until_exposed().now_or_never() {
                return Err(usage(why));
            }
            let (superseded, status) = (directory.superseded(), node.edge.status.clone());
            let renewing = enrollment
                .as_mut()
                .map(|one| Box::pin(one.keep(&node, &process)));
            let mut serving = serve(&process, node, &mut front_ends, &ready_file)?;
            tokio::select! {
                failure = serving.node.failure() => return Err(failure),
                why = auth.until_exposed() => return Err(usage(why)),
                Some(never) = OptionFuture::from(renewing) => match never {},
                never = scout::run(directory, &process.tls, Some(status)) => match never {},
                () = superseded => drop(tokio::spawn(serving.retire())),
                (name, _) = signals.next() => {
                    tracing::info!("{name}, draining");
                    break serving;
                }
            }
        };
        service_manager::notify(service_manager::STOPPING);
        tokio::spawn(signals.exit_at_next());
        drop(process);
        crate::let_leave(&mut front_ends).await;
        front_ends.iter_mut().for_each(|one| one.stop());
        serving.drain("the server is stopping").await
    }));
    runtime.shutdown_timeout(CHORES_WITHIN);
    ended
}

/// Gives the port the upstream's challenge at once, and each later one until the future is dropped.
fn follow_challenges(
    mut status: watch::Receiver<v1::UpstreamStatus>,
    port: Arc<Acceptor>,
) -> impl Future<Output = ()> {
    let set = move |status: &v1::UpstreamStatus| {
        port.set_challenge(status.challenge.clone().unwrap_or_default())
    };
    set(&status.borrow_and_update());
    async move {
        while status.changed().await.is_ok() {
            set(&status.borrow_and_update());
        }
    }
}

fn options(
    config: &Config,
    arguments: &EdgeArguments,
    addresses: &Addresses,
    directory: &Arc<Directory>,
    outlook: watch::Receiver<v1::EdgeOutlook>,
) -> Result<Options, Failure> {
    let mut registry = session_options(config, &advertised::client_urls(config, addresses));
    let [is_read_only, takes_referrals] =
        [arguments.read_only, arguments.take_clients].map(Option::unwrap_or_default);
    if takes_referrals && (is_read_only || registry.node.addresses.is_empty()) {
        let why = match is_read_only {
            true => {
                "clients that are sent to an edge node write there too; remove --take-clients or --read-only"
            }
            false => {
                "--take-clients needs an address at which clients reach this edge node; set --advertise-client"
            }
        };
        return Err(usage(why));
    }
    (registry.is_edge, registry.takes_referrals) = (true, takes_referrals);
    registry.node.capacity = 0;
    registry.node.takes_sessions = true;
    registry.warm_up = None;
    Ok(Options {
        exposure: Exposure::default(),
        directory: Arc::clone(directory),
        outlook,
        tls: watch::channel(arguments.tls()?).1,
        probe_tls: quorate_tls::Connector::new(&config.tls.probe).map_err(usage)?,
        login: arguments.login()?,
        node: v1::EdgeNode {
            name: config.name.clone(),
            zone: config.zone.clone(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            addresses: registry.node.addresses.clone(),
            is_read_only,
            takes_referrals,
            ..v1::EdgeNode::default()
        },
        registry,
    })
}

fn serve(
    process: &Process,
    node: EdgeNode,
    front_ends: &mut [Box<dyn FrontEnd>],
    ready_file: &ReadyFile,
) -> Result<Serving, Failure> {
    let (config, listeners) = (&process.config, &process.listeners);
    let (connections, directory) = (&process.connections, &process.options.directory);
    let browsers = BrowserPolicy::clone(&process.browsers).guarding_loopback(config, &node.auth);
    let browsers = Arc::new(browsers);
    let (stopping, addresses) = (node.edge.stopping.clone(), &listeners.addresses);
    let health = HealthReporter::new();
    let common = metrics::Node {
        id: node.id,
        registry: node.registry.clone(),
        tls: Arc::clone(&listeners.tls),
        connections: Arc::clone(connections),
        front_ends: front_ends.iter().filter_map(|one| one.metrics()).collect(),
    };
    let monitored = Routes::new(grpc_health::service(&health, &stopping)).into_axum_router();
    let monitored = monitored.merge(monitoring::router(&node, &config.name, directory, common));
    let (service, server) =
        Service::of_edge(node.edge.clone(), node.registry.clone(), node.auth.clone());
    let mut tasks = Tasks::default();
    if let Some(port) = listeners.tls.client.clone() {
        tasks.spawn(follow_challenges(node.edge.status.clone(), port));
    }
    let draining = CancellationToken::new();
    tasks.spawn(monitoring::report_health(
        health.clone(),
        node.auth.clone(),
        Arc::clone(directory),
        draining.clone(),
    ));
    let upstream = |port| gate::upstream(&node, port, Arc::clone(&process.browsers));
    let mut host = Host {
        config,
        router: Router::before(
            Routes::default(),
            Budget::new(service.max_response_bytes()),
            Arc::clone(&browsers),
        ),
        service,
        server,
        connections: Arc::clone(connections),
        may_serve: std::future::ready(()).boxed().shared(),
        tasks: &mut tasks,
        routes: monitored.clone().into(),
        http: HttpApi::new(&browsers),
        port_routes: Vec::new(),
        upstream: (!process.options.node.is_read_only).then_some(&upstream),
        consul_names: Arc::default(),
        addresses: Vec::new(),
        edge_user: node.user.clone(),
        browsers,
    };
    for front_end in &mut *front_ends {
        front_end.start(&mut host)?;
    }
    let of_front_ends = front_ends.iter().map(|one| one.local_requests());
    let is_local: Vec<IsLocal> = of_front_ends
        .chain([monitoring::is_local as IsLocal])
        .collect();
    let local = host.router.with_others(host.http.merge(host.routes));
    let gated = host.port_routes.into_iter().map(|(name, routes)| {
        (
            name,
            gate::router(&node, Some(name), local.only(routes), is_local.clone()),
        )
    });
    let ports = Ports {
        front_ends: gated.collect(),
        client: gate::router(&node, None, local, is_local),
        metrics: monitored,
    };
    let own_sockets = host.addresses;
    let (accepting, threads) =
        ports.serve(listeners, client_limits(config), connections, &stopping)?;

    let ports = config.front_end_ports.iter().zip(&addresses.front_ends);
    let ports = ports.map(|(port, bound)| (port.name, &bound[..]));
    let ports = ports.chain(own_sockets.iter().map(|(name, bound)| (*name, &bound[..])));
    let ports: BTreeMap<_, _> = ports.filter(|(_, bound)| !bound.is_empty()).collect();
    let [cluster, id] = [node.status().cluster_id, node.id].map(|id| format!("{id:016x}"));
    tracing::info!(cluster, edge = id, clients = ?addresses.clients, ?ports, "ready to serve client requests");
    ready_file.write(&Ready {
        pid: std::process::id(),
        client: &addresses.clients,
        peer: &[],
        metrics: &addresses.metrics,
        front_ends: ports,
        identity: &BTreeMap::from([("cluster_id", cluster), ("edge_id", id)]),
    })?;
    service_manager::notify(service_manager::READY);
    Ok(Serving {
        node,
        health,
        draining,
        accepting,
        threads,
        _tasks: tasks,
    })
}

impl Serving {
    async fn drain(self, why: &str) -> Result<(), Failure> {
        let (node, threads) = (self.node, self.threads);
        self.draining.cancel();
        self.health
            .set_service_status("", ServingStatus::NotServing)
            .await;
        self.accepting.stop().await;
        node.registry.drain(RECONNECT_WITHIN, why);
        node.registry.stop();
        node.leave().await;
        node.edge.stopping.cancel();
        let joined = tokio::task::spawn_blocking(move || threads.join()).await;
        joined.map_err(failed)
    }

    /// Closes all connections, so that clients register and subscribe again.
    async fn retire(mut self) {
        const WHY: &str = "this edge node's cluster was replaced";
        let auth = self.node.auth.clone();
        self.node.detach().await;
        drop(tokio::join!(
            self.drain(WHY),
            tokio::time::sleep(DNS_HANDOVER)
        ));
        auth.distrust_copy(WHY);
    }
}
