//! Three linked clusters under seeded faults, and the shares of a failover.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use proptest::prelude::*;
use quorate_policy::{Policy, Regions};
use quorate_proto::v1;
use quorate_types::origin::STALE_METADATA;
use quorate_types::{Instance, InstanceStatus};

use super::clients::*;
use super::cluster::Cluster;
use crate::record::{Draft, Record};
use crate::regions::Failover;
use crate::{Export, Import, SourceId};

const NAMES: [&str; 3] = ["eu", "us", "ap"];
const SIZES: [usize; 3] = [3, 3, 1];
/// From the home to the importer. The last would pass copies on, if any link did.
const LINKS: [(usize, usize); 3] = [(0, 1), (1, 0), (1, 2)];
const SERVICES: [&str; 4] = ["a", "b", "c", "private"];
/// A message takes one step.
const STEP: u64 = 500;
const KEEP: u64 = 25_000;

struct Stream {
    id: SourceId,
    export: Export,
    requests: VecDeque<v1::ExportRequest>,
    responses: VecDeque<v1::ExportResponse>,
    silent_for: u64,
}

#[derive(Default)]
struct Link {
    imports: BTreeMap<usize, Import>,
    /// The open streams, by importing node and exporting node.
    streams: BTreeMap<(usize, usize), Stream>,
    /// Whether requests are held up, and whether responses are.
    cut: (bool, bool),
}

struct Simulation {
    clusters: Vec<Cluster>,
    links: Vec<Link>,
    /// The services and ids that each region has registered.
    registered: Vec<BTreeSet<(&'static str, String)>>,
    random: fastrand::Rng,
    next_id: u64,
    /// For each link, whether its importer must have the instance `a/stable` at every moment.
    must_have_stable: [bool; 3],
    /// A subscriber in `ap`, which checks every delta that it gets.
    subscriber: (Client, Views),
}

impl Simulation {
    fn new(seed: u64) -> Self {
        let clusters = Vec::from(SIZES.map(|size| Cluster::new(size, seed)));
        let subscriber = clusters[2].world(0).connect(v1::SessionOpen {
            client_id: "subscriber".to_owned(),
            governance: true,
            policy_level: quorate_policy::LEVEL,
            ..Default::default()
        });
        subscriber.ok(subscribe("a", None));
        let mut all = Self {
            clusters,
            links: LINKS.map(|_| Link::default()).into(),
            registered: vec![BTreeSet::new(); 3],
            random: fastrand::Rng::with_seed(seed),
            next_id: 0,
            must_have_stable: [false; 3],
            subscriber: (subscriber, Views::default()),
        };
        all.pass(1_000);
        (0..3).for_each(|region| all.register(region, "a", "stable"));
        all
    }

    /// The nodes that run, and reach the others.
    fn nodes(&self, region: usize) -> Vec<usize> {
        let cluster = &self.clusters[region];
        let is_well = |n: &usize| cluster.is_up(*n) && !cluster.isolated.contains(n);
        (0..SIZES[region]).filter(is_well).collect()
    }

    fn register(&mut self, region: usize, service: &'static str, id: &str) {
        let node = self.random.choice(self.nodes(region)).unwrap();
        let request = v1::RegisterRequest {
            service: key(service),
            instance: Some(instance(id, 3_600)),
            majority: true,
        };
        self.clusters[region]
            .call(node, async |registry| registry.register(request).await)
            .unwrap();
        self.registered[region].insert((service, id.to_owned()));
    }

    fn churn(&mut self) {
        let (region, service) = (self.random.usize(..3), SERVICES[self.random.usize(..4)]);
        let id = format!("i{}", self.random.u8(..3));
        if !self.registered[region].remove(&(service, id.clone())) {
            return self.register(region, service, &id);
        }
        let node = self.random.choice(self.nodes(region)).unwrap();
        let request = v1::DeregisterRequest {
            service: key(service),
            id,
            signature: None,
        };
        let cluster = &mut self.clusters[region];
        let response = cluster.call(node, async |registry| registry.deregister(&request).await);
        assert!(response.unwrap().removed);
        cluster.talk();
    }

