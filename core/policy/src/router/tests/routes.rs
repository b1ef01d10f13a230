//! Routes, lanes and splits while every instance is healthy.

use super::*;

fn routes() -> Value {
    json!({
        "call": {"timeout": "2s"},
        "lanes": {"label": "lane"},
        "zones": {"prefer": "local"},
        "routes": [
            {"name": "ops", "match": {"caller": ["ops/*"]}, "to": [{"subset": "c"}]},
            {"name": "testers", "match": {"caller": ["shop/web"], "labels": {"group": ["beta"]}}, "to": [{"subset": "b"}]},
            {"name": "reports", "match": {"method": ["GET"], "path": {"prefix": "/reports"}},
             "to": [{"subset": "a", "weight": 1}, {"subset": "b", "weight": 1}], "sticky": "user", "call": {"timeout": "30s"}},
        ],
    })
}

#[test]
fn the_first_matching_route_decides_and_no_match_uses_all_instances() {
    let mut fixture = Fixture::new(routes(), &[("a/z1", 1), ("b/z1", 1), ("c/z1", 2)]);
    let report = Call::new().method("GET").path("/reports/7");
    let beta = [("group", "beta")];
    for (call, route, seconds) in [
        (report.labels(&beta), Some("testers"), 2),
        (report, Some("reports"), 30),
        (report.method("POST"), None, 2),
        (report.path("/reportsx"), None, 2),
        (Call::new().caller("ops/cron"), None, 2),
    ] {
        let pick = fixture.pick(&call, &[]);
        assert_eq!(facts(&pick).route(), route, "{call:?}");
        assert_eq!(
            facts(&pick).rules().timeout(),
            Some(Duration::from_secs(seconds))
        );
    }
    fixture.expect(&[("a/z1", 25.0), ("b/z1", 25.0), ("c/z1", 50.0)]);
    fixture.origin.caller = Some("ops/cron");
    fixture.update();
    assert_eq!(
        facts(&fixture.pick(&report.labels(&beta), &[])).subset(),
        Some("c")
    );
}

#[test]
fn weights_hold_whatever_the_instance_counts_and_the_algorithm() {
    for (algorithm, a, b) in [
        ("p2c", 1, 200),
        ("weighted_random", 200, 1),
        ("weighted_round_robin", 3, 3),
        ("maglev", 7, 2),
    ] {
        let route = split(&[("a", 1), ("b", 9), ("c", 0)]);
        let document = json!({"balance": {"algorithm": algorithm}, "routes": [route]});
        Fixture::new(document, &[("a", a), ("b", b), ("c", 5)]).expect(&[("a", 10.0), ("b", 90.0)]);
    }
}

#[test]
fn round_robin_is_exact_within_each_subset() {
    let route = split(&[("a", 1), ("b", 1)]);
    let document = json!({"balance": {"algorithm": "weighted_round_robin"}, "routes": [route]});
    let mut fixture = Fixture::new(document, &[("a", 2), ("b", 2)]);
    let mut last = BTreeMap::new();
    for _ in 0..100 {
        let pick = fixture.pick(&Call::new(), &[]);
        let id = pick.picked.endpoint.id.clone();
        assert_ne!(last.insert(kind(&pick).to_owned(), id.clone()), Some(id));
        fixture.update();
    }
}

fn sticky(weights: &[(&str, u32)]) -> Value {
    let mut route = split(weights);
    route["sticky"] = json!("user");
    json!({"routes": [route]})
}

fn subsets_of_users(fixture: &mut Fixture) -> Vec<String> {
    let subset = |user: u32| {
        kind(&fixture.pick(&Call::new().labels(&[("user", user.to_string())]), &[])).to_owned()
    };
    (0..PICKS).map(subset).collect()
}

#[test]
fn raising_a_sticky_share_sends_nobody_back() {
    for order in [["a", "b", "c"], ["b", "a", "c"], ["b", "c", "a"]] {
        let mut fixture = Fixture::new(json!({}), &[("a", 1), ("b", 5), ("c", 2)]);
        let mut before = vec![String::new(); PICKS as usize];
        for percent in [5, 25, 50] {
            fixture.apply(sticky(&order.map(|name| {
                (
                    name,
                    if name == "a" {
                        2 * percent
                    } else {
                        100 - percent
                    },
                )
            })));
            let after = subsets_of_users(&mut fixture);
            assert!(
                before
                    .iter()
                    .zip(&after)
                    .all(|(before, after)| before != "a" || after == "a")
            );
            let count = after.iter().filter(|subset| *subset == "a").count() as u32;
            assert!(
                count.abs_diff(percent * 100) <= 200,
                "{count} at {percent}%"
            );
            before = after;
        }
    }
}

