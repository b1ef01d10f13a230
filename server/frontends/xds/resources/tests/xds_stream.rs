//! The ADS state machine against a model client that behaves like Envoy, with delayed messages and random changes.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use fastrand::Rng;
use quorate_types::ErrorCode;
use quorate_xds::Kind::{Cluster, Endpoints, Routes};
use quorate_xds::stream::{
    Lookup, MAX_NAME_BYTES, MAX_NAMES, Machine, Names, Protocol, Request, Response, Source,
    Versioned,
};
use quorate_xds::{Kind, Resource};

const PROTOCOLS: [Protocol; 2] = [Protocol::StateOfTheWorld, Protocol::Delta];
const ROUTES: [&str; 3] = ["r0", "r1", "r2"];

/// Resources as text: `NAME VALUE`, with a `!` if the client rejects it. A route's value starts with its cluster.
#[derive(Default)]
struct World {
    values: BTreeMap<(Kind, String), String>,
    /// Whether the wildcard is unknown.
    is_pending: bool,
    pending_names: BTreeSet<String>,
}

impl World {
    fn set(&mut self, machine: &mut Machine, kind: Kind, name: &str, value: Option<&str>) {
        let key = (kind, name.to_owned());
        match value {
            Some(value) => self.values.insert(key, value.to_owned()),
            None => self.values.remove(&key),
        };
        machine.touch(kind, name);
    }

    fn of(&self, kind: Kind) -> BTreeMap<String, String> {
        let all = self.values.iter().filter(|((of, _), _)| *of == kind);
        all.map(|((_, name), value)| (name.clone(), value.clone()))
            .collect()
    }
}

fn resource(kind: Kind, name: &str, value: &str) -> Arc<Versioned> {
    let resource = Resource {
        kind,
        name: name.to_owned(),
        body: format!("{name} {value}").into(),
    };
    Versioned::new(resource, value.is_empty())
}

fn value(resource: &Versioned) -> &str {
    let text = std::str::from_utf8(&resource.resource.body).unwrap();
    text.split_once(' ').unwrap().1
}

impl Source for World {
    fn get(&self, kind: Kind, name: &str) -> Lookup {
        match self.values.get(&(kind, name.to_owned())) {
            _ if self.pending_names.contains(name) => Lookup::Pending,
            Some(value) => Lookup::Present(resource(kind, name, value)),
            None if kind == Endpoints => Lookup::Present(resource(kind, name, "")),
            None => Lookup::Absent,
        }
    }

    fn all(&self, kind: Kind) -> Option<Vec<Arc<Versioned>>> {
        let all = self.of(kind).into_iter();
        (!self.is_pending).then(|| {
            all.map(|(name, value)| resource(kind, &name, &value))
                .collect()
        })
    }
}

/// Subscribes to all clusters, to their endpoints, and then to [`ROUTES`].
struct Client {
    protocol: Protocol,
    has: World,
    /// Changed clusters that are unusable until their endpoints arrive.
    warming: BTreeSet<String>,
    names: BTreeMap<Kind, BTreeSet<String>>,
    nonces: BTreeMap<Kind, u64>,
    /// The ACK of clusters waits for the end of their warming.
    owes_clusters: bool,
    outbox: VecDeque<Request>,
}

impl Client {
    fn new(protocol: Protocol) -> Self {
        let mut client = Self {
            protocol,
            has: World::default(),
            warming: BTreeSet::new(),
            names: BTreeMap::new(),
            nonces: BTreeMap::new(),
            owes_clusters: false,
            outbox: VecDeque::new(),
        };
        client.send(Cluster, None, None);
        client
    }

    fn send(&mut self, kind: Kind, names: Option<BTreeSet<String>>, error: Option<String>) {
        let current = self.names.entry(kind).or_default();
        let old = current.clone();
        // A delta request has a nonce only if it is an ACK or a NACK.
        let has_nonce = names.is_none() || self.protocol == Protocol::StateOfTheWorld;
        *current = names.unwrap_or_else(|| old.clone());
        let names = match self.protocol {
            Protocol::StateOfTheWorld => Names::All(current.iter().cloned().collect()),
            Protocol::Delta => Names::Changed {
                subscribe: current.difference(&old).cloned().collect(),
                unsubscribe: old.difference(current).cloned().collect(),
                known: BTreeMap::new(),
            },
        };
        self.outbox.push_back(Request {
            node: None,
            kind: Some(kind),
            names,
            nonce: self.nonces.get(&kind).copied().filter(|_| has_nonce),
            error,
        });
    }

