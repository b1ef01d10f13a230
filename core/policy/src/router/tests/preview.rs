//! Explanations and dry runs, and that picks do what they say.

use expect_test::expect;
use proptest::prelude::*;

use super::*;

impl Fixture {
    fn preview(&self, ejected: &[String]) -> Preview {
        let instances: Vec<Instance> = self.instances.iter().map(|i| (**i).clone()).collect();
        Preview::new(&service(), &self.policy, self.origin, &instances, ejected)
    }
}

fn document() -> Value {
    let mut main = split(&[("a", 5), ("b", 95)]);
    main["sticky"] = json!("user");
    json!({
        "balance": {"algorithm": "maglev"},
        "call": {"timeout": "2s", "attempts": 2, "retry_on": ["connect_fail"]},
        "lanes": {"label": "lane"},
        "zones": {"prefer": "local", "then": ["z2"]},
        "routes": [
            {"name": "ops", "match": {"caller": ["ops/*"]}, "to": [{"subset": "a"}]},
            {"name": "testers", "match": {"labels": {"group": ["beta"]}}, "to": [{"subset": "c"}], "else": "a"},
            {"name": "reports", "match": {"method": ["GET"], "path": {"prefix": "/reports"}}, "to": [{"subset": "c"}]},
            main,
        ],
    })
}

#[test]
fn an_explanation_has_every_step() {
    let preview =
        Fixture::new(document(), &[("a/z2", 1), ("b/z1", 2), ("b/z1/blue", 1)]).preview(&[]);
    let get = Call::new().method("GET").path("/");
    let calls = [
        get.labels(&[("user", "7")]),
        get.labels(&[("group", "beta")]).baggage("lane=red"),
        get.path("/reports"),
    ];
    let mut text = String::new();
    for call in calls {
        for step in preview.explain(&call).steps {
            text += &format!("{}: {}\n", step.stage, step.text);
        }
        text += "\n";
    }
    expect![[r#"
        route: route ops does not match the caller
        route: route testers does not match the labels
        route: route reports does not match the path
        route: route main matches
        lane: the call has no lane, so it avoids the instances of all lanes
        split: 5% to subset a, 95% to subset b
        split: label user hashes to bucket 3273 of 10000, which belongs to subset b
        zone: the call prefers zone z1, then z2, then all others
        balancer: maglev picks the instance
        call: timeout 2s, attempts 2, retry_on [connect_fail]

        route: route ops does not match the caller
        route: route testers matches
        lane: lane red has no available instance, so the call goes to instances outside all lanes
        split: 100% to subset c
        split: subset c has no available instance
        split: the call goes to the route's else, subset a
        zone: the call prefers zone z1, then z2, then all others
        balancer: maglev picks the instance
        call: timeout 2s, attempts 2, retry_on [connect_fail]

        route: route ops does not match the caller
        route: route testers does not match the labels
        route: route reports matches
        lane: the call has no lane, so it avoids the instances of all lanes
        split: 100% to subset c
        split: subset c has no available instance
        zone: the call prefers zone z1, then z2, then all others
        balancer: the pick fails with no_endpoints: route reports has no instance that this caller can use in subset c
        call: timeout 2s, attempts 2, retry_on [connect_fail]

    "#]].assert_eq(&text);
    assert_eq!(
        preview.explain(&get.baggage("lane=blue")).destinations[0].instances,
        ["b/z1/blue#0"]
    );
}

#[test]
fn a_dry_run_has_the_shares_and_the_empty_subsets_of_each_route() {
    let routes = Fixture::new(document(), &[("a/z2", 1), ("b/z1", 2)])
        .preview(&[])
        .routes();
    let lines: Vec<_> = routes
        .iter()
        .map(|r| format!("{:?} {:?} {:?}\n", r.route, r.shares, r.empty_subsets))
        .collect();
    expect![[r#"
        Some("testers") [(Some("a"), 1.0)] ["c"]
        Some("reports") [] ["c"]
        Some("main") [(Some("a"), 0.05), (Some("b"), 0.95)] []
    "#]]
    .assert_eq(&lines.concat());
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 12, ..crate::seeded() })]

    #[test]
    fn picks_go_where_the_explanation_says(
        counts in [0..3_usize, 0..3, 0..3, 0..3, 0..3, 0..2],
        weights in [1..100_u32, 0..100, 0..100],
        others: bool,
        baggage in "(lane=red)?",
    ) {
        let kinds: Vec<_> = ["a/z1", "a/z2", "b/z1", "b/z2", "c/z2", "a/z2/red"].into_iter().zip(counts).collect();
        let route = split(&["a", "b", "c"].into_iter().zip(weights).collect::<Vec<_>>());
        let document = json!({"lanes": {"label": "lane"}, "zones": {"prefer": "local", "others": others}, "routes": [route]});
        let mut fixture = Fixture::new(document, &kinds);
        let ejected = ["a/z1#0".to_owned()];
        fixture.balancer.eject(&ejected, Moment::from_millis(9000), fixture.now);
        let call = Call::new().baggage(&baggage);
        let destinations = fixture.preview(&ejected).explain(&call).destinations;
        prop_assert_eq!(destinations.is_empty(), fixture.try_pick(&call, None, &[]).is_err());
        let mut counts = vec![0; destinations.len()];
        for _ in 0..if destinations.is_empty() { 0 } else { PICKS } {
            let pick = fixture.pick(&call, &[]);
            let is_it = |to: &Destination| to.fallback == pick.fallback && to.instances.iter().any(|id| **id == *pick.picked.endpoint.id);
            counts[destinations.iter().position(is_it).expect("an unannounced destination")] += 1;
        }
        for (to, count) in destinations.iter().zip(counts) {
            prop_assert!((to.share - f64::from(count) / f64::from(PICKS)).abs() <= 0.02, "{to:?}: {count}");
        }
    }
}