    fn kill(&mut self, region: usize, node: usize) {
        self.clusters[region].kill(node);
        for (link, (home, other)) in self.links.iter_mut().zip(LINKS) {
            if other == region {
                link.imports.remove(&node);
                link.streams.retain(|(to, _), _| *to != node);
            }
            link.streams.retain(|(to, from), stream| {
                let breaks = home == region && *from == node;
                if breaks {
                    link.imports
                        .get_mut(to)
                        .unwrap()
                        .failed(stream.id, String::new());
                }
                !breaks
            });
        }
    }

    fn step(&mut self, index: usize) {
        let (link, (home, other)) = (&mut self.links[index], LINKS[index]);
        for to in (0..SIZES[other]).filter(|to| self.clusters[other].is_up(*to)) {
            let registry = &self.clusters[other].world(to).registry;
            registry.set_region(Some(Default::default()));
            registry.audit_copies();
            let import = (link.imports.entry(to))
                .or_insert_with(|| registry.import(NAMES[home], Duration::from_millis(KEEP)));
            let mut requests = import.tick();
            let is_isolated = self.clusters[other].isolated.contains(&to);
            for from in (0..SIZES[home]).filter(|from| self.clusters[home].is_up(*from)) {
                let Some(stream) = link.streams.get_mut(&(to, from)) else {
                    if link.cut == (false, false) && !is_isolated {
                        self.next_id += 1;
                        import.connected(self.next_id);
                        let registry = &self.clusters[home].world(from).registry;
                        let stream = Stream {
                            id: self.next_id,
                            export: registry.export(NAMES[other], |key| key.name() != "private"),
                            requests: VecDeque::new(),
                            responses: VecDeque::new(),
                            silent_for: 0,
                        };
                        link.streams.insert((to, from), stream);
                    }
                    continue;
                };
                stream.silent_for += STEP;
                // A lost packet delays everything behind it.
                if !link.cut.1 && !is_isolated && self.random.u8(..10) > 0 {
                    for response in stream.responses.drain(..) {
                        stream.silent_for = 0;
                        import.take(stream.id, response);
                    }
                }
                if !link.cut.0 && !is_isolated {
                    stream
                        .requests
                        .drain(..)
                        .for_each(|it| stream.export.take(&it));
                }
                stream.requests.extend(requests.remove(&stream.id));
                let responses = std::iter::from_fn(|| stream.export.next_response());
                stream
                    .responses
                    .extend(responses.filter(|it| !it.updates.is_empty()));
                if stream.silent_for > 4_000 {
                    import.failed(stream.id, String::new());
                    link.streams.remove(&(to, from));
                }
            }
        }
    }

    fn pass(&mut self, ms: u64) {
        for _ in 0..ms / STEP {
            (0..LINKS.len()).for_each(|index| self.step(index));
            self.clusters.iter_mut().for_each(|it| it.pass(STEP));
            self.subscriber
                .0
                .session
                .handle(request([(0, heartbeat())]))
                .unwrap();
            for event in self.subscriber.0.take() {
                self.subscriber.1.apply(&event);
            }
            for (index, (home, other)) in LINKS.into_iter().enumerate() {
                if !self.must_have_stable[index] {
                    continue;
                }
                for node in self.nodes(other) {
                    let (found, is_complete) =
                        self.select(other, node, "a", &format!("region:{}", NAMES[home]));
                    let has_it = found.iter().any(|it| it.id.starts_with("stable@"));
                    if !has_it && is_complete {
                        let removed = self.clusters[other].discover(node, "a").removed;
                        let report = self.clusters[other].world(node).registry.links_report();
                        panic!(
                            "a live instance has left link {index} at node {node}: {removed:?}, {report:?}"
                        );
                    }
                }
            }
        }
    }

    fn select(
        &mut self,
        region: usize,
        node: usize,
        service: &str,
        origin: &str,
    ) -> (Vec<v1::Instance>, bool) {
        let request = v1::DiscoverRequest {
            service: key(service),
            selector: format!("metadata.quorate.origin={origin}"),
        };
        let response =
            self.clusters[region].call(node, async |registry| registry.discover(&request).await);
        let snapshot = response.unwrap().snapshot.unwrap();
        (snapshot.instances, snapshot.complete)
    }