    fn receive(&mut self, response: &Response) {
        let kind = response.kind;
        self.nonces.insert(kind, response.nonce);
        if response
            .resources
            .iter()
            .any(|one| value(one).ends_with('!'))
        {
            return self.send(kind, None, Some("bad".to_owned()));
        }
        if kind == Cluster && self.protocol == Protocol::StateOfTheWorld {
            let is_listed = |name: &str| response.resources.iter().any(|one| one.name() == name);
            self.has
                .values
                .retain(|(of, name), _| *of != Cluster || is_listed(name));
        }
        for name in &response.removed {
            self.has.values.remove(&(kind, name.clone()));
        }
        for one in &response.resources {
            let name = one.name().to_owned();
            if kind != Cluster && !self.names[&kind].contains(&name) {
                continue;
            }
            let is_new_route = kind == Routes
                && self
                    .has
                    .of(Routes)
                    .get(&name)
                    .is_none_or(|old| old != value(one));
            assert!(
                !(is_new_route && self.warming.contains(&value(one)[..2])),
                "a route to a warming cluster"
            );
            let old = self
                .has
                .values
                .insert((kind, name.clone()), value(one).to_owned());
            if kind == Endpoints {
                self.warming.remove(&name);
            } else if kind == Cluster && old.as_deref() != Some(value(one)) {
                self.warming.insert(name);
            }
        }
        if kind == Cluster {
            let clusters: BTreeSet<_> = self.has.of(Cluster).into_keys().collect();
            self.warming.retain(|name| clusters.contains(name));
            self.has
                .values
                .retain(|(of, name), _| *of != Endpoints || clusters.contains(name));
            self.send(Endpoints, Some(clusters), None);
            self.owes_clusters = true;
        } else {
            self.send(kind, None, None);
        }
        if self.warming.is_empty() && std::mem::take(&mut self.owes_clusters) {
            self.send(Cluster, None, None);
            if !self.names.contains_key(&Routes) {
                self.send(Routes, Some(ROUTES.map(str::to_owned).into()), None);
            }
        }
    }
}

struct Run {
    rng: Rng,
    world: World,
    machine: Machine,
    client: Client,
    in_transit: VecDeque<Response>,
}

impl Run {
    /// A consistent change: each route leads to a cluster, and only a cluster without routes is removed or drained.
    fn change(&mut self) {
        let Self {
            rng,
            world,
            machine,
            ..
        } = self;
        let cluster = format!("c{}", rng.u8(..5));
        let number = rng.u8(..3).to_string();
        let is_routed = world.of(Routes).values().any(|to| to.starts_with(&cluster));
        match rng.u8(..6) {
            0 | 1 => {
                world.set(machine, Cluster, &cluster, Some(&number));
                world.set(machine, Endpoints, &cluster, Some(&number));
                world.set(machine, Routes, ROUTES[rng.usize(..3)], Some(&cluster));
            }
            2 if is_routed => world.set(machine, Endpoints, &cluster, Some(&number)),
            3 if !is_routed => world.set(machine, Endpoints, &cluster, None),
            4 if !is_routed => {
                world.set(machine, Cluster, &cluster, None);
                world.set(machine, Endpoints, &cluster, None);
            }
            5 if world.is_pending || rng.u8(..4) == 0 => {
                world.is_pending = !world.is_pending;
                machine.touch(Cluster, "*");
            }
            _ => {}
        }
    }

    fn flush(&mut self) {
        for response in self.machine.flush(&self.world) {
            assert!(
                !(self.world.is_pending && response.kind == Cluster),
                "a partial list of clusters"
            );
            self.in_transit.push_back(response);
        }
        assert!(
            self.in_transit.len() <= 8,
            "responses pile up for a slow client"
        );
    }

    fn deliver_request(&mut self) {
        if let Some(request) = self.client.outbox.pop_front() {
            self.machine
                .receive(request.kind.unwrap(), request)
                .unwrap();
        }
    }

    fn deliver_response(&mut self) {
        if let Some(response) = self.in_transit.pop_front() {
            self.client.receive(&response);
        }
        let clusters = self.client.has.of(Cluster);
        for (route, to) in self.client.has.of(Routes) {
            assert!(
                clusters.contains_key(&to[..2]),
                "{route} leads to {to}, which the client lacks"
            );
        }
    }

    fn settle(&mut self) {
        for _ in 0..1_000 {
            self.flush();
            if self.in_transit.is_empty() && self.client.outbox.is_empty() {
                return;
            }
            self.deliver_response();
            self.deliver_request();
        }
        panic!("the stream never comes to rest");
    }
}

