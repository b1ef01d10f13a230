//! Evictions on a member that reaches no other member.

use super::clients::instance;
use super::cluster::{Cluster, Program, id};

/// Three members, of which the first has just been cut off. Programs 0 and 3 are its clients, and 4 is at an edge node.
fn partitioned() -> (Cluster, Vec<Program>) {
    let mut cluster = Cluster::placed(3, 0);
    let edge = cluster.add_edge(1, |_| {});
    let mut programs = Vec::new();
    for (n, node) in [0, 1, 2, 0, edge].into_iter().enumerate() {
        let mut program = Program::new(&n.to_string());
        program.connect(&cluster, node);
        program.register("web", instance(&n.to_string(), 10));
        programs.push(program);
    }
    cluster.pass(1_000);
    cluster.isolated.insert(0);
    (cluster, programs)
}

/// The fewest instances that the first member lists in so many seconds.
fn fewest(cluster: &mut Cluster, programs: &mut [Program], seconds: u32) -> usize {
    let count = |_| {
        cluster.pass(1_000);
        programs.iter_mut().for_each(Program::beat);
        cluster.world(0).ids("web").len()
    };
    (0..seconds).map(count).min().unwrap()
}

#[test]
fn the_other_side_and_clients_that_moved_there_stay_listed() {
    for seconds in 40..45 {
        let (mut cluster, mut programs) = partitioned();
        assert_eq!(fewest(&mut cluster, &mut programs, 8), 5);
        programs[0].connect(&cluster, 1);
        programs[3].connect(&cluster, 2);
        assert_eq!(fewest(&mut cluster, &mut programs, seconds), 5);
        cluster.isolated.clear();
        assert_eq!(fewest(&mut cluster, &mut programs, 20), 5);
    }
}

#[test]
fn a_client_that_stayed_expires_at_its_ttl_and_the_other_side_after_five_minutes() {
    let (mut cluster, mut programs) = partitioned();
    assert_eq!(fewest(&mut cluster, &mut programs, 30), 5);
    programs.remove(0);
    assert_eq!(fewest(&mut cluster, &mut programs, 11), 4);
    assert_eq!(fewest(&mut cluster, &mut programs, 255), 4);
    assert_eq!(fewest(&mut cluster, &mut programs, 15), 1);
}

#[test]
fn a_member_that_nobody_can_call_keeps_the_instances_of_edges_and_moved_clients() {
    let (mut cluster, mut programs) = partitioned();
    cluster.blocked = std::mem::take(&mut cluster.isolated);
    assert_eq!(fewest(&mut cluster, &mut programs, 8), 5);
    programs[0].connect(&cluster, 1);
    programs[3].connect(&cluster, 2);
    assert_eq!(fewest(&mut cluster, &mut programs, 40), 5);
    cluster.blocked.clear();
    assert_eq!(fewest(&mut cluster, &mut programs, 20), 5);
    programs.pop();
    assert_eq!(fewest(&mut cluster, &mut programs, 15), 4);
}

#[test]
fn stopped_members_are_no_other_side() {
    let (mut cluster, mut programs) = partitioned();
    assert_eq!(fewest(&mut cluster, &mut programs, 5), 5);
    let registry = &cluster.world(0).registry;
    assert!(registry.needs_stopped());
    registry.set_stopped([id(1), id(2)].into());
    assert_eq!(fewest(&mut cluster, &mut programs, 17), 2);
}
