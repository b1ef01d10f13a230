//! A session node's part: adds up its clients' reports and demands, and makes a batch for each other node.

use std::collections::{BTreeMap, HashMap, HashSet};

use parking_lot::{Mutex, MutexGuard};
use prost::Message;
use quorate_proto::v1::{
    FleetQuotas, InstanceEvidence, LimitShare, ServiceTraffic, TrafficBatch, TrafficEvidence,
    TrafficLimit, TrafficSubscribers,
};
use quorate_types::ServiceKey;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::evidence;
use crate::name::{service_key, traffic_name};
use crate::report::Report;
use crate::sums::{MAX_INSTANCES, MAX_SERIES, MAX_SERVICES, Sums, Table};
use crate::timing::Timing;
use crate::totals::Totals;

/// A client may send two reports per interval, and this many at once.
const BURST: u64 = 32;
/// Clients whose reports are numbered and paced.
const MAX_CLIENTS: usize = 500_000;
/// How long a process's demand counts without being repeated, in milliseconds.
const DEMAND_TTL: u64 = 5_000;
/// Demands of one process, and of all.
const MAX_LIMITS: usize = 256;
const MAX_DEMANDS: usize = 100_000;

/// Batches share a connection with Raft. Beyond this many bytes in a tick, the largest services keep only a few edges
/// and their totals, and beyond twice as many they are left out. Subscribers have as many bytes again.
pub(crate) const MAX_BYTES: usize = 4 << 20;

/// The client that sends a report or a demand.
#[derive(Clone, Copy, Debug)]
pub struct Source {
    /// The same on every node.
    client: u64,
    session: u64,
}

impl Source {
    /// The user is part of the identity, so that no other user can speak for a client by using its id.
    #[must_use]
    pub fn new(user: &str, client_id: &str, session: u64) -> Self {
        let client = xxh3_64_with_seed(client_id.as_bytes(), xxh3_64(user.as_bytes()));
        Self { client, session }
    }
}

/// A process's demand for one fleet limit.
#[derive(Clone, Debug)]
pub struct Demand {
    /// The service that has the limit.
    pub service: ServiceKey,
    /// The limit's name.
    pub limit: String,
    /// The demand divided by the limit's rate.
    pub ratio: f64,
}

/// Collects from the clients of one node.
pub struct Collector {
    timing: Timing,
    epoch: u64,
    pending: Mutex<Pending>,
    demands: Mutex<Demands>,
    /// By node: how many batches with statistics were made for it.
    sent: Mutex<HashMap<u64, u64>>,
    totals: Mutex<Totals>,
}

#[derive(Default)]
struct Pending {
    services: Collected,
    series: usize,
    evidence: usize,
    clients: HashMap<u64, Pace>,
    /// Reports since the last flush that were taken whole, and those that were not.
    reports: [u64; 2],
}

#[derive(Default)]
struct Pace {
    number: u64,
    /// The generic cell rate algorithm's theoretical arrival time.
    due: u64,
    /// When its reports count as evidence again.
    witnesses_at: u64,
}

#[derive(Default)]
struct Demands {
    by_client: HashMap<u64, Process>,
    count: usize,
}

struct Process {
    session: u64,
    seen: u64,
    demands: Vec<Demand>,
}

impl Collector {
    /// A collector that starts now.
    #[must_use]
    pub fn new(timing: Timing, now: u64) -> Self {
        Self {
            timing,
            epoch: now,
            pending: Mutex::default(),
            demands: Mutex::default(),
            sent: Mutex::default(),
            totals: Mutex::default(),
        }
    }

    /// Adds a report, unless it is a repetition or its client reports too often.
    pub fn report(&self, now: u64, source: Source, report: Report) {
        let pending = &mut *self.pending.lock();
        let Some(is_evidence) = pending.admit(now, source, report.number, self.timing) else {
            pending.reports[1] += 1;
            return;
        };
        let (mut is_cut, mut room) = (report.is_cut, MAX_SERIES - pending.series);
        let (mut witnessed, mut evidence_room) = (Vec::new(), MAX_SERIES - pending.evidence);
        for (key, traffic) in report.services {
            if pending.services.len() >= MAX_SERVICES && !pending.services.contains_key(&key) {
                is_cut = true;
                continue;
            }
            let hash = key.stable_hash();
            let (sums, instances) = pending.services.entry(key).or_default();
            if is_evidence && !witnessed.contains(&hash) {
                witnessed.push(hash);
                for (id, counts) in evidence::credible(&traffic.instances) {
                    let sum =
                        instances.entry(Some(id.to_owned()), MAX_INSTANCES, &mut evidence_room);
                    evidence::testify(sum, source.client, counts);
                }
            }
            sums.add(traffic, &mut room);
        }
        (pending.series, pending.evidence) = (MAX_SERIES - room, MAX_SERIES - evidence_room);
        pending.reports[usize::from(is_cut)] += 1;
    }

    /// Replaces a process's demands.
    pub fn demand(&self, now: u64, source: Source, demands: impl Iterator<Item = Demand>) {
        let mut seen = HashSet::new();
        let demands = demands.filter(|one| {
            one.ratio >= 0.0 && seen.insert((one.service.clone(), one.limit.clone()))
        });
        let demands: Vec<_> = demands.take(MAX_LIMITS).collect();
        let all = &mut *self.demands.lock();
        let before = all.by_client.remove(&source.client);
        all.count -= before.map_or(0, |process| process.demands.len());
        if !demands.is_empty() && all.count + demands.len() <= MAX_DEMANDS {
            all.count += demands.len();
            let process = Process {
                session: source.session,
                seen: now,
                demands,
            };
            all.by_client.insert(source.client, process);
        }
    }

