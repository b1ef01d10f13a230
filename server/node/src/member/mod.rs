//! What the etcd doors stand on: this member's log, its state, and who it is in every header.

mod auth;
mod catalog_turn;
pub mod configs;
mod consul;
mod defragment;

pub(crate) mod disk;
mod downgrade;
pub mod former_edges;

pub(crate) mod hash_check;
mod hashing;
mod leases;
pub mod limits;

mod observation;
mod outlook;
pub mod policy_census;
mod propose;
mod propose_error;
mod queue;
pub mod quota;
mod reads;
mod reconfig_check;
mod report;
mod snapshot_room;

pub(crate) mod stall;
pub(crate) mod standby;
pub mod traffic;
pub mod unserved;
pub(crate) mod v2;
mod version_hold;
pub(crate) mod versions;

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use futures::future::BoxFuture;
use quorate_auth::Actor;
use quorate_opaque::Opaque;
use quorate_proto::etcdserverpb::alarm_request::AlarmAction;
use quorate_proto::etcdserverpb::{
    AlarmRequest, AlarmResponse, AlarmType, CompactionRequest, CompactionResponse,
    DeleteRangeRequest, DeleteRangeResponse, LeaseGrantResponse, LeaseRevokeResponse, PutRequest,
    PutResponse, RangeRequest, RangeResponse, ResponseHeader, TxnRequest, TxnResponse,
};
use quorate_proto::log::command::Op;
use quorate_proto::log::{Amendment, Command, LeaseGrant, LeaseRevoke};
use quorate_raft::{MemberChange, Node, Peers, Reply, Suffrage, Timing};
use quorate_rollout::Stopwatches;
use quorate_server_base::service_error;
use quorate_server_base::service_error::ServiceError;
use quorate_server_base::version::ClusterVersion;
use quorate_store::{Catalog, Store};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

pub use self::outlook::AttachedOutlook;
use crate::member::stall::Pulse;
use crate::member::traffic::Traffic;
use crate::quotas::Quotas;

/// Room for what surrounds a request: etcd's own allowance for the message around it.
pub const MESSAGE_OVERHEAD: usize = 512 << 10;
/// Leases whose time left is written to the log at a time.
const LEASES_PER_CHECKPOINT: usize = 512;

/// How long a request that needs no quorum waits for the newest state.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1);

/// How a member is known, and what it allows.
#[derive(Clone, Debug)]
pub struct MemberOptions {
    pub cluster_id: u64,
    pub member_id: u64,
    pub name: String,
    pub client_urls: Vec<String>,
    pub peer_urls: Vec<String>,
    pub tls: Arc<crate::tls::Tls>,
    /// Where everything is kept.
    pub data_dir: PathBuf,
    /// The most that may be stored; 0: no limit.
    pub quota_bytes: u64,
    /// How it comes to a vote, if it joins a cluster.
    pub suffrage: Suffrage,
    /// Whether it promotes learners by itself while it leads.
    pub auto_promote: bool,
    /// Whether it compacts the history while it leads.
    pub auto_compaction: bool,
    pub lease_reads: bool,
    pub timing: Timing,
    /// How often watchers that asked for it are told that nothing happened.
    pub watch_progress_interval: Duration,
    /// Whether it refuses to write.
    pub read_only: bool,
    /// Largest request, encoded.
    pub max_request_bytes: usize,
    pub max_txn_ops: usize,
    /// Largest response of a read or a write.
    pub max_answer_bytes: usize,
    pub cluster_version: ClusterVersion,
    /// This member does not agree to a higher cluster version.
    pub max_cluster_version: u32,
    pub limits: limits::Limits,
    pub etcd: EtcdBehaviour,
    pub extensions: quorate_server_base::extensions::Extensions,
    pub receivers: quorate_server_base::receivers::Receivers,
    /// The template of links to traces; empty: none.
    pub trace_url: String,
    pub secret_keys: quorate_server_base::secret_keys::SecretKeys,
}

