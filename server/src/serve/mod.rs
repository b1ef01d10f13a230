//! A server from its start to its end.
//!
//! Order of the start: addresses (nothing is touched if one is taken), data directory, state and
//! log, client threads, the comparison with the other members' histories, the cluster to join, and last the ready
//! file. The end goes the other way round. In a cluster, ready means that it serves; whether there is a leader is
//! for the others to say too.

mod advertised;
mod automatic;
mod banner;
mod history_check;
mod ready_file;
mod rebuild;
mod secure;
mod signals;
mod state;

use std::convert::Infallible;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use quorate_raft::{ConsensusThread, Peers, Suffrage};
use quorate_registry::{NodeOptions, Planner, Registry, RegistryOptions, SystemClock};
use sd_notify::NotifyState;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;
use tonic_health::ServingStatus;
use tonic_health::server::HealthReporter;

use self::ready_file::{Ready, ReadyFile};
use self::signals::StopSignals;
use crate::address;
use crate::api::{self, BrowserPolicy, Origins};
use crate::auth::{Auth, Jwt};
use crate::bootstrap::{self, InitialCluster, joining, restart};
use crate::config::{self, Config, Duty, InitialClusterState, Role, Transport};
use crate::data_dir::{DataDir, Origin};
use crate::failure::{Exit, Failure, no_resources};
use crate::listener::client_threads::{ClientLimits, ClientThreads};
use crate::listener::connection_limit::ConnectionLimit;
use crate::listener::{self, Addresses, Listeners, descriptors};
use crate::member::{Member, MemberOptions};
use crate::monitoring;
use crate::peers::{self, Admission, Party, PeerLinks};
use crate::service::Service;
use crate::tasks::{
    auth_copy, cluster_version, compaction, corruption_check, credentials, lease_expiry,
    peer_address, persistent_instances, quota_alarm, registry_expiry, registry_replication,
    registry_rights, slot_placement, voter_warning,
};
use crate::version::ClusterVersion;

/// Over how long clients spread their return after a drain notice.
const RECONNECT_WITHIN: Duration = Duration::from_secs(2);
/// How long abandoned lock tickets may take to be given up at the end, and work on the disk that nobody waits for.
const CHORES_WITHIN: Duration = Duration::from_secs(2);
/// How long handing the leadership over may take at the end. It takes a few syncs of the disk.
const HANDED_OVER_WITHIN: Duration = Duration::from_secs(3);

/// Runs a server until it is asked to stop.
///
/// # Errors
/// When it cannot start, or cannot go on.
pub(crate) fn run(mut config: Config) -> Result<(), Failure> {
    secure::decide(&mut config)?;
    let initial = InitialCluster::of(&config)
        .map_err(|contradiction| Failure::new(Exit::Usage, contradiction))?;
    // Before anything is written.
    match config.auth.jwt.as_ref().map(Jwt::load) {
        Some(Err(why)) if config.is_lenient() => {
            tracing::warn!("ignoring --auth-token, so no JWT is accepted: {why}");
            config.auth.jwt = None;
        }
        Some(Err(why)) => return Err(Failure::new(Exit::Usage, why)),
        Some(Ok(_)) | None => {}
    }
    let listeners = Listeners::bind(&mut config)?;
    advertised::derive_peer_urls(&mut config, &listeners.addresses);
    // Everything that serves neither clients nor members runs here, on this thread.
    let background = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(no_resources)?;
    let prepare = |config| secure::prepare(config, &listeners.addresses, &background);
    let prepared = config.secure.enabled.then(|| prepare(&mut config));
    let (renewal, _undo) = prepared.transpose()?.unzip();
    let listeners = listeners.secure(&config)?;
    let found = || {
        if config.force_new_cluster {
            return Err("--force-new-cluster requires existing data, but the directory is new; check --data-dir, or \
                        remove the flag".to_owned());
        }
        let own = advertised::peer_urls(&config, &listeners.addresses);
        joining::refuse_local(&config.join, &own)?;
        background.block_on(bootstrap::identity(&config, initial.as_ref(), &own))
    };
    let (mut data_dir, signals) = if config.join_or_bootstrap.is_empty() || config.force_new_cluster
    {
        (DataDir::open(&config.data_dir, found)?, None)
    } else {
        let (data_dir, signals) = automatic::open(&mut config, &listeners, &background)?;
        (data_dir, Some(signals))
    };
    if !config.force_new_cluster {
        data_dir.require_not_rejected()?;
    }
    if data_dir.used_before() {
        background.block_on(check_cluster_flags(&config, initial.as_ref(), &data_dir))?;
    }
    let saved = listeners.tls.save_self_signed();
    saved.map_err(|error| {
        data_dir.rejected(format!("cannot save a self-signed certificate: {error}"))
    })?;
    let ready_file = ReadyFile::prepare(config.ready_file.clone())?;
    // Last, because it cannot be undone.
    if config.force_new_cluster {
        background.block_on(rebuild::decide(&mut data_dir))?;
        data_dir.clear_rejection()?;
    }
    let data_dir = Arc::new(data_dir);
    config.role = bootstrap::role(&config, data_dir.identity());
    let ended = background.block_on(async {
        let signals = signals.map_or_else(StopSignals::catch, Ok);
        let signals = signals.map_err(no_resources)?;
        let addresses = listeners.addresses.clone();
        let server = Server::start(&config, listeners, &data_dir, renewal).await?;
        let opening = server.open(&config, &addresses, &data_dir, &ready_file);
        let end = server.until_end(signals, &data_dir);
        let ended = tokio::select! {
            // First: a member that was removed can't join either, and this says why.
            biased;
            end = end => end,
            failed = opening => failed.map(|never| match never {}),
        };
        ended.inspect_err(|_| server.member.node().abort())?;
        server.drain(config.drain_timeout).await
    });
    // Dropped, it would wait for whoever still reads everything there is, to hash it.
    background.shutdown_timeout(CHORES_WITHIN);
    ended
}

