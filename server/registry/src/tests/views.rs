//! Listings and explanations agree with what consumers see, at every node; and a removal is not undone unnoticed.

use quorate_proto::v1;
use quorate_proto::v1::r#override::Effect;
use quorate_proto::v1::session_command::Body as Command;
use quorate_proto::v1::session_event::Body as Event;
use quorate_types::{ErrorCode, ServiceKey};

use super::clients::*;
use super::cluster::Cluster;

fn target(id: &str) -> Option<v1::OverrideTarget> {
    Some(v1::OverrideTarget {
        id: id.into(),
        ..Default::default()
    })
}

fn out(id: &str) -> v1::Override {
    v1::Override {
        target: target(id),
        effect: Some(Effect::OutOfService(true)),
        signature: None,
    }
}

fn all_matches(id: &str) -> v1::ExplainRequest {
    v1::ExplainRequest {
        id: id.into(),
        all_matches: true,
        ..Default::default()
    }
}

#[test]
fn counts_follow_overrides_and_registrations() {
    let world = World::new();
    let counts = || {
        let request = v1::ListServicesRequest {
            matching: target("b"),
            ..Default::default()
        };
        let listed = world.registry.list_services(&request).at_once().unwrap();
        let web = &listed.services[0];
        let seen = world.discover("web").instances.len() as u32;
        assert_eq!(web.instances - web.out_of_service, seen);
        (web.up, web.out_of_service, web.matching)
    };
    world.register("web", instance("a", 10));
    assert_eq!(counts(), (1, 0, Some(0)));
    world.registry.set_overrides(vec![out("a"), out("b")]);
    assert_eq!(counts(), (0, 1, Some(0)));
    let down = v1::Instance {
        status: v1::InstanceStatus::Down.into(),
        ..instance("b", 10)
    };
    world.register("web", down);
    world.register("web", instance("c", 10));
    assert_eq!(counts(), (1, 2, Some(1)));
    world.registry.set_overrides(Vec::new());
    assert_eq!(counts(), (2, 0, Some(1)));
}

#[test]
fn a_port_matches_registered_and_removed_instances_on_every_host() {
    let world = World::new();
    for (id, address) in [("a", "a:80"), ("b", "b:80"), ("c", "c:8080"), ("", "d:80")] {
        let address = address.into();
        world.register(
            "web",
            v1::Instance {
                address,
                ..instance(id, 10)
            },
        );
    }
    world.deregister("web", "b");
    world.deregister("web", "d:80");
    let found = |request| {
        let response = world.registry.explain(&request).at_once().unwrap();
        Vec::from_iter(response.stories.into_iter().map(|story| story.id))
    };
    for port in ["80", ":80"] {
        assert_eq!(found(all_matches(port)), ["a", "d:80", "b"]);
    }
    assert!(found(all_matches("0")).is_empty());
    // An earlier command line takes any story as proof that an override for "80" applies.
    let one = v1::ExplainRequest {
        all_matches: false,
        ..all_matches("80")
    };
    assert!(found(one).is_empty());
}

