//! A session node's part: adds up its clients' reports and demands, and makes a batch for each other node.

use crate::pool::{Holder, Names, Pool, in_fair_order};
use std::collections::{BTreeMap, HashMap};

use parking_lot::{Mutex, MutexGuard};
use prost::Message;
use quorate_proto::v1::{
    FleetEjections, FleetQuotas, LimitShare, ServiceTraffic, TrafficBatch, TrafficEvidence,
    TrafficLimit, TrafficSubscribers,
};
use quorate_types::ServiceKey;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::demands::{self, Demand, Demands};
use crate::evidence::Testimony;
use crate::link::Link;
use crate::name::{service_key, traffic_name};
use crate::report::Report;
use crate::sums::{MAX_SERIES, MAX_SERVICES, Sums};
use crate::timing::Timing;
use crate::totals::Totals;

/// A client may send two reports per interval, and this many at once.
const BURST: u64 = 32;
/// Clients whose reports are numbered and paced.
const MAX_CLIENTS: usize = 500_000;

/// Batches share a connection with Raft. Beyond this many bytes in a tick, the largest holders' largest services keep only a few edges
/// and their totals, and beyond twice as many they are left out. Subscribers have as many bytes again, and evidence has half as
/// many of its own, since any reader can enlarge the rest.
pub(crate) const MAX_BYTES: usize = 4 << 20;

/// Where a client gets its shares.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Session {
    /// The edge node that has the session, unless this node has it.
    pub edge: Option<u64>,
    /// The session's id there.
    pub id: u64,
}

/// The client that sends a report or a demand.
#[derive(Clone, Copy, Debug)]
pub struct Source {
    /// The client's id, which is the same on every node.
    pub(crate) client: u64,
    pub(crate) session: Session,
    user: Option<Holder>,
}

impl Source {
    /// The user is part of the identity, so that no other user can speak for a client by using its id.
    #[must_use]
    pub fn new(user: &str, client_id: &str, session: u64) -> Self {
        let client = xxh3_64_with_seed(client_id.as_bytes(), xxh3_64(user.as_bytes()));
        let user = (!user.is_empty()).then(|| Holder::user(user));
        Self {
            client,
            session: Session {
                edge: None,
                id: session,
            },
            user,
        }
    }

    /// States that the client is connected to an edge node.
    #[must_use]
    pub fn at_edge(mut self, edge: u64) -> Self {
        self.session.edge = Some(edge);
        self
    }

    /// States whether the user has the root role.
    #[must_use]
    pub fn of_root(mut self, is_root: bool) -> Self {
        if let Some(user) = &mut self.user {
            user.is_root = is_root;
        }
        self
    }

    /// The holder of what it reports about a service.
    pub(crate) fn holder(&self, service: Option<&ServiceKey>) -> Holder {
        let namespace = || Holder::namespace(service.map_or("", ServiceKey::namespace));
        self.user.unwrap_or_else(namespace)
    }
}

/// The node state that batches depend on, besides its clients' reports and demands.
#[derive(Debug, Default)]
pub struct NodeState {
    /// Whether replicas await its batches.
    pub has_sessions: bool,
    /// Once per report interval.
    pub subscribers: Vec<TrafficSubscribers>,
    /// The ejections that the node has [decided](crate::Replica::decided).
    pub ejections: Vec<FleetEjections>,
    /// In a large cluster whose members all read `pause_ms`: the factor by which idle links lengthen their pauses.
    pub slowdown: Option<f64>,
}

impl NodeState {
    /// Changes when an ejection begins or ends, but not with the time that it has left.
    fn digest_of_ejections(&self) -> u64 {
        let all = self.ejections.iter().flat_map(|list| &list.instances);
        all.map(|one| xxh3_64_with_seed(one.id.as_bytes(), one.since_ms))
            .fold(0, u64::wrapping_add)
    }
}

/// Collects from the clients of one node.
pub struct Collector {
    timing: Timing,
    epoch: u64,
    names: Names,
    pending: Mutex<Pending>,
    demands: Mutex<Demands>,
    /// The state of the link to each node.
    links: Mutex<HashMap<u64, Link>>,
    totals: Mutex<Totals>,
}

#[derive(Default)]
struct Pending {
    services: Collected,
    names: Pool<MAX_SERVICES>,
    series: Pool<MAX_SERIES>,
    evidence: Pool<MAX_SERIES>,
    clients: HashMap<u64, Pace>,
    paced: Pool<MAX_CLIENTS>,
    /// Reports since the last flush that were taken whole, and those that were not.
    reports: [u64; 2],
}

#[derive(Default)]
struct Pace {
    holder: Holder,
    number: u64,
    /// The generic cell rate algorithm's theoretical arrival time.
    due: u64,
    /// When its reports count as evidence again.
    witnesses_at: u64,
}