impl MemberOptions {
    /// How alerts name this cluster.
    pub fn alert_source(&self) -> quorate_alert::Source {
        quorate_alert::Source {
            cluster_id: self.cluster_id,
            url: self.client_urls.first().cloned().unwrap_or_default(),
        }
    }
}

/// Where `quorate etcd` follows etcd. The default is the behaviour of `quorate serve`.
#[derive(Clone, Debug, Default)]
pub struct EtcdBehaviour {
    /// Whether MemberAdd and MemberRemove need a healthy cluster.
    pub strict_reconfig_check: bool,
    /// The most learners that MemberAdd allows, among those that wait for a promotion.
    pub max_learners: Option<usize>,
    /// Whether a member that will get its vote by itself is listed as a voter.
    pub lists_future_voters: bool,
    /// Whether a list of members waits for the attributes of those that have just started.
    pub awaits_publication: bool,
    /// Whether the `NOSPACE` alarm waits a while for an `alarm disarm` before it clears itself.
    pub awaits_disarm: bool,
    /// Whether the quota leaves out the memory of the index.
    pub quota_omits_index: bool,
    /// `Maintenance.Snapshot` sends etcd's file format.
    pub sends_etcd_snapshots: bool,
}

/// This member, as the doors see it; cheap to clone.
#[derive(Clone)]
pub struct Member(Opaque<Inner>);

struct Inner {
    node: Node,
    store: Store,
    /// The way to the other members.
    peers: Arc<dyn Peers>,
    traffic: Traffic,
    stopwatches: parking_lot::Mutex<Stopwatches>,
    catalog_writers: catalog_turn::Writers,
    quotas: Quotas,
    unserved_routes: unserved::UnservedRoutes,
    former_edges: former_edges::FormerEdges,
    edge_outlooks: outlook::EdgeOutlooks,
    configs: configs::Configs,
    /// Set by the Consul front end, for edge nodes.
    consul_datacenter: std::sync::OnceLock<String>,
    backups: Arc<parking_lot::Mutex<quorate_alert::Backups>>,
    options: MemberOptions,
    /// Ends what would otherwise wait for long: watches, keep-alives, queues for a lock.
    stopping: CancellationToken,
    draining: CancellationToken,
    pulse: Pulse,
    /// The latest sample: a disk that hangs must not hold up those who ask.
    disk_free: parking_lot::Mutex<disk::FreeSpace>,
    snapshot_room: snapshot_room::SnapshotRoom,
    /// Its one permit is held during a defragmentation.
    defragmentation: tokio::sync::Semaphore,
    next_lease_id: AtomicI64,
    /// Whether requests are rejected until the users and roles are known to be current.
    awaits_users: AtomicBool,
    /// Saves each proposal a look at the catalog: see [`record_floor`](Member::record_floor).
    has_recorded_floor: AtomicBool,
    /// Not 0 from when a promoted standby is found to have replaced this epoch until the cluster is demoted.
    replaced_epoch: AtomicU64,
    /// Only for the report.
    auth: std::sync::OnceLock<crate::auth::Auth>,
    /// Held while it is written to the log how much time leases have left.
    lease_checkpoints: tokio::sync::Mutex<()>,
    /// What must be done although its caller has gone, such as leaving a queue.
    chores: TaskTracker,
    /// Chores outlive the threads that serve clients.
    background: tokio::runtime::Handle,
}

