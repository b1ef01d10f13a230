//! An edge node's side of the stream to its upstream member.
//!
//! - `connection`: one stream; `dialer`: which member it goes to; `link`: the current one, for all parts;
//! - `follow`: reads it, and reconnects; `silence`: a member that hangs; `replica`: the state that arrives on it;
//! - `directory`: its cluster's identity and addresses; `scout`: which cluster replaces that;
//! - `governance`: its clients' reports, and the decisions for them.

pub(crate) mod certificates;
pub(crate) mod connection;
mod dialer;
mod directory;
mod follow;
mod governance;
pub(crate) mod link;
mod replica;
pub mod scout;
mod silence;

use std::collections::{BTreeMap, HashMap};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_proto::v1::{self, UpstreamStatus};
use quorate_registry::{Registry, RegistryOptions, SystemClock};
use quorate_server_base::authority::random;
use quorate_server_base::dial::Outgoing;
use quorate_server_base::failure::{Exit, Failure};
use quorate_server_node::agent::Agent;
use quorate_server_node::auth::Auth;
use quorate_server_node::edge::Edge;
use quorate_server_node::member::traffic::Traffic;
use quorate_server_node::quotas::{self, Quotas};
use quorate_server_node::tasks::{
    persistent_instances, policy_delivery, registry_expiry, registry_rights,
};
use quorate_store::{AuthFeed, Catalog};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

pub use self::connection::Login;
use self::dialer::{Dialer, Known};
pub use self::directory::{Directory, Learned, Seeds};
use self::governance::{Governance, Reports};
use self::link::Link;
use self::replica::Replica;

/// How long the start waits for the preferred member, when another has responded.
const PREFERRED_TIMEOUT: Duration = Duration::from_millis(400);
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// How long the start waits for the data nodes to respond.
const DATA_NODES_TIMEOUT: Duration = Duration::from_millis(500);
const LEAVE_TIMEOUT: Duration = Duration::from_millis(500);

#[derive(Clone)]
pub struct Options {
    pub exposure: quorate_server_node::auth::Exposure,
    pub directory: Arc<Directory>,
    pub outlook: watch::Receiver<v1::EdgeOutlook>,
    pub tls: watch::Receiver<Outgoing>,
    pub probe_tls: quorate_tls::Connector,
    pub login: Option<Login>,
    /// The edge node's description, without its id.
    pub node: v1::EdgeNode,
    /// The registry's options, without the ids.
    pub registry: RegistryOptions,
}

/// An edge node that has joined.
pub struct EdgeNode {
    pub id: u64,
    pub edge: Edge,
    pub registry: Registry,
    pub auth: Auth,
    /// The edge node's own user, if it has one.
    pub user: Option<String>,
    pub(crate) directory: Arc<Directory>,
    pub(crate) link: Arc<Link>,
    pub(crate) certificates: certificates::ClientCertificates,
    pub(crate) is_read_only: bool,
    tasks: JoinSet<Result<Infallible, Failure>>,
}

