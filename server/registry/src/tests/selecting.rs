//! Subscribers that do not see a service as it is: selectors, and what operators have decided.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use quorate_proto::v1;
use quorate_proto::v1::r#override::Effect;
use quorate_proto::v1::session_command::Body as Command;
use quorate_proto::v1::session_event::Body as Event;
use quorate_types::ErrorCode;

use super::clients::*;

fn select(selector: &str, known: Option<v1::ViewVersion>) -> Command {
    Command::Subscribe(v1::SessionSubscribe {
        service: key("web"),
        known,
        selector: selector.into(),
    })
}

fn selected(world: &World, selector: &str) -> BTreeSet<String> {
    let request = v1::DiscoverRequest {
        service: key("web"),
        selector: selector.into(),
    };
    let found = world
        .registry
        .discover(&request)
        .at_once()
        .unwrap()
        .snapshot
        .unwrap();
    found.instances.into_iter().map(|one| one.id).collect()
}

fn in_zone(id: &str, zone: &str) -> v1::Instance {
    v1::Instance {
        zone: zone.into(),
        ..instance(id, 10)
    }
}

pub(super) fn rule(host: &str, zone: &str, effect: Effect) -> v1::Override {
    let target = v1::OverrideTarget {
        host: host.into(),
        zone: zone.into(),
        ..Default::default()
    };
    v1::Override {
        target: Some(target),
        effect: Some(effect),
        signature: None,
    }
}

#[test]
fn all_conditions_must_hold() {
    let world = World::new();
    for (id, version, tier) in [("a", "1", "gold"), ("b", "2", "gold"), ("c", "2", "tin")] {
        let metadata = [("a".into(), "tier".into()), ("tier".into(), tier.into())].into();
        world.register(
            "web",
            v1::Instance {
                version: version.into(),
                metadata,
                ..instance(id, 10)
            },
        );
    }
    assert_eq!(
        selected(&world, "version=2,metadata.tier=gold"),
        ["b".into()].into()
    );
    assert_eq!(
        world.open("w").fails(select("subset=2", None)),
        ErrorCode::InvalidArgument
    );
}

#[test]
fn a_filter_is_told_only_of_its_own_and_encoded_once_for_all_who_have_it() {
    let world = World::new();
    world.register("web", in_zone("i", "a"));
    let watchers = ["v", "w"].map(|name| world.open(name));
    for watcher in &watchers {
        watcher.ok(select("zone=a", None));
        watcher.take();
    }
    world.register("web", in_zone("j", "b"));
    assert_eq!(watchers[0].take(), []);
    let before = world.registry.metrics().views_encoded;
    world.register("web", in_zone("i", "b"));
    for watcher in &watchers {
        assert!(
            matches!(&watcher.take()[..], [Event::Delta(delta)] if delta.removed[0].reason() == v1::RemovalReason::Unselected)
        );
    }
    assert_eq!(world.registry.metrics().views_encoded, before + 1);
}

#[test]
fn subsets_are_even_and_change_only_where_they_must() {
    let world = World::new();
    for number in 0..20 {
        world.register("web", instance(&format!("i{number}"), 10));
    }
    let subsets = || -> Vec<_> {
        (0..400)
            .map(|n| selected(&world, &format!("subset=5,consumer={n}")))
            .collect()
    };
    let before = subsets();
    for id in world.ids("web") {
        let consumers = before.iter().filter(|subset| subset.contains(&id)).count();
        assert!((70..130).contains(&consumers), "{id} has {consumers}");
    }
    world.register(
        "web",
        v1::Instance {
            status: v1::InstanceStatus::Down.into(),
            ..instance("i0", 10)
        },
    );
    for (before, after) in before.iter().zip(subsets()) {
        assert!(after.len() == 5 && !after.contains("i0"));
        assert!(before.difference(&after).all(|id| id == "i0"));
    }
}