impl Collector {
    /// A collector that starts now.
    #[must_use]
    pub fn new(timing: Timing, now: u64) -> Self {
        Self {
            timing,
            epoch: now,
            names: Names::default(),
            pending: Mutex::default(),
            demands: Mutex::default(),
            links: Mutex::default(),
            totals: Mutex::default(),
        }
    }

    /// Sets the check for registered services, like [`Replica::with_registry`](crate::Replica::with_registry).
    #[must_use]
    pub fn with_registry(
        mut self,
        was_registered: impl Fn(&ServiceKey) -> bool + Send + Sync + 'static,
    ) -> Self {
        self.names = Names(Box::new(was_registered));
        self
    }

    /// Adds a report, unless it is a repetition or its client reports too often.
    pub fn report(&self, now: u64, source: Source, report: Report) {
        let pending = &mut *self.pending.lock();
        let Some(is_evidence) = pending.admit(now, source, &report, self.timing) else {
            pending.reports[1] += 1;
            return;
        };
        let mut is_cut = report.is_cut;
        for (key, traffic, is_witness) in report.services {
            let holder = source.holder(Some(&key));
            if !pending.services.contains_key(&key) && !pending.names.take(holder, 1) {
                is_cut = true;
                continue;
            }
            let new = || (holder, Sums::default(), Testimony::default());
            let (owner, sums, testimony) = pending.services.entry(key).or_insert_with(new);
            // Of those who report a service, the smallest holds it, so a flood does not take others' services with it.
            let names = &mut pending.names;
            if names.usage(holder).held + 1 < names.usage(*owner).held && names.take(holder, 1) {
                names.release(std::mem::replace(owner, holder), 1);
            }
            if is_evidence && is_witness {
                let add = |room: &mut usize| testimony.add(source.client, &traffic.instances, room);
                pending.evidence.within(holder, add);
            }
            sums.add_for(holder, traffic, &mut pending.series);
        }
        pending.reports[usize::from(is_cut)] += 1;
    }

    /// Replaces a process's demands.
    pub fn demand(&self, now: u64, source: Source, demands: impl Iterator<Item = Demand>) {
        let demands = demands::valid(demands);
        self.demands.lock().replace(now, source, demands);
    }

    /// Whether a process has just begun to enforce a limit. Until it has a share, it admits the whole rate.
    pub fn has_newcomers(&self, now: u64) -> bool {
        self.demands.lock().has_newcomers(now)
    }

    /// Batches with the demands of those processes alone, to be sent between ticks.
    pub fn newcomers(
        &self,
        now: u64,
        replicas: impl Fn(u16) -> Vec<u64>,
    ) -> BTreeMap<u64, TrafficBatch> {
        let mut batches = BTreeMap::<_, TrafficBatch>::new();
        for (key, limit) in self.demands.lock().current(now, true) {
            for node in replicas(key.slot().number()) {
                let batch = batches.entry(node).or_default();
                batch.newcomers_only = true;
                batch.demands.push(limit.clone());
            }
        }
        batches
    }

    /// Takes what was collected, as a batch for each of `nodes` that needs one. `replicas` gives the nodes that keep a slot.
    pub fn flush(
        &self,
        now: u64,
        mut state: NodeState,
        nodes: &[u64],
        replicas: impl Fn(u16) -> Vec<u64>,
    ) -> BTreeMap<u64, TrafficBatch> {
        let empty = |node: &u64| (*node, TrafficBatch::default());
        let mut batches: BTreeMap<_, _> = nodes.iter().map(empty).collect();
        let mut address = |key: &ServiceKey, add: &dyn Fn(&mut TrafficBatch)| {
            for node in replicas(key.slot().number()) {
                batches.entry(node).and_modify(add);
            }
        };
        let (services, reports) = self.pending.lock().take(now, self.timing);
        let mut totals = self.totals.lock();
        totals.begin(now, reports);
        let (mut parts, mut witnessed) = (Vec::new(), Vec::new());
        for (key, (holder, mut sums, testimony)) in services {
            let mut traffic = sums.take();
            totals.add(now, holder, &key, &traffic);
            traffic.service = Some(traffic_name(&key));
            let evidence = TrafficEvidence {
                service: traffic.service.clone(),
                instances: testimony.into_instances(),
            };
            witnessed.push((evidence.encoded_len(), holder, key.clone(), evidence));
            parts.push((traffic.encoded_len(), holder, key, traffic));
        }
        drop(totals);
        let mut bytes = 0;
        for (mut size, _, key, mut traffic) in smallest_first(parts) {
            if bytes + size > MAX_BYTES {
                traffic = condensed(traffic);
                size = traffic.encoded_len();
            }
            bytes += size;
            if bytes > 2 * MAX_BYTES {
                break;
            }
            address(&key, &|batch| batch.services.push(traffic.clone()));
        }
        let mut bytes = 0;
        witnessed.retain(|(.., evidence)| !evidence.instances.is_empty());
        for (size, _, key, evidence) in smallest_first(witnessed) {
            if bytes + size <= MAX_BYTES / 2 {
                bytes += size;
                address(&key, &|batch| batch.evidence.push(evidence.clone()));
            }
        }
        let mut bytes = 0;
        let subscribers = in_fair_order(std::mem::take(&mut state.subscribers), |one| {
            let key = service_key(one.service.as_ref());
            let holder = key.map_or(Holder::READERS, |key| self.names.holder(&key));
            (holder, one.encoded_len())
        });
        for one in subscribers {
            bytes += one.encoded_len();
            if bytes > MAX_BYTES {
                break;
            }
            if let Some(key) = service_key(one.service.as_ref()) {
                address(&key, &|batch| batch.subscribers.push(one.clone()));
            }
        }
        for (key, limit) in self.demands.lock().current(now, false) {
            address(&key, &|batch| batch.demands.push(limit.clone()));
        }
        let mut links = self.links.lock();
        links.retain(|node, _| nodes.contains(node));
        let ejections = state.digest_of_ejections();
        batches.retain(|node, batch| {
            let link = links.entry(*node).or_default();
            let is_sent = link.admit(now, batch, (&state, ejections), self.timing);
            if is_sent {
                batch.epoch = self.epoch;
                batch.ejections.clone_from(&state.ejections);
            }
            is_sent
        });
        batches
    }