fn start(seed: u64, protocol: Protocol) -> Run {
    Run {
        rng: Rng::with_seed(seed),
        world: World::default(),
        machine: Machine::new(protocol),
        client: Client::new(protocol),
        in_transit: VecDeque::new(),
    }
}

#[test]
fn a_client_converges_and_never_has_a_route_without_its_cluster() {
    for (seed, protocol) in (0..300).flat_map(|seed| PROTOCOLS.map(|protocol| (seed, protocol))) {
        println!("seed {seed}, {protocol:?}");
        let mut run = start(seed, protocol);
        for _ in 0..200 {
            match run.rng.u8(..7) {
                0 => run.change(),
                1 | 2 => run.flush(),
                3 | 4 => run.deliver_request(),
                _ => run.deliver_response(),
            }
        }
        run.world.is_pending = false;
        run.machine.touch(Cluster, "*");
        run.settle();
        let mut expected = run.world.values;
        for name in run.client.has.of(Cluster).into_keys() {
            expected.entry((Endpoints, name)).or_default();
        }
        assert_eq!(run.client.has.values, expected);
        assert!(run.client.warming.is_empty() && run.machine.is_settled());
    }
}

/// Each route leads to a cluster of its own, and the client has everything.
fn settled(protocol: Protocol) -> Run {
    let mut run = start(0, protocol);
    for (route, cluster) in ROUTES.into_iter().zip(["c0", "c1", "c2"]) {
        run.world.set(&mut run.machine, Cluster, cluster, Some("1"));
        run.world
            .set(&mut run.machine, Endpoints, cluster, Some("1"));
        run.world
            .set(&mut run.machine, Routes, route, Some(cluster));
    }
    run.settle();
    run
}

#[test]
fn endpoints_are_drained_after_the_client_has_the_routes_that_avoid_them() {
    for mut run in PROTOCOLS.map(settled) {
        run.world.set(&mut run.machine, Endpoints, "c0", None);
        run.world.set(&mut run.machine, Routes, "r0", Some("c1"));
        run.flush();
        assert!(run.in_transit.iter().map(|one| one.kind).eq([Routes]));
        run.settle();
        assert_eq!(run.client.has.of(Endpoints)["c0"], "");
    }
}

#[test]
fn endpoints_are_drained_while_the_routes_wait_for_a_pending_service() {
    for mut run in PROTOCOLS.map(settled) {
        run.world.is_pending = true;
        run.machine.touch(Cluster, "*");
        run.world.set(&mut run.machine, Endpoints, "c0", None);
        run.world.set(&mut run.machine, Routes, "r0", Some("c1"));
        run.settle();
        assert_eq!(run.client.has.of(Endpoints)["c0"], "");
    }
}

#[test]
fn a_rejected_resource_is_named_and_holds_back_no_other() {
    for mut run in PROTOCOLS.map(settled) {
        for (cluster, value) in [("c0", "2"), ("c1", "2!"), ("c2", "2")] {
            run.world
                .set(&mut run.machine, Endpoints, cluster, Some(value));
        }
        run.settle();
        assert!(
            run.client
                .has
                .of(Endpoints)
                .into_values()
                .eq(["2", "1", "2"])
        );
        assert!(run.machine.rejected().eq([(Endpoints, "c1", "bad")]));
        run.world.set(&mut run.machine, Endpoints, "c1", Some("3"));
        run.settle();
        assert_eq!(run.machine.rejected().count(), 0);
    }
}

fn request(protocol: Protocol, names: &[&str], nonce: Option<u64>) -> Request {
    let names = names.iter().map(|name| (*name).to_owned()).collect();
    let names = match protocol {
        Protocol::StateOfTheWorld => Names::All(names),
        Protocol::Delta => Names::Changed {
            subscribe: names,
            unsubscribe: Vec::new(),
            known: BTreeMap::new(),
        },
    };
    Request {
        node: None,
        kind: None,
        names,
        nonce,
        error: None,
    }
}

fn names(responses: &[Response]) -> Vec<Vec<&str>> {
    let all = responses.iter();
    all.map(|response| response.resources.iter().map(|one| one.name()).collect())
        .collect()
}

