//! A node's part as a replica of slots: merges batches, decides as a primary, and serves queries.

use crate::pool::Names;
use std::collections::{BTreeSet, HashMap};

use quorate_policy::Policy;
use quorate_proto::v1::{
    FleetEjection, FleetEjections, Instance, TrafficBatch, TrafficDecisions, TrafficFetch,
    TrafficFetched,
};
use quorate_types::ServiceKey;

use crate::ejection::Ejections;
use crate::evidence::Evidence;
use crate::graph::{Graph, NOT_KEPT};
use crate::name::{service_key, traffic_name};
use crate::query::{Query, Selected};
use crate::quota::Quotas;
use crate::timing::{Offset, Timing};

/// Fetched history is shifted by multiples of at least so many milliseconds: twice the time that a page may take.
const MIN_CLOCK_UNIT: u64 = 10_000;

/// A node with sessions that sends no batch for this many milliseconds does not reach this one. If it has announced
/// a longer pause, it gets two and a half of those.
const SILENCE: u64 = 10_000;

/// Every node has one, also if it keeps no slot: it holds the copy of the ejections.
pub struct Replica {
    timing: Timing,
    now: u64,
    graph: Graph,
    evidence: Evidence,
    ejections: Ejections,
    quotas: Quotas,
    /// Each session node's epoch, and how many batches with statistics it had sent with its last one.
    senders: HashMap<u64, (u64, u64)>,
    /// Each session node's ticks without a batch, which a stall of this node does not add to.
    silent_ticks: HashMap<u64, u64>,
    /// The `pause_ms` of each session node's last batch.
    pauses: HashMap<u64, u64>,
}

impl Replica {
    /// A replica of no slot.
    #[must_use]
    pub fn new(timing: Timing, now: u64) -> Self {
        Self {
            timing,
            now,
            graph: Graph::new(timing, now),
            evidence: Evidence::default(),
            ejections: Ejections::default(),
            quotas: Quotas::default(),
            senders: HashMap::new(),
            silent_ticks: HashMap::new(),
            pauses: HashMap::new(),
        }
    }

    /// Sets how to tell whether a service has been registered. Without it, all count as registered.
    #[must_use]
    pub fn with_registry(
        mut self,
        was_registered: impl Fn(&ServiceKey) -> bool + Send + Sync + 'static,
    ) -> Self {
        self.graph.names = Names(Box::new(was_registered));
        self
    }

    /// Sets the time of the calls that follow.
    pub fn at(&mut self, now: u64) -> &mut Self {
        self.now = self.now.max(now);
        self.graph.close(self.now);
        self
    }

    /// Takes on the slots that `is_kept`, and forgets the others and the nodes that are not among `nodes`.
    pub fn keep(&mut self, nodes: &[u64], is_kept: impl Fn(u16) -> bool) {
        self.senders.retain(|node, _| nodes.contains(node));
        self.pauses.retain(|node, _| nodes.contains(node));
        self.graph.keep(self.now, is_kept);
    }

    /// Called each tick with the nodes that are up and have sessions. While one of them sends no batches, as over a
    /// broken link, the history is incomplete.
    pub fn await_batches(&mut self, nodes: &[u64]) {
        self.silent_ticks.retain(|node, _| nodes.contains(node));
        for node in nodes {
            let ticks = self.silent_ticks.entry(*node).or_default();
            *ticks += 1;
            let pause = self.pauses.get(node).copied().unwrap_or(0);
            if *ticks * self.timing.tick > SILENCE.max(pause.saturating_mul(5) / 2) {
                self.graph.missed(self.now);
            }
        }
    }

    /// Merges a session node's batch, and returns the decisions about the services for which this node `is_primary`.
    /// A node that may be cut off from most clients must not divide limits.
    pub fn receive(
        &mut self,
        from: u64,
        batch: TrafficBatch,
        is_primary: impl Fn(&ServiceKey) -> bool,
        may_divide: bool,
    ) -> TrafficDecisions {
        let now = self.now;
        if !batch.newcomers_only {
            self.silent_ticks.remove(&from);
            self.pauses.insert(from, batch.pause_ms);
            let sent = batch.sent_before + u64::from(!batch.services.is_empty());
            let known = self.senders.insert(from, (batch.epoch, sent));
            let known = known.filter(|(epoch, _)| *epoch == batch.epoch);
            if batch.sent_before > known.map_or(0, |(_, sent)| sent) {
                self.graph.missed(now);
            }
        }
        for traffic in batch.services {
            self.graph.add(now, traffic);
        }
        self.graph.subscribe(now, from, batch.subscribers);
        for evidence in batch.evidence {
            if let Some(key) = service_key(evidence.service.as_ref()) {
                let holder = self.graph.names.holder(&key);
                self.evidence.add(key, holder, evidence);
            }
        }
        self.quotas.add(now, from, &batch.demands);
        if !batch.newcomers_only {
            self.quotas.withdraw(now, from, &batch.demands);
        }
        // Until every session node has sent its demands, the first would get the whole limit.
        let warm_up = 2 * self.timing.tick + 1_000;
        let divides = |key: ServiceKey| {
            let slot = self.graph.slot_of(&key);
            may_divide && is_primary(&key) && slot.is_some_and(|slot| slot.taken + warm_up <= now)
        };
        let demands = batch.demands.into_iter();
        let demands = demands.filter(|one| service_key(one.service.as_ref()).is_some_and(divides));
        TrafficDecisions {
            shares: demands.filter_map(|one| self.quotas.divide(one)).collect(),
        }
    }

