//! Slots divided among data nodes, with session nodes in front of them.

use std::collections::BTreeSet;

use quorate_proto::v1;
use quorate_proto::v1::change_slots_request::Change;
use quorate_proto::v1::session_event::Body as Event;
use quorate_types::ErrorCode;

use super::clients::*;
use super::cluster::{Cluster, Program};

pub(super) const SERVICES: [&str; 8] = ["a", "b", "c", "d", "e", "f", "g", "h"];

/// A program with an instance of each service, and subscribers of all of them.
struct Fleet {
    cluster: Cluster,
    program: Program,
    watchers: Vec<Client>,
}

impl Fleet {
    /// On five data nodes; 5 and 6 are session nodes, and the program is at 5.
    fn new(watched_at: &[usize]) -> Self {
        let mut cluster = Cluster::divided(5, 2, 1);
        let mut program = Program::new("p");
        program.connect(&cluster, 5);
        for service in SERVICES {
            program.register(service, instance("i", 10));
        }
        cluster.talk();
        let watchers = watched_at.iter().map(|n| watcher(&cluster, *n)).collect();
        let mut fleet = Self {
            cluster,
            program,
            watchers,
        };
        let first = fleet.pass(1);
        assert_eq!(first.len(), SERVICES.len() * watched_at.len());
        assert!(first.iter().all(|event| matches!(event, Event::Snapshot(all) if all.complete && all.instances.len() == 1)));
        fleet
    }

    /// What subscribers are told in so many seconds.
    fn pass(&mut self, seconds: u64) -> Vec<Event> {
        for _ in 0..seconds {
            self.cluster.pass(1_000);
            self.program.beat();
            self.watchers.iter().for_each(Client::beat);
        }
        self.watchers.iter().flat_map(Client::take).collect()
    }

    /// Asserts that a change reaches all without any time passing.
    fn assert_pushes(&mut self, id: &str) {
        for service in SERVICES {
            self.program.register(service, instance(id, 10));
        }
        self.cluster.talk();
        assert_eq!(self.pass(0).len(), SERVICES.len() * self.watchers.len());
    }

    fn instances_at(&self, n: usize) -> usize {
        self.cluster.world(n).registry.metrics().instances as usize
    }

    fn register(&mut self, majority: bool) -> Result<(), ErrorCode> {
        let request = v1::RegisterRequest {
            service: key("a"),
            instance: Some(instance("simple", 60)),
            majority,
        };
        let answer = self
            .cluster
            .call(5, async |registry| registry.register(request).await);
        answer.map(drop).map_err(|error| error.code())
    }
}

pub(super) fn watcher(cluster: &Cluster, n: usize) -> Client {
    let watcher = cluster.world(n).open("watcher");
    for service in SERVICES {
        watcher.ok(subscribe(service, None));
    }
    watcher
}

#[test]
fn three_data_nodes_keep_an_instance_and_any_node_answers_for_it() {
    let mut fleet = Fleet::new(&[]);
    assert_eq!(
        (0..5).map(|n| fleet.instances_at(n)).sum::<usize>(),
        3 * SERVICES.len()
    );
    let listed = fleet.cluster.call(6, async |registry| {
        registry.list_services(&Default::default()).await
    });
    assert!(
        listed
            .unwrap()
            .services
            .iter()
            .map(|service| service.instances)
            .eq([1; 8])
    );
    let why = v1::ExplainRequest {
        id: "i".into(),
        ..Default::default()
    };
    assert_eq!(
        fleet
            .cluster
            .call(6, async |registry| registry.explain(&why).await)
            .unwrap()
            .stories
            .len(),
        8
    );
    assert_eq!(fleet.instances_at(6), 0);
    let found = fleet.cluster.discover(6, "a");
    assert_eq!(
        (found.instances.len(), found.complete, found.source()),
        (1, true, v1::ViewSource::Mirror)
    );
    fleet.pass(35);
    assert_eq!(
        fleet.cluster.world(6).registry.metrics().services,
        0,
        "nobody reads it any more"
    );
}

