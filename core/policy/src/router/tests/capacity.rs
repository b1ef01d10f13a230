use std::collections::BTreeSet;

use proptest::prelude::*;

use super::*;

#[test]
fn each_instance_has_the_reason_why_it_takes_no_calls() {
    let policy = policy(json!({"lanes": {}, "routes": [split(&[("a", 1), ("b", 0), ("c", 1)])]}));
    let mut all = instances(&[("a", 4), ("a//blue", 1), ("b", 1)]);
    (all[1].status, all[2].weight) = (InstanceStatus::Draining, 0);
    let capacity = Capacity::of(Some(&policy), &all, &["a#3".to_owned()]);
    let names: Vec<_> = capacity.instances.iter().map(|one| one.name()).collect();
    assert_eq!(
        names,
        [
            "callable",
            "not_up",
            "no_weight",
            "ejected",
            "in_lane",
            "unrouted"
        ]
    );
    let main = RouteCapacity {
        name: Some("main".to_owned()),
        callable: 1,
        empty_subsets: vec!["c".to_owned()],
    };
    assert_eq!(capacity.routes, [main]);
    assert_eq!(
        ["a", "b", "c"].map(|name| capacity.in_subset(name)),
        [1, 1, 0]
    );
}

#[test]
fn idle_instances_do_not_fill_an_empty_route() {
    let policy = policy(json!({"routes": [split(&[("a", 0), ("b", 1)])]}));
    let capacity = Capacity::of(Some(&policy), &instances(&[("a", 2)]), &[]);
    assert_eq!(capacity.count(Availability::Callable), 0);
    assert_eq!(capacity.empty_routes().count(), 1);
}

proptest! {
    #![proptest_config(crate::seeded())]

    #[test]
    fn the_callable_instances_are_those_that_picks_reach(
        weights in [0..2u32, 0..2u32], counts in [0..3usize, 0..3usize, 0..3usize, 0..3usize],
        has_else: bool, is_for_all: bool, has_zones: bool,
    ) {
        let mut route = split(&[("a", weights[0]), ("b", weights[1].max(1 - weights[0]))]);
        if has_else {
            route["else"] = json!("c");
        }
        if !is_for_all {
            route["match"] = json!({"method": ["GET"]});
        }
        let mut document = json!({"routes": [route]});
        if has_zones {
            document["zones"] = json!({"prefer": "none", "then": ["z1"], "others": false});
        }
        let kinds: Vec<_> = ["a/z1", "b/z1", "b/z2", "c/z1"].into_iter().zip(counts).collect();
        let (policy, all) = (policy(document), instances(&kinds));
        let preview = Preview::new(&service(), &policy, Origin::default(), &all, &[]);
        let calls = ["GET", "PUT"].map(|method| preview.explain(&Call::new().method(method)));
        let destinations = calls.into_iter().flat_map(|call| call.destinations);
        let reached: BTreeSet<_> = destinations.flat_map(|one| one.instances).collect();
        let states = all.iter().zip(Capacity::of(Some(&policy), &all, &[]).instances);
        let callable = states.filter(|(_, state)| *state == Availability::Callable);
        prop_assert_eq!(callable.map(|(one, _)| one.id.clone()).collect::<BTreeSet<_>>(), reached);
    }
}