#[test]
fn every_node_reports_what_only_the_owner_knows() {
    // The owner is a session node, and so no replica.
    let (mut cluster, owner) = (Cluster::divided(4, 2, 1), 5);
    let registry = cluster.world(owner).registry.clone();
    registry.set_overrides(vec![v1::Override {
        target: target(""),
        effect: Some(Effect::EvictionPercent(0)),
        signature: None,
    }]);
    let request = v1::RegisterRequest {
        service: key("web"),
        instance: Some(instance("i", 1)),
        majority: false,
    };
    let registered = cluster.call(owner, async |registry| registry.register(request).await);
    registered.unwrap();
    let web = ServiceKey::new("", "web").unwrap();
    let (mut earlier, mut log) = (registry.probe_log(&web, "i"), registry.probe_log(&web, "i"));
    earlier.failed("earlier".into());
    log.failed("first".into());
    log.failed("second".into());
    drop(earlier);
    cluster.pass(2_000);
    let mut story = |node| {
        cluster.call(node, async |registry| {
            let mut response = registry.explain(&all_matches("i")).await.unwrap();
            registry.ask_owners(&mut response.stories).await;
            response.stories.remove(0)
        })
    };
    for node in 0..6 {
        let story = story(node);
        assert!(story.silent, "at {node}");
        let last = story.events.last().unwrap();
        assert_eq!(last.kind(), v1::InstanceEventKind::Preserved);
        let failure = story.probe_failure.unwrap();
        assert_eq!((failure.consecutive, &*failure.output), (2, "second"));
    }
    log.passed();
    assert_eq!(story(0).probe_failure.unwrap().consecutive, 0);
    drop(log);
    assert_eq!(story(0).probe_failure, None);
}

fn resume(revision: u64) -> Command {
    Command::Register(v1::SessionRegister {
        service: key("web"),
        instance: Some(instance("i", 3)),
        majority: false,
        resumes: revision,
    })
}

#[test]
fn a_client_that_was_away_does_not_undo_a_deregistration() {
    let world = World::new();
    let revision = world
        .open("a")
        .ok(register("web", instance("i", 3)))
        .revision;
    assert!(world.deregister("web", "i"));
    world.pass(60_000);
    let client = world.open("a");
    client
        .session
        .handle(request([(1, resume(revision))]))
        .unwrap();
    let events = client.take();
    let [Event::Evicted(evicted), Event::Ack(ack), ..] = &events[..] else {
        panic!("{events:?}")
    };
    let reason = evicted.removal.as_ref().unwrap().reason();
    assert_eq!(reason, v1::RemovalReason::Deregistered);
    assert_eq!(ack.code, u32::from(ErrorCode::NotFound.number()));
    assert!(world.ids("web").is_empty());
    client.ok(register("web", instance("i", 3)));
    assert_eq!(world.ids("web"), ["i"]);
}

#[test]
fn a_client_that_returns_to_a_node_without_the_service_does_not_undo_a_deregistration() {
    // Nodes 4 and 5 are session nodes, and so no replicas.
    let mut cluster = Cluster::divided(4, 2, 1);
    let revision_at = |cluster: &mut Cluster, node: usize, command| {
        let client = cluster.world(node).open("a");
        client.session.handle(request([(1, command)])).unwrap();
        cluster.talk();
        let mut events = client.take().into_iter();
        let was_evicted = |event: &Event| matches!(event, Event::Evicted(_));
        let evicted = events.as_slice().iter().any(was_evicted);
        let revision = events.find_map(|event| match event {
            Event::Ack(ack) => Some(ack.revision),
            _ => None,
        });
        (revision.unwrap(), evicted)
    };
    let (revision, _) = revision_at(&mut cluster, 4, register("web", instance("i", 3)));
    let request = v1::DeregisterRequest {
        service: key("web"),
        id: "i".into(),
        signature: None,
    };
    let response = cluster.call(0, async |registry| registry.deregister(&request).await);
    assert!(response.unwrap().warning.contains("override out"));
    cluster.pass(60_000);

    let (_, evicted) = revision_at(&mut cluster, 5, resume(revision));
    assert!(evicted);
    assert!(cluster.agreed("web").is_empty());
    let (_, evicted) = revision_at(&mut cluster, 5, register("web", instance("i", 3)));
    assert!(!evicted);
    assert_eq!(cluster.agreed("web").len(), 1);
}

#[test]
fn a_client_resumes_after_its_predecessor_has_deregistered() {
    let world = World::new();
    let predecessor = world.open("a");
    let revision = predecessor.ok(register("web", instance("i", 3))).revision;
    predecessor.ok(deregister("web", "i"));
    world.open("b").ok(resume(revision));
    assert_eq!(world.ids("web"), ["i"]);
}
