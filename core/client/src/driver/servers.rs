//! The servers as channels: lazily connected, one current HTTP/2 connection each.
//!
//! After a failure a server gets a new connection, because its address may be a load balancer or a name with several
//! addresses. Calls and streams on the old connection continue, and it closes with the last of them.

mod weak;

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use antidote::{Mutex, RwLock};
use futures::future::select_ok;
use quorate_proto::etcdserverpb::StatusRequest;
use quorate_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use quorate_proto::v1;
use quorate_types::Error;
use tokio::sync::{Notify, Semaphore};
use tokio_util::sync::CancellationToken;
use tonic::transport::Endpoint;
use tonic::{Code, Status};

pub(super) use self::weak::WeakServers;
use super::channel::{Channel, StreamLogin};
use super::cluster::Cluster;
use super::connection::Connection;
use super::connector::Route;
use super::dialer::{self, Dialer};
use super::installation::Installation;
use super::now;
use super::reachability::Reachability;
use super::silence::{Monitor, SEARCHES_PER_ADDRESS};
use super::socket::{Socket, Target};
use super::transport::Transport;
use crate::builder::Options;
pub(crate) use crate::engine::servers::ServerId;
use crate::engine::servers::ServerSet;
use crate::error::{Failure, Rejection};
use crate::metrics::{Counters, count};

/// A ping when a connection with open calls was silent this long. etcd closes connections that are
/// pinged more often than every 5 s, or without an open call.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(6);
/// A ping unanswered this long ends the connection.
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(3);

/// A younger connection is not replaced, so that a server that fails every request at once is not flooded with new ones.
const MIN_CONNECTION_AGE: Duration = Duration::from_millis(50);

/// Most servers that are learnt.
const MOST_LEARNT: usize = 64;

/// All servers of the cluster; cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct Servers {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    set: Mutex<ServerSet>,
    /// Those that the program gave, then those that were learnt. Locked before `set`.
    servers: RwLock<Vec<Server>>,
    given: usize,
    options: Arc<Dialling>,
    /// Wakes those who wait out a pause when somebody got an answer.
    recovered: Notify,
    reachability: Arc<Reachability>,
    counters: Arc<Counters>,
}

#[derive(Debug)]
struct Server {
    target: Arc<Target>,
    dialling: Arc<Dialling>,
    current: Mutex<Option<Current>>,
}

/// The connection that new calls and streams to a server use.
#[derive(Debug)]
struct Current {
    connection: Arc<Connection>,
    opened_for: ServerId,
    opened_at: Instant,
}

/// What all connections share.
#[derive(Debug)]
struct Dialling {
    dialer: Dialer,
    installation: Arc<Installation>,
    servers: WeakServers,
    client_name: String,
    connect_timeout: Duration,
    cluster: Arc<Cluster>,
    route: Arc<Mutex<Option<Route>>>,
}

impl Servers {
    /// Reads the addresses; does not connect.
    ///
    /// # Errors
    /// [`ErrorCode::InvalidArgument`](crate::ErrorCode) naming the address.
    pub(crate) fn new(
        endpoints: &[String],
        options: &Options,
        dialer: Dialer,
        rng: fastrand::Rng,
        counters: Arc<Counters>,
    ) -> Result<Self, Error> {
        let reachability = Arc::<Reachability>::default();
        let installation = Installation::new(
            endpoints.len(),
            options,
            dialer.clone(),
            reachability.clone(),
        );
        let dialling = Arc::new(Dialling {
            installation: Arc::new(installation),
            dialer,
            servers: WeakServers::default(),
            client_name: options.client_name.clone(),
            connect_timeout: options.connect_timeout,
            cluster: Arc::default(),
            route: Arc::default(),
        });
        let servers = endpoints
            .iter()
            .map(|address| Server::new(address, &dialling))
            .collect::<Result<Vec<_>, _>>()?;
        let targets = servers.iter().map(|server| server.target.clone());
        dialling.installation.set_targets(targets.collect());
        let shared = Arc::new(Shared {
            set: Mutex::new(ServerSet::new(servers.len(), rng)),
            given: servers.len(),
            servers: RwLock::new(servers),
            options: dialling,
            recovered: Notify::new(),
            reachability,
            counters,
        });
        let WeakServers(weak) = &shared.options.servers;
        weak.get_or_init(|| Arc::downgrade(&shared));
        Ok(Self { shared })
    }

