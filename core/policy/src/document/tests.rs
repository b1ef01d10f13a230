//! Documents from their text to the typed policy.

use std::time::Duration;

use expect_test::expect;
use proptest::prelude::*;
use quorate_balance::{Algorithm, BalancerConfig, Setting};
use serde_json::{Value, json};

use super::*;
use crate::{Attribute, Call, LimitKey, LimitKind, Target};

const EXAMPLE: &str = include_str!("../../example.yaml");

fn document(text: &str) -> Document {
    Document::parse(text, "shop").unwrap_or_else(|problems| panic!("{problems}"))
}

fn effective(text: &str) -> Effective {
    let document = Document::validate(text, "shop", |_| None);
    let document = document.unwrap_or_else(|problems| panic!("{problems}"));
    Effective::new(None, Some(&document)).unwrap()
}

fn problems(text: &str) -> String {
    let problems = Document::validate(text, "shop", |_| None).unwrap_err();
    format!("{problems}\n")
}

#[test]
fn the_example_reaches_a_client_whole() {
    let effective = effective(EXAMPLE);
    let policy = Policy::from_json(&effective.to_json()).unwrap();
    assert_eq!(&policy, effective.policy());
    let [testers, reports, main] = &policy.routes[..] else {
        panic!("{policy:?}")
    };
    assert_eq!(&*policy.subsets[testers.otherwise.unwrap()].name, "stable");
    assert_eq!(reports.call.timeout, Some(Duration::from_secs(30)));
    assert_eq!(reports.call.attempts, Some(2));
    assert!(reports.has_own_retry_on && !main.has_own_retry_on);
    let retried = Vec::from_iter(reports.call.retry_on.unwrap().names());
    assert_eq!(retried, ["fail", "timeout", "connect_fail"]);
    let target = |subset, weight| Target { subset, weight };
    assert_eq!(main.to, [target(0, 5), target(1, 95)]);
    let call = Call::new().labels(&[("group", "beta")]);
    assert_eq!(policy.route_of(&call.caller("shop/web")), Some(testers));
    assert_eq!(policy.route_of(&call), Some(main));
    let rate = |per_second, burst, fleet| LimitKind::Rate {
        per_second,
        burst,
        fleet,
    };
    let kinds = Vec::from_iter(policy.limits.iter().map(|limit| limit.kind));
    let busy = LimitKind::Concurrency(200);
    assert_eq!(
        kinds,
        [rate(5000.0, 500, true), rate(20.0, 20, false), busy]
    );
    let user = Attribute::Label("user".into());
    assert_eq!(policy.limits[1].per, Some(LimitKey::Value(user)));
    assert_eq!(policy.rollout.unwrap().steps, [5, 25, 50, 100]);
    assert_eq!(policy.alerts.error_rate, Some(0.05));
    assert_eq!(policy.alerts.percentile, Some(0.99));
}

#[test]
fn an_empty_policy_is_the_default() {
    assert_eq!(effective("service: a").policy(), &Policy::default());
}

#[test]
fn files_are_read_as_editors_save_them() {
    let expected = document(EXAMPLE).value;
    let json = format!("{expected:#}");
    for text in [
        format!("\u{feff}{}", EXAMPLE.replace('\n', "\r\n")),
        EXAMPLE.replace('\n', "\r"),
        EXAMPLE.replace('\n', " \t\n\n"),
        EXAMPLE.replace(": ", ":\t"),
        format!("---\n$schema: ./policy.schema.json\n{EXAMPLE}---\n"),
        expected.to_string(),
        json.replace("  ", "\t").replace(": ", ":\t"),
        json.replace('/', r"\/"),
    ] {
        assert_eq!(document(&text).value, expected, "{text}");
    }
    let escaped =
        r#"{"service": "a", "alerts": {"labels": {"a": "\ud83d\ude00\\ud83d\u00e9\u00e9"}}}"#;
    let labels = &document(escaped).value["alerts"]["labels"];
    assert_eq!(labels["a"], "\u{1f600}\\ud83déé");
}

