//! The operations of Consul's catalog, health and agent API. The members act as one agent, and an edge node as its host's.
//!
//! A registration is a persistent instance, because Consul's clients never register again by themselves. The states of
//! its checks are in the available plane, in its live instance.
//!
//! - `registration`: a definition, and the instance that it stands for; `directory`: their index;
//! - `agent`: registers, deregisters and takes heartbeats; `ownership`: which registration a client's ID means;
//! - `edit`: the kinds of change; `commit`: stores one, or holds it without a quorum; `batch`: stores many at once;
//! - `journal`: the held changes on disk; `probe_target`: which address a user may have probed;
//! - `publish`: updates the live instance; `monitor`: what its slot's leader does; `upkeep`: the background loop;
//! - `repair`: the live instances of an ID that two hosts had during a partition;
//! - `view`: one service as Consul's clients see it; `overview`: all of a namespace; `reader`: blocking queries;
//! - `nodes`: their index; `node_health`: a host's checks, and their effect on instances; `servers`: the members as nodes;
//! - `catalog`: the catalog's transactions; `draft`: plans one; `session_checks`: sessions that end with a check;
//! - `node_address`: a node's address, for DNS;
//! - `spellings`: a service's name in other letter cases;
//! - `lost_agents`: `serfHealth` of the edge nodes' hosts; `workers`: one entry for the processes at an address;
//! - `saved_beats`: the TTL checks' states on a member's disk;
//! - `edge`: the part that an edge node runs; `keeper`: its record of its host; `kept`: the members' side of that.

mod agent;
mod batch;
mod catalog;
mod commit;
mod directory;
mod draft;
mod edge;
mod edit;
mod journal;
mod keeper;
mod kept;
mod lost_agents;
mod monitor;
mod node_address;
mod node_health;
mod nodes;
mod overview;
mod ownership;
mod probe_target;
mod publish;
mod reader;
mod registration;
mod repair;
mod saved_beats;
mod servers;
mod session_checks;
mod spellings;
mod upkeep;
mod view;
mod workers;

use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use quorate_proto::v1;
use quorate_server_base::failure::Failure;
use quorate_server_base::turns::Turns;
use quorate_server_catalog::links;
use quorate_server_service::{Caller, Service, Trusted};
use quorate_types::Error;

pub(crate) use self::agent::NewCheck;
pub(crate) use self::catalog::{Object, Operation, Outcome, Verb};
use self::directory::Directory;
pub(crate) use self::directory::Name;
pub(crate) use self::edit::Edit;
use self::journal::Journal;
pub(crate) use self::keeper::{Keeper, Relayed, SharedLedger};
pub(crate) use self::kept::AGENT_PATH;
pub(crate) use self::monitor::upkeep_of;
use self::overview::Overviews;
pub(crate) use self::reader::Subject;
pub(crate) use self::registration::{DefinedCheck, Registration};
use self::saved_beats::SavedBeats;
pub(crate) use self::upkeep::PENDING;
pub(crate) use self::view::{Entry, ServiceView};
use crate::node::Node;
use crate::sender::Sender;

/// The settings that only a member has.
#[derive(Default)]
pub(crate) struct MemberSettings {
    /// The directories of the held changes, and of the TTL checks' states.
    pub(crate) pending: PathBuf,
    pub(crate) heartbeats: PathBuf,
    pub(crate) node: Node,
    pub(crate) reconnect_timeout: Duration,
}

/// Consul's operations, and the state that they share.
pub(crate) struct ConsulService {
    service: Service,
    /// For the index and the overviews, which all users share, and for the background loop.
    server: Trusted,
    directory: Mutex<Directory>,
    journal: Journal,
    overviews: Overviews,
    /// The ID and the metadata from this member's flags.
    own_node: Node,
    recent_servers: servers::Recent,
    spellings: spellings::Listed,
    /// Orders the passes that copy the health of nodes to their instances.
    node_turn: tokio::sync::Mutex<()>,
    queue: batch::Queue,
    /// The heartbeats that are not confirmed yet.
    heartbeats: Mutex<publish::Heartbeats>,
    last_beats: Mutex<repair::LastBeats>,
    saved_beats: SavedBeats,
    /// How long the registrations of a lost host stay.
    reconnect_timeout: Duration,
    /// On an edge node that may write.
    keeper: Option<Keeper>,
    /// These order this member's work on one client's ID, on one instance's definition, and on one live instance. Each is
    /// taken before the next.
    id_turns: Turns,
    instance_turns: Turns,
    live_turns: Turns,
    /// Orders the work on one file of the journal. No other turn is taken during it.
    file_turns: Turns,
    /// On an edge node: when it last had an upstream with a leader.
    last_contact: Mutex<Option<std::time::Instant>>,
}