    /// The services that their primary should [`review`](Self::review) at the end of an interval.
    #[must_use]
    pub fn suspects(&self) -> BTreeSet<ServiceKey> {
        let suspects = self.evidence.suspects().chain(self.ejections.services());
        suspects.cloned().collect()
    }

    /// Ejects a service's outliers within its policy's budget, and ends the ejections that no longer fit it.
    pub fn review(&mut self, key: &ServiceKey, policy: &Policy, instances: &[Instance]) {
        self.ejections
            .review(self.now, key, policy, instances, &mut self.evidence);
    }

    /// Begins a new interval of evidence, after the reviews.
    pub fn age_evidence(&mut self) {
        self.evidence.age();
    }

    /// The lists that the other nodes should [`adopt`](Self::adopt): of the services for which this node `is_primary`.
    #[must_use]
    pub fn decided(&self, is_primary: impl Fn(&ServiceKey) -> bool) -> Vec<FleetEjections> {
        let services = self.ejections.services().filter(|key| is_primary(key));
        let lists = services.map(|key| FleetEjections {
            service: Some(traffic_name(key)),
            instances: self.ejections(key),
        });
        lists.collect()
    }

    /// Copies the ejections that another node has decided, for the services of which `it_is_primary`.
    pub fn adopt(
        &mut self,
        lists: Vec<FleetEjections>,
        it_is_primary: impl Fn(&ServiceKey) -> bool,
    ) {
        for list in lists {
            if let Some(key) = service_key(list.service.as_ref()).filter(&it_is_primary) {
                self.ejections.adopt(self.now, key, list.instances);
            }
        }
    }

    /// The lists to send to this node's subscribers: those that have changed, and with `repeat` all current ones.
    pub fn announce(&mut self, repeat: bool) -> Vec<(ServiceKey, FleetEjections)> {
        self.ejections.announce(self.now, repeat)
    }

    /// A service's ejected instances.
    #[must_use]
    pub fn ejections(&self, key: &ServiceKey) -> Vec<FleetEjection> {
        self.ejections.of(key, self.now)
    }

    /// How many instances are ejected, for each service that has or recently had any.
    #[must_use]
    pub fn ejected(&self) -> Vec<(ServiceKey, usize)> {
        let services = self.ejections.services();
        let counts = services.map(|key| (key.clone(), self.ejections(key).len()));
        counts.collect()
    }

    /// Selects the frames for one page of a query. Decoding them needs no access to the replica. The times of the query
    /// and of its result are on a clock that now shows `clock_ms`.
    #[must_use]
    pub fn select(&self, query: &Query, slots: &[u32], clock_ms: u64) -> Selected {
        let offset = Offset::between(self.now, clock_ms, 1_000);
        query.select(&self.graph, slots, self.timing, offset, |key| {
            self.ejections(key)
        })
    }

    /// The slots whose history should now be fetched from their other replicas.
    pub fn take_incomplete(&mut self) -> Vec<u32> {
        self.graph.take_incomplete(self.now)
    }

    /// One page of history for another replica.
    #[must_use]
    pub fn fetch(&self, request: &TrafficFetch) -> TrafficFetched {
        TrafficFetched {
            clock_ms: self.now,
            ..self.graph.fetch(request)
        }
    }

    /// Installs a page that was fetched for these slots.
    pub fn install(&mut self, slots: &[u32], mut page: TrafficFetched) {
        let unit = MIN_CLOCK_UNIT.next_multiple_of(self.timing.interval);
        let offset = Offset::between(page.clock_ms, self.now, unit);
        for frame in page.services.iter_mut().flat_map(|one| &mut one.frames) {
            (frame.from_ms, frame.to_ms) = (offset.apply(frame.from_ms), offset.apply(frame.to_ms));
        }
        for since in page
            .complete_since_ms
            .iter_mut()
            .filter(|since| **since != NOT_KEPT)
        {
            *since = offset.apply(*since);
        }
        self.graph.install(self.now, slots, page);
    }

    /// The size of the history.
    #[must_use]
    pub fn history_bytes(&self) -> usize {
        self.graph.bytes
    }
}
