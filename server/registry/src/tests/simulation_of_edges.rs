//! Edges behind upstreams under seeded faults, while programs come and go.

use std::collections::BTreeSet;

use quorate_proto::v1::change_slots_request::Change;

use super::clients::*;
use super::cluster::{Cluster, Program, id};
use super::divided::{SERVICES, for_each_seed, watcher};

const EDGES: usize = 5;

#[test]
fn simulation_no_consumer_loses_a_live_instance() {
    for_each_seed("the registry's edges", |seed| {
        let faults = Simulation::new(seed).run();
        // `make verify` keeps this seed, which has failed.
        if seed == 83 {
            assert_eq!(faults, [6, 1, 0, 2, 6, 2, 2, 4]);
        }
    });
}

struct Simulation {
    cluster: Cluster,
    random: fastrand::Rng,
    edges: Vec<usize>,
    programs: Vec<Program>,
    consumers: Vec<Consumer>,
    seconds: u32,
}

struct Consumer {
    node: usize,
    client: Client,
    views: Views,
    /// The services and ids that it has seen.
    seen: BTreeSet<(&'static str, String)>,
}

impl Consumer {
    fn at(cluster: &Cluster, node: usize) -> Self {
        Self {
            node,
            client: watcher(cluster, node),
            views: Views::default(),
            seen: BTreeSet::new(),
        }
    }
}

impl Simulation {
    fn new(seed: u64) -> Self {
        // Every fourth cluster is large, and so has sparse digests and slow pulses.
        let members = if seed % 4 == 3 { 20 } else { 6 };
        let mut cluster = Cluster::placed(members, seed);
        let edges: Vec<_> = (0..EDGES).map(|n| cluster.add_edge(n, |_| ())).collect();
        // The last member is never struck.
        let nodes = Vec::from_iter(edges.iter().copied().chain([members - 1]));
        let program = |node: &usize| {
            let mut program = Program::new(&node.to_string());
            program.connect(&cluster, *node);
            program
        };
        Self {
            programs: nodes.iter().map(program).collect(),
            consumers: nodes
                .iter()
                .map(|node| Consumer::at(&cluster, *node))
                .collect(),
            random: fastrand::Rng::with_seed(seed),
            cluster,
            edges,
            seconds: 0,
        }
    }

    /// Returns the kinds of the faults.
    fn run(mut self) -> Vec<u8> {
        self.pass(8, true);
        let mut faults = Vec::new();
        for _ in 0..8 {
            self.cluster.has_quorum = self.random.u8(..4) > 0;
            faults.push(self.strike());
            self.pass(if self.cluster.members > 16 { 5 } else { 4 }, false);
            self.assert_current();
        }
        faults
    }

    /// One fault, and its end. Returns its kind.
    fn strike(&mut self) -> u8 {
        let index = self.random.usize(..EDGES);
        let (edge, member) = (
            self.edges[index],
            self.random.usize(..self.cluster.members - 1),
        );
        let (short, long) = (self.random.u32(1..=5), self.random.u32(1..25));
        let fault = self.random.u8(..7);
        println!(
            "second {}: fault {fault}, edge {edge}, member {member}, {short} or {long} s",
            self.seconds
        );
        match fault {
            0 => {
                self.cluster.kill(edge);
                self.edges[index] = self.cluster.add_edge(member, |_| ());
                self.consumers[index] = Consumer::at(&self.cluster, self.edges[index]);
                self.move_programs(edge);
                self.pass(long, true);
            }
            1 => {
                self.cluster.kill(member);
                self.pass(short, true);
                self.reconnect(member);
                self.pass(long, true);
                self.cluster.start(member, false);
            }
            2 => {
                self.cluster.upstreams.remove(&edge);
                self.move_programs(edge);
                self.pass(long, true);
                self.cluster.connect(edge, member);
            }
            3 => {
                self.cluster.isolated.insert(member);
                self.pass(short, true);
                self.reconnect(member);
                self.pass(long, true);
                self.cluster.isolated.clear();
            }
            4 => {
                let upstream = self.cluster.upstreams[&edge];
                // The server relays between two members through a third, which is not simulated.
                self.cluster
                    .broken_for_edges
                    .insert((upstream.min(member), upstream.max(member)));
                self.pass(long, true);
                self.cluster.broken_for_edges.clear();
            }
            _ => {
                let change = if fault == 5 {
                    Change::Drain
                } else {
                    Change::Fill
                };
                self.cluster.change(change(id(member)));
                self.pass(long, true);
            }
        }
        fault
    }

    fn move_programs(&mut self, from: usize) {
        let others = self.edges.iter().filter(|edge| **edge != from);
        let others: Vec<_> = others.copied().collect();
        for program in self
            .programs
            .iter_mut()
            .filter(|one| one.home == Some(from))
        {
            program.connect(&self.cluster, others[self.random.usize(..others.len())]);
        }
    }

    /// Gives the edges of a member another upstream.
    fn reconnect(&mut self, from: usize) {
        let members = self.cluster.members;
        for edge in &self.edges {
            if self
                .cluster
                .upstreams
                .get(edge)
                .is_none_or(|upstream| *upstream == from)
            {
                self.cluster
                    .connect(*edge, (from + self.random.usize(1..members)) % members);
            }
        }
    }

    fn live(&self) -> BTreeSet<(&'static str, String)> {
        let of = |service| {
            self.programs
                .iter()
                .flat_map(move |one| one.ids(service).map(move |id| (service, id)))
        };
        SERVICES.into_iter().flat_map(of).collect()
    }

    fn pass(&mut self, seconds: u32, with_churn: bool) {
        for _ in 0..seconds {
            self.seconds += 1;
            if with_churn {
                let program = &mut self.programs[self.random.usize(..=EDGES)];
                let service = SERVICES[self.random.usize(..SERVICES.len())];
                let old = program.ids(service).next();
                match old {
                    Some(id) if self.random.bool() => program.deregister(service, &id),
                    _ => program.register(service, instance(&self.seconds.to_string(), 2)),
                }
            }
            self.cluster.pass(1_000);
            self.programs.iter_mut().for_each(Program::beat);
            let live = self.live();
            for consumer in &mut self.consumers {
                consumer.client.beat();
                // This checks hashes, and that nothing is back from the dead.
                for event in consumer.client.take() {
                    consumer.views.apply(&event);
                    let views = SERVICES
                        .iter()
                        .filter_map(|service| Some((*service, consumer.views.0.get(*service)?)));
                    let seen = views.flat_map(|(service, view)| {
                        view.instances.keys().map(move |id| (service, id.clone()))
                    });
                    let before = std::mem::replace(&mut consumer.seen, seen.collect());
                    let lost: Vec<_> = before
                        .difference(&consumer.seen)
                        .filter(|one| live.contains(one))
                        .collect();
                    assert!(
                        lost.is_empty(),
                        "node {} lost {lost:?} in second {}: {event:?}",
                        consumer.node,
                        self.seconds
                    );
                }
            }
        }
    }

    fn assert_current(&self) {
        for consumer in &self.consumers {
            let (node, second) = (consumer.node, self.seconds);
            let live = self.live();
            let wrong = Vec::from_iter(consumer.seen.symmetric_difference(&live));
            assert!(
                wrong.is_empty(),
                "node {node} in second {second}: {wrong:?}"
            );
            assert!(
                consumer.views.0.values().all(|view| view.complete),
                "node {node} in second {second}"
            );
        }
    }
}