impl ConsulService {
    /// Resumes the changes that are saved. Also returns whether the background task has work, and that task, which runs
    /// until it is dropped.
    pub(crate) fn open(
        service: Service,
        server: Trusted,
        settings: MemberSettings,
    ) -> Result<(Arc<Self>, bool, impl Future<Output = ()>), Failure> {
        let (journal, changes) = Journal::open(settings.pending.clone(), &server)?;
        let (queue, jobs) = batch::Queue::new();
        let mut has_work = !changes.is_empty() || settings.node != Node::default();
        let consul = Self::new(service, server, journal, queue, settings, None);
        has_work |= consul.saved_beats.load();
        has_work |= !consul.directory().nodes.by_host.is_empty();
        for change in changes {
            consul.directory().hold(change);
        }
        let task = upkeep::run(Arc::clone(&consul), jobs);
        Ok((consul, has_work, task))
    }

    /// Returns a known caller. `login` is a user name and a password.
    pub(crate) async fn identify(
        &self,
        caller: &Caller,
        login: Option<(String, String)>,
    ) -> Result<Caller, Error> {
        let known = self.service.identify(caller, login).await;
        known.map_err(|error| {
            quorate_server_api::caller::unidentified(
                &error,
                "set the Consul token to USER:PASSWORD",
            )
        })
    }

    /// The host that a caller stands for. Over loopback that is the host of this `member`.
    pub(crate) fn sender<'a>(&self, caller: &'a Caller, member: &str) -> Result<Sender<'a>, Error> {
        let host = caller.source.map(|source| match source {
            _ if source.is_loopback() && !self.server.is_on_one_host() => member.to_owned(),
            IpAddr::V6(_) if source.is_loopback() => Ipv4Addr::LOCALHOST.to_string(),
            _ => source.to_string(),
        });
        let agent = self.server.agent_of(caller)?.map(Into::into);
        let is_adopted = host.is_some() && !self.server.is_through_pool(caller);
        Ok(Sender {
            caller,
            host,
            agent,
            is_adopted,
            relayed: None,
        })
    }

    /// The last work before an orderly stop.
    pub(crate) async fn leave(self: Arc<Self>, ends_sessions: bool) {
        self.writer().finish(ends_sessions).await;
    }

    pub(crate) fn keeper(&self) -> Option<&Keeper> {
        self.keeper.as_ref()
    }

    /// Counts a route or a feature for `quorate doctor`.
    pub(crate) fn count_unserved(&self, route: &str) {
        self.service.count_unserved("consul", route);
    }

    /// The address at which other hosts reach a client.
    pub(crate) async fn host_at(&self, source: IpAddr) -> IpAddr {
        self.service
            .registry()
            .shared_host(Some(source))
            .await
            .unwrap_or(source)
    }

    pub(crate) fn is_edge(&self) -> bool {
        self.server.is_edge()
    }

    /// This cluster's region, and those that it imports.
    pub(crate) fn regions(&self) -> (Option<String>, Vec<String>) {
        let catalog = self.server.catalog();
        (
            links::region(&catalog).map(|it| it.name),
            links::imported_regions(&catalog),
        )
    }

    /// Needs no user, as in Consul.
    pub(crate) fn has_leader(&self) -> bool {
        self.server.has_leader()
    }

    fn new(
        service: Service,
        server: Trusted,
        journal: Journal,
        queue: batch::Queue,
        settings: MemberSettings,
        keeper: Option<Keeper>,
    ) -> Arc<Self> {
        Arc::new(Self {
            service,
            server,
            directory: Mutex::default(),
            journal,
            overviews: Overviews::default(),
            own_node: settings.node,
            recent_servers: Mutex::default(),
            saved_beats: SavedBeats::new(settings.heartbeats),
            reconnect_timeout: settings.reconnect_timeout,
            keeper,
            spellings: spellings::Listed::default(),
            node_turn: tokio::sync::Mutex::default(),
            queue,
            heartbeats: Mutex::default(),
            id_turns: Turns::default(),
            instance_turns: Turns::default(),
            live_turns: Turns::default(),
            file_turns: Turns::default(),
            last_beats: Mutex::default(),
            last_contact: Mutex::default(),
        })
    }

    /// The registration with an instance's ID, including a change that is held.
    fn current(&self, name: &Name) -> Option<Arc<Registration>> {
        self.directory().by_id.get(name).cloned()
    }

    /// The live instance with a registration's ID, which may be another host's.
    async fn live_instance(&self, one: &Registration) -> Option<v1::Instance> {
        self.server.instance(&one.service, &one.instance.id).await
    }

    /// The directory, up to date with this member's catalog.
    fn directory(&self) -> MutexGuard<'_, Directory> {
        let mut directory = self.directory.lock();
        directory.follow(self.server.catalog());
        directory
    }
}