/// A server that answers.
struct Server {
    member: Member,
    auth: Auth,
    /// Cancelled once clients may connect, which under `--secure` is when authentication is enabled.
    secured: CancellationToken,
    admission: Arc<Admission>,
    registry: Registry,
    health: HealthReporter,
    threads: ClientThreads,
    accepting: listener::Accepting,
    /// Watching over time: leases, history, and the registry's sessions.
    keepers: JoinSet<()>,
    stopping: CancellationToken,
}

impl Server {
    /// Recovers what is stored and starts every part.
    async fn start(
        config: &Config,
        listeners: Listeners,
        data_dir: &Arc<DataDir>,
        renewal: Option<credentials::Renewal>,
    ) -> Result<Self, Failure> {
        let stopping = CancellationToken::new();
        let options = member_options(config, &listeners, data_dir);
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
                .map_err(|error| Failure::new(Exit::Failed, error))??
        };
        let identity = data_dir.identity();
        admission.attach(
            node.history(),
            identity.created_ms,
            identity.restored_from,
            data_dir.peer_marks(),
        );
        let member = Member::new(node, store, peers, options, stopping.clone());
        cluster_version::adopt(&member, data_dir)?;
        let auth = Auth::new(
            member.store().auth().clone(),
            identity.cluster_id.0,
            &config.auth,
        )
        .map_err(|why| Failure::new(Exit::Usage, why))?;
        let is_alone = matches!(&member.node().status().members[..], [_]);
        let registry = Registry::new(
            registry_options(config, member.options(), data_dir, is_alone),
            Arc::new(SystemClock::new()),
        );
        let mut keepers = JoinSet::new();
        keepers.spawn(history_check::admit(member.clone(), Arc::clone(&admission)));
        keepers.spawn(auth_copy::await_copy(
            member.clone(),
            Arc::clone(&admission),
            auth.clone(),
            identity.origin() == Origin::Joined,
        ));
        keepers.spawn(history_check::save_marks(
            member.clone(),
            Arc::clone(&admission),
            Arc::clone(data_dir),
        ));
        keepers.spawn(registry_replication::replicate(
            member.clone(),
            registry.clone(),
        ));
        // Before any client is answered.
        slot_placement::hand_over(&member.catalog(), &registry);
        keepers.spawn(slot_placement::follow(member.clone(), registry.clone()));
        keepers.spawn(persistent_instances::keep(member.clone(), registry.clone()));
        let planner = Planner::new(config.slot_moves, config.data_node_patience);
        keepers.spawn(slot_placement::plan(
            member.clone(),
            registry.clone(),
            planner,
        ));
        keepers.spawn(cluster_version::raise(member.clone()));
        keepers.spawn(lease_expiry::keep(member.clone()));
        keepers.spawn(registry_expiry::sweep(registry.clone()));
        keepers.spawn(voter_warning::watch(member.clone()));
        let listening = listeners.addresses.peers.clone();
        keepers.spawn(peer_address::warn_if_changed(member.clone(), listening));
        keepers.spawn(Arc::clone(&listeners.tls).refresh());
        if config.peer_transport() == Transport::Tls {
            keepers.spawn(peer_address::record_tls(member.clone()));
        }
        let secured = CancellationToken::new();
        match renewal {
            Some(renewal) => {
                let keeping =
                    credentials::keep(member.clone(), auth.clone(), renewal, secured.clone());
                keepers.spawn(Box::pin(keeping));
            }
            None => secured.cancel(),
        }
        keepers.spawn(quota_alarm::keep(member.clone()));
        if let Some(interval) = config.corruption_check_interval {
            let comparing =
                corruption_check::compare_members(member.clone(), Arc::clone(&admission), interval);
            keepers.spawn(comparing);
        }
        if let Some(retention) = config.auto_compaction {
            keepers.spawn(compaction::compact(member.clone(), retention));
        }

