//! What happens when many fall silent at once.

use std::time::Duration;

use super::clients::*;
use super::cluster::{Cluster, Program};
use crate::EvictionBudget;

const BUDGET: EvictionBudget = EvictionBudget {
    percent: 15,
    refill: Duration::from_secs(60),
};

fn world() -> World {
    World::with(|options| options.eviction_budget = Some(BUDGET))
}

/// So many clients, each with one instance that lives for 3 s.
fn clients(world: &World, service: &str, count: usize) -> Vec<Client> {
    let client = |n| {
        let client = world.open(&format!("{service}-{n}"));
        client.ok(register(service, instance(&format!("i{n}"), 3)));
        client
    };
    (0..count).map(client).collect()
}

#[test]
fn a_broken_network_does_not_empty_a_service() {
    let world = world();
    let clients = clients(&world, "web", 100);
    world.pass(3_000);
    assert_eq!(world.ids("web").len(), 85);
    world.pass(6_000);
    let left = world.ids("web");
    assert!((80..85).contains(&left.len()), "it goes on: {}", left.len());
    assert!(world.registry.metrics().suspects >= 80);
    // Those who are back stay, and nobody is told anything of them.
    for _ in 0..10 {
        for client in &clients {
            client.beat();
        }
        world.pass(1_000);
    }
    assert_eq!(world.ids("web"), left);
    assert_eq!(world.registry.metrics().suspects, 0);
}

#[test]
fn what_is_really_dead_goes_in_the_end() {
    let world = world();
    drop(clients(&world, "web", 100));
    for n in 0..100 {
        world.register("api", instance(&format!("i{n}"), 3));
    }
    world.pass(3_000);
    assert_eq!((world.ids("web").len(), world.ids("api").len()), (85, 85));
    assert_eq!(world.heartbeat("api", &world.ids("api")[0]), Ok(3_000));
    world.pass(7 * 60_000);
    assert!(world.ids("web").is_empty() && world.ids("api").is_empty());
    let metrics = world.registry.metrics();
    assert_eq!((metrics.suspects, metrics.sessions), (0, 0));
    assert_eq!(metrics.removed_session_lost, 100);
    assert_eq!(metrics.removed_lease_expired, 100);
}

#[test]
fn a_few_go_at_their_ttl_and_whoever_asks_goes_at_once() {
    let world = world();
    drop(clients(&world, "small", 5));
    let many = clients(&world, "web", 50);
    for (n, client) in many.iter().enumerate() {
        client.ok(deregister("web", &format!("i{n}")));
    }
    assert!(world.ids("web").is_empty());
    world.pass(3_000);
    assert!(world.ids("small").is_empty());
    assert_eq!(world.registry.metrics().suspects, 0);
}

#[test]
fn many_small_services_are_not_emptied_either() {
    let world = world();
    let services: Vec<_> = (0..200).map(|n| format!("s{n}")).collect();
    for service in &services {
        world.register(service, instance("i", 3));
        world.register(service, instance("j", 3));
    }
    world.pass(3_000);
    // A quarter is the least for all together; here that is more than the share.
    assert_eq!(world.registry.metrics().instances, 300);
}

#[test]
fn all_nodes_keep_the_same_of_one_that_is_gone() {
    let mut cluster = Cluster::with_budget(3, 1, Some(BUDGET));
    cluster.talk();
    let mut program = Program::new("p");
    program.connect(&cluster, 2);
    for n in 0..40 {
        program.register("web", instance(&format!("i{n}"), 2));
    }
    cluster.talk();
    program.lose(2);
    cluster.kill(2);
    cluster.pass(13_000);
    assert_eq!(cluster.agreed("web").len(), 34);
    cluster.pass(400_000);
    assert!(cluster.agreed("web").is_empty());
}

#[test]
fn a_suspect_that_came_back_goes_at_its_ttl_when_it_dies() {
    let world = world();
    let clients = clients(&world, "web", 50);
    for n in 0..50 {
        world.register("api", instance(&format!("i{n}"), 3));
    }
    world.pass(3_000);
    let (web, api) = (world.ids("web"), world.ids("api"));
    // Long enough for the budget to grow back.
    for _ in 0..100 {
        world.pass(1_000);
        for client in &clients {
            client.beat();
        }
        for id in &api {
            assert_eq!(world.heartbeat("api", id), Ok(3_000));
        }
    }
    assert_eq!((world.ids("web"), world.ids("api")), (web, api.clone()));
    let dies = world.ids("web")[0].clone();
    world.pass(2_000);
    for (n, client) in clients.iter().enumerate() {
        if format!("i{n}") != dies {
            client.beat();
        }
    }
    for id in &api[1..] {
        assert_eq!(world.heartbeat("api", id), Ok(3_000));
    }
    let before = (world.ids("web").len(), world.ids("api").len());
    world.pass(1_000);
    let after = (world.ids("web").len(), world.ids("api").len());
    assert_eq!(after, (before.0 - 1, before.1 - 1));
}