    /// Takes what was collected, as a batch for each of `nodes`. `replicas` gives the nodes that keep a slot.
    pub fn flush(
        &self,
        now: u64,
        subscribers: Vec<TrafficSubscribers>,
        nodes: &[u64],
        replicas: impl Fn(u16) -> Vec<u64>,
    ) -> BTreeMap<u64, TrafficBatch> {
        let empty = nodes.iter().map(|node| (*node, TrafficBatch::default()));
        let mut batches: BTreeMap<_, _> = empty.collect();
        let mut address = |key: &ServiceKey, add: &dyn Fn(&mut TrafficBatch)| {
            for node in replicas(key.slot().number()) {
                batches.entry(node).and_modify(add);
            }
        };
        let (services, reports) = self.pending.lock().take(now, self.timing);
        let mut totals = self.totals.lock();
        totals.begin(now, reports);
        let mut parts = Vec::new();
        for (key, (mut sums, instances)) in services {
            let mut traffic = sums.take();
            totals.add(now, &key, &traffic);
            traffic.service = Some(traffic_name(&key));
            let instances = instances.series.into_iter();
            let instances = instances.map(|(id, sum)| InstanceEvidence { id, ..sum });
            let evidence = TrafficEvidence {
                service: traffic.service.clone(),
                instances: instances.collect(),
            };
            parts.push((
                traffic.encoded_len() + evidence.encoded_len(),
                key,
                traffic,
                evidence,
            ));
        }
        drop(totals);
        parts.sort_unstable_by_key(|(size, ..)| *size);
        let mut bytes = 0;
        for (size, key, mut traffic, mut evidence) in parts {
            if bytes + size > MAX_BYTES {
                traffic = condensed(traffic);
                evidence.instances.clear();
            }
            bytes += traffic.encoded_len() + evidence.encoded_len();
            if bytes > 2 * MAX_BYTES {
                break;
            }
            address(&key, &|batch| {
                batch.services.push(traffic.clone());
                batch.evidence.push(evidence.clone());
            });
        }
        let mut bytes = 0;
        for one in subscribers {
            bytes += one.encoded_len();
            if bytes > MAX_BYTES {
                break;
            }
            if let Some(key) = service_key(one.service.as_ref()) {
                address(&key, &|batch| batch.subscribers.push(one.clone()));
            }
        }
        for (key, limit) in self.demands.lock().current(now) {
            address(&key, &|batch| batch.demands.push(limit.clone()));
        }
        let mut sent = self.sent.lock();
        sent.retain(|node, _| nodes.contains(node));
        for (node, batch) in &mut batches {
            let sent = sent.entry(*node).or_default();
            (batch.epoch, batch.sent_before) = (self.epoch, *sent);
            *sent += u64::from(!batch.services.is_empty());
        }
        batches
    }

    /// Hands out a primary's shares: `send` gets each session's shares of one service. If it returns false, the
    /// process is gone, and its demand is forgotten.
    pub fn distribute(
        &self,
        shares: &[TrafficLimit],
        mut send: impl FnMut(&ServiceKey, u64, FleetQuotas) -> bool,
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
            let session = |all: &Demands| all.by_client.get(&client).map(|one| one.session);
            let Some(to) = session(&self.demands.lock()) else {
                continue;
            };
            if !send(&key, to, quota) {
                let mut all = self.demands.lock();
                if session(&all) == Some(to) {
                    let gone = all.by_client.remove(&client);
                    all.count -= gone.map_or(0, |process| process.demands.len());
                }
            }
        }
    }

    /// The counters of all that was flushed.
    pub fn totals(&self) -> MutexGuard<'_, Totals> {
        self.totals.lock()
    }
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

type Collected = HashMap<ServiceKey, (Sums, Table<String, InstanceEvidence>)>;

impl Pending {
    /// `None` if a report is rejected; else whether it counts as evidence, which reporting often must not multiply.
    fn admit(&mut self, now: u64, source: Source, number: u64, timing: Timing) -> Option<bool> {
        if self.clients.len() >= MAX_CLIENTS && !self.clients.contains_key(&source.client) {
            return None;
        }
        let (pace, cost) = (
            self.clients.entry(source.client).or_default(),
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
        // A time far ahead is left from before the clock was set back.
        let memory = BURST * timing.interval;
        self.clients
            .retain(|_, pace| pace.due.abs_diff(now) < memory);
        (self.series, self.evidence) = (0, 0);
        (
            std::mem::take(&mut self.services),
            std::mem::take(&mut self.reports),
        )
    }
}

impl Demands {
    fn current(&mut self, now: u64) -> Vec<(ServiceKey, TrafficLimit)> {
        let processes = &mut self.by_client;
        processes.retain(|_, process| process.seen.abs_diff(now) < DEMAND_TTL);
        self.count = processes.values().map(|one| one.demands.len()).sum();
        let mut limits: HashMap<(&ServiceKey, &str), TrafficLimit> = HashMap::new();
        for (client, process) in processes.iter() {
            for demand in &process.demands {
                let limit = limits.entry((&demand.service, &demand.limit)).or_default();
                limit.clients.push(*client);
                limit.values.push(demand.ratio);
            }
        }
        let limits = limits.into_iter().map(|((key, name), mut limit)| {
            (limit.service, limit.limit) = (Some(traffic_name(key)), name.to_owned());
            (key.clone(), limit)
        });
        limits.collect()
    }
}
