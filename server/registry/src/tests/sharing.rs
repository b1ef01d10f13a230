//! Users and namespaces share the limits of a node.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use quorate_proto::v1;
use quorate_proto::v1::session_command::Body as Command;
use quorate_proto::v1::watch_service_response::Body;
use quorate_types::{Error, ErrorCode, ServiceKey};

use super::CUTS_MADE;
use super::clients::*;
use super::cluster::Cluster;
use super::selecting::rule;
use crate::holders::{Anonymous, Holder};
use crate::{EvictionBudget, Limit, Limits, Requester, Rights, ServiceWatch, Session};

/// A user who may do everything.
#[derive(Debug)]
struct User(&'static str);

impl Requester for User {
    fn user(&self) -> Option<&str> {
        Some(self.0)
    }

    fn is_root(&self) -> bool {
        self.0 == "root"
    }
}

impl Rights for User {
    fn revision(&self) -> u64 {
        0
    }

    fn may_be_outdated(&self) -> bool {
        false
    }

    fn check_credentials(&self) -> Result<(), Error> {
        Ok(())
    }

    fn check_discover(&self, _: &ServiceKey) -> Result<(), Error> {
        Ok(())
    }

    fn check_register(&self, _: &ServiceKey) -> Result<(), Error> {
        Ok(())
    }

    fn check_registered(&self, _: &ServiceKey) -> Result<(), Error> {
        Ok(())
    }
}

fn service(name: &str) -> Option<v1::ServiceKey> {
    let (namespace, name) = name.split_once('/')?;
    Some((&ServiceKey::new(namespace, name).unwrap()).into())
}

/// Registers an instance that lives for 3 s.
fn add(world: &World, user: &dyn Requester, name: &str, id: &str) -> Result<(), Error> {
    let request = v1::RegisterRequest {
        service: service(name),
        instance: Some(instance(id, 3)),
        majority: false,
    };
    world
        .registry
        .register_as(user, request)
        .at_once()
        .map(drop)
}

fn watch(
    world: &World,
    user: &'static str,
    name: &str,
    selector: &str,
) -> Result<ServiceWatch, Error> {
    let request = v1::WatchServiceRequest {
        service: service(name),
        selector: selector.to_owned(),
        known: None,
    };
    world.registry.watch_as(&User(user), &request)
}

fn open(world: &World, user: &'static str) -> Result<Session, Error> {
    let open = Command::Open(v1::SessionOpen {
        client_id: "client".into(),
        ..Default::default()
    });
    world
        .registry
        .open_as(Arc::new(User(user)), request([(0, open)]))
}

/// A session that has sent one command, if that succeeded.
fn session_with(world: &World, user: &'static str, command: Command) -> Result<Session, Error> {
    let session = open(world, user)?;
    session.handle(request([(1, command)])).unwrap();
    let events = session.try_next().unwrap().unwrap().events;
    let code = events.into_iter().find_map(|event| match event.body {
        Some(v1::session_event::Body::Ack(ack)) => Some(ack.code),
        _ => None,
    });
    match code.unwrap() {
        0 => Ok(session),
        code => {
            assert_eq!(code, u32::from(ErrorCode::ResourceExhausted.number()));
            Err(Error::new(ErrorCode::ResourceExhausted, "rejected"))
        }
    }
}

/// Asserts how much of a limit of 80 three users get in turn, and that all of it comes back.
#[track_caller]
fn assert_shared<T>(
    set: impl FnOnce(&mut Limits),
    take: impl Fn(&World, &'static str, &str) -> Result<T, Error>,
) {
    let world = World::with(|options| set(&mut options.limits));
    for _ in 0..2 {
        let held = ["first", "second", "root"].map(|user| {
            let results = (0..200).map(|n| take(&world, user, &format!("{user}{n}")));
            let is_full = |error: Error| assert_eq!(error.code(), ErrorCode::ResourceExhausted);
            Vec::from_iter(results.filter_map(|result| result.map_err(is_full).ok()))
        });
        assert_eq!(held.each_ref().map(Vec::len), [80, 10, 20]);
        drop(held);
        world.pass(700_000);
    }
}

#[test]
fn a_user_who_fills_a_limit_leaves_a_share_for_others_and_a_reserve_for_root() {
    let eighty = || Limit::new("--flag", 80);
    let in_new_namespace =
        |world: &World, user, name: &str| add(world, &User(user), &format!("{name}/web"), "i");
    assert_shared(|limits| limits.instances = eighty(), in_new_namespace);
    assert_shared(|limits| limits.namespaces = eighty(), in_new_namespace);
    assert_shared(
        |limits| limits.instances = eighty(),
        |world, user, name| session_with(world, user, register("web", instance(name, 3))),
    );
    assert_shared(
        |limits| limits.services_per_namespace = 80,
        |world, user, name| add(world, &User(user), &format!("shop/{name}"), "i"),
    );
    assert_shared(
        |limits| limits.sessions = 80,
        |world, user, _| open(world, user),
    );
    assert_shared(
        |limits| limits.subscriptions = 80,
        |world, user, _| session_with(world, user, subscribe("web", None)),
    );
    let watch_new =
        |world: &World, user, name: &str| watch(world, user, &format!("{name}/web"), "");
    assert_shared(|limits| limits.watches = 80, watch_new);
    assert_shared(|limits| limits.unregistered_services = 80, watch_new);
}

#[test]
fn mirrors_are_shared() {
    let world = World::with(|options| {
        options.warm_up = Some(Duration::from_secs(60));
        options.limits.mirrors = 80;
    });
    let held = ["first", "second"].map(|user| {
        Vec::from_iter((0..200).flat_map(|n| watch(&world, user, &format!("shop/{user}{n}"), "")))
    });
    assert_eq!(held.each_ref().map(Vec::len), [80, 10]);
}

#[test]
fn without_users_namespaces_share_the_instances_but_not_their_own_number() {
    let world = World::with(|options| options.limits.instances = Limit::new("--flag", 80));
    let flood = |name| {
        (0..200)
            .flat_map(|n| add(&world, &Anonymous, name, &format!("i{n}")))
            .count()
    };
    assert_eq!(["batch/a", "batch/b", "shop/a"].map(flood), [80, 0, 10]);
    let world = World::with(|options| options.limits.namespaces = Limit::new("--flag", 80));
    let added = (0..200).flat_map(|n| add(&world, &Anonymous, &format!("n{n}/web"), "i"));
    assert_eq!(added.count(), 80);
}

#[test]
fn a_name_counts_only_while_it_is_registered() {
    let world = World::with(|options| {
        options.limits.namespaces = Limit::new("--flag", 1);
        options.limits.services_per_namespace = 1;
    });
    let names = ["other/web", "shop/api", "shop/web"];
    let _watches = names.map(|name| watch(&world, "reader", name, "").unwrap());
    let register = |name| add(&world, &User("shop"), name, "i").is_ok();
    assert_eq!(
        ["shop/web", "shop/api", "other/web"].map(register),
        [true, false, false]
    );
    let all = v1::ListServicesRequest {
        namespace: "*".into(),
        ..Default::default()
    };
    let listed = world
        .registry
        .list_services(&all)
        .at_once()
        .unwrap()
        .services;
    assert_eq!(
        Vec::from_iter(listed.iter().map(|one| one.capacity.is_some())),
        [false, false, true]
    );
    assert_eq!(world.registry.largest_services(9).0.len(), 1);
    world.pass(700_000);
    assert!(register("other/web"));
}

#[test]
fn beyond_its_share_a_new_selector_is_rejected_and_a_subscriber_is_ended() {
    let world = World::with(|options| options.limits.filtered_instances = 400);
    let add = |id: &str| add(&world, &Anonymous, "shop/web", id).unwrap();
    (0..10).for_each(|n| add(&format!("i{n}")));
    let subscribe = |user, n| watch(&world, user, "shop/web", &format!("consumer={user}{n}"));
    let next = |watch: &ServiceWatch| watch.try_next().unwrap().unwrap().body.unwrap();
    let flood = Vec::from_iter((0..60).flat_map(|n| subscribe("flood", n)));
    assert_eq!(flood.len(), 40);
    for watch in &flood {
        next(watch);
    }
    let quiet = subscribe("quiet", 0).unwrap();
    next(&quiet);
    // A view that exists costs nothing more.
    subscribe("flood", 39).unwrap();
    (10..20).for_each(|n| add(&format!("i{n}")));
    assert!(matches!(next(&quiet), Body::Delta(delta) if delta.upserted.len() == 10));
    let is_served = |watch: &ServiceWatch| match watch
        .try_next()
        .and_then(|first| watch.try_next().map(|_| first))
    {
        Ok(response) => matches!(response.unwrap().body, Some(Body::Delta(_))),
        Err(error) => {
            assert_eq!(error.code(), ErrorCode::ResourceExhausted);
            false
        }
    };
    // Views of 20 instances each, and the quiet user has one.
    let flood = Vec::from_iter(flood.into_iter().filter(is_served));
    assert_eq!(flood.len(), 19);

    let changed = v1::RegisterRequest {
        service: service("shop/web"),
        instance: Some(instance("i0", 9)),
        majority: false,
    };
    world.registry.register(changed).at_once().unwrap();
    assert!(flood.iter().all(is_served));
}

#[test]
fn beyond_their_share_subscribers_without_a_selector_cost_one_view_of_a_change() {
    let world = World::with(|options| options.limits.filtered_instances = 0);
    world.register("web", instance("h", 10));
    let out = rule("h", "", v1::r#override::Effect::OutOfService(true));
    world.registry.set_overrides(vec![out]);
    let watches = Vec::from_iter((0..9).flat_map(|_| watch(&world, "flood", "default/web", "")));
    for (count, id) in [(1, "a"), (2, "b")] {
        CUTS_MADE.set(0);
        world.register("web", instance(id, 10));
        for watch in &watches {
            let body = watch.try_next().unwrap().unwrap().body;
            assert!(matches!(body, Some(Body::Snapshot(all)) if all.instances.len() == count));
        }
        assert_eq!((watches.len(), CUTS_MADE.get()), (9, 1));
    }
}

#[test]
fn a_client_that_subscribes_again_beyond_its_share_keeps_its_connection() {
    let world = World::with(|options| options.limits.filtered_instances = 3);
    let names = ["a", "b", "c", "d", "e"];
    let commands = (1..).zip(names).map(|(number, name)| {
        world.register(name, instance("i", 3));
        let subscribe = v1::SessionSubscribe {
            service: service(&format!("default/{name}")),
            selector: "consumer=me".into(),
            known: Some(Default::default()),
        };
        (number, Command::Subscribe(subscribe))
    });
    let session = open(&world, "flood").unwrap();
    session.handle(request(commands)).unwrap();
    assert_eq!(session.try_next().unwrap().unwrap().encoded.len(), 3);
    assert!(session.try_next().unwrap().is_none());
}

#[test]
fn every_node_counts_instances_and_names_against_their_user() {
    let mut cluster = Cluster::new(3, 1);
    cluster.talk();
    let held = |cluster: &Cluster, name| {
        let user = |n| cluster.world(n).registry.plane.pools.user(name);
        [0, 1, 2].map(|n| user(n).instances.load(Ordering::Relaxed))
    };
    let _session =
        session_with(cluster.world(0), "first", register("web", instance("a", 3))).unwrap();
    let put = |cluster: &mut Cluster, user| {
        add(cluster.world(1), &User(user), "shop/web", "b").unwrap();
        cluster.talk();
    };
    put(&mut cluster, "first");
    assert_eq!(held(&cluster, "first"), [2; 3]);
    let key = ServiceKey::new("shop", "web").unwrap();
    let holder = cluster
        .world(2)
        .registry
        .plane
        .slots
        .lock(&key)
        .get(&key)
        .unwrap()
        .holder;
    assert_eq!(holder, Some(Holder::user("first").id));
    // The same content, by another user.
    put(&mut cluster, "second");
    let heartbeat = v1::HeartbeatRequest {
        service: service("shop/web"),
        id: "b".into(),
    };
    cluster
        .call(2, async |registry| {
            registry.heartbeat_as(&User("first"), &heartbeat).await
        })
        .unwrap();
    cluster.talk();
    assert_eq!(
        [held(&cluster, "first"), held(&cluster, "second")],
        [[1; 3]; 2]
    );
    cluster.pass(60_000);
    assert_eq!(
        [held(&cluster, "first"), held(&cluster, "second")],
        [[0; 3]; 2]
    );
}

fn world_with_budget() -> World {
    let refill = Duration::from_secs(60);
    World::with(|options| {
        options.eviction_budget = Some(EvictionBudget {
            percent: 15,
            refill,
        })
    })
}

#[test]
fn expiries_in_one_namespace_keep_no_dead_instance_of_another() {
    let world = world_with_budget();
    for n in 0..600 {
        add(&world, &Anonymous, &format!("batch/job{n}"), "i").unwrap();
    }
    world.pass(10_000);
    // Half of the rate at which the budget refills, for longer than the headroom alone would last.
    for round in 0..12 {
        let names = Vec::from_iter((0..4).map(|n| format!("web{round}-{n}")));
        for name in &names {
            world.register(name, instance("i", 3));
        }
        world.pass(3_000);
        assert!(
            names.iter().all(|name| world.ids(name).is_empty()),
            "round {round}"
        );
        world.pass(2_000);
    }
    assert!(world.registry.metrics().suspects > 300);
}

#[test]
fn a_mass_expiry_across_namespaces_stays_within_the_budget_and_its_headroom() {
    for namespaces in [2, 10, 1_000] {
        let world = world_with_budget();
        for n in 0..1_000 {
            add(
                &world,
                &Anonymous,
                &format!("n{}/s{n}", n % namespaces),
                "i",
            )
            .unwrap();
        }
        world.pass(3_000);
        let evicted = || 1_000 - world.registry.metrics().instances;
        assert!((150..=187).contains(&evicted()), "{}", evicted());
        world.pass(60_000);
        assert!((300..=337).contains(&evicted()), "{}", evicted());
        world.pass(400_000);
        assert_eq!(evicted(), 1_000);
    }
}
