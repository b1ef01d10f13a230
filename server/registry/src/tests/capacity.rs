//! Which instances can take calls, and which were lost.

use quorate_proto::v1;
use quorate_proto::v1::session_event::Body as Event;
use quorate_types::ServiceKey;

use super::clients::*;
use super::cluster::{Cluster, Program};

fn web() -> ServiceKey {
    ServiceKey::new("", "web").unwrap()
}

fn capacity(world: &World) -> v1::ServiceCapacity {
    world.registry.capacity(&web()).at_once().unwrap().0
}

fn in_zone(id: &str, zone: &str, ttl_s: u32) -> v1::Instance {
    let zone = zone.to_owned();
    v1::Instance {
        zone,
        ..instance(id, ttl_s)
    }
}

fn lost(capacity: v1::ServiceCapacity) -> Vec<String> {
    let all = capacity.lost.iter();
    all.map(|one| format!("{} in {}", one.count, one.zone))
        .collect()
}

#[test]
fn evicted_instances_are_lost_until_they_are_replaced_or_forgotten() {
    let world = World::new();
    for (id, zone, ttl_s) in [
        ("a1", "a", 3),
        ("b1", "b", 3),
        ("b2", "b", 3),
        ("c1", "c", 3_600),
        ("c2", "c", 3_600),
    ] {
        world.register("web", in_zone(id, zone, ttl_s));
    }
    world.deregister("web", "c2");
    world.pass(3_000);
    assert_eq!(lost(capacity(&world)), ["1 in a", "2 in b"]);
    world.register("web", in_zone("b3", "b", 3_600));
    assert_eq!(lost(capacity(&world)), ["1 in a", "1 in b"]);
    world.register("web", in_zone("c3", "c", 3_600));
    assert_eq!(lost(capacity(&world)), ["1 in b"]);
    world.pass(601_000);
    assert_eq!(
        (capacity(&world).callable, capacity(&world).lost.len()),
        (3, 0)
    );
}

#[test]
fn an_ejection_counts_until_it_ends() {
    let world = World::new();
    for id in ["a", "b"] {
        world.register("web", instance(id, 60));
    }
    assert_eq!(capacity(&world).callable, 2);
    let ejection = v1::FleetEjection {
        id: "a".to_owned(),
        remaining_ms: 1_000,
        ..Default::default()
    };
    let list = v1::FleetEjections {
        service: None,
        instances: vec![ejection],
    };
    world
        .registry
        .send_ejections(&web(), Event::Ejections(list));
    assert_eq!(
        (capacity(&world).callable, capacity(&world).ejected),
        (1, 1)
    );
    world.pass(1_000);
    assert_eq!(capacity(&world).callable, 2);
}

#[test]
fn a_node_without_replicas_lists_the_capacity_and_the_losses() {
    let mut cluster = Cluster::divided(3, 1, 1);
    cluster.talk();
    let mut program = Program::new("a");
    program.connect(&cluster, 0);
    program.register("web", in_zone("short", "b", 3));
    program.register("web", in_zone("long", "a", 600));
    cluster.talk();
    program.disconnect();
    cluster.pass(10_000);
    let request = v1::ListServicesRequest::default();
    let listed = cluster.call(3, async |registry| registry.list_services(&request).await);
    let capacity = listed.unwrap().services.remove(0).capacity.unwrap();
    assert_eq!(
        (capacity.callable, lost(capacity)),
        (1, vec!["1 in b".to_owned()])
    );
}
