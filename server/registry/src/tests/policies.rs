//! Policies on sessions: who receives them and when, who has confirmed them, and what they do to `subset=`.

use quorate_policy::{Policy, Scope};
use quorate_proto::v1;
use quorate_proto::v1::session_command::Body as Command;
use quorate_proto::v1::session_event::Body as Event;
use quorate_types::ServiceKey;

use super::clients::*;
use crate::ServicePolicy;

const SPLIT: &str = r#"{"subsets": {"stable": "version=1", "canary": "version=2"}}"#;

fn web() -> Scope {
    Scope::Service(ServiceKey::new("", "web").unwrap())
}

fn set(world: &World, scope: Scope, revision: u64) {
    let policy = ServicePolicy {
        revision,
        changed_at_ms: revision * 10,
        document: SPLIT.into(),
        policy: Policy::from_json(SPLIT).unwrap().into(),
    };
    let changes = vec![(scope, Some(policy))];
    world.registry.set_policies(revision, changes);
}

fn connect(world: &World, token: &[u8]) -> Client {
    world.connect(v1::SessionOpen {
        client_id: "new".into(),
        resume_token: token.to_vec().into(),
        governance: true,
        policy_level: quorate_policy::LEVEL,
        ..Default::default()
    })
}

fn received(client: &Client) -> Vec<String> {
    let name = |event| match event {
        Event::Policy(one) => Some(format!("{} {}", one.service?.name, one.revision)),
        Event::Ack(_) => Some("ack".to_owned()),
        Event::Snapshot(_) => Some("snapshot".to_owned()),
        _ => None,
    };
    client.take().into_iter().filter_map(name).collect()
}

fn confirm(client: &Client, revision: u64, error: &str) {
    client.ok(Command::ConfirmPolicy(v1::SessionConfirmPolicy {
        service: key("web"),
        revision,
        changed_at_ms: revision * 10,
        error: error.into(),
    }));
}

#[test]
fn a_policy_precedes_the_ack_and_the_snapshot_and_skips_old_clients() {
    let world = World::new();
    set(&world, web(), 1);
    let (new, old) = (connect(&world, &[]), world.open("old"));
    for client in [&new, &old] {
        let commands = [subscribe("web", None), register("db", instance("i", 10))];
        client.session.handle(request((1..).zip(commands))).unwrap();
    }
    assert_eq!(received(&new), ["web 1", "ack", "db 0", "ack", "snapshot"]);
    set(&world, web(), 2);
    assert_eq!(received(&old), ["ack", "ack", "snapshot"]);
}

#[test]
fn a_snapshot_waits_for_a_policy_that_is_behind_other_large_ones() {
    let world = World::with(|options| options.limits.message_bytes = 1);
    set(&world, Scope::Namespace("default".into()), 1);
    let client = connect(&world, &[]);
    let commands = ["a", "b"].map(|name| (0, subscribe(name, None)));
    client.session.handle(request(commands)).unwrap();
    assert_eq!(received(&client), ["a 1", "b 1", "snapshot", "snapshot"]);
}

#[test]
fn a_slow_client_gets_only_the_newest_and_defaults_reach_only_services_without_a_policy() {
    let world = World::new();
    let client = connect(&world, &[]);
    client.ok(subscribe("web", None));
    client.ok(subscribe("db", None));
    client.take();
    (1..=50).for_each(|revision| set(&world, web(), revision));
    assert_eq!(received(&client), ["web 50"]);
    set(&world, Scope::Namespace("other".into()), 51);
    set(&world, Scope::Namespace("default".into()), 52);
    assert_eq!(received(&client), ["db 52"]);
}

#[test]
fn a_provider_gets_its_policy_until_its_last_instance_goes_also_after_resuming() {
    let world = World::new();
    let first = connect(&world, &[]);
    first.ok(register("web", instance("a", 10)));
    first.ok(register("web", instance("b", 10)));
    assert_eq!(received(&first), ["web 0"]);
    set(&world, web(), 1);
    let second = connect(&world, &first.opened.resume_token);
    drop(first);
    assert_eq!(received(&second), ["web 1"]);
    second.ok(deregister("web", "a"));
    set(&world, web(), 2);
    assert_eq!(received(&second), ["web 2"]);
    second.ok(deregister("web", "b"));
    set(&world, web(), 3);
    assert_eq!(received(&second), [""; 0]);
    assert!(!world.registry.has_audiences());
}