    /// The server to use now, for a first attempt on somebody's behalf: never waits. Must be called
    /// within a tokio runtime.
    pub(crate) fn connection_now(&self) -> (ServerId, Arc<Connection>) {
        let server = self.shared.set.lock().choose(now()).server;
        (server, self.open(server))
    }

    /// Lets go of all connections. Each closes with the last call or stream on it.
    pub(crate) fn disconnect(&self) {
        for server in self.shared.servers.read().iter() {
            server.current.lock().take();
        }
    }

    pub(crate) fn dialer(&self) -> &Dialer {
        &self.shared.options.dialer
    }

    pub(super) fn cluster(&self) -> &Arc<Cluster> {
        &self.shared.options.cluster
    }

    /// Cancelled when the cluster that the client uses now turns out to be restored or replaced.
    pub(crate) fn cluster_replaced(&self) -> CancellationToken {
        self.cluster().replaced()
    }

    /// 0 before the first response.
    pub(crate) fn cluster_id(&self) -> u64 {
        self.cluster().known().id
    }

    /// Whether the latest use of every server has failed.
    pub(crate) fn have_all_failed(&self) -> bool {
        self.shared.set.lock().have_all_failed()
    }

    /// A clause for a timeout's message that names the addresses tried, if all have failed or none has ever responded.
    pub(crate) fn silence(&self) -> Option<String> {
        let verb = if self.have_all_failed() {
            "is reachable"
        } else if self.reachability().was_reached() {
            return None;
        } else {
            "has responded"
        };
        let servers = self.shared.servers.read();
        let tried = servers
            .iter()
            .filter(|server| server.current.lock().is_some());
        let addresses = Vec::from_iter(tried.map(|server| server.target.address.as_str()));
        (!addresses.is_empty()).then(|| format!("no server {verb} at {}", addresses.join(", ")))
    }

    pub(crate) fn reachability(&self) -> &Reachability {
        &self.shared.reachability
    }

    /// The connection that was opened last, if any was.
    pub(crate) fn route(&self) -> Option<Route> {
        *self.shared.options.route.lock()
    }

    /// If every server has asked to be left alone: until when.
    pub(crate) fn asked_until(&self) -> Option<Instant> {
        self.shared.set.lock().asked_until(now())
    }

    /// The server to use next, for loops that try again and again: first waits out the backoff, or
    /// until somebody else got an answer. `longest` bounds that wait, but not a pause that servers
    /// asked for.
    pub(crate) async fn connection_after_backoff(
        &self,
        longest: Duration,
    ) -> (ServerId, Arc<Connection>) {
        let began = now();
        loop {
            // Created before the look, so that no wake-up falls between the look and the wait.
            let recovered = self.shared.recovered.notified();
            let (choice, asked) = {
                let mut set = self.shared.set.lock();
                (set.choose(now()), set.asked_until(now()))
            };
            let until = choice.not_before.min(began + longest);
            let until = asked.map_or(until, |asked| until.max(asked));
            if until <= now() {
                return (choice.server, self.open(choice.server));
            }
            tokio::select! {
                () = tokio::time::sleep_until(until.into()) => {}
                () = recovered => {}
            }
        }
    }

    /// Reads the status of a call to this server. A rejection is not final while another server, or a new connection with
    /// a renewed certificate, may accept the client.
    pub(crate) fn failure(&self, server: ServerId, channel: &Channel, status: &Status) -> Failure {
        let failure = Failure::from_status(status);
        let may_pass = match failure.rejection {
            Some(kind) if kind.is_local() => !self.shared.set.lock().rejected(server, now()),
            Some(_) => channel.has_old_certificate(),
            None => false,
        };
        if may_pass {
            failure.retryable()
        } else {
            failure
        }
    }

    /// The same for the status that ended a stream. A rejected token is not final if a new login can replace it.
    pub(crate) fn stream_failure(
        &self,
        server: ServerId,
        login: &StreamLogin,
        status: &Status,
    ) -> Failure {
        let failure = self.failure(server, login.channel(), status);
        if !failure.rejection.is_some_and(Rejection::is_local)
            && login.is_rejected_by(status)
            && login.rejected()
        {
            return failure.retryable();
        }
        failure
    }

    /// A call or stream on this server failed; `retry_after` is what the server asked for.
    pub(crate) fn failed(&self, server: ServerId, retry_after: Option<Duration>) {
        let news = self.shared.set.lock().failed(server, retry_after, now());
        if news {
            self.shared.reachability.failed();
            count(&self.shared.counters.server_failures);
            tracing::debug!(server = self.address(server), "server failed");
        }
    }