    /// Every node has exactly its region's instances, and fresh copies of what is exported to it.
    fn disagreement(&mut self) -> Option<String> {
        for region in 0..3 {
            for (node, service) in self
                .nodes(region)
                .into_iter()
                .flat_map(|n| SERVICES.map(|it| (n, it)))
            {
                for (home, name) in NAMES.iter().enumerate() {
                    let (origin, suffix) = match home == region {
                        true => ("local".to_owned(), String::new()),
                        false => (format!("region:{name}"), format!("@region:{name}")),
                    };
                    let is_there =
                        home == region || (LINKS.contains(&(home, region)) && service != "private");
                    let wanted = self.registered[home]
                        .iter()
                        .filter(|it| is_there && it.0 == service);
                    let wanted =
                        BTreeSet::from_iter(wanted.map(|it| (format!("{}{suffix}", it.1), false)));
                    let (found, is_complete) = self.select(region, node, service, &origin);
                    let found = found
                        .into_iter()
                        .map(|it| (it.id, it.metadata.contains_key(STALE_METADATA)));
                    let found = BTreeSet::from_iter(found);
                    if found != wanted || !is_complete {
                        return Some(format!(
                            "{region}/{node} has {found:?} of {service}, not {wanted:?}"
                        ));
                    }
                }
            }
        }
        None
    }

    fn settle(&mut self, after: &str) {
        for waited in 0.. {
            self.pass(2_000);
            match self.disagreement() {
                None => break,
                Some(what) => assert!(waited < 30, "after {after}: {what}"),
            }
        }
        self.must_have_stable = [true; 3];
    }

    fn churn_for(&mut self, ms: u64) {
        for _ in 0..ms / 1_000 {
            self.churn();
            self.pass(1_000);
        }
    }

    fn fault(&mut self, kind: u8) -> &'static str {
        let (region, node, link) = (
            self.random.usize(..2),
            self.random.usize(..3),
            self.random.usize(..3),
        );
        println!("fault {kind}: region {region}, node {node}, link {link}");
        match kind {
            0 => {
                self.kill(region, node);
                let time = self.random.u64(1_000..10_000);
                self.churn_for(time);
                self.clusters[region].start(node, false);
                "a member's restart"
            }
            1 => {
                let requests = self.random.bool();
                self.links[link].cut = (requests, !requests);
                self.churn_for(10_000);
                self.links[link].cut = (false, false);
                "a cut in one direction"
            }
            2 => {
                (self.links[link].cut, self.must_have_stable[link]) = ((true, true), false);
                self.churn_for(KEEP + 8_000);
                let (home, other) = LINKS[link];
                let (copies, _) = self.select(other, 0, "a", &format!("region:{}", NAMES[home]));
                assert_eq!(copies, [], "the copies have outlasted their time");
                self.links[link].cut = (false, false);
                "a long cut"
            }
            3 => {
                // It believes that it leads every slot, and marks all copies as stale.
                self.clusters[region].isolated.insert(node);
                self.churn_for(14_000);
                self.clusters[region].isolated.clear();
                "a member's isolation"
            }
            _ => {
                (0..3).for_each(|node| self.kill(region, node));
                self.pass(2_000);
                (0..3).for_each(|node| self.clusters[region].start(node, false));
                self.pass(4_000);
                for (service, id) in self.registered[region].clone() {
                    self.register(region, service, &id);
                }
                "a cluster's restart"
            }
        }
    }
}

/// `QUORATE_REGION_SEEDS=0..100` runs other seeds.
#[test]
fn linked_clusters_agree_after_every_fault_and_lose_no_live_instance() {
    let seeds = std::env::var("QUORATE_REGION_SEEDS").unwrap_or_else(|_| "16..17".to_owned());
    let (first, end) = seeds.split_once("..").unwrap();
    for seed in first.parse().unwrap()..end.parse::<u64>().unwrap() {
        println!("seed {seed}");
        let mut all = Simulation::new(seed);
        all.settle("the start");
        let mut faults = [0, 1, 2, 3, 4];
        all.random.shuffle(&mut faults);
        for kind in faults {
            let fault = all.fault(kind);
            all.settle(fault);
        }
        let ids = all.subscriber.1.0["a"].instances.keys();
        assert!(ids.into_iter().any(|id| id == "stable@region:us"));
    }
}

