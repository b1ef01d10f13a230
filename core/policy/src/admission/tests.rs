//! Admission, with a clock that the tests hold.

use std::time::Duration;

use proptest::prelude::*;
use serde_json::{Value, json};

use super::*;

fn policy(document: &Value) -> Policy {
    Policy::from_json(&document.to_string()).unwrap()
}

fn with_limits(limits: &Value) -> Admitter {
    let admitter = Admitter::default();
    admitter.set_policy(&policy(&json!({"limits": limits})));
    admitter
}

/// Makes `count` calls at once, and returns the permits.
fn admit(admitter: &Admitter, call: Call<'_>, count: usize, millis: u64) -> Vec<Permit> {
    let attempts = (0..count).map(|_| admitter.admit(&call, Moment::from_millis(millis)));
    attempts.flatten().collect()
}

fn admitted(admitter: &Admitter, count: usize, millis: u64) -> usize {
    admit(admitter, Call::new(), count, millis).len()
}

fn refusals(admitter: &Admitter) -> Vec<String> {
    let counts = admitter.take_refusals().into_iter();
    let text = |c: RefusalCount| format!("{} {:?} {}", c.caller, c.reason, c.count);
    counts.map(text).collect()
}

#[test]
fn admitted_calls_are_counted_only_under_caller_lists_or_limits() {
    for (document, count) in [
        (json!({}), 0),
        (json!({"callers": {"deny": ["crawler"]}}), 3),
        (json!({"callers": {"allow": ["web"]}}), 0),
        (json!({"callers": {"allow": ["web"], "mode": "audit"}}), 3),
        (json!({"limits": [{"name": "busy", "concurrency": 2}]}), 2),
    ] {
        let admitter = Admitter::default();
        admitter.set_policy(&policy(&document));
        admitted(&admitter, 3, 0);
        assert_eq!(
            [admitter.take_admitted(), admitter.take_admitted()],
            [count, 0],
            "{document}"
        );
    }
}

#[test]
fn deny_wins_and_an_allow_list_shuts_out_the_rest() {
    let admitter = Admitter::default();
    for (mode, reason) in [("enforce", "Denied"), ("audit", "Audited")] {
        let callers = json!({"allow": ["ops/*"], "deny": ["ops/crawler"], "mode": mode});
        admitter.set_policy(&policy(&json!({"callers": callers})));
        for caller in ["ops/cron", "ops/crawler", "shop/web", "", "ops/\n"] {
            let is_listed = caller == "ops/cron";
            let permits = admit(&admitter, Call::new().caller(caller), 1, 0);
            let expected = (is_listed || mode == "audit").then_some(!is_listed);
            assert_eq!(permits.first().map(Permit::audited), expected, "{caller}");
        }
        let expected = [("", 2), ("ops/crawler", 1), ("shop/web", 1)];
        let expected = expected.map(|(caller, count)| format!("{caller} {reason} {count}"));
        assert_eq!(refusals(&admitter), expected);
    }
}

#[test]
fn refusal_counts_are_bounded_and_lose_no_call() {
    let admitter = Admitter::default();
    admitter.set_policy(&policy(&json!({"callers": {"allow": []}})));
    for index in 0..1000 {
        assert!(admit(&admitter, Call::new().caller(&format!("c{index}")), 1, 0).is_empty());
    }
    let counts = refusals(&admitter);
    assert_eq!((counts.len(), counts[0].as_str()), (257, "* Denied 744"));
}

#[test]
fn a_retry_succeeds_exactly_after_the_retry_after() {
    let admitter = with_limits(&json!({"name": "l", "rate": "6/min", "burst": 2}));
    assert_eq!(admitted(&admitter, 5, 0), 2);
    let refusal = admitter.admit(&Call::new(), Moment::from_millis(1000));
    let message = "limit l of the service's policy is reached; retry after 9000 ms";
    assert_eq!(refusal.unwrap_err().to_string(), message);
    assert_eq!(admitted(&admitter, 5, 9999), 0);
    assert_eq!(admitted(&admitter, 5, 10_000), 1);
}

