//! The registry's traffic with many data nodes and edges. `make registry-scale` runs it; `docs/internals/simulations.md` has results.

use std::collections::BTreeSet;
use std::ops::Range;

use quorate_proto::v1::session_command::Body as Command;

use super::clients::*;
use super::cluster::{Cluster, Traffic, Volume};

/// Instances registered at each edge, and services subscribed to there.
const PER_EDGE: usize = 10;
/// Instances registered at each data node.
const PER_MEMBER: usize = 100;

/// `REGISTRY_SCALE` lists sizes as data nodes `x` edges, all in the same ratio.
#[test]
#[ignore = "takes minutes"]
fn traffic_per_node_does_not_grow_with_the_cluster() {
    let sizes = std::env::var("REGISTRY_SCALE").unwrap_or_else(|_| "25x250 100x1000".into());
    println!("| size | load | data node | upstream | edge |\n|---|---|--:|--:|--:|");
    let results = Vec::from_iter(sizes.split_whitespace().map(|size| {
        let (members, edges) = size.split_once('x').expect("a size such as 100x1000");
        Fleet::run(members.parse().unwrap(), edges.parse().unwrap())
    }));
    for (load, (first, last)) in results[0].iter().zip(results.last().unwrap()).enumerate() {
        assert!(
            *last < 1.5 * first,
            "load {load}: from {first} to {last} messages per data node"
        );
    }
}

struct Fleet {
    cluster: Cluster,
    nodes: usize,
    clients: Vec<(Client, Views)>,
    /// The service and id of each instance, by the node that it is registered at.
    registered: Vec<Vec<(String, String)>>,
    made: u64,
}

impl Fleet {
    /// Returns the messages per second of a data node under each load.
    fn run(members: usize, edges: usize) -> [f64; 3] {
        let mut cluster = Cluster::placed(members, 1);
        for edge in 0..edges {
            cluster.add_edge(edge % members, |_| ());
        }
        let nodes = members + edges;
        let mut fleet = Self {
            cluster,
            nodes,
            clients: Vec::new(),
            registered: vec![Vec::new(); nodes],
            made: 0,
        };
        // Until the pulses that all started together have spread.
        fleet.pass(members as u64, 0);
        let empty = fleet.measure("no clients", 0);

        fleet.clients = Vec::from_iter(
            (0..nodes).map(|n| (fleet.cluster.world(n).open("client"), Views::default())),
        );
        for n in 0..nodes {
            for _ in 0..if n < members { PER_MEMBER } else { PER_EDGE } {
                fleet.register(n);
            }
        }
        fleet.cluster.talk();
        for (client, _) in &fleet.clients[members..] {
            for number in fastrand::choose_multiple(0..edges, PER_EDGE) {
                client.ok(subscribe(&format!("s{number}"), None));
            }
        }
        fleet.pass(6, 0);
        let idle = fleet.measure("idle clients", 0);
        let churn = fleet.measure("churn", edges.div_ceil(10));

        fleet.cluster.kill(0);
        fleet.clients.remove(0);
        fleet.registered.remove(0);
        fleet.pass(3, 0);
        for edge in (members..nodes).step_by(members) {
            fleet.cluster.connect(edge, 1);
        }
        fleet.pass(20, 0);
        fleet.assert_views_are_exact();
        [empty, idle, churn]
    }

    fn register(&mut self, n: usize) {
        self.made += 1;
        let service = format!("s{}", fastrand::usize(..self.nodes - self.cluster.members));
        let id = format!("10.0.{}.{}", self.made / 256, self.made % 256);
        self.send(n, register(&service, instance(&id, 5)));
        self.registered[n].push((service, id));
    }

    fn send(&self, n: usize, command: Command) {
        self.clients[n]
            .0
            .session
            .handle(request([(1 << 40, command)]))
            .unwrap();
    }

    /// Each second, so many instances at edges are replaced.
    fn pass(&mut self, seconds: u64, replaced: usize) {
        for _ in 0..seconds {
            for _ in 0..replaced {
                let n = fastrand::usize(self.cluster.members..self.nodes);
                let (service, id) = self.registered[n].remove(0);
                self.send(n, deregister(&service, &id));
                self.register(n);
            }
            self.cluster.pass(1_000);
            for (client, views) in &mut self.clients {
                client.beat();
                client
                    .take()
                    .iter()
                    .for_each(|event| drop(views.apply(event)));
            }
        }
    }

    /// Prints a row of the table.
    fn measure(&mut self, load: &str, replaced: usize) -> f64 {
        const SECONDS: u64 = 21;
        self.cluster.measure();
        self.pass(SECONDS, replaced);
        let (traffic, members) = (self.cluster.traffic.take().unwrap(), self.cluster.members);
        let mean = |nodes: Range<usize>, of: fn(&Traffic) -> Volume| {
            let count = (nodes.len() as u64 * SECONDS) as f64;
            let volumes = traffic[nodes].iter().map(of);
            let (messages, bytes) =
                volumes.fold((0, 0), |sum, one| (sum.0 + one.messages, sum.1 + one.bytes));
            (messages as f64 / count, bytes as f64 / count / 1_000.0)
        };
        let cells = [
            mean(0..members, |one| one.own),
            mean(0..members, |one| one.relayed),
            mean(members..self.nodes, |one| one.own),
        ];
        let texts = cells.map(|(messages, kilobytes)| format!("{messages:.1} / {kilobytes:.1}"));
        println!(
            "| {members} × {} | {load} | {} |",
            self.nodes - members,
            texts.join(" | ")
        );
        cells[0].0
    }

    fn assert_views_are_exact(&self) {
        let all: BTreeSet<_> = self.registered.iter().flatten().cloned().collect();
        for (service, view) in self.clients.iter().flat_map(|(_, views)| &views.0) {
            let live = all
                .range((service.clone(), String::new())..)
                .take_while(|one| one.0 == *service);
            assert!(
                view.complete && live.map(|one| &one.1).eq(view.instances.keys()),
                "{service}"
            );
        }
    }
}
