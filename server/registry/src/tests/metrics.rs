//! The push delay, and the sizes of services.

use std::time::Duration;

use super::clients::*;

#[test]
fn the_push_delay_counts_from_the_oldest_change_that_a_subscriber_lacks() {
    let world = World::with(|options| options.push_interval = Duration::from_millis(50));
    let delays = || {
        let delays = world.registry.push_delay();
        (delays.count(), delays.sum().as_millis())
    };
    let watcher = world.open("w");
    watcher.ok(subscribe("web", None));
    watcher.take();
    assert_eq!(delays(), (0, 0), "the first snapshot is not a push");

    world.register("web", instance("a", 60));
    watcher.take();
    assert_eq!(delays(), (1, 0));

    // Throttled until 50 ms.
    for id in ["b", "c"] {
        world.pass(10);
        world.register("web", instance(id, 60));
    }
    world.pass(30);
    watcher.take();
    assert_eq!(delays(), (2, 40));

    // The subscriber does not read for two intervals.
    world.pass(1_000);
    for id in ["d", "e"] {
        world.register("web", instance(id, 60));
        world.pass(300);
    }
    watcher.take();
    assert_eq!(delays(), (3, 640));
}

#[test]
fn the_largest_services_are_listed_and_the_others_counted() {
    let world = World::new();
    for (name, size) in [("d", 2), ("a", 1), ("c", 3), ("b", 2)] {
        for id in 0..size {
            world.register(name, instance(&format!("i{id}"), 60));
        }
    }
    let largest = |limit| {
        let (listed, omitted) = world.registry.largest_services(limit);
        let listed = listed.into_iter();
        let listed = listed.map(|one| format!("{}={}", one.service.unwrap().name, one.instances));
        (listed.collect::<Vec<_>>().join(" "), omitted)
    };
    assert_eq!(largest(2), ("c=3 b=2".to_owned(), 2));
    assert_eq!(largest(9), ("c=3 b=2 d=2 a=1".to_owned(), 0));
}