#[test]
fn no_way_to_end_a_session_leaves_it_in_an_audience() {
    let ends: [fn(&World, &Client); 3] = [
        |_, _| {},
        |world, _| world.pass(600_000),
        |_, client| {
            let close = Command::Close(v1::SessionClose {});
            client.session.handle(request([(0, close)])).unwrap_err();
        },
    ];
    for end in ends {
        let world = World::new();
        let client = connect(&world, &[]);
        client.ok(register("web", instance("a", 10)));
        client.ok(subscribe("db", None));
        let service = key("cache");
        client.ok(Command::WatchPolicy(v1::SessionWatchPolicy { service }));
        end(&world, &client);
        drop(client);
        assert!(!world.registry.has_audiences());
    }
}

#[test]
fn a_census_tells_confirmed_rejected_and_unsupported_apart() {
    let world = World::new();
    set(&world, web(), 2);
    let clients = [(); 3].map(|()| connect(&world, &[]));
    let old = world.open("old");
    for client in clients.iter().chain([&old]) {
        client.ok(subscribe("web", None));
    }
    confirm(&clients[0], 2, "");
    confirm(&clients[1], 1, "unknown field");
    let count = |revision| {
        let census = world.registry.policy_census(&web(), revision);
        let all = census.callers.unwrap();
        let laggards = census.laggards.len() as u32;
        [
            all.total,
            all.in_force,
            all.rejected,
            all.unsupported,
            laggards,
        ]
    };
    assert_eq!(count(2), [4, 1, 1, 1, 3]);
    // This node has yet to learn of revision 3.
    assert_eq!(count(3)[1], 0);
    set(&world, web(), 3);
    assert_eq!(count(3), [4, 0, 0, 1, 4]);
}

#[test]
fn a_census_names_an_sdk_of_a_lower_level_as_unsupported() {
    let world = World::new();
    let document = r#"{"routes": [{"name": "main", "sticky_header": "x-user"}], "callers": {"verified": true}}"#;
    let policy = ServicePolicy {
        revision: 1,
        changed_at_ms: 10,
        document: document.into(),
        policy: Policy::from_json(document).unwrap().into(),
    };
    world.registry.set_policies(1, vec![(web(), Some(policy))]);
    let _clients = [1, quorate_policy::LEVEL].map(|policy_level| {
        let client = world.connect(v1::SessionOpen {
            client_id: format!("level {policy_level}"),
            client_name: format!("level {policy_level}"),
            governance: true,
            policy_level,
            ..Default::default()
        });
        client.ok(subscribe("web", None));
        client.ok(register("web", instance(&format!("i{policy_level}"), 10)));
        confirm(&client, 1, "");
        client
    });
    let census = world.registry.policy_census(&web(), 1);
    for count in [census.callers, census.providers].map(Option::unwrap) {
        assert_eq!((count.total, count.in_force, count.unsupported), (2, 1, 1));
    }
    let listed = (census.laggards.iter()).map(|sdk| (sdk.client_name.as_str(), sdk.unsupported));
    assert_eq!(listed.collect::<Vec<_>>(), [("level 1", true)]);
}

#[test]
fn a_subset_selector_keeps_the_canary_for_clients_that_obey_the_policy() {
    let world = World::new();
    for number in 0..200 {
        let version = if number == 0 { "2" } else { "1" }.into();
        let instance = instance(&format!("i{number}"), 10);
        world.register(
            "web",
            v1::Instance {
                version,
                ..instance
            },
        );
    }
    let (new, old) = (connect(&world, &[]), world.open("old"));
    for client in [&new, &old] {
        client.ok(Command::Subscribe(v1::SessionSubscribe {
            service: key("web"),
            known: None,
            selector: "subset=2,consumer=me".into(),
        }));
    }
    set(&world, web(), 1);
    let versions = |client: &Client| {
        let mut views = Views::default();
        for event in client.take() {
            views.apply(&event);
        }
        let instances = views.0["web"].instances.values();
        let mut versions: Vec<_> = instances.map(|one| one.version.clone()).collect();
        versions.sort();
        versions
    };
    assert_eq!(versions(&new), ["1", "1", "2"]);
    assert_eq!(versions(&old), ["1", "1"]);
}
