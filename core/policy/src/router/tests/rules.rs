//! Timeouts and the retry decision.

use super::*;

fn rules(route: Value) -> CallRules {
    let mut fixture = Fixture::new(json!({"routes": [route]}), &[("a", 1)]);
    facts(&fixture.pick(&Call::new().method("POST"), &[])).rules()
}

fn retried(rules: CallRules, idempotent: bool) -> Vec<&'static str> {
    let outcomes = (0..).map_while(|number| Outcome::from_number(number, None));
    let retried =
        outcomes.filter(|&outcome| rules.should_retry(outcome, 1, Duration::ZERO, idempotent));
    retried.map(Outcome::name).collect()
}

#[test]
fn a_call_that_is_not_idempotent_is_repeated_only_if_its_route_names_the_method() {
    assert_eq!(
        retried(CallRules::default(), true),
        ["fail", "timeout", "connect_fail", "overloaded"]
    );
    assert_eq!(retried(CallRules::default(), false), ["connect_fail"]);
    let listed = rules(json!({"name": "r", "call": {"retry_on": ["fail"]}}));
    assert_eq!(retried(listed, true), ["fail"]);
    assert!(retried(listed, false).is_empty());
    let post = json!({"method": ["POST"]});
    assert_eq!(
        retried(rules(json!({"name": "r", "match": post})), false),
        ["connect_fail"]
    );
    let named = rules(json!({"name": "r", "match": post, "call": {"retry_on": ["fail"]}}));
    assert_eq!(retried(named, false), ["fail"]);
}

#[test]
fn attempts_and_time_run_out() {
    let rules = rules(
        json!({"name": "r", "call": {"timeout": "1s", "try_timeout": "400ms", "attempts": 3}}),
    );
    let millis = Duration::from_millis;
    let limits = [0, 800, 1200].map(|elapsed| rules.attempt_timeout(millis(elapsed)));
    assert_eq!(limits, [400, 200, 0].map(|limit| Some(millis(limit))));
    let attempts = |rules: CallRules, elapsed| {
        (1..).find(|&made| !rules.should_retry(Outcome::Fail, made, millis(elapsed), true))
    };
    assert_eq!(attempts(rules.or_retries(0), 999), Some(3));
    assert_eq!(attempts(rules, 1000), Some(1));
    assert_eq!(attempts(CallRules::default(), 1000), Some(6));
    assert_eq!(attempts(CallRules::default().or_retries(1), 0), Some(2));
}

#[test]
fn an_inherited_retry_on_does_not_repeat_a_post() {
    let route = json!({"name": "r", "match": {"method": ["POST"]}});
    let mut fixture = Fixture::new(
        json!({"call": {"retry_on": ["fail"]}, "routes": [route]}),
        &[("a", 1)],
    );
    let rules = facts(&fixture.pick(&Call::new().method("POST"), &[])).rules();
    assert!(retried(rules, false).is_empty());
}