#[test]
fn a_refused_call_takes_from_no_limit() {
    let admitter = with_limits(&json!([
        {"name": "total", "rate": "3/h"},
        {"name": "writes", "match": {"method": "PUT"}, "concurrency": 1},
    ]));
    let put = Call::new().method("PUT");
    let held = admit(&admitter, put, 10, 0);
    assert_eq!((held.len(), admitted(&admitter, 10, 0)), (1, 2));
    // Both refuse now, and concurrency is named first.
    assert!(admit(&admitter, put, 1, 0).is_empty());
    let expected = [r#" Limited("total") 8"#, r#" Limited("writes") 10"#];
    assert_eq!(refusals(&admitter), expected);
    drop(held);
    assert!(admit(&admitter, put, 1, 0).is_empty());
    assert_eq!(admit(&admitter, put, 1, 3_600_000).len(), 1);
}

#[test]
fn keys_beyond_max_keys_share_a_limit_until_others_are_idle() {
    let limit = json!({"name": "l", "rate": "2/10s", "per": "labels.user", "max_keys": 2});
    let admitter = with_limits(&limit);
    let of =
        |user, millis| admit(&admitter, Call::new().labels(&[("user", user)]), 5, millis).len();
    assert_eq!(["a", "", "c", "d", "a"].map(|u| of(u, 0)), [2, 2, 2, 0, 0]);
    assert_eq!(["c", "d", "e", "f"].map(|u| of(u, 10_000)), [2, 2, 2, 0]);
}

#[test]
fn a_key_with_a_call_in_flight_is_kept() {
    let limit = json!({"name": "l", "concurrency": 1, "per": "caller", "max_keys": 1});
    let admitter = with_limits(&limit);
    let of = |caller, millis| admit(&admitter, Call::new().caller(caller), 2, millis);
    let held = [of("a", 0), of("b", 5000)];
    assert_eq!(held.each_ref().map(Vec::len), [1, 1]);
    assert!(of("default/a", 10_000).is_empty() && of("c", 10_000).is_empty());
}

#[test]
fn other_spellings_of_a_key_get_no_new_burst() {
    for per in ["path", "method"] {
        let admitter = with_limits(&json!({"name": "l", "rate": "1/h", "per": per}));
        let of = |method, path| admit(&admitter, Call::new().method(method).path(path), 1, 0).len();
        assert_eq!(
            [of("GET", "/a"), of("get", "/%41/?x"), of("PUT", "/b")],
            [1, 0, 1]
        );
    }
}

#[test]
fn other_spellings_of_a_path_do_not_evade_a_limit() {
    let paths = [
        "/export",
        "/EXPORT",
        "/%45xport/",
        "//export//",
        "/%2Fexport%2F",
        "\\export",
        "/export/a",
        "/exports",
        "",
    ];
    for (path, limited) in [
        (json!({"exact": "/Export/"}), 6),
        (json!({"prefix": "/export"}), 7),
    ] {
        let admitter =
            with_limits(&json!({"name": "l", "match": {"path": path}, "concurrency": 1}));
        let mut found = paths.to_vec();
        found.retain(|path| admit(&admitter, Call::new().path(path), 2, 0).len() == 1);
        assert_eq!(found, paths[..limited]);
    }
}

#[test]
fn a_limit_on_get_covers_head() {
    let limit = json!({"name": "l", "match": {"method": "GET"}, "rate": "1/h", "per": "method"});
    let admitter = with_limits(&limit);
    let of = |method| admit(&admitter, Call::new().method(method), 2, 0).len();
    assert_eq!(["GET", "head", "POST"].map(of), [1, 0, 2]);
}

#[test]
fn state_survives_a_change_of_policy() {
    let set = |admitter: &Admitter, limit: Value| {
        let other = json!({"name": "other", "concurrency": 1000});
        admitter.set_policy(&policy(&json!({"limits": [other, limit]})));
    };
    let admitter = with_limits(&json!({"name": "l", "concurrency": 3}));
    let _held = admit(&admitter, Call::new(), 3, 0);
    set(&admitter, json!({"name": "l", "concurrency": 4}));
    assert_eq!(admit(&admitter, Call::new(), 3, 0).len(), 1);

    set(&admitter, json!({"name": "l", "rate": "1/h"}));
    assert_eq!(admitted(&admitter, 3, 0), 1);
    // No new burst, and no hour to wait either.
    set(&admitter, json!({"name": "l", "rate": "100/s"}));
    assert_eq!(admitted(&admitter, 200, 0), 0);
    assert_eq!(admitted(&admitter, 200, 100), 10);

    admitter.set_policy(&Policy::default());
    assert_eq!(admitted(&admitter, 200, 100), 200);
}

#[test]
fn a_fleet_limit_counts_demand_and_follows_its_share() {
    let limits = json!([
        {"name": "fleet", "rate": "1000/s", "burst": 100, "scope": "fleet"},
        {"name": "local", "match": {"method": "PUT"}, "rate": "1/h"},
    ]);
    let admitter = with_limits(&limits);
    admitter.set_share("fleet", 0.1);
    admitter.set_policy(&policy(&json!({"limits": limits})));
    assert_eq!(admit(&admitter, Call::new().method("PUT"), 50, 0).len(), 1);
    assert_eq!(admitted(&admitter, 50, 0), 9);
    assert_eq!(admitter.take_demand(), [("fleet".into(), 51)]);
    assert_eq!(admitter.take_demand(), [("fleet".into(), 0)]);

    let second = |n: u64| (n * 1000 + 1..=n * 1000 + 1000).map(|ms| admitted(&admitter, 2, ms));
    assert_eq!(second(0).sum::<usize>(), 100);
    admitter.set_share("fleet", 0.0);
    assert_eq!(second(1).sum::<usize>(), 0);
    let refusal = admitter.admit(&Call::new(), Moment::default()).unwrap_err();
    assert_eq!(refusal.retry_after(), Some(Duration::from_secs(1)));
    admitter.set_share("fleet", 0.5);
    admitter.set_share("fleet", f64::NAN);
    assert_eq!(second(2).sum::<usize>(), 500);
}

#[test]
fn threads_together_get_exactly_the_limit() {
    for limit in [
        json!({"name": "l", "concurrency": 1000}),
        json!({"name": "l", "rate": "1000/s"}),
    ] {
        let admitter = with_limits(&limit);
        let permits = std::thread::scope(|scope| {
            let spawn = |_| scope.spawn(|| admit(&admitter, Call::new(), 1000, 0));
            [0; 4].map(spawn).map(|thread| thread.join().unwrap())
        });
        assert_eq!(permits.iter().map(Vec::len).sum::<usize>(), 1000);
    }
}

proptest! {
    #![proptest_config(crate::seeded())]

    #[test]
    fn a_rate_limit_decides_as_a_token_bucket_does(
        per_second in prop::sample::select(vec![1u64, 8, 50, 1000, 20_000]),
        burst in 1..30u64,
        steps in prop::collection::vec((0..300u64, 0..20u64), 1..50),
    ) {
        let admitter = with_limits(&json!({"name": "l", "rate": format!("{per_second}/s"), "burst": burst}));
        // In thousandths of a call.
        let (mut tokens, mut now) = (burst * 1000, 0);
        for (pause, calls) in steps {
            now += pause;
            tokens = (tokens + pause * per_second).min(burst * 1000);
            let expected = calls.min(tokens / 1000);
            tokens -= expected * 1000;
            prop_assert_eq!(admitted(&admitter, calls as usize, now) as u64, expected);
        }
    }
}

#[test]
fn a_limit_per_key_decides_a_rejection_even_if_the_instance_is_also_full() {
    let admitter = with_limits(&json!([
        {"name": "busy", "concurrency": 1},
        {"name": "fair", "rate": "1/h", "burst": 1, "per": "labels.user"},
    ]));
    let admit = |user| admitter.admit(&Call::new().labels(&[("user", user)]), Moment::default());
    let _serving = admit("eager").unwrap();
    assert_eq!(admit("eager").unwrap_err().refused(), Some("limited"));
    assert_eq!(admit("other").unwrap_err().refused(), None);
}