#[test]
fn an_override_outlasts_registrations_and_is_told_as_the_reason() {
    let world = World::new();
    world.register("web", instance("h", 10));
    world
        .registry
        .set_overrides(vec![rule("h", "", Effect::OutOfService(true))]);
    world.deregister("web", "h");
    world.register("web", instance("h", 10));
    let found = world.discover("web");
    assert!(found.instances.is_empty() && found.removed[0].reason() == v1::RemovalReason::Operator);
    let why = v1::ExplainRequest {
        id: "h".into(),
        ..Default::default()
    };
    let story = world
        .registry
        .explain(&why)
        .at_once()
        .unwrap()
        .stories
        .remove(0);
    assert_eq!(
        (story.overrides.len(), story.events[1].kind()),
        (1, v1::InstanceEventKind::Overridden)
    );
    world.registry.set_overrides(Vec::new());
    assert_eq!(world.ids("web"), ["h"]);
}

#[test]
fn an_operator_can_stop_evictions_or_let_all_go() {
    let refill = std::time::Duration::from_secs(3_600);
    let world = World::with(|options| {
        options.eviction_budget = Some(crate::EvictionBudget {
            percent: 10,
            refill,
        })
    });
    for number in 0..100 {
        world.register("web", instance(&format!("i{number}"), 1));
    }
    for (percent, left) in [(0, 100), (50, 50), (100, 0)] {
        world
            .registry
            .set_overrides(vec![rule("", "", Effect::EvictionPercent(percent))]);
        world.pass(6_000);
        assert_eq!(world.ids("web").len(), left);
    }
}

#[test]
fn during_the_warm_up_a_subscriber_hears_that_what_it_still_keeps_is_out_of_service() {
    let world = World::with(|options| options.warm_up = Some(std::time::Duration::from_secs(15)));
    world
        .registry
        .set_overrides(vec![rule("", "a", Effect::OutOfService(true))]);
    let watcher = world.open("w");
    watcher.ok(select("", None));
    watcher.take();
    for (count, id) in [(1, "i"), (2, "j")] {
        world.register("web", in_zone(id, "a"));
        assert!(
            matches!(&watcher.take()[..], [Event::Snapshot(all)] if all.removed.len() == count)
        );
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn whenever_a_subscriber_reads_it_has_what_the_model_says(steps in prop::collection::vec((0..7, 0..6usize, any::<bool>()), 1..80)) {
        const SELECTORS: [&str; 6] = ["", "", "zone=a", "zone=a", "zone=b", "subset=2,consumer=c"];
        let world = World::new();
        let mut watchers = SELECTORS.map(|selector| {
            let watcher = world.open("w");
            watcher.ok(select(selector, None));
            (watcher, Views::default())
        });
        let (mut zones, mut out, mut heavy) = (BTreeMap::new(), None, None);
        for (what, n, flag) in steps {
            let (id, zone) = (format!("i{n}"), if flag { "a" } else { "b" });
            match what {
                0 | 1 => { world.register("web", in_zone(&id, zone)); zones.insert(id, zone); }
                2 => { world.deregister("web", &id); zones.remove(&id); }
                3 => {
                    (out, heavy) = ((n < 3).then_some(id), (n % 2 == 0).then_some(zone));
                    let out = out.iter().map(|host| rule(host, "", Effect::OutOfService(true)));
                    world.registry.set_overrides(out.chain(heavy.map(|zone| rule("", zone, Effect::Weight(7)))).collect());
                }
                _ => {
                    let (watcher, views) = &mut watchers[n];
                    if what == 4 {
                        *watcher = world.open("w");
                        watcher.ok(select(SELECTORS[n], views.0.get("web").map(|view| view.version)));
                    }
                    watcher.take().iter().for_each(|event| drop(views.apply(event)));
                    let subset = selected(&world, SELECTORS[5]);
                    let shown = zones.iter().filter(|(id, zone)| out.as_ref() != Some(id) && match n {
                        0 | 1 => true,
                        5 => subset.contains(*id),
                        _ => SELECTORS[n].ends_with(**zone),
                    });
                    let shown: Vec<_> = shown.map(|(id, zone)| (id, if heavy == Some(zone) { 7 } else { 100 })).collect();
                    let seen: Vec<_> = views.0["web"].instances.iter().map(|(id, one)| (id, one.weight)).collect();
                    prop_assert_eq!(seen, shown);
                }
            }
        }
    }
}