#[test]
fn values_are_read_as_people_type_them() {
    for (typed, pointer, canonical) in [
        ("call: {timeout: 1.5 sec}", "/call/timeout", json!("1500ms")),
        ("call: {timeout: 1m30s}", "/call/timeout", json!("90s")),
        (
            "call: {retry_on: Connect-Fail}",
            "/call/retry_on",
            json!(["connect_fail"]),
        ),
        (
            "outlier: {max_ejected: 10 %}",
            "/outlier/max_ejected",
            json!(0.1),
        ),
        ("outlier: {enabled: No}", "/outlier/enabled", json!(false)),
        (
            "rollout: {min_calls: '2,000'}",
            "/rollout/min_calls",
            json!(2000),
        ),
        (
            "rollout: {steps: [1%, 100]}",
            "/rollout/steps",
            json!([1, 100]),
        ),
        (
            "alerts: {percentile: p99.9}",
            "/alerts/percentile",
            json!(99.9),
        ),
        (
            "zones: {then: [no, 1.10]}",
            "/zones/then",
            json!(["no", "1.10"]),
        ),
        (
            "callers: {allow: [web, '*']}",
            "/callers/allow",
            json!(["shop/web", "*"]),
        ),
        (
            "routes: {name: a, sticky: labels.u}",
            "/routes/0/sticky",
            json!("u"),
        ),
    ] {
        let value = document(&format!("service: a\n{typed}")).value;
        assert_eq!(value.pointer(pointer), Some(&canonical), "{typed}");
    }
    for (typed, canonical) in [
        ("5,000 / sec", Some("5000/s")),
        ("100 per Minute", Some("100/m")),
        ("20/10s", Some("20/10s")),
        ("1/day", Some("1/24h")),
        ("0.5/1s", Some("0.5/s")),
        ("30 RPS", Some("30/s")),
        ("100", None),
        ("0/s", None),
        ("1/0s", None),
        ("1.000/s", None),
        ("1,5/s", None),
        ("5%/s", None),
        ("2000000/s", None),
    ] {
        let text = format!("{{service: a, limits: {{name: l, rate: '{typed}'}}}}");
        let value = Document::parse(&text, "shop").map(|document| document.value);
        let rate = value.as_ref().map(|value| &value["limits"][0]["rate"]);
        assert_eq!(rate.ok().and_then(Value::as_str), canonical, "{typed}");
    }
}

#[test]
fn a_value_that_would_match_nothing_is_rejected() {
    for line in [
        "zones:\n  then: eu-1, eu-2",
        "subsets: {a: version=\"1.4\"}",
        "subsets: {a: version=1.4 zone=eu-1}",
        "subsets: {a: version=1.4 && metadata.a=b}",
        "subsets: {a: subset=3}",
        "subsets: {a: version=1.*}",
        "subsets: {a: version=1.4,zone=eu-1}",
        "routes: {name: r, match: {method: GTE}}",
    ] {
        assert!(
            problems(&format!("service: a\n{line}")).contains("invalid value"),
            "{line}"
        );
    }
}

#[test]
fn aliases_and_merge_keys_expand() {
    let text = "service: a\ncall: &c {timeout: 1s, attempts: 2}\nroutes: [{name: r, call: {<<: *c, attempts: 3}}]";
    let call = &document(text).value["routes"][0]["call"];
    assert_eq!(call, &json!({"timeout": "1s", "attempts": 3}));
}