#[test]
fn an_empty_subset_moves_only_its_own_sticky_keys() {
    let mut fixture = Fixture::new(
        sticky(&[("a", 1), ("b", 1), ("c", 1)]),
        &[("a", 1), ("b", 1), ("c", 1)],
    );
    let before = subsets_of_users(&mut fixture);
    fixture.trip("b");
    let after = subsets_of_users(&mut fixture);
    assert!(
        before
            .iter()
            .zip(&after)
            .all(|(before, after)| (before == "b") != (before == after))
    );
    assert_eq!(subsets_of_users(&mut fixture), after);
}

#[test]
fn a_hash_keeps_its_instance_and_reaches_every_instance_of_a_small_subset() {
    let mut fixture = Fixture::new(
        json!({"routes": [split(&[("a", 5), ("b", 95)])]}),
        &[("a", 4), ("b", 1)],
    );
    let mut ids = std::collections::BTreeSet::new();
    for hash in 0..1000 {
        let [first, second] = [(); 2].map(|()| {
            fixture
                .try_pick(&Call::new(), Some(hash), &[])
                .unwrap()
                .picked
                .endpoint
        });
        assert_eq!(first.id, second.id);
        ids.insert(first.id.clone());
    }
    assert_eq!(ids.len(), 5);
}

#[test]
fn a_retry_stays_in_its_subset() {
    let mut fixture = Fixture::new(
        json!({"routes": [split(&[("a", 5), ("b", 95)])]}),
        &[("a", 2), ("b", 9)],
    );
    assert_shares(&fixture.shares(&Call::new(), &["a#0"]), &[("a", 100.0)]);
    assert_eq!(
        &*fixture.pick(&Call::new(), &["a#0"]).picked.endpoint.id,
        "a#1"
    );
    assert_eq!(
        fixture.pick(&Call::new(), &["a#0", "a#1"]).picked.why,
        Why::ExcludedFallback
    );
    assert_shares(
        &fixture.shares(&Call::new(), &["gone"]),
        &[("a", 5.0), ("b", 95.0)],
    );
    fixture.trip("a");
    assert_shares(
        &fixture.shares(&Call::new(), &["a#0"]),
        &[("b empty_subset", 100.0)],
    );
}

#[test]
fn a_lane_skips_the_split_and_gets_no_other_calls() {
    let document = |missing| json!({"lanes": {"label": "lane", "missing": missing}, "routes": [split(&[("a", 1)])]});
    let mut fixture = Fixture::new(
        document("base"),
        &[("a", 1), ("a//", 1), ("a//red", 1), ("b//blue", 1)],
    );
    let [blue, green] =
        ["k=v, lane=blue", "lane=green"].map(|baggage| Call::new().baggage(baggage));
    assert_shares(&fixture.shares(&blue, &[]), &[("b//blue", 100.0)]);
    let pick = fixture.pick(&blue, &[]);
    let way = facts(&pick);
    assert_eq!(
        (way.route(), way.subset(), way.lane()),
        (Some("main"), None, Some("blue"))
    );
    let base = [("a empty_lane", 50.0), ("a// empty_lane", 50.0)];
    assert_shares(&fixture.shares(&green, &[]), &base);
    fixture.trip("b");
    assert_shares(&fixture.shares(&blue, &[]), &base);

    fixture.trip("a#");
    fixture.trip("a//#");
    fixture.expect(&[("a", 50.0), ("a//", 50.0)]);

    fixture.apply(document("fail"));
    assert_eq!(fixture.pick(&blue, &[]).picked.why, Why::Panic);
    assert!(
        fixture
            .error(&green)
            .starts_with("lane \"green\" has no instance")
    );
}

#[test]
fn picks_do_not_allocate() {
    let kinds = [("a/z1", 3), ("a/z2", 3), ("b/z1", 1), ("b/z1/blue", 1)];
    let mut fixture = Fixture::new(routes(), &kinds);
    fixture.trip("b/z1#");
    fixture.trip("a/z1#0");
    let user = [("user", "7")];
    let report = Call::new().method("GET").path("/reports/%37");
    let calls = [
        Call::new(),
        report,
        report.labels(&user),
        report.headers(&user),
        report.baggage("lane=blue"),
        report.baggage("lane=red"),
    ];
    let counted = allocation_counter::measure(|| {
        for call in calls.iter().cycle().take(1000) {
            drop(fixture.pick(call, &[]));
            drop(fixture.pick(call, &["a/z1#1"]));
        }
    });
    assert_eq!(counted.count_total, 0);
    assert!(allocation_counter::measure(|| fixture.update()).count_total > 0);
}