#[test]
fn nobody_notices_that_slots_move() {
    let mut fleet = Fleet::new(&[0, 1, 6]);
    for change in [
        Change::Replicas(1),
        Change::Drain(1),
        Change::Drain(3),
        Change::Fill(1),
        Change::Replicas(3),
    ] {
        fleet.cluster.change(change);
        assert_eq!(fleet.pass(7), []);
        assert!(fleet.cluster.is_settled());
        fleet.assert_pushes(&format!("{change:?}"));
    }
    assert_eq!(fleet.instances_at(2), 0);
}

#[test]
fn nobody_notices_that_a_client_goes_to_a_node_that_knew_nothing_of_it() {
    for is_killed in [false, true] {
        let mut fleet = Fleet::new(&[0]);
        if is_killed {
            fleet.cluster.kill(5);
        }
        fleet.program.connect(&fleet.cluster, 6);
        assert_eq!(fleet.pass(25), []);
    }
}

#[test]
fn a_client_that_comes_back_too_late_is_newer_than_its_removal() {
    let mut fleet = Fleet::new(&[]);
    fleet.program.disconnect();
    fleet.cluster.kill(5);
    fleet.pass(22);
    let removal = fleet.cluster.discover(0, "a").removed.remove(0);
    assert_eq!(removal.reason(), v1::RemovalReason::SessionLost);
    fleet.program.connect(&fleet.cluster, 6);
    fleet.cluster.talk();
    assert!(fleet.cluster.agreed("a")[0].1 > removal.revision);
}

#[test]
fn a_registration_waits_for_one_replica_or_for_most() {
    let mut fleet = Fleet::new(&[]);
    let holders = fleet.cluster.holders("a");
    fleet.cluster.kill(holders[0]);
    assert_eq!(fleet.register(true), Ok(()));
    fleet.cluster.kill(holders[1]);
    assert_eq!(fleet.register(true), Err(ErrorCode::Unavailable));
    assert_eq!(fleet.register(false), Ok(()));
    fleet.cluster.isolated.insert(5);
    assert_eq!(fleet.register(false), Err(ErrorCode::Unavailable));
}

#[test]
fn without_a_quorum_and_any_replica_another_node_stands_in() {
    let mut fleet = Fleet::new(&[6]);
    fleet.cluster.has_quorum = false;
    for holder in fleet.cluster.holders("a") {
        fleet.cluster.kill(holder);
    }
    assert_eq!(fleet.register(false), Ok(()));
    fleet.pass(20);
    assert_eq!(fleet.cluster.agreed("a").len(), 2);
    assert!(!fleet.cluster.discover(6, "a").complete);
    fleet.assert_pushes("j");
}

#[test]
fn a_session_node_that_is_cut_off_keeps_what_it_knows_and_says_how_old_that_is() {
    let mut fleet = Fleet::new(&[6]);
    fleet.cluster.isolated.insert(6);
    fleet.program.deregister("b", "i");
    assert!(
        fleet
            .pass(30)
            .iter()
            .any(|event| matches!(event, Event::Snapshot(all) if !all.complete))
    );
    let found = fleet.cluster.discover(6, "a");
    assert!(found.instances.len() == 1 && found.age_ms >= 30_000);
    fleet.cluster.isolated.clear();
    fleet.pass(1);
    assert!(fleet.cluster.agreed("b").is_empty() && fleet.cluster.discover(6, "a").complete);
}

#[test]
fn what_a_data_node_presumed_while_it_was_cut_off_is_not_believed() {
    let mut fleet = Fleet::new(&[6]);
    fleet.cluster.firewall(fleet.cluster.holders("a")[0]);
    assert_eq!(fleet.pass(25), []);
    // Its followers reach it before the program's node does.
    fleet.cluster.isolated = BTreeSet::from([5]);
    assert_eq!(fleet.pass(2), []);
}

/// Twelve nodes, one fault after the other, while programs come and go. `SIMULATION_SEEDS` names a seed, or some
/// as `0..50`.
#[test]
fn simulation_no_live_instance_is_ever_missing_and_no_removed_one_comes_back() {
    for_each_seed("the registry", simulate);
}

