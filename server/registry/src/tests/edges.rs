//! Edges: what they cost members, and what they do while they are cut off.

use std::sync::Arc;

use quorate_proto::v1;
use quorate_proto::v1::change_slots_request::Change;
use quorate_proto::v1::session_event::Body as Event;
use quorate_types::ServiceKey;

use super::clients::*;
use super::cluster::{Cluster, Program, id};
use crate::holders::Anonymous;
use crate::placement::{Reach, Routes, Vantage};

/// A program with the instance `i` of `web` at one edge, and a subscriber at another.
struct Pair {
    cluster: Cluster,
    provider: usize,
    consumer: usize,
    program: Program,
    watcher: Client,
}

impl Pair {
    fn new() -> Self {
        let mut cluster = Cluster::placed(5, 1);
        let [provider, consumer] = [0, 1].map(|upstream| cluster.add_edge(upstream, |_| ()));
        cluster.talk();
        let mut program = Program::new("p");
        program.connect(&cluster, provider);
        program.register("web", instance("i", 2));
        cluster.talk();
        let watcher = cluster.world(consumer).open("watcher");
        watcher.ok(subscribe("web", None));
        let mut pair = Self {
            cluster,
            provider,
            consumer,
            program,
            watcher,
        };
        assert!(
            matches!(&pair.pass(1)[..], [Event::Snapshot(all)] if all.complete && all.instances.len() == 1)
        );
        pair
    }

    fn pass(&mut self, seconds: u64) -> Vec<Event> {
        for _ in 0..seconds {
            self.cluster.pass(1_000);
            self.program.beat();
            self.watcher.beat();
        }
        self.cluster.talk();
        let mut events = self.watcher.take();
        events.retain(|event| matches!(event, Event::Snapshot(_) | Event::Delta(_)));
        events
    }

    fn ids(&mut self, n: usize) -> Vec<String> {
        let instances = self.cluster.discover(n, "web").instances;
        instances.into_iter().map(|one| one.id).collect()
    }

    /// The replica at which the subscriber's edge mirrors the service.
    fn source(&self) -> usize {
        let routes = self
            .cluster
            .world(self.consumer)
            .registry
            .plane
            .nodes
            .routes();
        routes.of(web().slot().number()).source.unwrap() as usize - 1
    }
}

fn web() -> ServiceKey {
    ServiceKey::new("", "web").unwrap()
}

#[test]
fn an_edge_holds_no_slot_and_is_no_member() {
    let mut cluster = Cluster::new(3, 1);
    let edge = cluster.add_edge(0, |_| ());
    cluster.pass(1_000);
    let routes = cluster.world(0).registry.plane.nodes.routes();
    cluster.add_edge(0, |_| ());
    cluster.talk();
    assert!(Arc::ptr_eq(
        &routes,
        &cluster.world(0).registry.plane.nodes.routes()
    ));
    assert_eq!(cluster.world(0).registry.members().len(), 3);
    cluster.upstreams.clear();
    cluster.pass(20_000);
    let plane = &cluster.world(edge).registry.plane;
    assert!((0..1_024).all(|slot| !plane.slots.lock_number(slot).is_kept()));
}

#[test]
fn idle_nodes_of_a_large_cluster_stay_within_their_budgets() {
    let mut cluster = Cluster::placed(20, 1);
    let edge = cluster.add_edge(0, |_| ());
    cluster.pass(1_000);
    cluster.measure();
    cluster.pass(12_000);
    let traffic = cluster.traffic.take().unwrap();
    assert!(traffic[edge].own.messages <= 2 * 15);
    // 30 pulses a second each way, and their responses. One dense digest would be 8 KiB.
    assert!(traffic[1].own.messages <= 12 * 4 * 30 + 2);
    assert!(traffic[1].own.bytes < 150 * traffic[1].own.messages);
}

#[test]
fn rerouting_by_member_equals_routing_anew() {
    let table = Arc::new(Cluster::placed(6, 1).table.unwrap());
    let mut others = std::collections::BTreeMap::new();
    let mut routes = Routes::new(
        table.clone(),
        Vantage {
            me: 99,
            is_edge: true,
            others: &others,
        },
    );
    for _ in 0..40 {
        let member = fastrand::u64(1..=7);
        match fastrand::u8(..4) {
            0 => others.remove(&member),
            n => others.insert(
                member,
                Reach {
                    is_down: n == 1,
                    has_failed: n == 2,
                    ..Reach::default()
                },
            ),
        };
        let vantage = Vantage {
            me: 99,
            is_edge: true,
            others: &others,
        };
        routes = routes.after_change_of(member, vantage);
        assert!(routes == Routes::new(table.clone(), vantage));
    }
}

#[test]
fn after_a_change_of_upstream_all_is_repaired_at_once() {
    let mut pair = Pair::new();
    pair.cluster.upstreams.clear();
    pair.program.register("web", instance("j", 2));
    assert_eq!(pair.pass(4), []);
    pair.cluster.connect(pair.provider, 2);
    pair.cluster.talk();
    pair.cluster.connect(pair.consumer, 3);
    assert!(
        matches!(&pair.pass(0)[..], [Event::Delta(delta)] if delta.upserted.len() == 1 && delta.removed.is_empty())
    );
}