#[test]
fn every_problem_is_reported_once_with_its_line() {
    let text = "\
service: shop/orders
balanse: {}
breaker: {failure_rate: 50, backoff: 5}
subsets:
  stable: version=1.4
  canary: env=prod
  stable: version=1.5
call: {tryTimeout: 1s, attempts:2, retry_on: [timout]}
routes:
  - name: one
    mach: {method: GET}
    to: {subset: canery}
  - name: one
    match:
      method: []
      path: {prefix: /a/*}
      caller: shop/my web
    to:
      - {subset: stable, weight: -5}
      - {subset: canary}
  - name: all
    to: [{subset: stable, weight: 90%}, {subset: canary, weight: 5%}]
  - to: [{subset: stable, weight: 0}]
callers:
  allow:
limits:
  - {name: both, rate: 5/s, concurrency: 5}
  - {name: keyed, rate: 5, per: user, scope: fleet}
  - {name: bursty, concurrency: 5, burst: 2}
rollout: {route: all, subset: canary, steps: [50, 25]}
alerts: {labels: {service: x}, \"\\e[2J\": 1}
";
    expect![[r#"
        line 2: balanse: unknown field; did you mean "balance"?
        line 3: breaker.backoff: invalid value "5": the unit is missing; write 5s for seconds or 5ms for milliseconds
        line 3: breaker.failure_rate: invalid value "50"; write a fraction from 0 to 2, or a percentage such as 50%
        line 6: subsets.canary: invalid value "env=prod"; write filters such as "version=1.4,zone=eu-1,metadata.KEY=VALUE", each at most once
        line 7: subsets.stable: duplicate key, first given on line 5; remove one of the two, or combine them
        line 8: call.attempts:2: unknown field; write "attempts: VALUE", with a colon and a space
        line 8: call.retry_on[0]: invalid value "timout"; did you mean "timeout"?
        line 8: call.tryTimeout: unknown field; did you mean "try_timeout"?
        line 11: routes[0].mach: unknown field; did you mean "match"?
        line 12: routes[0].to[0].subset: unknown subset "canery"; did you mean "canary"?
        line 13: routes[1].name: "one" is also the name of routes[0]; change or remove one of the two
        line 15: routes[1].match.method: is empty; add an item or remove the field
        line 16: routes[1].match.path[0].prefix: invalid value "/a/*": there are no wildcards; use prefix for everything below a path, or %2A for an asterisk
        line 17: routes[1].match.caller[0]: invalid value "shop/my web": contains ' '; write NAME, NAMESPACE/NAME, NAMESPACE/*, "*/*" or "*"
        line 19: routes[1].to[0].weight: invalid value "-5"; write a whole number from 0 to 1000000, as a ratio
        line 20: routes[1].to[1].weight: is missing; give each target of a split a weight
        line 21: routes[2]: matches every call, so the routes after it never apply; move it to the end, or give it a "match"
        line 22: routes[2].to: the weights add up to 95%; make them add up to 100%, or write ratios without a % sign
        line 23: routes[3].name: is missing; add it
        line 23: routes[3].to: all weights are 0; give at least one target a weight above 0
        line 25: callers.allow: has no value; give one or remove the field
        line 27: limits[0]: has both rate and concurrency; make them two items of the list
        line 28: limits[1].per: invalid value "user"; write caller, method, path, labels.KEY or headers.NAME
        line 28: limits[1].rate: invalid value "5"; write a rate such as 100/s, 5/min or 20/10s, from 1/d to 1000000/s
        line 28: limits[1].scope: a limit with "per" is counted in each process; remove "scope: fleet"
        line 29: limits[2].burst: has no effect without "rate"; add "rate" or remove it
        line 30: rollout.steps: the shares do not rise; write each share above the one before, as in [5, 25, 50, 100]
        line 31: alerts.\u{1b}[2J: unknown field; use one of: min_healthy, error_rate, success_rate, refusal_rate, latency, percentile, min_calls, window, for, labels
        line 31: alerts.labels.service: invalid value "service"; write a letter followed by letters, digits and '_', other than alertname, cluster, namespace, service
    "#]].assert_eq(&problems(text));
}

#[test]
fn a_rollout_needs_a_split() {
    let routes = "service: a\nsubsets: {a: '', b: ''}\nroutes:
      - {name: single, match: {method: GET}, to: {subset: a}}
      - {name: main, to: [{subset: a, weight: 1}, {subset: b, weight: 0}]}\nrollout: ";
    let plans = [
        "{hold: 1m}",
        "{route: main}",
        "{route: mian, subset: b}",
        "{route: single, subset: a}",
        "{route: main, subset: other}",
    ];
    let all = plans.map(|plan| problems(&format!("{routes}{plan}")));
    expect![[r#"
        line 6: rollout: names no route; add "route" and "subset"
        line 6: rollout.route: has no effect without "subset"; add "subset" or remove it
        line 6: rollout.route: unknown route "mian"; did you mean "main"?
        line 6: rollout.route: route "single" has no split; give its "to" the stable subset, and the canary with weight 0
        line 6: rollout.subset: unknown target "other" in route "main"; use one of: a, b
    "#]].assert_eq(&all.concat());
}

#[test]
fn unreadable_text_is_rejected() {
    let mut bomb = "a0: &a0 [x, x]\n".to_owned();
    let mut deep = bomb.clone();
    for level in 1..40 {
        bomb += &format!("a{level}: &a{level} [*a{0}, *a{0}]\n", level - 1);
        deep += &format!("a{level}: &a{level} [*a{}]\n", level - 1);
    }
    let wide = format!("a: &a {}\nb: [{}]", "x".repeat(1000), "*a, ".repeat(1000));
    let texts = [
        "# nothing\n",
        "- service: a",
        "call: {}",
        "service: a\ncall:\n\ttimeout: 1s",
        "service: a\ncallers: {allow: [*]}",
        "{\"service\": \"a\",\n",
        "service: a\n---\nservice: b",
        "service: a\n\0callers: {deny: b}",
        "service: {{ name }}",
        "service:\u{a0}a\ncall: {}",
        "service: &a [*a]",
        &bomb,
        &deep,
        &wide,
        &"[".repeat(60_000),
        &"- ".repeat(30_000),
        &"#".repeat(MAX_DOCUMENT_BYTES + 1),
    ];
    expect![[r#"
        line 1: the document is empty; start with "service: NAME"
        line 1: expected a mapping; write {FIELD: VALUE} with: $schema, service, balance, breaker, outlier, retry_budget, subsets, lanes, zones, regions, call, routes, callers, limits, propagate_headers, rollout, alerts
        line 1: service: is missing; add it
        line 3: invalid YAML or JSON: tabs disallowed within this context (block indentation); indent with spaces, not tabs
        line 2: invalid YAML or JSON: while scanning an anchor or alias, did not find expected alphabetic or numeric character; put quotes around a value that starts with *
        line 1: invalid YAML or JSON: unclosed bracket '{'; check the indentation, brackets and quotes up to this line
        line 3: a second document starts here; put each service's document in a file of its own
        line 2: the text has a control character; remove it, and save the file as UTF-8
        line 1: a key is not a name; write NAME: VALUE, and put quotes around a value that starts with {
        line 2: invalid YAML or JSON: mapping values are not allowed in this context; replace the non-breaking spaces on or before this line with ordinary ones
        line 1: an alias is inside its own anchor; remove it
        line 12: lists and mappings are nested too deeply; check the brackets and the indentation
        line 12: lists and mappings are nested too deeply; check the brackets and the indentation
        line 2: the document is too large with its aliases expanded; use fewer aliases
        line 1: lists and mappings are nested too deeply; check the brackets and the indentation
        line 1: lists and mappings are nested too deeply; check the brackets and the indentation
        the document has 65537 bytes; shorten it to 65536, for example with namespace defaults
    "#]].assert_eq(&texts.map(problems).concat());
}

#[test]
fn the_number_of_problems_is_bounded() {
    let text: String = (0..5000).map(|index| format!("f{index}: 1\n")).collect();
    let report = problems(&text);
    assert_eq!(report.lines().count(), 50);
    assert!(report.ends_with("there are more problems; correct those above and try again\n"));
}

#[test]
fn defaults_merge_field_by_field_and_lists_are_replaced() {
    let defaults = document(
        "{service: '*', call: {timeout: 1s, attempts: 2, retry_on: [fail, timeout]}, subsets: {old: version=1},
          callers: {allow: web}, rollout: {hold: 1m}}",
    );
    let own = "{service: a, call: {attempts: 3, retry_on: fail}, subsets: {new: version=2},
                routes: {name: r, to: {subset: new}, else: old}}";
    assert!(problems(own).contains("unknown subset \"old\""));
    let own = Document::validate(own, "shop", |_| Some(defaults.clone())).unwrap();
    let expected = json!({
        "service": "shop/a",
        "call": {"timeout": "1s", "attempts": 3, "retry_on": ["fail"]},
        "subsets": {"old": "version=1", "new": "version=2"},
        "routes": [{"name": "r", "to": [{"subset": "new"}], "else": "old"}],
        "callers": {"allow": ["shop/web"]},
        "rollout": {"hold": "1m"},
    });
    let stored = Document::from_json(&own.to_json()).unwrap();
    let merged = Effective::new(Some(&defaults), Some(&stored)).unwrap();
    assert_eq!(merged.value(), &expected);
    let without_defaults = Effective::new(None, Some(&own)).unwrap_err();
    assert_eq!(without_defaults.0[0].line, Some(2));
}

#[test]
fn the_merged_result_is_validated() {
    let defaults = document(&EXAMPLE.replace("shop/orders", "shop/*"));
    let subsets = Vec::from_iter((0..MAX_SUBSETS).map(|index| format!("s{index}: ''")));
    let text = format!("service: a\nroutes: []\nsubsets: {{{}}}", subsets.join(","));
    let problems = Document::validate(&text, "shop", |_| Some(defaults)).unwrap_err();
    expect![[r#"
        line 3: subsets: has 34 items together with the namespace's defaults; use at most 32
        rollout.route: unknown route "main" (the field is inherited from shop/*); add it to routes"#]].assert_eq(&problems.to_string());
}

#[test]
fn a_client_skips_only_the_rules_whose_condition_it_does_not_know() {
    let json = json!({
        "service": "shop/a",
        "mirror": {"to": "b"},
        "routes": [
            {"name": "query", "match": {"method": ["GET"], "query": {"a": "b"}}},
            {"name": "regex", "match": {"path": [{"regex": ".*"}]}},
            {"name": "known", "hedge": "10ms"},
        ],
        "limits": [{"name": "ip", "rate": "1/s", "per": "address"}, {"name": "known", "concurrency": 1}],
    });
    let policy = Policy::from_json(&json.to_string()).unwrap();
    assert_eq!(
        policy.skipped,
        ["routes.query", "routes.regex", "limits.ip"]
    );
    assert_eq!((policy.routes.len(), policy.limits.len()), (1, 1));
    // An older member passes a newer one's document on unchanged.
    let stored = Document::from_json(&json.to_string()).unwrap();
    assert_eq!(Effective::new(None, Some(&stored)).unwrap().value(), &json);

    for invalid in [
        "",
        "[]",
        r#"{"call": {"timeout": "soon"}}"#,
        r#"{"routes": [{"name": "r", "to": [{"subset": "none"}]}]}"#,
    ] {
        assert!(Policy::from_json(invalid).is_err(), "{invalid}");
    }
}

#[test]
fn each_balancer_setting_overrides_only_itself() {
    let code = BalancerConfig {
        algorithm: Algorithm::Maglev,
        panic_threshold: 0.3,
        seed: 7,
        ..BalancerConfig::default()
    };
    assert_eq!(fields::balancer_settings().count(), Setting::ALL.len() - 1);
    for (section, name, setting) in fields::balancer_settings() {
        for number in [setting.least, setting.most] {
            let unit = if setting.name.ends_with("_ms") {
                "ms"
            } else {
                ""
            };
            let value = json!({name: format!("{number}{unit}")});
            let mut value =
                (section[1..].rsplit('/')).fold(value, |inner, key| json!({key: inner}));
            value["service"] = "a".into();
            let mut expected = code.clone();
            expected.set(setting.name, number).unwrap();
            let policy = effective(&value.to_string()).policy;
            assert_eq!(policy.balancer.apply(&code), expected, "{value}");
        }
    }
    let policy = effective("{service: a, balance: {algorithm: P2C}}").policy;
    assert_eq!(policy.balancer.apply(&code).algorithm, Algorithm::P2c);
}

/// The JSON pointers of all values.
fn pointers(value: &Value, at: &str, all: &mut Vec<String>) {
    let fields = value.as_object().into_iter().flatten();
    let fields = fields.map(|(key, inner)| (key.clone(), inner));
    let items = (0..).map(|index: u8| index.to_string()).zip(items(value));
    for (key, inner) in fields.chain(items) {
        all.push(format!("{at}/{key}"));
        pointers(inner, &format!("{at}/{key}"), all);
    }
}

#[test]
fn whatever_the_server_accepts_reads_back_the_same() {
    let example = document(EXAMPLE).value;
    let mut all = Vec::new();
    pointers(&example, "", &mut all);
    let values = json!([
        null,
        [],
        {},
        "",
        0,
        -0.0,
        1e300,
        0.123_456_789,
        "100%",
        "stable",
        "*",
        "labels.'x'",
        "'labels.labels.x'",
        "labels. labels.x",
        "1.2345ms",
        "1.2500/s",
        "1.1250/s",
        "/%ff",
        "zone=\" ",
        "a%2Fb/c",
    ]);
    let mut accepted = 0;
    for (pointer, value) in all.iter().flat_map(|p| items(&values).map(move |v| (p, v))) {
        let section = pointer.split('/').nth(1).unwrap();
        let mut changed = example.clone();
        *changed.pointer_mut(pointer).unwrap() = value.clone();
        let needed = [
            "service",
            "subsets",
            section,
            if section == "rollout" { "routes" } else { "" },
        ];
        (changed.as_object_mut().unwrap()).retain(|key, _| needed.contains(&key.as_str()));
        let Ok(own) = Document::validate(&changed.to_string(), "shop", |_| None) else {
            continue;
        };
        accepted += 1;
        assert_eq!(
            document(&own.to_json()).value,
            own.value,
            "{pointer}: {value}"
        );
        let policy = Effective::new(None, Some(&own)).unwrap().policy;
        let lengths = ["subsets", "routes", "limits"].map(|key| match &own.value[key] {
            Value::Object(map) => map.len(),
            list => items(list).count(),
        });
        assert_eq!(
            lengths,
            [
                policy.subsets.len(),
                policy.routes.len(),
                policy.limits.len()
            ]
        );
    }
    assert!(accepted > 100, "{accepted}");
}

proptest! {
    #![proptest_config(crate::seeded())]

    #[test]
    fn a_share_is_exact_and_the_other_targets_keep_their_ratios(
        mut weights in prop::collection::vec(prop_oneof![Just(0), 0..=1_000_000u32], 2..5),
        canary: prop::sample::Index,
        percent in 0..=100u8,
    ) {
        let canary = canary.index(weights.len());
        weights[canary] = 1;
        let names = &["a", "b", "c", "d"][..weights.len()];
        let to = names.iter().zip(&weights).map(|(name, weight)| json!({"subset": name, "weight": weight}));
        let subsets = Value::from_iter(names.iter().map(|name| (*name, "")));
        let value = json!({"subsets": subsets, "routes": {"name": "r", "to": Value::from_iter(to)}});
        let shifted = Effective::read(value).unwrap().with_share("r", names[canary], percent).unwrap();

        let new = Vec::from_iter(shifted.policy.routes[0].to.iter().map(|t| f64::from(t.weight)));
        let total: f64 = new.iter().sum();
        prop_assert_eq!(new[canary] * 100.0, f64::from(percent) * total);
        let others = f64::from(weights.iter().sum::<u32>() - 1);
        for index in (0..weights.len()).filter(|index| *index != canary) {
            let part = if others == 0.0 { 1.0 / (new.len() - 1) as f64 } else { f64::from(weights[index]) / others };
            prop_assert!((new[index] - part * (total - new[canary])).abs() < 3.0);
            prop_assert!(part > 0.0 || new[index] == 0.0);
        }
    }
}