    /// Notes that a batch may not have reached a node, so that the next tick has one for it.
    pub fn failed(&self, node: u64) {
        if let Some(link) = self.links.lock().get_mut(&node) {
            link.has_failed = true;
        }
    }

    /// Hands out a primary's shares: `send` gets each session's shares of one service. If it returns false, the
    /// process is gone, and its demand is forgotten.
    pub fn distribute(
        &self,
        shares: &[TrafficLimit],
        mut send: impl FnMut(&ServiceKey, Session, FleetQuotas) -> bool,
    ) {
        let mut quotas: HashMap<(ServiceKey, u64), FleetQuotas> = HashMap::new();
        for limit in shares {
            let Some(key) = service_key(limit.service.as_ref()) else {
                continue;
            };
            for (client, share) in limit.clients.iter().zip(&limit.values) {
                let quota = quotas.entry((key.clone(), *client)).or_default();
                quota.limits.push(LimitShare {
                    service: limit.service.clone(),
                    limit: limit.limit.clone(),
                    share: *share,
                });
            }
        }
        for ((key, client), quota) in quotas {
            let session = self.demands.lock().session(client);
            if let Some(session) = session.filter(|session| !send(&key, *session, quota)) {
                self.demands.lock().forget(client, session);
            }
        }
    }

    /// The counters of all that was flushed.
    pub fn totals(&self) -> MutexGuard<'_, Totals> {
        self.totals.lock()
    }
}

/// A part of a batch, with its size.
type Part<T> = (usize, Holder, ServiceKey, T);

fn smallest_first<T>(mut parts: Vec<Part<T>>) -> impl Iterator<Item = Part<T>> {
    parts.sort_unstable_by_key(|(size, ..)| *size);
    in_fair_order(parts, |(size, holder, ..)| (*holder, *size))
}

/// The same totals in as few series as on a full node.
fn condensed(traffic: ServiceTraffic) -> ServiceTraffic {
    let (service, mut sums) = (traffic.service.clone(), Sums::default());
    sums.add(traffic, &mut 0);
    ServiceTraffic {
        service,
        ..sums.take()
    }
}

type Collected = HashMap<ServiceKey, (Holder, Sums, Testimony)>;

impl Pending {
    /// `None` if a report is rejected; else whether it counts as evidence, which reporting often must not multiply.
    fn admit(&mut self, now: u64, source: Source, report: &Report, timing: Timing) -> Option<bool> {
        let (number, holder) = (
            report.number,
            source.holder(report.services.first().map(|(key, ..)| key)),
        );
        if !self.clients.contains_key(&source.client) && !self.paced.take(holder, 1) {
            return None;
        }
        let (pace, cost) = (
            self.clients.entry(source.client).or_insert(Pace {
                holder,
                ..Pace::default()
            }),
            timing.interval / 2,
        );
        if (pace.due > 0 && number <= pace.number) || pace.due >= now + BURST * cost {
            return None;
        }
        (pace.number, pace.due) = (number, pace.due.max(now) + cost);
        let is_evidence = pace.witnesses_at <= now;
        if is_evidence {
            pace.witnesses_at = now + cost;
        }
        Some(is_evidence)
    }

    fn take(&mut self, now: u64, timing: Timing) -> (Collected, [u64; 2]) {
        let memory = BURST * timing.interval;
        self.clients.retain(|_, pace| {
            let is_kept = pace.due.abs_diff(now) < memory;
            if !is_kept {
                self.paced.release(pace.holder, 1);
            }
            is_kept
        });
        (self.names, self.series, self.evidence) = Default::default();
        (
            std::mem::take(&mut self.services),
            std::mem::take(&mut self.reports),
        )
    }
}