macro_rules! proposals {
    ($($(#[$doc:meta])* $name:ident: $variant:ident($request:ty) -> $response:ty;)*) => {$(
        $(#[$doc])*
        pub async fn $name(&self, by: Actor<'_>, request: $request) -> Result<$response, ServiceError> {
            match self.propose(by, Vec::new(), Op::$variant(request)).await? {
                Reply::$variant(mut response) => {
                    self.complete(&mut response.header);
                    Ok(response)
                }
                other => Err(mismatch(&other)),
            }
        }
    )*};
}

impl Member {
    /// A member whose log and state are open. Call it on the background runtime.
    pub fn new(
        node: Node,
        store: Store,
        peers: Arc<dyn Peers>,
        traffic: Traffic,
        options: MemberOptions,
        stopping: CancellationToken,
    ) -> Self {
        Self(Opaque::new(Inner {
            disk_free: disk::FreeSpace::sample(node.config(), &options.data_dir, &store).into(),
            node,
            store,
            peers,
            traffic,
            stopwatches: parking_lot::Mutex::default(),
            catalog_writers: catalog_turn::Writers::default(),
            quotas: Quotas::default(),
            unserved_routes: unserved::UnservedRoutes::default(),
            former_edges: former_edges::FormerEdges::default(),
            edge_outlooks: outlook::EdgeOutlooks::default(),
            configs: configs::Configs::default(),
            consul_datacenter: std::sync::OnceLock::new(),
            backups: Arc::default(),
            options,
            stopping,
            draining: CancellationToken::new(),
            pulse: Pulse::new(),
            snapshot_room: snapshot_room::SnapshotRoom::default(),
            defragmentation: tokio::sync::Semaphore::new(1),
            next_lease_id: AtomicI64::new(fastrand::i64(1..1 << 62)),
            awaits_users: AtomicBool::new(false),
            has_recorded_floor: AtomicBool::new(false),
            replaced_epoch: AtomicU64::new(0),
            auth: std::sync::OnceLock::new(),
            lease_checkpoints: tokio::sync::Mutex::default(),
            chores: TaskTracker::new(),
            background: tokio::runtime::Handle::current(),
        }))
    }

    pub fn quotas(&self) -> &Quotas {
        &self.0.quotas
    }

    pub fn unserved_routes(&self) -> &unserved::UnservedRoutes {
        &self.0.unserved_routes
    }

    pub fn traffic(&self) -> &Traffic {
        &self.0.traffic
    }

    /// The state of the scheduled backups.
    pub fn backups(&self) -> &Arc<parking_lot::Mutex<quorate_alert::Backups>> {
        &self.0.backups
    }

    /// The times of the active rollouts' steps.
    pub(crate) fn stopwatches(&self) -> parking_lot::MutexGuard<'_, Stopwatches> {
        self.0.stopwatches.lock()
    }

    proposals! {
        put: Put(PutRequest) -> PutResponse;
        delete_range: DeleteRange(DeleteRangeRequest) -> DeleteRangeResponse;
        txn: Txn(TxnRequest) -> TxnResponse;
        compact: Compact(CompactionRequest) -> CompactionResponse;
        alarm: Alarm(AlarmRequest) -> AlarmResponse;
        lease_grant: LeaseGrant(LeaseGrant) -> LeaseGrantResponse;
        lease_revoke: LeaseRevoke(LeaseRevoke) -> LeaseRevokeResponse;
    }

    /// An id that is free, or its grant says that it is not. They follow each other from a random one, so that the
    /// grants of a batch share a page of the store.
    pub fn new_lease_id(&self) -> i64 {
        self.0.next_lease_id.fetch_add(1, Ordering::Relaxed)
    }

    /// Call it before judging a lease by the clock: if this process stood still, every lease gets
    /// the time back, since its holder could not renew it meanwhile.
    pub(crate) fn feel_pulse(&self) {
        self.0.pulse.feel(|missed| {
            tracing::warn!(
                ?missed,
                "process stall detected; extending all leases by its duration"
            );
            self.0.store.leases().credit(missed);
        });
    }

    pub(crate) fn pulse(&self) -> &Pulse {
        &self.0.pulse
    }

    /// Writes to the log how much time leases have left, of those for which that is due, as the leader in this term.
    pub(crate) async fn lease_checkpoint(&self, term: u64) -> Result<(), ServiceError> {
        // What is taken later must be later in the log.
        let _in_order = self.0.lease_checkpoints.lock().await;
        let leases = self.0.store.leases();
        let Some(checkpoint) = leases.take_checkpoint(LEASES_PER_CHECKPOINT) else {
            return Ok(());
        };
        let op = Some(Op::LeaseCheckpoint(checkpoint.command()));
        let answers = self.0.node.propose_in_term(term, vec![Command { op }]);
        for answer in answers.await {
            answer.map_err(propose_error::unanswered)?;
        }
        checkpoint.made();
        Ok(())
    }

    /// Ends leases that are over, as the leader in this term; one answer for each.
    pub(crate) async fn lease_expire(
        &self,
        term: u64,
        ids: &[i64],
    ) -> Vec<Result<(), ServiceError>> {
        let revoke = |&id| {
            let op = Some(Op::LeaseRevoke(LeaseRevoke { id }));
            self.attribute(Actor::Server, Vec::new(), Command { op })
        };
        let commands = ids.iter().map(revoke).collect();
        let answers = self.0.node.propose_in_term(term, commands).await;
        answers
            .into_iter()
            .map(|answer| answer.map(drop).map_err(propose_error::unanswered))
            .collect()
    }

    /// The catalog as it is applied here.
    pub fn catalog(&self) -> Catalog {
        self.0.store.catalog().borrow().clone()
    }

    /// Changes the catalog for the server itself; `false` if somebody else was first. Busy writers can starve a change
    /// that is made without a [`catalog_turn`](Self::catalog_turn).
    pub async fn amend(&self, amendment: Amendment) -> Result<bool, ServiceError> {
        self.amend_for(Actor::Server, Vec::new(), amendment).await
    }

    /// Changes who is in the cluster, or who leads it.
    pub async fn change_members(&self, change: MemberChange) -> Result<(), ServiceError> {
        self.ensure_writable()?;
        let changed = self.0.node.change_members(change).await;
        changed.map_err(propose_error::unanswered)
    }

    /// Compacts the history as the server, without waiting for the store to free it.
    pub(crate) async fn compact_to(&self, revision: i64) -> Result<(), ServiceError> {
        let request = CompactionRequest {
            revision,
            physical: false,
        };
        self.compact(Actor::Server, request).await.map(drop)
    }

    /// Raises or clears a member's alarm as the server.
    pub(crate) async fn set_alarm(
        &self,
        action: AlarmAction,
        member_id: u64,
        alarm: impl Into<i32>,
    ) -> Result<(), ServiceError> {
        let request = AlarmRequest {
            action: action.into(),
            member_id,
            alarm: alarm.into(),
        };
        self.alarm(Actor::Server, request).await.map(drop)
    }

    /// Turns off the alarms of a member that is none any more. It can't do so itself, and for want of its space
    /// nobody could write again.
    pub async fn withdraw_alarms(&self, member_id: u64) {
        let alarms = self.0.store.alarms();
        for known in alarms.iter().filter(|known| known.member_id == member_id) {
            let cleared = self.set_alarm(AlarmAction::Deactivate, member_id, known.alarm);
            if let Err(status) = cleared.await {
                tracing::warn!(%status, "cannot clear an alarm of a removed member; run 'etcdctl alarm disarm'");
            }
        }
    }

    /// Waits until the local state has everything acknowledged before this call.
    pub async fn read_barrier(&self) -> Result<(), ServiceError> {
        // A recovered cluster's revision jumps at its first command, and no read may come before that.
        if !self.0.has_recorded_floor.load(Ordering::Relaxed) && self.0.store.is_recovering() {
            Box::pin(self.record_floor()).await?;
        }
        self.0
            .node
            .read_barrier()
            .await
            .map_err(propose_error::unanswered)
    }

    /// As [`read_barrier`](Self::read_barrier) if there is a leader, but only briefly, and says whether it passed.
    pub async fn catch_up(&self) -> bool {
        let barrier = || tokio::time::timeout(CATCH_UP_TIMEOUT, self.read_barrier());
        self.has_leader() && matches!(barrier().await, Ok(Ok(())))
    }

    /// Reads the local state as it is.
    pub fn range(&self, request: &RangeRequest) -> Result<RangeResponse, ServiceError> {
        let mut response = self
            .0
            .store
            .range(request)
            .map_err(service_error::refused)?;
        self.complete(&mut response.header);
        Ok(response)
    }

    /// Answers a transaction that only reads from the local state as it is.
    pub fn read_txn(&self, request: &TxnRequest) -> Result<TxnResponse, ServiceError> {
        let read = self.0.store.read_txn(request);
        let mut response = read.map_err(service_error::refused)?;
        self.complete(&mut response.header);
        Ok(response)
    }

    /// Whether the majority has found this member's state to differ from its own.
    pub fn is_doubted(&self) -> bool {
        let own = self.0.options.member_id;
        let alarms = self.0.store.alarms();
        let mut own = alarms.iter().filter(|known| known.member_id == own);
        own.any(|known| known.alarm() == AlarmType::Corrupt)
    }

    /// A header at the local state's revision.
    pub fn header(&self) -> ResponseHeader {
        self.header_at(self.0.store.revision())
    }

    /// A header at a revision.
    pub fn header_at(&self, revision: i64) -> ResponseHeader {
        ResponseHeader {
            cluster_id: self.0.options.cluster_id,
            member_id: self.0.options.member_id,
            revision,
            raft_term: self.0.node.term(),
        }
    }

    /// Adds to a header, in which the store has filled the revision, who answers.
    pub fn complete(&self, header: &mut Option<ResponseHeader>) {
        let revision = header
            .as_ref()
            .map_or_else(|| self.0.store.revision(), |header| header.revision);
        *header = Some(self.header_at(revision));
    }

    pub fn has_leader(&self) -> bool {
        self.0.node.has_leader()
    }

    pub fn node(&self) -> &Node {
        &self.0.node
    }

    pub fn peers(&self) -> &Arc<dyn Peers> {
        &self.0.peers
    }

    pub fn store(&self) -> &Store {
        &self.0.store
    }

    pub fn options(&self) -> &MemberOptions {
        &self.0.options
    }

    /// Cancelled when this member is on its way down. One for each who waits, so that waiting on
    /// different threads shares no lock.
    pub fn stopping(&self) -> CancellationToken {
        self.0.stopping.child_token()
    }

    /// Cancelled at the start of a shutdown, while requests are still served: before [`stopping`](Self::stopping).
    pub fn draining(&self) -> &CancellationToken {
        &self.0.draining
    }

    /// Does something whose caller may go away meanwhile, or has gone.
    pub fn spawn_chore(&self, chore: impl Future<Output = ()> + Send + 'static) {
        let chore: BoxFuture<'static, ()> = Box::pin(chore);
        self.0.chores.spawn_on(chore, &self.0.background);
    }

    /// Does something on this thread; if the caller goes away meanwhile, the rest of it is a chore.
    pub async fn carry_through<T: 'static>(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> T {
        let mut begun = Begun {
            member: self,
            rest: None,
        };
        let work = begun.rest.insert(Box::pin(work));
        let done = std::future::poll_fn(|context| {
            // Its timers have to outlive this thread, too.
            let _there = self.0.background.enter();
            work.as_mut().poll(context)
        });
        let done = done.await;
        begun.rest = None;
        done
    }

    /// Waits for the chores that are left, at most this long.
    pub async fn finish_chores(&self, at_most: Duration) {
        self.0.chores.close();
        if tokio::time::timeout(at_most, self.0.chores.wait())
            .await
            .is_err()
        {
            tracing::warn!(
                "stopping with work left: the keys of any cancelled lock and campaign requests stay until their leases expire, \
                 and any log archive lacks the last writes until the next leader adds them"
            );
        }
    }
}

/// See [`Member::carry_through`].
struct Begun<'a, T: 'static> {
    member: &'a Member,
    rest: Option<BoxFuture<'static, T>>,
}

impl<T> Drop for Begun<'_, T> {
    fn drop(&mut self) {
        if let Some(rest) = self.rest.take() {
            self.member.spawn_chore(async move { drop(rest.await) });
        }
    }
}

/// The state machine answered another kind of command: a defect.
fn mismatch(reply: &Reply) -> ServiceError {
    // Which variant, and not what it holds: values are not for logs.
    let got = std::mem::discriminant(reply);
    tracing::error!(
        ?got,
        "the state machine returned a response of the wrong type"
    );
    ServiceError::internal(
        "the state machine returned a response of the wrong type; report this as a bug",
    )
}
