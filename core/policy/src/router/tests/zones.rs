//! Zone preference and failover.

use super::*;

#[test]
fn a_zone_spills_what_its_health_cannot_take_to_the_next() {
    let document = json!({"zones": {"prefer": "local", "then": ["z3"]}});
    let mut fixture = Fixture::new(document, &[("a/z1", 4), ("a/z2", 4), ("a/z3", 4)]);
    fixture.trip("a/z1#0");
    fixture.expect(&[("a/z1", 100.0)]);
    fixture.trip("a/z1#1");
    fixture.expect(&[("a/z1", 70.0), ("a/z3 zone", 30.0)]);
    fixture.trip("a/z1#2");
    fixture.expect(&[("a/z1", 35.0), ("a/z3 zone", 65.0)]);
    // Below the panic threshold, but the other zones have room.
    assert!((0..100).all(|_| fixture.pick(&Call::new(), &[]).picked.why == Why::Normal));
    fixture.trip("a/z3");
    fixture.expect(&[("a/z1", 35.0), ("a/z2 zone", 65.0)]);
}

#[test]
fn instances_that_are_down_lower_a_zones_health_but_draining_ones_do_not() {
    let mut fixture = Fixture::new(
        json!({"zones": {"prefer": "local"}}),
        &[("a/z1", 3), ("a/z2", 3)],
    );
    let spilled = [("a/z1", 46.7), ("a/z2 zone", 53.3)];
    for (status, count, expected) in [
        (InstanceStatus::Draining, 2, &[("a/z1", 100.0)][..]),
        (InstanceStatus::Down, 2, &spilled),
        (InstanceStatus::Down, 3, &[("a/z2 zone", 100.0)]),
    ] {
        for instance in &mut fixture.instances[..count] {
            Arc::make_mut(instance).status = status;
        }
        fixture.update();
        fixture.expect(expected);
    }
}

#[test]
fn a_dead_zone_is_probed_and_gets_its_calls_back() {
    let mut fixture = Fixture::new(
        json!({"zones": {"prefer": "local"}}),
        &[("a/z1", 1), ("a/z2", 5)],
    );
    fixture.trip("a/z1");
    fixture.expect(&[("a/z2 zone", 100.0)]);
    fixture.advance(2);
    let probe = fixture.probe(&Call::new());
    fixture.report(&probe.picked, Outcome::Ok);
    fixture.expect(&[("a/z1", 100.0)]);
}

#[test]
fn zones_apply_inside_the_subset() {
    let document = |others| json!({"zones": {"prefer": "local", "others": others}, "routes": [split(&[("a", 1), ("b", 3)])]});
    let mut fixture = Fixture::new(document(true), &[("a/z2", 1), ("b/z1", 1), ("b/z2", 2)]);
    fixture.expect(&[("a/z2 zone", 25.0), ("b/z1", 75.0)]);
    assert_shares(
        &fixture.shares(&Call::new(), &["b/z1#0"]),
        &[("b/z2 zone", 100.0)],
    );

    fixture.apply(document(false));
    fixture.expect(&[("b/z1", 75.0), ("b/z1 empty_subset", 25.0)]);
    fixture.trip("b/z1");
    fixture.expect(&[("b/z1", 75.0), ("b/z1 empty_subset", 25.0)]);

    fixture.origin.zone = None;
    fixture.update();
    fixture.expect(&[("a/z2", 25.0), ("b/z2", 75.0)]);
}

#[test]
fn strata_separate_what_the_policy_tells_apart() {
    let count = |document| {
        let policy = policy(document);
        let all = instances(&[
            ("a/z1", 2),
            ("a/z2", 2),
            ("b/z1", 2),
            ("x/z1", 1),
            ("y/z1", 1),
            ("a/z1/red", 2),
        ]);
        let strata = all.iter().map(|instance| {
            let label = |key: &str| instance.metadata.get(key).map(String::as_bytes);
            stratum(
                &policy,
                instance.zone.as_bytes(),
                instance.version.as_bytes(),
                label,
            )
        });
        strata.collect::<std::collections::BTreeSet<_>>().len()
    };
    assert_eq!(count(json!({})), 3);
    assert_eq!(count(json!({"lanes": {"label": "lane"}})), 4);
    assert_eq!(
        count(json!({"lanes": {"label": "lane"}, "zones": {"prefer": "local"}})),
        5
    );
    assert_eq!(stratum(&Policy::default(), b"z", b"v", |_| None), 0);
}