    /// Prefers another server from now on, though this one works: to spread the load.
    pub(crate) fn leave(&self, server: ServerId) {
        self.shared.set.lock().leave(server);
    }

    /// The index of another server that responds: the one with these addresses; without any, the first that does. One that
    /// works is not left for one that may not. The last resort is a new connection to the same address, if that leads to
    /// another member than `member_id`.
    pub(crate) async fn reach_other(
        &self,
        than: ServerId,
        member_id: u64,
        addresses: &[String],
    ) -> Option<usize> {
        let others = self.shared.set.lock().indexes().to_vec();
        for index in others.into_iter().filter(|index| *index != than.index) {
            let server = self.id(index);
            if (addresses.is_empty() || addresses.contains(&self.address(server)))
                && self.member_at(&self.open(server)).await.is_some()
            {
                return Some(index);
            }
        }
        if !addresses.is_empty() {
            return None;
        }
        let server = self.id(than.index);
        let new = self.shared.servers.read()[server.index].connect(server, None);
        if self.member_at(&new.connection).await? == member_id {
            return None;
        }
        *self.shared.servers.read()[server.index].current.lock() = Some(new);
        Some(server.index)
    }

    /// The id of the member that responds on this connection.
    async fn member_at(&self, connection: &Connection) -> Option<u64> {
        let mut server = MaintenanceClient::new(connection.channel());
        let timeout = self.shared.options.connect_timeout;
        let status = tokio::time::timeout(timeout, server.status(StatusRequest {})).await;
        let header = status.ok()?.ok()?.into_inner().header;
        Some(header.unwrap_or_default().member_id)
    }

    /// Checks that the server in use or one that the program gave accepts the client; otherwise says why one does not.
    pub(super) async fn probe(&self) -> Result<(), String> {
        if self.asked_until().is_some() {
            return Err("the servers requested a backoff".to_owned());
        }
        let (current, connection) = self.connection_now();
        let mut candidates = self.given();
        if current.index >= self.shared.given {
            candidates.push((current, connection.channel()));
        }
        let limit = self.shared.options.connect_timeout;
        let probe = |(server, channel): (ServerId, Channel)| async move {
            let mut maintenance = MaintenanceClient::new(channel);
            let failure =
                match tokio::time::timeout(limit, maintenance.status(StatusRequest {})).await {
                    // Some etcd releases show their status only to root.
                    Ok(Err(status)) if status.code() != Code::PermissionDenied => {
                        Failure::from_status(&status)
                    }
                    Ok(_) => return Ok(()),
                    Err(_) => Failure::no_answer(limit),
                };
            Err(format!("{}: {}", self.address(server), failure.cause))
        };
        let probes = Vec::from_iter(candidates.into_iter().map(probe).map(Box::pin));
        select_ok(probes).await.map(drop)
    }

    /// Goes on with one that was [reached](Self::reach_other).
    pub(crate) fn prefer(&self, index: usize) {
        self.shared.set.lock().prefer(index);
    }

    /// Uses the session nodes that a server names, beside those the program gave and instead of those learnt before.
    pub(crate) fn learn(&self, from: ServerId, said: &v1::SessionNodes) {
        let mut servers = self.shared.servers.write();
        // Behind a proxy or a translation of addresses, what servers believe theirs to be leads nowhere, or elsewhere.
        let way = said
            .here
            .iter()
            .position(|address| *address == servers[from.index].target.address);
        let Some(way) = way.filter(|_| !said.nodes.is_empty()) else {
            return;
        };
        let sessions = said.nodes.iter().map(|node| node.sessions);
        let most = sessions.max().unwrap_or(0);
        let staying = (0..self.shared.given).chain([from.index]);
        let mut loads: BTreeMap<_, _> = staying.map(|index| (index, most)).collect();
        let nodes = said.nodes.iter().take(MOST_LEARNT);
        for node in nodes.clone() {
            loads.extend(find(&servers, &node.addresses).map(|index| (index, node.sessions)));
        }
        for node in nodes {
            if find(&servers, &node.addresses).is_none()
                && let Some(address) = node.addresses.get(way).or(node.addresses.first())
                && let Ok(server) = Server::new(address, &self.shared.options)
            {
                let free = (0..servers.len()).find(|index| !loads.contains_key(index));
                loads.insert(free.unwrap_or(servers.len()), node.sessions);
                match free {
                    Some(index) => servers[index] = server,
                    None => servers.push(server),
                }
            }
        }
        let targets = loads.keys().map(|index| servers[*index].target.clone());
        let installation = &self.shared.options.installation;
        installation.set_targets(targets.collect());
        self.shared.set.lock().arrange(&loads);
    }

