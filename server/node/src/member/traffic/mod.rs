//! This node's traffic statistics, and its responses to other nodes. The rules are in `quorate_traffic`.
//!
//! - `sink`: takes reports and demands from sessions; `query`: gathers a query's result from the replicas;
//! - `tasks/traffic.rs` sends the batches and makes the decisions.

mod query;
mod sink;

use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use quorate_proto::v1::session_event::Body as Event;
use quorate_proto::v1::{EdgeClientReport, FleetEjection, RefusalReason};
use quorate_raft::{PeerAnswer, PeerRequest, Peers};
use quorate_registry::Registry;
use quorate_server_base::blocking::away;
use quorate_server_base::clock::steady_ms;
use quorate_traffic::{Collector, Query, Replica, Timing};
use quorate_types::ServiceKey;
use tokio::sync::{Notify, Semaphore};

pub use self::sink::Client;
use crate::edge::ConnectedEdges;
use crate::peers::refusal;

/// Queues a report for an edge node's upstream, without blocking.
type SendUpstream = Box<dyn Fn(EdgeClientReport) + Send + Sync>;

/// Queries whose frames are decoded at a time.
const CONCURRENT_QUERIES: usize = 2;

/// A node's traffic statistics; cheap to clone. Nothing here waits for a quorum.
#[derive(Clone)]
pub struct Traffic(Arc<Inner>);

struct Inner {
    id: u64,
    timing: Timing,
    registry: Registry,
    peers: Arc<dyn Peers>,
    collector: Collector,
    /// Notified when a process begins to enforce a fleet limit.
    newcomer: Notify,
    replica: Mutex<Replica>,
    queries: Arc<Semaphore>,
    /// At a member. Weak, because they hold the member.
    edges: OnceLock<Weak<dyn ConnectedEdges>>,
    /// At an edge node, which collects nothing itself.
    upstream: Option<SendUpstream>,
}

impl Traffic {
    /// Also makes the registry's sessions report here.
    pub fn new(id: u64, interval: Duration, registry: &Registry, peers: Arc<dyn Peers>) -> Self {
        Self::build(id, interval, registry, peers, None)
    }

    /// Creates the handle for an edge node, which passes its clients' reports to `send`. `send` must not block.
    pub fn of_edge(
        id: u64,
        interval: Duration,
        registry: &Registry,
        send: impl Fn(EdgeClientReport) + Send + Sync + 'static,
    ) -> Self {
        Self::build(
            id,
            interval,
            registry,
            Arc::new(quorate_raft::NoPeers),
            Some(Box::new(send)),
        )
    }

    fn build(
        id: u64,
        interval: Duration,
        registry: &Registry,
        peers: Arc<dyn Peers>,
        upstream: Option<SendUpstream>,
    ) -> Self {
        let (timing, now) = (Timing::new(interval), steady_ms());
        let names = registry.clone();
        let was_registered = move |key: &ServiceKey| names.was_registered(key);
        let replica = Replica::new(timing, now).with_registry(was_registered.clone());
        let traffic = Self(Arc::new(Inner {
            id,
            timing,
            registry: registry.clone(),
            peers,
            collector: Collector::new(timing, now).with_registry(was_registered),
            newcomer: Notify::new(),
            replica: Mutex::new(replica),
            queries: Arc::new(Semaphore::new(CONCURRENT_QUERIES)),
            edges: OnceLock::new(),
            upstream,
        }));
        registry.set_traffic_sink(Arc::new(sink::Sink(Arc::downgrade(&traffic.0))));
        traffic.update_slots();
        traffic
    }

    /// For tests of other parts, whose registry belongs to member 1.
    #[doc(hidden)]
    pub fn alone(registry: &Registry) -> Self {
        let peers = Arc::new(quorate_raft::NoPeers);
        Self::new(1, Duration::from_secs(10), registry, peers)
    }

    /// Only the first call counts.
    pub fn set_edges(&self, edges: Weak<dyn ConnectedEdges>) {
        drop(self.0.edges.set(edges));
    }

    /// `None` while no edge node is connected to this member.
    pub fn edges(&self) -> Option<Arc<dyn ConnectedEdges>> {
        self.0
            .edges
            .get()?
            .upgrade()
            .filter(|edges| edges.count() > 0)
    }

    /// This node's member id.
    pub(crate) fn id(&self) -> u64 {
        self.0.id
    }

    pub(crate) fn registry(&self) -> &Registry {
        &self.0.registry
    }

    pub(crate) fn timing(&self) -> Timing {
        self.0.timing
    }

    /// How often clients report.
    pub fn interval(&self) -> Duration {
        self.0.timing.interval()
    }

    pub fn collector(&self) -> &Collector {
        &self.0.collector
    }

    /// Waits until a client of this node has just begun to enforce a fleet limit.
    pub(crate) async fn newcomers(&self) {
        while !self.0.collector.has_newcomers(steady_ms()) {
            self.0.newcomer.notified().await;
        }
    }