#[test]
fn an_edge_that_was_cut_off_for_long_brings_its_instances_back() {
    let mut pair = Pair::new();
    pair.cluster.upstreams.remove(&pair.provider);
    assert!(matches!(&pair.pass(13)[..], [Event::Delta(delta)] if delta.removed.len() == 1));
    pair.pass(70);
    pair.cluster.connect(pair.provider, 2);
    assert!(matches!(&pair.pass(0)[..], [Event::Delta(delta)] if delta.upserted.len() == 1));
}

#[test]
fn a_cut_off_edge_serves_its_mirrors_but_not_as_complete_to_sessions() {
    let mut pair = Pair::new();
    let (edge, registry) = (
        pair.provider,
        pair.cluster.world(pair.provider).registry.clone(),
    );
    assert_eq!(pair.ids(edge), ["i"]);
    pair.cluster.upstreams.remove(&edge);
    pair.pass(120);
    let found = pair.cluster.discover(edge, "web");
    assert!(found.complete && found.instances.len() == 1 && found.age_ms >= 120_000);
    assert!(registry.is_stale(&web()));
    assert!(
        registry
            .revision(&Anonymous, &web())
            .at_once()
            .unwrap()
            .is_some()
    );
    assert!(!pair.cluster.discover(edge, "never-read").complete);

    let (watch, session) = (
        registry
            .watch(&v1::WatchServiceRequest {
                service: key("web"),
                ..Default::default()
            })
            .unwrap(),
        pair.cluster.world(edge).open("late"),
    );
    session.ok(subscribe("web", None));
    let is_complete = |events: Vec<Event>| {
        events.iter().find_map(|event| match event {
            Event::Snapshot(all) => Some(all.complete),
            _ => None,
        })
    };
    assert_eq!(is_complete(session.take()), Some(false));
    assert!(
        matches!(watch.try_next().unwrap().unwrap().body, Some(v1::watch_service_response::Body::Snapshot(all)) if all.complete)
    );
    pair.cluster.connect(edge, 2);
    pair.cluster.talk();
    assert_eq!(is_complete(session.take()), Some(true));
    assert!(!registry.is_stale(&web()));
}

#[test]
fn a_session_that_arrives_just_after_the_cut_gets_an_incomplete_snapshot() {
    let mut pair = Pair::new();
    pair.cluster.upstreams.remove(&pair.consumer);
    pair.pass(3);
    let session = pair.cluster.world(pair.consumer).open("late");
    session.ok(subscribe("web", None));
    assert!(matches!(&session.take()[..], [Event::Snapshot(all)] if !all.complete));
}

#[test]
fn after_a_cut_an_edge_calls_a_snapshot_complete_no_longer_than_a_member_does() {
    let mut pair = Pair::new();
    let holders = pair.cluster.holders("web");
    let mirror = (0..).find(|n| !holders.contains(n)).unwrap();
    assert_eq!(pair.ids(mirror), ["i"]);
    pair.cluster.upstreams.remove(&pair.consumer);
    pair.cluster.isolated.extend([mirror, holders[0]]);
    let mut complete_for = [0; 3];
    for second in 0..12 {
        for (n, count) in [pair.consumer, mirror, holders[0]]
            .into_iter()
            .zip(&mut complete_for)
        {
            let session = pair.cluster.world(n).open(&format!("late-{second}"));
            session.ok(subscribe("web", None));
            let is_complete = |event: &Event| matches!(event, Event::Snapshot(all) if all.complete);
            *count += usize::from(session.take().iter().any(is_complete));
        }
        pair.pass(1);
    }
    let [edge, mirror, replica] = complete_for;
    assert!(
        edge <= 4 && (7..=10).contains(&mirror) && replica == 12,
        "{complete_for:?}"
    );
}

#[test]
fn an_edge_does_not_believe_what_a_replica_presumed_while_it_was_cut_off() {
    let mut pair = Pair::new();
    let source = pair.source();
    let upstream = (source + 1) % 5;
    pair.cluster.connect(pair.provider, upstream);
    pair.cluster.connect(pair.consumer, upstream);
    pair.cluster.firewall(source);
    assert_eq!(pair.pass(25), []);
    // The subscriber's edge reaches it before the program's does.
    pair.cluster.isolated.clear();
    pair.cluster.upstreams.remove(&pair.provider);
    assert_eq!(pair.pass(3), []);
    assert_eq!(pair.source(), source);
}

#[test]
fn a_replica_that_an_edge_cannot_reach_gets_its_updates_from_the_others() {
    let mut pair = Pair::new();
    let source = pair.source();
    let upstream = (source + 1) % 5;
    pair.cluster.connect(pair.provider, upstream);
    pair.cluster.connect(pair.consumer, source);
    pair.cluster
        .broken
        .insert((source.min(upstream), source.max(upstream)));
    pair.program.register("web", instance("j", 2));
    pair.pass(4);
    assert_eq!(pair.ids(pair.consumer), ["i", "j"]);
    assert_eq!(pair.pass(30), []);
}