impl EdgeNode {
    /// Joins the cluster, and returns when the edge node can serve. Waits for as long as no member responds.
    ///
    /// # Errors
    /// The members reject it.
    pub async fn join(mut options: Options, stopping: CancellationToken) -> Result<Self, Failure> {
        let secret = random::<16>().map_err(failed)?;
        let (id, is_read_only) = (crate::id_of(&secret), options.node.is_read_only);
        let link = Arc::new(Link {
            current: watch::Sender::new(None),
            tls: options.tls,
            lost_at: Mutex::new(tokio::time::Instant::now()),
            identifying: tokio::sync::Semaphore::new(link::MAX_IDENTIFYING),
            stalled: tokio::sync::Notify::new(),
            silent: Mutex::default(),
            tickets: Mutex::default(),
        });
        let dialer = Dialer {
            link: Arc::clone(&link),
            directory: Arc::clone(&options.directory),
            login: options.login,
            secret,
            node: v1::EdgeNode { id, ..options.node },
        };
        let opened = first_connection(&dialer).await?;
        let status = opened.0.status.clone();
        let user = Some(status.user.clone()).filter(|user| !user.is_empty());
        let user = dialer
            .login
            .as_ref()
            .map(|login| login.user.clone())
            .or(user);
        (options.registry.cluster_id, options.registry.member_id) = (status.cluster_id, id);
        let registry = Registry::new(options.registry, Arc::new(SystemClock::new()));
        let feed = AuthFeed::default();
        let auth = Auth::of_edge(feed.clone(), link.clone(), options.exposure).map_err(failed)?;
        let interval = Duration::from_millis(status.traffic_interval_ms.into());
        let replica = Replica {
            id,
            link: Arc::clone(&link),
            registry: registry.clone(),
            auth: auth.clone(),
            feed,
            catalog: watch::Sender::new(Catalog::default()),
            status: watch::Sender::new(status),
            catalog_version: 0,
            pending: BTreeMap::new(),
            members: HashMap::new(),
        };
        let governance = Governance {
            agent: Arc::new(Agent::new(dialer.directory.seed_urls(), options.probe_tls)),
            registry: registry.clone(),
            quotas: Quotas::default(),
            reports: Arc::<Reports>::default(),
        };
        let reports = Arc::clone(&governance.reports);
        let edge = Edge {
            agent: Arc::clone(&governance.agent),
            catalog: replica.catalog.subscribe(),
            status: replica.status.subscribe(),
            traffic: Traffic::of_edge(id, interval, &registry, move |report| reports.push(report)),
            quotas: governance.quotas.clone(),
            documents: Arc::default(),
            stopping,
        };
        let mut tasks = JoinSet::new();
        tasks.spawn(Box::pin(follow::follow(
            dialer,
            replica,
            governance,
            options.outlook,
            opened,
        )));
        let mut node = Self {
            certificates: certificates::ClientCertificates::new(auth.clone(), &secret),
            id,
            edge,
            registry,
            auth,
            user,
            link,
            is_read_only,
            directory: options.directory,
            tasks,
        };
        let mut catalog = node.edge.catalog.clone();
        tokio::select! {
            failure = node.failure() => return Err(failure),
            true = async { catalog.wait_for(|copy| copy.get("cluster/slots").is_some()).await.is_ok() } => {}
        }
        node.start_tasks();
        let reached = async {
            while !node.registry.is_listing_complete() {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };
        drop(tokio::time::timeout(DATA_NODES_TIMEOUT, reached).await);
        Ok(node)
    }

    fn start_tasks(&mut self) {
        let (catalog, registry) = (&self.edge.catalog, &self.registry);
        persistent_instances::define(catalog.clone(), registry);
        let all = futures::future::join4(
            quotas::edges::keep(&self.edge, registry.clone()),
            policy_delivery::follow(catalog.clone(), registry.clone()),
            registry_expiry::sweep(registry.clone()),
            registry_rights::enforce(self.auth.clone(), registry.clone()),
        );
        self.tasks.spawn(async {
            all.await;
            Err(failed("a background task has ended"))
        });
    }

    /// Resolves when the edge node cannot go on.
    pub async fn failure(&mut self) -> Failure {
        match self.tasks.join_next().await {
            Some(Ok(Err(failure))) => failure,
            Some(Err(error)) => failed(error),
            None => std::future::pending().await,
        }
    }

    /// Returns the connection to its upstream, if it has one at the moment.
    pub fn channel(&self) -> impl Fn() -> Option<tonic::transport::Channel> + Send + Sync + use<> {
        let link = Arc::clone(&self.link);
        move || Some(link.connection()?.channel.clone())
    }

    /// Returns the id and the URL of its upstream, while it has one.
    pub fn upstream(&self) -> impl Fn() -> Option<(u64, String)> + Send + Sync + use<> {
        let link = Arc::clone(&self.link);
        move || {
            link.connection()
                .map(|one| (one.status.member_id, one.url.clone()))
        }
    }

    /// Returns for how long it has had no upstream, while it has none.
    pub fn cut_off_for(&self) -> impl Fn() -> Option<Duration> + Send + Sync + use<> {
        let link = Arc::clone(&self.link);
        move || {
            link.connection()
                .is_none()
                .then(|| link.lost_at.lock().elapsed())
        }
    }

    /// Notifies its upstream that it stops, so that it is not reported as disconnected.
    pub async fn leave(&self) {
        if let Some(connection) = self.link.connection() {
            let request = v1::edge_request::Body::IsLeaving(true);
            connection.outbox.call(request, LEAVE_TIMEOUT).await;
        }
    }

    /// Stops forwarding, and connects to no member again.
    pub async fn detach(&mut self) {
        self.link.current.send_replace(None);
        self.tasks.shutdown().await;
    }

    pub fn status(&self) -> UpstreamStatus {
        self.edge.status.borrow().clone()
    }
}

/// A fleet that joins through one address still spreads over the members.
async fn first_connection(dialer: &Dialer) -> Result<connection::Opened, Failure> {
    let first = follow::connect(dialer, &Known::default(), "", |_| ()).await?;
    let known = Known {
        status: first.0.status.clone(),
        catalog_version: 0,
    };
    dialer.directory.learn(&known.status, &first.0.url);
    let urls = dialer.preferred(&known.status, &first.0.url);
    let moving = dialer.first_of(urls, &known, |other| other.has_leader);
    let moved = tokio::time::timeout(PREFERRED_TIMEOUT, moving).await;
    Ok(moved.ok().and_then(Result::ok).unwrap_or(first))
}

fn failed(why: impl std::fmt::Display) -> Failure {
    Failure::new(Exit::Failed, why)
}
