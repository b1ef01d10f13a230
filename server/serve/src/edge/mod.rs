//! An edge node from its start to its end. It has the listeners and the front ends of a member, and no disk.

mod enrollment;
mod monitoring;
mod settings;

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::FutureExt as _;
use quorate_proto::v1;
use quorate_server_api::connection_limit::ConnectionLimit;
use quorate_server_api::http::HttpApi;
use quorate_server_api::{BrowserPolicy, Budget, FrontEnd, Host, IsLocal, Origins, Router, Tasks};
use quorate_server_base::failure::{Exit, Failure, no_resources};
use quorate_server_config::{Config, Origin};
use quorate_server_edge::gate;
use quorate_server_edge::node::{EdgeNode, Options};
use quorate_server_node::tls::Acceptor;
use quorate_server_service::Service;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;
use tonic_health::ServingStatus;
use tonic_health::server::HealthReporter;

use self::enrollment::Enrollment;
use self::settings::EdgeArguments;
pub use self::settings::{SHARED_FLAGS, flags};
use crate::listener::client_threads::ClientThreads;
use crate::listener::{Addresses, Listeners, descriptors};
use crate::monitoring::{grpc_health, metrics};
use crate::options::{client_limits, session_options};
use crate::ready_file::{Ready, ReadyFile};
use crate::server::RECONNECT_WITHIN;
use crate::signals::StopSignals;
use crate::{CHORES_WITHIN, advertised, label_requests, service_manager};

