//! Seeded simulations of three nodes that each keep every slot, on a simulated clock.

mod bounds;
mod ejection;
mod history;
mod quota;
mod refusals;
mod served;
mod sharing;

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use quorate_policy::Policy;
use quorate_proto::v1::{
    EdgeTraffic, Instance, ServiceTraffic, TrafficBatch, TrafficCounts, TrafficFetch, TrafficQuery,
    TrafficReport, TrafficResponse,
};
use quorate_types::{ServiceKey, latency};

use crate::*;

const INTERVAL: u64 = 10_000;
const NODES: [u64; 3] = [0, 1, 2];

fn timing() -> Timing {
    Timing::new(Duration::from_millis(INTERVAL))
}

fn key(name: &str) -> ServiceKey {
    ServiceKey::new("shop", name).unwrap()
}

fn source(client: u64) -> Source {
    Source::new("", &client.to_string(), client)
}

/// Calls that each take `millis`.
fn counts(ok: u64, fail: u64, millis: u64) -> TrafficCounts {
    TrafficCounts {
        ok,
        fail,
        latency_sum_us: (ok + fail) * millis * 1_000,
        first_bucket: latency::bucket(Duration::from_millis(millis)) as u32,
        latency: vec![ok + fail],
        ..TrafficCounts::default()
    }
}

fn calls_to(service: &str, route: &str, counts: TrafficCounts) -> ServiceTraffic {
    ServiceTraffic {
        service: Some(traffic_name(&key(service))),
        edges: vec![EdgeTraffic {
            route: route.to_owned(),
            counts: Some(counts),
            ..EdgeTraffic::default()
        }],
        ..ServiceTraffic::default()
    }
}

fn query(service: &str) -> TrafficQuery {
    TrafficQuery {
        namespace: "shop".to_owned(),
        service: service.to_owned(),
        ..TrafficQuery::default()
    }
}

fn total(page: &TrafficResponse) -> TrafficCounts {
    let mut sum = TrafficCounts::default();
    for row in page.services.iter().flat_map(|service| &service.rows) {
        sum.add(row.counts.as_ref().unwrap());
    }
    sum
}

struct Node {
    collector: Collector,
    replica: Replica,
    is_up: bool,
}

impl Node {
    fn new(now: u64) -> Self {
        let mut replica = Replica::new(timing(), now);
        replica.keep(&NODES, |_| true);
        Self {
            collector: Collector::new(timing(), now),
            replica,
            is_up: true,
        }
    }
}

struct World {
    now: u64,
    nodes: Vec<Node>,
    /// Loses the batches from one node to another.
    broken_link: Option<(usize, usize)>,
    reports: u64,
    /// Clients from this number on are no witnesses.
    first_untrusted: u64,
    /// The policy of the service `orders`.
    policy: Policy,
    instances: Vec<Instance>,
    /// Each client's share of the limit.
    shares: HashMap<u64, f64>,
}

impl World {
    /// A cluster that has run for a minute and a half. Its clock is in the first second of an interval.
    fn new() -> Self {
        let now = 1_800_000_000_500;
        let mut world = Self {
            now,
            nodes: NODES.map(|_| Node::new(now)).into(),
            broken_link: None,
            reports: 0,
            first_untrusted: u64::MAX,
            policy: Policy::default(),
            instances: Vec::new(),
            shares: HashMap::new(),
        };
        world.intervals(9);
        world
    }

    fn up(&self) -> Vec<usize> {
        (0..3).filter(|node| self.nodes[*node].is_up).collect()
    }

    /// Clients spread over the nodes that are up.
    fn collector(&self, client: u64) -> &Collector {
        let up = self.up();
        &self.nodes[up[client as usize % up.len()]].collector
    }

    fn report(&mut self, client: u64, caller: &str, services: Vec<ServiceTraffic>) {
        self.reports += 1;
        let number = self.reports;
        let report = TrafficReport { number, services };
        let has_role =
            |_: &ServiceKey, role| role != Role::Witness || client < self.first_untrusted;
        let report = Report::check(report, Some(&key(caller)), timing(), has_role);
        self.collector(client)
            .report(self.now, source(client), report);
    }

    /// One second, as the server's task runs it. The first node that is up is the primary.
    fn tick(&mut self) {
        self.now += 1_000;
        let (now, up) = (self.now, self.up());
        for &node in &up {
            let replica = self.nodes[node].replica.at(now);
            if now % INTERVAL < 1_000 {
                for service in replica.suspects().iter().filter(|_| node == up[0]) {
                    replica.review(service, &self.policy, &self.instances);
                }
                replica.age_evidence();
            }
            replica.announce(false);
            replica.await_batches(&up.iter().map(|node| *node as u64).collect::<Vec<_>>());
        }
        for &from in &up {
            let node = &self.nodes[from];
            let state = NodeState {
                has_sessions: true,
                ejections: node.replica.decided(|_| from == up[0]),
                ..NodeState::default()
            };
            let batches = node.collector.flush(now, state, &NODES, |_| NODES.into());
            self.deliver(from, batches);
        }
        up.into_iter().for_each(|node| self.fetch_history(node));
    }

    fn deliver(&mut self, from: usize, batches: BTreeMap<u64, TrafficBatch>) {
        let up = self.up();
        for (to, batch) in batches {
            let to = to as usize;
            if !up.contains(&to) || self.broken_link == Some((from, to)) {
                continue;
            }
            let replica = &mut self.nodes[to].replica;
            replica.adopt(batch.ejections.clone(), |_| to != from);
            let decisions = replica.receive(from as u64, batch, |_| to == up[0], true);
            let collector = &self.nodes[from].collector;
            collector.distribute(&decisions.shares, |_, client, quotas| {
                self.shares.insert(client.id, quotas.limits[0].share);
                true
            });
        }
    }

    fn fetch_history(&mut self, node: usize) {
        let slots = self.nodes[node].replica.take_incomplete();
        for other in self.up().into_iter().filter(|_| !slots.is_empty()) {
            let mut request = TrafficFetch {
                slots: slots.clone(),
                after: None,
            };
            loop {
                let page = self.nodes[other].replica.fetch(&request);
                request.after.clone_from(&page.next);
                self.nodes[node].replica.install(&slots, page);
                if request.after.is_none() {
                    break;
                }
            }
        }
    }

    fn intervals(&mut self, count: u64) {
        (0..count * INTERVAL / 1_000).for_each(|_| self.tick());
    }

    fn query(&self, query: TrafficQuery) -> TrafficResponse {
        let query = Query::new(query).unwrap();
        let mut gather = Gather::new(&query);
        for node in self.up() {
            let slots: Vec<_> = gather.incomplete().collect();
            let selected = self.nodes[node].replica.select(&query, &slots, self.now);
            gather.add(&slots, selected.answer());
        }
        gather.finish().unwrap()
    }
}