        keepers.spawn(registry_rights::enforce(auth.clone(), registry.clone()));

        let health = HealthReporter::new();
        keepers.spawn(monitoring::grpc_health::report_registry(
            health.clone(),
            member.clone(),
            registry.clone(),
        ));
        let base = Routes::new(monitoring::grpc_health::service(&health, &stopping));
        let origins = Origins::new(config.cors.iter().map(config::Origin::header));
        let urls = &member.options().client_urls;
        let browsers = Arc::new(BrowserPolicy::new(origins, &config.host_whitelist, urls));
        let connections = descriptors::connections(config.max_connections, config.client_threads);
        let connections = ConnectionLimit::new(connections);
        let monitoring =
            monitoring::router(&member, &registry, &auth, links, Arc::clone(&connections));
        let monitored = base.clone().into_axum_router().merge(monitoring);
        let only_monitoring = monitored.clone().fallback(monitoring::not_found).into();
        let monitored = monitored.into();
        let service = Service::new(member.clone(), registry.clone(), auth.clone());
        let client_routes = api::router(&service, &browsers, monitored);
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
            registry.clone(),
            Arc::clone(&admission),
        );
        let trusted = corruption_check::until_trusted(member.clone(), Arc::clone(&admission));
        let trusted = auth_copy::briefly_after(trusted, auth.clone());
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
            admission,
            registry,
            health,
            threads,
            accepting,
            keepers,
            stopping,
        })
    }

    /// Comes to the cluster it is to join, and says that it answers, to programs and to people. Returns only if that
    /// fails.
    async fn open(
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
            joined.map_err(|why| Failure::new(Exit::Failed, why))?;
        }
        auth_copy::before_ready(&self.auth).await;
        self.secured.cancelled().await;
        check_advertised(&self.member);
        for warning in self
            .member
            .options()
            .tls
            .exposure_warnings(self.auth.is_enabled())
        {
            tracing::warn!("{warning}");
        }
        ready_file.write(&Ready {
            pid: std::process::id(),
            client: &addresses.clients,
            peer: &addresses.peers,
            metrics: &addresses.metrics,
            identity,
        })?;
        tracing::info!(
            cluster = %identity.cluster_id,
            member = %identity.member_id,
            clients = ?addresses.clients,
            peers = ?addresses.peers,
            data = %data_dir.path().display(),
            "ready to serve client requests"
        );
        tell_manager(NotifyState::Ready);
        banner::print(config, &addresses.clients, &addresses.peers);
        std::future::pending().await
    }

    /// Returns when it is to drain and end: at a signal, or when it is a member no longer.
    async fn until_end(&self, mut signals: StopSignals, data_dir: &DataDir) -> Result<(), Failure> {
        tokio::select! {
            (name, _) = signals.next() => {
                tracing::info!("{name}, draining");
                tell_manager(NotifyState::Stopping);
                tokio::spawn(signals.exit_at_next());
                Ok(())
            }
            () = self.member.node().removed() => {
                let id = data_dir.identity().member_id;
                tracing::warn!(member = %id, "this member was removed from the cluster and stops permanently");
                if let Err(error) = data_dir.mark_removed() {
                    tracing::warn!(%error, "cannot record the removal in the data directory; the next start will learn it from the other members");
                }
                Ok(())
            }
            why = self.admission.until_rejected() => {
                // Before the disk is waited for.
                self.member.node().abort();
                Err(data_dir.mark_rejected(&why))
            }
            fault = self.member.node().fatal() => {
                // What is on the disk is no longer known. The next start recovers from it.
                Err(state::failure(data_dir.path(), fault.code(), &fault))
            }
            failure = cluster_version::follow(&self.member, data_dir) => Err(failure),
            doubted = corruption_check::is_doubted(&self.member) => Err(doubted),
        }
    }

    /// Ends in order: the leadership first, then newcomers, then who waits, then who is being answered, then the log.
    async fn drain(mut self, drain_timeout: Duration) -> Result<(), Failure> {
        self.member.draining().cancel();
        set_health(&self.health, ServingStatus::NotServing).await;
        let handed_over = self.member.node().hand_over();
        if tokio::time::timeout(HANDED_OVER_WITHIN, handed_over)
            .await
            .is_err()
        {
            tracing::warn!(
                "leadership transfer timed out; the other members will hold an election"
            );
        }
        self.accepting.stop().await;
        self.registry
            .drain(RECONNECT_WITHIN, "the server is stopping");
        self.registry.stop();
        self.stopping.cancel();
        let threads = self.threads;
        tokio::task::spawn_blocking(move || threads.join())
            .await
            .map_err(|error| Failure::new(Exit::Failed, error))?;
        self.member
            .finish_chores(CHORES_WITHIN.min(drain_timeout))
            .await;
        self.keepers.shutdown().await;
        self.member.node().shutdown().await;
        Ok(())
    }
}