fn record(number: usize, weight: u16, region: Option<&str>) -> Arc<Record> {
    let instance = Instance {
        weight,
        ..Instance::new(format!("h{number}:80"))
    };
    let copy = region.map(|region| {
        instance
            .clone()
            .into_copy(&format!("region:{region}"))
            .unwrap()
    });
    Arc::new(Draft::new(copy.unwrap_or(instance)).into_record(1))
}

proptest! {
    #[test]
    fn the_weights_give_other_regions_the_larger_of_the_drain_and_the_shortage(
        local in prop::collection::vec(50_u16..200, 0..6),
        remote in prop::collection::vec(50_u16..200, 1..6),
        min_local in 1_u32..5,
        drained in 0_u8..=100,
        knows_standby: bool,
    ) {
        let sides = local.iter().map(|it| (*it, None)).chain(remote.iter().map(|it| (*it, Some("eu"))));
        let mut records = Vec::from_iter(sides.enumerate().map(|(n, (weight, region))| record(n, weight, region)));
        let policy = Policy { regions: Regions { min_local, ..Regions::default() }, ..Policy::default() };
        let shares = Failover::new(drained, Some(policy.into())).decide(&records, true);
        records.retain(|record| shares.includes(record, knows_standby));
        shares.apply(&mut records, knows_standby);

        let up = records.iter().filter(|record| record.status() == InstanceStatus::Up);
        let sum = |is_remote| -> f64 {
            up.clone().filter(|it| it.region().is_some() == is_remote).map(|it| f64::from(it.weight())).sum()
        };
        let shortage = 1.0 - local.len() as f64 / f64::from(min_local);
        let expected = shortage.max(f64::from(drained) / 100.0);
        prop_assert!((sum(true) / (sum(true) + sum(false)) - expected).abs() < 0.015);
        let copies = records.iter().filter(|it| it.region().is_some()).count();
        prop_assert_eq!(copies, if knows_standby || expected > 0.0 { remote.len() } else { 0 });
    }
}

#[test]
fn a_drain_moves_no_calls_to_stale_copies_but_a_shortage_does() {
    let mut stale = record(1, 100, Some("eu")).to_instance();
    stale.metadata.insert("quorate.stale".into(), "true".into());
    let stale = Arc::new(Draft::new(stale).into_record(1));
    let all = [record(0, 100, None), stale, record(2, 100, Some("ap"))];
    for (present, min_local, expected) in [
        (0..2, 1, "h0:80"),
        (0..2, 2, "h0:80 h1:80"),
        (1..2, 1, "h1:80"),
        (0..3, 4, "h2:80"),
    ] {
        let mut records = all[present].to_vec();
        let policy = Policy {
            regions: Regions {
                min_local,
                ..Regions::default()
            },
            ..Policy::default()
        };
        let shares = Failover::new(100, Some(policy.into())).decide(&records, true);
        shares.apply(&mut records, true);
        let up = records.iter().filter(|it| it.takes_calls());
        let up = Vec::from_iter(up.map(|it| it.to_instance().address));
        assert_eq!(up.join(" "), expected);
    }
}

#[test]
fn copies_use_up_no_limit_of_the_local_instances() {
    let world = World::with(|options| options.limits.instances_per_service = 2);
    let home = World::new();
    for id in ["a", "b", "c"] {
        home.register("web", instance(id, 10));
    }
    let (mut import, mut export) = (
        world.registry.import("eu", Duration::from_secs(600)),
        home.registry.export("us", |_| true),
    );
    import.connected(0);
    for _ in 0..3 {
        import
            .tick()
            .values()
            .for_each(|request| export.take(request));
        std::iter::from_fn(|| export.next_response()).for_each(|response| import.take(0, response));
    }
    assert_eq!((import.state().copies, import.state().rejected), (2, 1));
    assert!(import.state().error.contains("instance limit"));
    for id in ["x", "y"] {
        world.register("web", instance(id, 10));
    }
    assert_eq!(world.ids("web"), ["x", "y"]);
    assert_eq!(world.registry.kept_instances().in_namespace("default"), 2);
}