    /// This server answered.
    pub(crate) fn succeeded(&self, server: ServerId) {
        self.shared.reachability.succeeded();
        let ended_a_pause = self.shared.set.lock().succeeded(server);
        if ended_a_pause {
            tracing::debug!(server = self.address(server), "servers are reachable again");
            self.shared.recovered.notify_waiters();
        }
    }

    /// Its `host:port`.
    pub(crate) fn address(&self, server: ServerId) -> String {
        self.shared.servers.read()[server.index]
            .target
            .address
            .clone()
    }

    /// How many there are; at least one.
    pub(crate) fn len(&self) -> usize {
        self.shared.set.lock().indexes().len()
    }

    /// Every server that the program gave, with its channel.
    pub(crate) fn given(&self) -> Vec<(ServerId, Channel)> {
        let given = (0..self.shared.given).map(|index| self.id(index));
        given
            .map(|server| (server, self.open(server).channel()))
            .collect()
    }

    /// A new channel to a server of any installation, with a login of its own.
    pub(crate) fn unchecked(&self, server: ServerId) -> Channel {
        let target = Target::clone(&self.shared.servers.read()[server.index].target);
        let channel = target
            .endpoint
            .connect_with_connector_lazy(target.connector);
        let dialer = self.dialer().with_own_login();
        Channel::new(Transport::Unchecked(channel), &target.address, dialer)
    }

    fn id(&self, index: usize) -> ServerId {
        self.shared.set.lock().id(index)
    }

    fn open(&self, server: ServerId) -> Arc<Connection> {
        self.shared.servers.read()[server.index].open(server)
    }
}

fn find(servers: &[Server], addresses: &[String]) -> Option<usize> {
    servers
        .iter()
        .position(|server| addresses.contains(&server.target.address))
}

impl Server {
    fn new(address: &str, options: &Arc<Dialling>) -> Result<Self, Error> {
        let invalid = |why: &str| {
            Error::invalid(format!(
                "server address {address:?} {why}; expected host:port"
            ))
        };
        let (is_https, authority) = dialer::split(address);
        let uses_tls = options.dialer.uses_tls();
        if is_https && !uses_tls {
            return Err(invalid("requires TLS"));
        }
        let uri: http::Uri = format!("http://{authority}")
            .parse()
            .map_err(|_| invalid("cannot be parsed"))?;
        if uri.port_u16().is_none() {
            return Err(invalid("has no valid port"));
        }
        if uri.path_and_query().is_some_and(|path| path != "/") {
            return Err(invalid("has a path"));
        }
        let endpoint = dialer::configured(Endpoint::from(uri), uses_tls)
            .user_agent(options.client_name.as_str())
            .map_err(|_| invalid("cannot be used with this client_name"))?
            .http2_keep_alive_interval(KEEPALIVE_INTERVAL)
            .keep_alive_timeout(KEEPALIVE_TIMEOUT)
            .keep_alive_while_idle(false);
        let target = Target {
            address: authority.to_owned(),
            endpoint,
            // Not the endpoint's connect timeout: tonic does not report that one as a failure to connect.
            connector: options
                .dialer
                .connector(options.connect_timeout, options.route.clone()),
            searches: Arc::new(Semaphore::new(SEARCHES_PER_ADDRESS)),
        };
        Ok(Self {
            target: Arc::new(target),
            dialling: options.clone(),
            current: Mutex::default(),
        })
    }

    /// The current connection; a new one if the server has failed since that was opened.
    fn open(&self, server: ServerId) -> Arc<Connection> {
        let mut current = self.current.lock();
        current.take_if(|current| {
            current.opened_for.use_count < server.use_count
                && current.opened_at + MIN_CONNECTION_AGE <= now()
        });
        let current = current.get_or_insert_with(|| self.connect(server, None));
        current.connection.clone()
    }

    fn connect(&self, server: ServerId, socket: Option<Socket>) -> Current {
        let dialling = &self.dialling;
        let monitor = Monitor {
            target: self.target.clone(),
            installation: dialling.installation.clone(),
            servers: dialling.servers.clone(),
            awaiting: Weak::new(),
        };
        let transport = Transport::checked(monitor, socket);
        let channel = Channel::new(transport, &self.target.address, dialling.dialer.clone());
        Current {
            connection: Arc::new(Connection::new(channel, dialling.cluster.clone())),
            opened_for: server,
            opened_at: now(),
        }
    }
}
