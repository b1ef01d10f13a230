//! All members stop, and only some return: when their views are complete, and that a complete view lacks nothing.

use std::collections::BTreeSet;

use quorate_proto::v1::RegistryWaitReason as Reason;

use super::clients::instance;
use super::cluster::{Cluster, Program, id};
use super::divided::for_each_seed;

/// Three members, of which the first `returning` have just started again.
fn after_outage(returning: usize, seed: u64) -> Cluster {
    let mut cluster = Cluster::placed(3, seed);
    (0..3).for_each(|n| cluster.kill(n));
    (0..returning).for_each(|n| cluster.start(n, false));
    cluster
}

fn wait(cluster: &Cluster) -> Option<(Reason, u64)> {
    let wait = cluster.world(0).registry.waits().pop()?;
    Some((wait.reason(), wait.left_ms() / 1_000))
}

#[test]
fn only_a_member_that_may_be_cut_off_waits_long() {
    for (returning, stopped, reason, seconds) in [
        (3, &[][..], Reason::GracePeriod, 15),
        (2, &[], Reason::ReplicaUnreachable, 20),
        (1, &[1, 2], Reason::ReplicaUnreachable, 20),
        (1, &[1], Reason::ReplicaUnreachable, 300),
        (1, &[], Reason::ReplicaUnreachable, 300),
    ] {
        let mut cluster = after_outage(returning, 0);
        cluster
            .world(0)
            .registry
            .set_stopped(stopped.iter().copied().map(id).collect());
        cluster.pass(14_000);
        assert_eq!(wait(&cluster), Some((reason, seconds - 14)));
        cluster.pass(7_000);
        assert_eq!(cluster.is_whole(0), seconds <= 20);
    }
}

#[test]
fn the_clients_of_a_replica_that_fails_during_the_warm_up_have_time_to_move() {
    let mut cluster = after_outage(3, 0);
    cluster.pass(10_000);
    cluster.kill(2);
    cluster.pass(19_000);
    assert!(!cluster.is_whole(0));
    cluster.pass(2_000);
    assert!(cluster.is_whole(0) && wait(&cluster).is_none());
}

#[test]
fn simulation_a_complete_view_has_every_live_instance() {
    for_each_seed("a cold start", |seed| {
        (1..=3).for_each(|returning| simulate(returning, seed))
    });
}

/// One program stays at an edge node. The others return one after the other, perhaps beyond the warm-up.
fn simulate(returning: usize, seed: u64) {
    let mut random = fastrand::Rng::with_seed(seed);
    let mut cluster = Cluster::placed(3, seed);
    let edge = cluster.add_edge(0, |_| {});
    let mut programs = Vec::from_iter((0..8).map(|n| Program::new(&n.to_string())));
    for (n, program) in programs.iter_mut().enumerate() {
        program.connect(&cluster, if n == 0 { edge } else { n % 3 });
        program.register("a", instance(&n.to_string(), 10));
    }
    cluster.pass(1_000);
    programs.iter_mut().for_each(Program::beat);
    programs[1..].iter_mut().for_each(Program::disconnect);
    (0..3).for_each(|n| cluster.kill(n));
    for n in 0..returning {
        cluster.start(n, false);
        cluster
            .world(n)
            .registry
            .set_stopped((returning..3).map(id).collect());
    }
    cluster.connect(edge, 0);
    let live = BTreeSet::from_iter(programs.iter().flat_map(|program| program.ids("a")));
    let (mut next, mut deadline) = (random.u32(..14), 21);
    for second in 0..45 {
        if let Some(program) = programs
            .iter_mut()
            .find(|one| second == next && !one.is_connected())
        {
            program.connect(&cluster, random.usize(..returning));
            (next, deadline) = (second + random.u32(1..5), deadline.max(second + 6));
        }
        cluster.pass(1_000);
        programs.iter_mut().for_each(Program::beat);
        for n in (0..returning).chain([edge]) {
            let view = cluster.discover(n, "a");
            let seen = BTreeSet::from_iter(view.instances.into_iter().map(|one| one.id));
            let is_right = if view.complete {
                seen == live
            } else {
                second < deadline
            };
            assert!(
                is_right,
                "{seen:?} at node {n} of {returning}, second {second}"
            );
        }
    }
}