    /// Works on the replica. That can take long, or wait for work that does: call it on a blocking thread.
    pub fn with_replica<T>(&self, work: impl FnOnce(&mut Replica) -> T) -> T {
        work(self.0.replica.lock().at(steady_ms()))
    }

    /// Runs `work` on a blocking thread; `None` if it panics.
    pub async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Self) -> T + Send + 'static,
    ) -> Option<T> {
        let traffic = self.clone();
        away(move || Ok(work(&traffic))).await.ok()
    }

    /// Follows the slot table and the members, once per tick. Returns all members, and whether this one has sessions
    /// or edge nodes.
    pub(crate) fn update_slots(&self) -> (Vec<u64>, bool) {
        let Inner { id, registry, .. } = &*self.0;
        let members = registry.members();
        let nodes: Vec<_> = members.iter().map(|member| member.id).collect();
        let senders = members.iter().filter(|member| {
            member.down_ms == 0 && member.node.as_ref().is_some_and(|node| node.sessions > 0)
        });
        let senders: Vec<_> = senders.map(|member| member.id).collect();
        let is_kept = |slot| registry.replicas(slot).contains(id);
        self.with_replica(|replica| {
            replica.keep(&nodes, is_kept);
            replica.await_batches(&senders);
        });
        (nodes, senders.contains(id) || self.edges().is_some())
    }

    /// Whether this node reaches fewer than half of the members, and so may miss most clients.
    fn is_cut_off(&self) -> bool {
        let members = self.0.registry.members();
        2 * members.iter().filter(|member| member.down_ms == 0).count() < members.len()
    }

    /// The instances of a service that are ejected for all callers.
    pub async fn ejections(&self, service: ServiceKey) -> Vec<FleetEjection> {
        let read = move |replica: &mut Replica| replica.ejections(&service);
        let ejections = self.blocking(|traffic| traffic.with_replica(read));
        ejections.await.unwrap_or_default()
    }

    /// Sends this node's subscribers and edge nodes the lists of ejections that have changed, and with `repeat` all
    /// current ones.
    pub(crate) fn announce(&self, repeat: bool) {
        let edges = self.edges();
        // Under the lock, so that an older list cannot overtake a newer one.
        self.with_replica(|replica| {
            for (service, list) in replica.announce(repeat) {
                if let Some(edges) = &edges {
                    edges.send_ejections(&service, &list);
                }
                let registry = &self.0.registry;
                registry.send_ejections(&service, Event::Ejections(list));
            }
        });
    }

    /// Sends a request to any node, this one included. `None` without a response in time.
    pub(crate) async fn call(
        &self,
        node: u64,
        request: PeerRequest,
        timeout: Duration,
    ) -> Option<PeerAnswer> {
        if node == self.0.id {
            return Some(self.answer(node, request).await);
        }
        let call = tokio::time::timeout(timeout, self.0.peers.call(node, request));
        call.await.ok()?.ok()
    }

    /// Responds to a batch, a query or a fetch.
    pub(crate) async fn answer(&self, from: u64, request: PeerRequest) -> PeerAnswer {
        let permit = match request {
            PeerRequest::TrafficQuery(_) => Arc::clone(&self.0.queries).acquire_owned().await.ok(),
            _ => None,
        };
        let answering = self.blocking(move |traffic| {
            let _permit = permit;
            traffic.answer_now(from, request)
        });
        answering
            .await
            .flatten()
            .unwrap_or_else(|| refusal(RefusalReason::Invalid, "invalid traffic request"))
    }

    fn answer_now(&self, from: u64, request: PeerRequest) -> Option<PeerAnswer> {
        let registry = &self.0.registry;
        Some(match request {
            PeerRequest::TrafficBatch(mut batch) => {
                let ejections = std::mem::take(&mut batch.ejections);
                if from != self.0.id && !ejections.is_empty() {
                    let is_primary = |key: &ServiceKey| {
                        registry.replicas(key.slot().number()).first() == Some(&from)
                    };
                    self.with_replica(|replica| replica.adopt(ejections, is_primary));
                    self.announce(false);
                }
                let may_divide = !self.is_cut_off();
                PeerAnswer::TrafficDecisions(self.with_replica(|replica| {
                    replica.receive(from, batch, |key| registry.leads(key), may_divide)
                }))
            }
            PeerRequest::TrafficQuery(request) => {
                let query = Query::new(request.query.clone()?).ok()?;
                let selected = self.with_replica(|replica| {
                    replica.select(&query, &request.slots, request.clock_ms)
                });
                PeerAnswer::TrafficAnswer(selected.answer())
            }
            PeerRequest::TrafficFetch(request) => {
                PeerAnswer::TrafficFetched(self.with_replica(|replica| replica.fetch(&request)))
            }
            _ => return None,
        })
    }
}