#[test]
fn a_pending_name_is_never_reported_as_absent() {
    let mut world = settled(Protocol::Delta).world;
    for (protocol, early) in PROTOCOLS.into_iter().zip([vec![], vec![vec!["c0"]]]) {
        let mut machine = Machine::new(protocol);
        world.pending_names.insert("c1".to_owned());
        machine
            .receive(Cluster, request(protocol, &["c0", "c1"], None))
            .unwrap();
        let responses = machine.flush(&world);
        assert_eq!(names(&responses), early);
        assert!(responses.iter().all(|one| one.removed.is_empty()));
        let nonce = responses.first().map(|one| one.nonce);
        if nonce.is_some() {
            machine
                .receive(Cluster, request(protocol, &[], nonce))
                .unwrap();
        }
        world.pending_names.clear();
        machine.touch(Cluster, "c1");
        assert!(names(&machine.flush(&world))[0].contains(&"c1"));
    }
}

#[test]
fn no_names_mean_the_wildcard_only_until_the_client_has_named_one() {
    let (protocol, world) = (Protocol::StateOfTheWorld, settled(Protocol::Delta).world);
    let mut machine = Machine::new(protocol);
    let mut nonce = None;
    let steps: [(&[&str], usize); 5] = [
        (&[], 3),
        (&["c1"], 1),
        (&[], 0),
        (&["*"], 3),
        (&["*", "c9"], 3),
    ];
    for (subscribed, expected) in steps {
        machine
            .receive(Cluster, request(protocol, subscribed, nonce))
            .unwrap();
        let responses = machine.flush(&world);
        nonce = responses.last().map(|one| one.nonce).or(nonce);
        assert_eq!(names(&responses).concat().len(), expected, "{subscribed:?}");
    }
}

#[test]
fn a_delta_client_that_reconnects_gets_only_what_it_lacks() {
    let world = settled(Protocol::Delta).world;
    let version = |name, value| format!("{:x}", resource(Cluster, name, value).version);
    let known = [("c0", "1"), ("c1", "0"), ("c7", "1")];
    let names_known = Names::Changed {
        subscribe: Vec::new(),
        unsubscribe: Vec::new(),
        known: known
            .map(|(name, value)| (name.to_owned(), version(name, value)))
            .into(),
    };
    let mut machine = Machine::new(Protocol::Delta);
    let first = Request {
        names: names_known,
        ..request(Protocol::Delta, &[], None)
    };
    machine.receive(Cluster, first).unwrap();
    let responses = machine.flush(&world);
    assert_eq!(names(&responses), [["c1", "c2"]]);
    assert_eq!(responses[0].removed, ["c7"]);
}

#[test]
fn a_large_response_is_split() {
    let (mut world, mut machine) = (World::default(), Machine::new(Protocol::Delta));
    for name in ["a", "b", "c"] {
        world.set(&mut machine, Endpoints, name, Some(&"x".repeat(600_000)));
    }
    machine
        .receive(Endpoints, request(Protocol::Delta, &["a", "b", "c"], None))
        .unwrap();
    assert_eq!(names(&machine.flush(&world)), [vec!["a", "b"], vec!["c"]]);
}

#[test]
fn a_stream_counts_the_memory_of_its_names() {
    let (protocol, long) = (Protocol::StateOfTheWorld, "n".repeat(1_000));
    let mut stream = quorate_xds::stream::Stream::new(protocol, quorate_xds::Dialect::Envoy);
    let routes = |names: &[&str]| Request {
        kind: Some(Routes),
        ..request(protocol, names, None)
    };
    stream.receive(routes(&[&long, "a"])).unwrap();
    assert!((4_000..5_000).contains(&stream.name_bytes()));
    stream.receive(routes(&["a"])).unwrap();
    assert!(stream.name_bytes() < 200);
}

#[test]
fn subscriptions_are_bounded() {
    let many: Vec<_> = (0..=MAX_NAMES).map(|number| number.to_string()).collect();
    let many: Vec<_> = many.iter().map(String::as_str).collect();
    let long = "x".repeat(MAX_NAME_BYTES + 1);
    for protocol in PROTOCOLS {
        let mut machine = Machine::new(protocol);
        let mut subscribe = |names| {
            machine
                .receive(Endpoints, request(protocol, names, None))
                .err()
                .map(|error| error.code())
        };
        let too_long = [long.as_str()];
        assert_eq!(subscribe(&too_long), Some(ErrorCode::InvalidArgument));
        assert_eq!(subscribe(&many[1..]), None);
        let more = if protocol == Protocol::Delta {
            &many[..1]
        } else {
            &many[..]
        };
        assert_eq!(subscribe(more), Some(ErrorCode::ResourceExhausted));
    }
}