#[test]
fn members_of_a_large_cluster_that_do_not_reach_each_other_keep_each_others_instances() {
    let mut cluster = Cluster::placed(17, 1);
    let holders = cluster.holders("web");
    let home = (0..).find(|n| !holders.contains(n)).unwrap();
    let mut program = Program::new("p");
    program.connect(&cluster, home);
    program.register("web", instance("i", 2));
    cluster.talk();
    cluster
        .broken
        .insert((home.min(holders[0]), home.max(holders[0])));
    for _ in 0..14 {
        cluster.pass(1_000);
        program.beat();
        assert_eq!(cluster.world(holders[0]).ids("web"), ["i"]);
    }
}

#[test]
fn a_client_may_move_to_an_edge_that_has_not_reached_a_member_yet() {
    let mut pair = Pair::new();
    pair.cluster.kill(pair.provider);
    let new = pair.cluster.add_edge(2, |_| ());
    pair.program.connect(&pair.cluster, new);
    let watcher = pair.cluster.world(new).open("watcher");
    watcher.ok(subscribe("web", None));
    assert!(
        pair.pass(15)
            .iter()
            .all(|event| matches!(event, Event::Delta(delta) if delta.removed.is_empty()))
    );
}

#[test]
fn an_edge_evicts_a_silent_client_only_if_it_is_not_cut_off() {
    let mut pair = Pair::new();
    pair.program.disconnect();
    let upstream = pair.cluster.upstreams.remove(&pair.provider).unwrap();
    pair.pass(3);
    assert_eq!(pair.ids(pair.provider), ["i"]);
    pair.cluster.connect(pair.provider, upstream);
    assert!(matches!(&pair.pass(6)[..], [Event::Delta(delta)] if delta.removed.len() == 1));
}

#[test]
fn a_mirror_with_a_wrong_tombstone_has_the_owner_renew_the_instance() {
    let mut pair = Pair::new();
    let source = pair.source();
    let upstream = (source + 1) % 5;
    pair.cluster.connect(pair.provider, upstream);
    pair.cluster.connect(pair.consumer, source);
    pair.cluster.firewall(source);
    pair.pass(20);
    assert!(pair.ids(pair.consumer).is_empty());
    pair.cluster.kill(source);
    pair.cluster.connect(pair.consumer, upstream);
    pair.pass(1);
    assert_eq!(pair.ids(pair.consumer), ["i"]);
}

#[test]
fn a_joining_replica_gets_what_an_edge_sends_by_an_old_table() {
    let mut pair = Pair::new();
    let before = pair.cluster.holders("web");
    pair.cluster.change(Change::Drain(id(before[0])));
    pair.cluster.has_quorum = true;
    let upstream = pair.cluster.upstreams.remove(&pair.provider).unwrap();

    let joiner = loop {
        pair.cluster.pass(250);
        if let Some(new) = pair
            .cluster
            .holders("web")
            .into_iter()
            .find(|n| !before.contains(n))
        {
            break new;
        }
    };
    pair.cluster.upstreams.insert(pair.provider, upstream);
    let update = super::screening::changes(id(pair.provider), "web", "j", None);
    pair.cluster
        .deliver(pair.provider, before[1], update)
        .unwrap();
    pair.cluster.upstreams.remove(&pair.provider);
    pair.cluster.talk();
    assert_eq!(pair.cluster.world(joiner).ids("web"), ["i", "j"]);
}

#[test]
fn an_edge_with_a_wrong_clock_works_and_does_not_set_the_clusters() {
    let mut cluster = Cluster::placed(3, 1);
    let clock = Arc::new(FakeClock::new());
    clock.advance(86_400_000);
    let edge = cluster.add_edge_with(clock, 0, |_| ());
    let request = v1::RegisterRequest {
        service: key("web"),
        instance: Some(instance("i", 10)),
        majority: true,
    };
    let registered = cluster.call(edge, async |registry| registry.register(request).await);
    assert!(registered.unwrap().revision < (EPOCH + 61_000) * 1_000);
}

#[test]
fn a_member_inspects_an_edge_and_does_not_take_its_instances_for_suspects() {
    let mut pair = Pair::new();
    let request = v1::RegistryInspect {
        service: key("web"),
        suspects: true,
        ..Default::default()
    };
    let edge = id(pair.provider);
    assert!(
        pair.cluster
            .call(0, async |registry| registry.inspect(edge, request).await)
            .is_some()
    );
    pair.pass(20);
    let page = pair.cluster.world(pair.consumer).registry.instances(
        &web(),
        &crate::InstanceQuery {
            limit: 9,
            ..Default::default()
        },
    );
    assert!(page.matching == 1 && !page.states.contains_key(&crate::InstanceState::Suspect));
}
