//! The workers at one address count as one instance would.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_proto::v1;
use quorate_types::ServiceKey;

use super::clients::*;
use super::cluster::{Cluster, Program};
use crate::EvictionBudget;

const BUDGET: Option<EvictionBudget> = Some(EvictionBudget {
    percent: 15,
    refill: Duration::from_secs(60),
});

fn worker(host: usize, pid: usize, ttl_s: u32) -> v1::Instance {
    v1::Instance {
        id: format!("h{host}:80#{pid}"),
        ..instance(&format!("h{host}"), ttl_s)
    }
}

fn fleet(hosts: usize, workers: usize) -> impl Iterator<Item = v1::Instance> {
    (1..=workers).flat_map(move |pid| (0..hosts).map(move |host| worker(host, pid, 3)))
}

fn addresses(ids: &[String]) -> BTreeSet<String> {
    let address = |id: &String| id.split('#').next().unwrap().to_owned();
    ids.iter().map(address).collect()
}

/// Registered, up, callable and lost.
fn counts(world: &World) -> [u32; 4] {
    let summary = world
        .registry
        .plane
        .summary(&ServiceKey::new("", "web").unwrap());
    let capacity = summary.capacity.unwrap();
    let lost = capacity.lost.iter().map(|one| one.count).sum();
    [summary.instances, summary.up, capacity.callable, lost]
}

#[test]
fn the_budget_of_a_service_counts_addresses() {
    for workers in [1, 16] {
        for (hosts, evicted) in [(2, 2), (40, 6)] {
            let world = World::with(|options| options.eviction_budget = BUDGET);
            for one in fleet(hosts as usize, workers) {
                world.register("web", one);
            }
            assert_eq!(counts(&world), [hosts, hosts, hosts, 0]);
            world.pass(3_000);
            let left = hosts - evicted;
            assert_eq!(counts(&world), [left, left, left, evicted], "{workers}");
        }
    }
}

#[test]
fn the_budget_of_a_node_counts_addresses() {
    let world = World::with(|options| options.eviction_budget = BUDGET);
    let services = Vec::from_iter((0..120).map(|number| format!("s{number}")));
    for service in &services {
        for one in fleet(1, 8) {
            world.register(service, one);
        }
    }
    world.pass(3_000);
    let emptied = services.iter().filter(|one| world.ids(one).is_empty());
    assert_eq!(emptied.count(), 100);
}

#[test]
fn workers_at_different_nodes_pay_once_also_if_one_node_dies() {
    for kills_node in [false, true] {
        let mut cluster = Cluster::with_budget(3, 1, BUDGET);
        cluster.talk();
        let mut programs = ["a", "b"].map(Program::new);
        for (node, program) in programs.iter_mut().enumerate() {
            program.connect(&cluster, node);
            for host in 0..20 {
                program.register("web", worker(host, 1 + node, 2));
                program.register("web", worker(host, 3 + node, 2));
            }
        }
        cluster.talk();
        programs.iter_mut().for_each(Program::disconnect);
        if kills_node {
            cluster.kill(0);
        }
        cluster.pass(13_000);
        assert_eq!(cluster.agreed("web").len(), 15, "{kills_node}");
    }
}

#[test]
fn a_crashed_worker_or_an_unused_placeholder_is_no_loss_and_a_new_one_replaces_none() {
    let world = World::new();
    for (host, pid, ttl_s) in [(0, 0, 3), (0, 1, 3), (0, 2, 60), (1, 1, 3)] {
        world.register("web", worker(host, pid, ttl_s));
    }
    world.pass(3_000);
    assert_eq!(counts(&world), [1, 1, 1, 1]);
    let mut starting = worker(0, 3, 60);
    starting.set_status(v1::InstanceStatus::Starting);
    world.register("web", starting);
    assert_eq!(counts(&world), [1, 1, 1, 1]);
}

#[test]
fn a_subset_has_the_same_addresses_whatever_their_workers() {
    let [one, many] = [1, 16].map(|workers| {
        let world = World::new();
        for one in fleet(10, workers) {
            world.register("web", one);
        }
        let request = v1::DiscoverRequest {
            service: key("web"),
            selector: "subset=3,consumer=c".to_owned(),
        };
        let found = world.registry.discover(&request).at_once().unwrap();
        let instances = found.snapshot.unwrap().instances.into_iter();
        addresses(&Vec::from_iter(instances.map(|one| one.id)))
    });
    assert_eq!((one.len(), &one), (3, &many));
}