/// Runs an edge node with these front ends until it is asked to stop.
///
/// # Errors
/// When it cannot start, or cannot go on.
pub fn run(mut config: Config, mut front_ends: Vec<Box<dyn FrontEnd>>) -> Result<(), Failure> {
    let arguments: EdgeArguments = config.front_ends.parse()?;
    config.tls.apply_to_process();
    arguments.check(&config)?;
    settings::restrict(&mut config)?;
    label_requests(&front_ends);
    front_ends.retain(|one| one.runs_on_edge());
    for front_end in &mut front_ends {
        front_end.bind(&mut config)?;
    }
    let mut enrollment = Enrollment::prepare(&mut config)?;
    config.settle_schemes();
    let bound = Listeners::bind(&mut config)?;
    let mut options = options(&config, &arguments, &bound.addresses)?;
    let ready_file = ReadyFile::prepare(config.ready_file.clone())?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    let runtime = runtime.map_err(no_resources)?;
    let ended = runtime.block_on(Box::pin(async {
        let mut signals = StopSignals::catch().map_err(no_resources)?;
        if let Some(enrollment) = &mut enrollment {
            (options.seeds, options.tls) = (enrollment.seeds(), enrollment.tls.subscribe());
            let issued = tokio::select! {
                issued = enrollment.first(&config, &bound.addresses) => issued?,
                _ = signals.next() => return Ok(()),
            };
            config.tls.client.issued = Some(issued);
        }
        let listeners = bound.secure(&config)?;
        let mut node = tokio::select! {
            node = EdgeNode::join(options, CancellationToken::new()) => node?,
            _ = signals.next() => return Ok(()),
        };
        node.user = node.user.take().or_else(|| arguments.certificate_user());
        if let Some(port) = listeners.tls.client.clone() {
            tokio::spawn(follow_challenges(node.edge.status.clone(), port));
        }
        if let Some(enrollment) = enrollment {
            tokio::spawn(enrollment.keep(&node, listeners.tls.client.clone()));
        }
        serve(&config, node, listeners, front_ends, &ready_file, signals).await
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
        return Err(Failure::new(Exit::Usage, why));
    }
    (registry.is_edge, registry.takes_referrals) = (true, takes_referrals);
    (
        registry.node.capacity,
        registry.node.takes_sessions,
        registry.warm_up,
    ) = (0, true, None);
    Ok(Options {
        seeds: config.join.iter().map(ToString::to_string).collect(),
        tls: watch::channel(arguments.tls()?).1,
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

async fn serve(
    config: &Config,
    mut node: EdgeNode,
    mut listeners: Listeners,
    mut front_ends: Vec<Box<dyn FrontEnd>>,
    ready_file: &ReadyFile,
    mut signals: StopSignals,
) -> Result<(), Failure> {
    let (stopping, addresses) = (node.edge.stopping.clone(), listeners.addresses.clone());
    let health = HealthReporter::new();
    let origins = Origins::new(config.cors.iter().map(Origin::header));
    let urls = advertised::client_urls(config, &addresses);
    let browsers = Arc::new(BrowserPolicy::new(origins, &config.host_whitelist, &urls));
    let connections = ConnectionLimit::new(descriptors::connections(
        config.max_connections,
        config.client_threads,
    ));
    let common = metrics::Node {
        id: node.id,
        registry: node.registry.clone(),
        tls: Arc::clone(&listeners.tls),
        connections: Arc::clone(&connections),
        front_ends: front_ends.iter().filter_map(|one| one.metrics()).collect(),
    };
    let monitored = Routes::new(grpc_health::service(&health, &stopping)).into_axum_router();
    let monitored = monitored.merge(monitoring::router(&node, &config.name, common));
    let (service, server) =
        Service::of_edge(node.edge.clone(), node.registry.clone(), node.auth.clone());
    let mut tasks = Tasks::default();
    tasks.spawn(Arc::clone(&listeners.tls).refresh());
    let draining = CancellationToken::new();
    tasks.spawn(monitoring::report_health(
        health.clone(),
        node.auth.clone(),
        draining.clone(),
    ));
    let mut host = Host {
        config,
        router: Router::before(
            Routes::default(),
            Budget::new(service.max_response_bytes()),
            Arc::clone(&browsers),
        ),
        service,
        server,
        connections: Arc::clone(&connections),
        may_serve: std::future::ready(()).boxed().shared(),
        tasks: &mut tasks,
        routes: monitored.clone().into(),
        http: HttpApi::new(&browsers),
        port_routes: Vec::new(),
        addresses: Vec::new(),
        edge_user: node.user.clone(),
        browsers,
    };
    for front_end in &mut front_ends {
        front_end.start(&mut host)?;
    }
    let of_front_ends = front_ends.iter().map(|one| one.local_requests());
    let is_local: Vec<IsLocal> = of_front_ends
        .chain([monitoring::is_local as IsLocal])
        .collect();
    let local = host.router.with_others(host.http.merge(host.routes));
    for (name, routes) in host.port_routes {
        let routes = gate::router(&node, Some(name), local.only(routes), is_local.clone());
        listeners.front_end_routes.push((name, routes));
    }
    let own_sockets = host.addresses;
    let metrics = local.only(monitored.fallback(crate::monitoring::not_found).into());
    let routes = gate::router(&node, None, local, is_local);
    let threads = ClientThreads::start(client_limits(config), connections, &routes, &stopping)
        .map_err(no_resources)?;
    let secured = CancellationToken::new();
    secured.cancel();
    let may_serve = std::future::ready(());
    let accepting = listeners.accept(
        may_serve,
        secured,
        &threads.dealer(),
        metrics,
        Routes::default(),
        &Handle::current(),
    )?;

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

    tokio::select! {
        failure = node.failure() => return Err(failure),
        (name, _) = signals.next() => tracing::info!("{name}, draining"),
    }
    service_manager::notify(service_manager::STOPPING);
    tokio::spawn(signals.exit_at_next());
    draining.cancel();
    health
        .set_service_status("", ServingStatus::NotServing)
        .await;
    front_ends.iter_mut().for_each(|one| one.stop());
    accepting.stop().await;
    node.registry
        .drain(RECONNECT_WITHIN, "the server is stopping");
    node.registry.stop();
    node.leave().await;
    stopping.cancel();
    let joined = tokio::task::spawn_blocking(move || threads.join()).await;
    joined.map_err(|error| Failure::new(Exit::Failed, error))
}
