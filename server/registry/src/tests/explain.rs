//! "Why did it disappear?"

use std::time::Duration;

use quorate_proto::v1;
use quorate_proto::v1::InstanceEventKind as Kind;
use quorate_types::ErrorCode;

use super::clients::*;
use super::cluster::Cluster;
use crate::EvictionBudget;

fn explain(world: &World, service: &str, id: &str) -> Vec<v1::InstanceStory> {
    let request = v1::ExplainRequest {
        namespace: String::new(),
        service: service.into(),
        id: id.into(),
        ..Default::default()
    };
    world.registry.explain(&request).at_once().unwrap().stories
}

fn kinds(story: &v1::InstanceStory) -> Vec<Kind> {
    story.events.iter().map(|event| event.kind()).collect()
}

#[test]
fn the_story_of_an_instance_is_told_in_order() {
    let world = World::new();
    let (first, second) = (world.open("a"), world.open("b"));
    first.ok(register("web", instance("i", 3)));
    first.ok(register("web", instance("other", 3)));
    world.pass(1_000);
    second.ok(register("web", instance("i", 3)));
    second.ok(register("web", instance("i", 3)));
    let [story] = &explain(&world, "", "i")[..] else {
        panic!()
    };
    assert_eq!(story.instance.as_ref().unwrap().id, "i");
    assert!(!story.silent);
    assert_eq!(kinds(story), [Kind::Registered, Kind::Replaced]);
    drop(second);
    world.pass(3_000);
    let [story] = &explain(&world, "web", "i")[..] else {
        panic!()
    };
    assert_eq!(story.instance, None);
    assert_eq!(
        kinds(story),
        [Kind::Registered, Kind::Replaced, Kind::Removed]
    );
    assert_eq!(story.events[2].reason(), v1::RemovalReason::SessionLost);
    assert_eq!(story.events[2].at_ms, EPOCH + 4_000);
    assert!(explain(&world, "web", "nobody").is_empty());
    assert!(explain(&world, "api", "i").is_empty());
}

#[test]
fn only_a_second_client_is_said_to_replace_an_instance() {
    /// The last event at node 1, after `first` has registered at node 0 and `second` at node 1.
    fn last_event(first: fn(&World), second: fn(&World)) -> Kind {
        let mut cluster = Cluster::new(2, 1);
        cluster.talk();
        first(cluster.world(0));
        cluster.talk();
        second(cluster.world(1));
        let request = v1::RegistryInspect {
            service: key("web"),
            events: true,
            ..Default::default()
        };
        let events = cluster
            .world(1)
            .registry
            .plane
            .inspect_here(&request)
            .unwrap()
            .events;
        let mut own = events.iter().filter(|one| one.id == "i");
        own.next_back().unwrap().event.unwrap().kind()
    }
    let session = |world: &World| drop(world.open("a").ok(register("web", instance("i", 9))));
    let moved = |world: &World| {
        drop(
            world
                .resume("a", &[1; 16])
                .ok(register("web", instance("i", 8))),
        )
    };
    let other = |world: &World| drop(world.open("b").ok(register("web", instance("i", 9))));
    let lease = |world: &World| {
        let request = v1::RegisterRequest {
            service: key("web"),
            instance: Some(instance("i", 9)),
            majority: false,
        };
        drop(world.registry.register(request).at_once());
    };
    assert_eq!(last_event(session, moved), Kind::Registered);
    assert_eq!(last_event(lease, lease), Kind::Registered);
    assert_eq!(last_event(session, other), Kind::Replaced);
    assert_eq!(last_event(lease, moved), Kind::Replaced);
    assert_eq!(last_event(session, lease), Kind::Replaced);

    let world = World::new();
    session(&world);
    session(&world);
    assert!(!kinds(&explain(&world, "web", "i")[0]).contains(&Kind::Replaced));
}

#[test]
fn why_it_went_is_known_however_much_happened_since() {
    let world = World::new();
    world.register("web", instance("i", 60));
    world.deregister("web", "i");
    for n in 0..100 {
        world.register("web", instance(&format!("j{n}"), 60));
    }
    let [story] = &explain(&world, "web", "i")[..] else {
        panic!()
    };
    assert_eq!(kinds(story), [Kind::Removed]);
    assert_eq!(story.events[0].reason(), v1::RemovalReason::Deregistered);
}

#[test]
fn what_stays_in_spite_of_its_silence_is_named() {
    let world = World::with(|options| {
        options.eviction_budget = Some(EvictionBudget {
            percent: 15,
            refill: Duration::from_secs(60),
        });
    });
    for n in 0..50 {
        world.register("web", instance(&format!("i{n}"), 3));
    }
    world.pass(3_000);
    let left = world.ids("web");
    assert_eq!(left.len(), 43);
    let [story] = &explain(&world, "web", &left[0])[..] else {
        panic!()
    };
    assert!(story.silent);
    assert!(kinds(story).contains(&Kind::Preserved));
}

#[test]
fn a_question_needs_an_id_and_right_names() {
    let world = World::new();
    for (service, id) in [("web", ""), ("we b", "i")] {
        let request = v1::ExplainRequest {
            service: service.into(),
            id: id.into(),
            ..Default::default()
        };
        let error = world.registry.explain(&request).at_once().unwrap_err();
        assert_eq!(error.code(), ErrorCode::InvalidArgument);
    }
}