pub(super) fn for_each_seed(subject: &str, simulate: fn(u64)) {
    let seeds = std::env::var("SIMULATION_SEEDS").unwrap_or_else(|_| "0".into());
    let ends: Vec<u64> = seeds.split("..").map(|end| end.parse().unwrap()).collect();
    for seed in ends[0]..ends.get(1).copied().unwrap_or(ends[0] + 1) {
        println!("{subject}: SIMULATION_SEEDS={seed}");
        simulate(seed);
    }
}

fn simulate(seed: u64) {
    const NODES: usize = 12;
    let mut random = fastrand::Rng::with_seed(seed);
    let mut cluster = Cluster::divided(8, NODES - 8, seed);
    let mut programs: Vec<_> = (0..6).map(|n| Program::new(&n.to_string())).collect();
    let mut watchers: Vec<_> = (0..NODES)
        .map(|n| (watcher(&cluster, n), Views::default()))
        .collect();
    for round in 0..12 {
        let struck = random.usize(..NODES);
        match random.u8(..4) {
            0 => cluster.kill(struck),
            1 => cluster.isolated = BTreeSet::from([struck]),
            2 => cluster.change(Change::Drain(struck as u64 + 1)),
            _ => cluster.change(Change::Fill(struck as u64 + 1)),
        }
        cluster.has_quorum = random.u8(..4) > 0;
        for program in &mut programs {
            if program.home.is_none_or(|home| home == struck) {
                program.connect(&cluster, (struck + random.usize(1..NODES)) % NODES);
            }
        }
        for second in 0..random.u32(1..25) {
            let (program, service) = (
                &mut programs[random.usize(..6)],
                SERVICES[random.usize(..8)],
            );
            let old = program.ids(service).next();
            match old {
                Some(id) if random.bool() => program.deregister(service, &id),
                _ => program.register(service, instance(&format!("{round}.{second}"), 5)),
            }
            cluster.pass(1_000);
            programs.iter_mut().for_each(Program::beat);
            for (n, (watcher, views)) in watchers
                .iter_mut()
                .enumerate()
                .filter(|(n, _)| *n != struck)
            {
                watcher.beat();
                // This checks hashes, and that nothing is back from the dead.
                watcher
                    .take()
                    .iter()
                    .for_each(|event| drop(views.apply(event)));
                for service in SERVICES {
                    let live: BTreeSet<_> = programs
                        .iter()
                        .flat_map(|program| program.ids(service))
                        .collect();
                    let seen: BTreeSet<_> = views.0[service].instances.keys().cloned().collect();
                    assert_eq!(
                        seen, live,
                        "{service} at node {n}, second {second} of round {round}"
                    );
                }
            }
        }
        cluster.isolated.clear();
        if !cluster.is_up(struck) {
            cluster.start(struck, false);
        }
        watchers[struck] = (watcher(&cluster, struck), Views::default());
        cluster.pass(1_000);
    }
}

#[test]
fn a_replica_that_starts_cut_off_does_not_say_that_there_is_nothing() {
    let mut fleet = Fleet::new(&[]);
    let holder = fleet.cluster.holders("a")[0];
    fleet.cluster.isolated.insert(holder);
    fleet.cluster.start(holder, false);
    fleet.pass(20);
    assert!(!fleet.cluster.discover(holder, "a").complete);
}

#[test]
fn a_session_node_that_is_cut_off_does_not_take_those_who_left_it_for_dead() {
    let mut fleet = Fleet::new(&[5]);
    fleet.cluster.isolated.insert(5);
    fleet.program.connect(&fleet.cluster, 6);
    let mut told = fleet.pass(15);
    fleet.cluster.isolated.clear();
    told.extend(fleet.pass(10));
    assert!(
        !told.iter().any(|event| matches!(event, Event::Delta(_))),
        "{told:?}"
    );
}

#[test]
fn a_registration_that_its_client_has_given_up_does_not_undo_what_it_did_elsewhere() {
    let mut fleet = Fleet::new(&[]);
    fleet.program.register("a", instance("j", 10));
    fleet.program.connect(&fleet.cluster, 6);
    fleet.program.deregister("a", "j");
    // What the second node says arrives first.
    for holder in fleet.cluster.holders("a") {
        assert!(fleet.cluster.say(6, holder));
    }
    fleet.cluster.talk();
    assert_eq!(fleet.cluster.agreed("a").len(), 1);
}