/// Rejects a used data directory if the flags name another cluster than its own.
async fn check_cluster_flags(
    config: &Config,
    initial: Option<&InitialCluster>,
    data_dir: &DataDir,
) -> Result<(), Failure> {
    let identity = data_dir.identity();
    // The id is derived from the member's own address and the token, so it survives changes to the rest of the list.
    if let Some(initial) = initial
        && initial.member_id != identity.member_id.0
        && config.initial_cluster_state != InitialClusterState::Existing
    {
        let known = state::recorded_members(data_dir)?;
        restart::check_initial_cluster(initial, identity, &known)
            .map_err(|why| data_dir.rejected(why))?;
    }
    if !config.force_new_cluster {
        let checked = restart::check_join(&config.join, identity).await;
        checked.map_err(|why| data_dir.rejected(why))?;
    }
    Ok(())
}

fn member_options(config: &Config, listeners: &Listeners, data_dir: &DataDir) -> MemberOptions {
    let addresses = &listeners.addresses;
    MemberOptions {
        cluster_id: data_dir.identity().cluster_id.0,
        member_id: data_dir.identity().member_id.0,
        name: config.name.clone(),
        client_urls: advertised::client_urls(config, addresses),
        peer_urls: advertised::peer_urls(config, addresses),
        tls: Arc::clone(&listeners.tls),
        data_dir: data_dir.path().to_owned(),
        quota_bytes: config.quota_bytes as u64,
        suffrage: match config.role {
            Role::Voter => Suffrage::OnceInSync,
            Role::Learner => Suffrage::OnPromotion,
            Role::Proxy | Role::ReadOnlyProxy => Suffrage::Never,
        },
        auto_promote: config.auto_promote,
        auto_compaction: config.auto_compaction.is_some(),
        lease_reads: config.lease_reads,
        timing: config.timing.clone(),
        watch_progress_interval: config.watch_progress_interval,
        read_only: config.role == Role::ReadOnlyProxy,
        limits: config.limits.for_member(config.max_connections),
        max_request_bytes: config.max_request_bytes,
        max_answer_bytes: config.max_answer_bytes,
        cluster_version: ClusterVersion::new(data_dir.identity().cluster_version()),
        max_cluster_version: config.max_cluster_version,
        began_new_cluster: data_dir.identity().began_new_cluster(),
    }
}

/// Warns about this member's published addresses, if others cannot connect to them.
fn check_advertised(member: &Member) {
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
        tracing::warn!("{warning}");
    }
}

fn registry_options(
    config: &Config,
    member: &MemberOptions,
    data_dir: &DataDir,
    is_alone: bool,
) -> RegistryOptions {
    let identity = data_dir.identity();
    let epoch = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .map_or(0, |since| since.as_micros() as u64);
    let mut options = RegistryOptions::new(epoch, identity.cluster_id.0, identity.member_id.0);
    let warm_up = config.registry_warm_up;
    options.first_run = !data_dir.used_before();
    // Alone on a fresh directory, there is nobody to come back.
    let is_needed = !(is_alone && options.first_run);
    options.warm_up = (is_needed && !warm_up.is_zero()).then_some(warm_up);
    // Clients that are sent here write keys here, too.
    let urls = member.client_urls.iter().filter(|_| !member.read_only);
    let addresses = urls.map(|url| address::bare(url));
    let is_reachable = |url: &&str| address::defect(url, false).is_none();
    options.node = NodeOptions {
        zone: config.zone.clone(),
        capacity: if config.has_duty(Duty::Data) {
            config.capacity
        } else {
            0
        },
        takes_sessions: config.has_duty(Duty::Session),
        addresses: addresses.filter(is_reachable).map(str::to_owned).collect(),
    };
    options.limits = config.limits.for_registry();
    options.push_interval = config.push_interval;
    options.eviction_budget = config.eviction_budget;
    options
}

fn client_limits(config: &Config) -> ClientLimits {
    ClientLimits {
        threads: config.client_threads,
        streams_per_connection: config.max_streams_per_connection,
        drain_timeout: config.drain_timeout,
    }
}

/// Tells the service manager, such as systemd, if one wants to know.
fn tell_manager(state: NotifyState<'_>) {
    if let Err(error) = sd_notify::notify(&[state]) {
        tracing::warn!(%error, "cannot notify the service manager");
    }
}

async fn set_health(health: &HealthReporter, status: ServingStatus) {
    health.set_service_status("", status).await;
}
