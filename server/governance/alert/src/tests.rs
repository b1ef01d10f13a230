use std::time::Duration;

use quorate_policy::Alerts;
use quorate_proto::v1::{
    Alert, AlertTarget, LostInstances, RouteGap, ServiceCapacity, Signature, Silence,
    TrafficCounts, TrafficRow,
};
use quorate_types::{ServiceKey, latency};
use serde_json::json;

use super::*;

const DELAY: Duration = Duration::from_millis(30);

fn shop() -> ServiceKey {
    ServiceKey::new("default", "shop").unwrap()
}

fn rules() -> Alerts {
    Alerts {
        min_healthy: Some(2),
        error_rate: Some(0.05),
        latency: Some(Duration::from_millis(100)),
        ..Alerts::default()
    }
}

const HOUR_MS: u64 = 3_600_000;

fn at(ms: u64) -> Now {
    let monotonic = Duration::from_millis(ms);
    Now {
        unix_ms: ms,
        monotonic,
    }
}

fn stepped(ms: u64, unix_ms: u64) -> Now {
    Now { unix_ms, ..at(ms) }
}

fn callable(callable: u32) -> ServiceCapacity {
    ServiceCapacity {
        callable,
        ..ServiceCapacity::default()
    }
}

fn with_instances(count: Option<u32>) -> Vec<Finding> {
    Vec::from_iter(instances(&shop(), &rules(), count.map(callable).as_ref()))
}

/// Runs a tracker every 10 ms on these findings, and returns each alert that it stores.
fn changes(rounds: impl IntoIterator<Item = Vec<Finding>>, clock: fn(u64) -> Now) -> Vec<Alert> {
    let (mut tracker, mut all) = (Tracker::new(DELAY), Vec::<Alert>::new());
    for (ms, findings) in (10..).step_by(10).zip(rounds) {
        let stored = Vec::from_iter(all.last().cloned());
        for change in tracker.changes(&stored, findings, clock(ms)) {
            tracker.stored(&change);
            all.extend(Tracker::merge(&change, stored.first().cloned()));
        }
    }
    all
}

/// The start and end of each change, with these counts of healthy instances.
fn transitions(counts: &[Option<u32>]) -> Vec<(u64, u64)> {
    let all = changes(counts.iter().copied().map(with_instances), at);
    Vec::from_iter(all.iter().map(|one| (one.starts_at_ms, one.ends_at_ms)))
}

#[test]
fn a_stepping_wall_clock_neither_hastens_nor_delays_an_alert() {
    let rounds = |count| vec![with_instances(Some(0)); count];
    assert!(changes(rounds(3), |ms| stepped(ms, ms * HOUR_MS)).is_empty());
    assert_eq!(changes(rounds(4), |ms| stepped(ms, HOUR_MS - ms)).len(), 1);
}

#[test]
fn a_firing_alert_has_the_current_figure() {
    let all = changes([1, 1, 1, 1, 1, 0, 0].map(Some).map(with_instances), at);
    let [first, second] = &all[..] else {
        panic!("{all:?}")
    };
    assert!(first.summary.contains(": 1,") && second.summary.contains(": 0,"));
    assert_eq!((second.starts_at_ms, second.ends_at_ms), (40, 0));
    let resolved = Alert {
        ends_at_ms: 50,
        ..first.clone()
    };
    assert_eq!(Tracker::merge(second, Some(resolved)), None);
}

#[test]
fn errors_on_few_calls_fire_no_alert_but_keep_one() {
    let failing = |fail| {
        let counts = Some(TrafficCounts {
            fail,
            ..TrafficCounts::default()
        });
        Vec::from_iter(traffic(
            &shop(),
            &rules(),
            TrafficRow {
                counts,
                ..TrafficRow::default()
            },
            false,
        ))
    };
    assert!(changes([5; 9].map(failing), at).is_empty());
    let all = changes(
        [[20; 4], [5; 4], [5; 4], [0; 4]]
            .concat()
            .into_iter()
            .map(failing),
        at,
    );
    assert_eq!(
        Vec::from_iter(all.iter().map(|one| one.ends_at_ms)),
        [0, 0, 160]
    );
}

#[test]
fn a_route_without_instances_is_an_outage_with_a_cause() {
    let gap = |route: &str, callable| RouteGap {
        route: route.to_owned(),
        callable,
        empty_subsets: vec!["canary".to_owned()],
        similar: 0,
    };
    let texts = |capacity| {
        Vec::from_iter(
            problems(capacity, 0)
                .into_iter()
                .map(|one| (one.outage, one.text)),
        )
    };
    let unrouted = ServiceCapacity {
        unrouted: 3,
        gaps: vec![gap("main", 0)],
        ..callable(0)
    };
    let text = "no instance can take calls (3 that no route reaches); route main has no instance in subset canary";
    assert_eq!(texts(&unrouted), [(true, text.to_owned())]);
    let lost = vec![LostInstances {
        zone: "b".to_owned(),
        count: 6,
    }];
    let partial = ServiceCapacity {
        gaps: vec![gap("beta", 0), gap("main", 5)],
        lost,
        ..callable(5)
    };
    let found = problems(&partial, 0);
    let codes = Vec::from_iter(found.iter().map(|problem| (&*problem.code, problem.outage)));
    assert_eq!(
        codes,
        [
            ("route_without_instances", true),
            ("subset_without_instances", false),
            ("instances_lost", false)
        ]
    );
    assert!(instances(&shop(), &rules(), Some(&partial)).is_some());
    let off = Alerts {
        min_healthy: Some(0),
        ..rules()
    };
    assert!(
        instances(&shop(), &off, Some(&unrouted)).is_none() && problems(&callable(1), 9).is_empty()
    );
}

#[test]
fn a_condition_must_last_to_fire_and_to_resolve() {
    let (bad, good) = (Some(1), Some(2));
    assert_eq!(transitions(&[bad, bad, bad, good, bad, bad, bad]), []);
    assert_eq!(
        transitions(&[bad, bad, bad, bad, good, bad, bad]),
        [(40, 0)]
    );
    let counts = [[bad; 4], [good; 4], [bad; 4]].concat();
    assert_eq!(transitions(&counts), [(40, 0), (40, 80), (120, 0)]);
}

#[test]
fn missing_data_neither_fires_nor_resolves() {
    assert_eq!(transitions(&[None; 9]), []);
    assert_eq!(
        transitions(&[[Some(0); 4], [None; 4], [None; 4]].concat()),
        [(40, 0)]
    );
}

#[test]
fn the_number_of_alerts_is_bounded_and_shared() {
    let findings = ["noisy", "quiet"].into_iter().flat_map(|namespace| {
        (0..=MAX_ALERTS).filter_map(|number| {
            let service = ServiceKey::new(namespace, &number.to_string()).unwrap();
            instances(&service, &rules(), Some(&callable(0)))
        })
    });
    let fired = Tracker::new(Duration::ZERO).changes(&[], findings.collect(), at(1));
    let namespaces = fired.iter().flat_map(|alert| &alert.service);
    let quiet = namespaces.filter(|key| key.namespace == "quiet").count();
    assert_eq!((fired.len() - quiet, quiet), (MAX_ALERTS, MAX_ALERTS / 8));
}

#[test]
fn traffic_rules_need_enough_calls() {
    let found = |ok, fail, millis, may_be_missing| {
        let counts = TrafficCounts {
            ok,
            fail,
            first_bucket: latency::bucket(Duration::from_millis(millis)) as u32,
            latency: vec![ok + fail],
            ..TrafficCounts::default()
        };
        let total = TrafficRow {
            counts: Some(counts),
            ..TrafficRow::default()
        };
        let findings = traffic(&shop(), &rules(), total, may_be_missing);
        let findings = findings.filter(|one| !matches!(one.condition, Condition::Lingers(_)));
        Vec::from_iter(findings.map(|one| (one.name, one.condition == Condition::Unknown)))
    };
    assert_eq!(found(95, 5, 80, false), []);
    assert_eq!(found(94, 6, 80, true), [("ServiceHighErrorRate", false)]);
    assert_eq!(found(20, 0, 120, false), [("ServiceHighLatency", false)]);
    assert_eq!(found(0, 19, 120, false), []);
    let unknown = [("ServiceHighErrorRate", true), ("ServiceHighLatency", true)];
    assert_eq!(found(0, 0, 1, true), unknown);
}

#[test]
fn refusals_are_a_part_of_the_calls_that_providers_count() {
    let fires = |admitted, denied, limited| {
        let rules = Alerts {
            refusal_rate: Some(0.1),
            ..Alerts::default()
        };
        let total = TrafficRow {
            admitted,
            denied,
            limited,
            ..TrafficRow::default()
        };
        traffic(&shop(), &rules, total, false)
            .any(|one| matches!(one.condition, Condition::Holds(_)))
    };
    assert!(fires(89, 5, 6) && fires(0, 20, 0));
    assert!(!fires(90, 5, 5) && !fires(0, 0, 19) && !fires(0, 0, 0));
}

#[test]
fn a_401_lowers_the_success_rate_and_is_no_error() {
    let fired = |unauthorized: u64| {
        let rules = Alerts {
            success_rate: Some(0.9),
            ..rules()
        };
        let mut total = TrafficRow::default();
        let counts = total.counts.get_or_insert_default();
        counts.ok = 100;
        counts.statuses.insert(401, unauthorized);
        Vec::from_iter(traffic(&shop(), &rules, total, false).map(|one| one.name))
    };
    assert!(fired(10).is_empty());
    assert_eq!(fired(11), ["ServiceLowSuccessRate"]);
}

fn sent(outbox: &mut Outbox, stored: &[Alert], now: Now) -> Vec<Notification> {
    outbox.notifications(stored, false, 3, now)
}

fn is_due(alert: &Alert, receiver: u64, repeat: Option<Duration>, ms: u64) -> bool {
    !sent(
        &mut Outbox::new(receiver, repeat),
        std::slice::from_ref(alert),
        at(ms),
    )
    .is_empty()
}

fn is_settled(alert: &Alert, receivers: &[u64]) -> bool {
    !Retention::default()
        .settled(vec![alert.clone()], receivers, at(0))
        .is_empty()
}

/// An alert whose firing receiver 7 has accepted.
fn delivered(ends_at_ms: u64) -> Alert {
    let mut stored = test_alert(1);
    mark_delivered(&mut stored, &test_alert(1), 7, &[7], 10);
    Alert {
        ends_at_ms,
        ..stored
    }
}

#[test]
fn each_receiver_is_owed_the_firing_its_repeats_and_the_resolution() {
    let (firing, both, mut stored) = (test_alert(1), [7, 8], delivered(0));
    assert!(is_due(&stored, 8, None, 11) && !is_due(&stored, 7, None, u64::MAX));
    assert!(!is_due(&stored, 7, Some(DELAY), 39) && is_due(&stored, 7, Some(DELAY), 40));
    stored.ends_at_ms = 50;
    // It resolved while the firing was in flight.
    mark_delivered(&mut stored, &firing, 8, &both, 51);
    for receiver in both {
        assert!(is_due(&stored, receiver, None, 52) && !is_settled(&stored, &both));
        let resolved = stored.clone();
        mark_delivered(&mut stored, &resolved, receiver, &both, 52);
    }
    assert!(is_settled(&stored, &both) && !is_due(&stored, 7, Some(DELAY), 1_000));
    let mut again = test_alert(60);
    mark_delivered(&mut again, &firing, 7, &both, 61);
    assert!(is_due(&again, 7, None, 62) && !is_settled(&again, &[]));
}

#[test]
fn reminders_and_the_timeout_of_a_resolution_ignore_a_stepping_wall_clock() {
    let (mut outbox, mut retention) = (Outbox::new(7, Some(DELAY)), Retention::default());
    let times = [
        at(10),
        stepped(20, 9 * HOUR_MS),
        stepped(40, 0),
        stepped(10 + HOUR_MS, 0),
    ];
    let reminders = times.map(|now| sent(&mut outbox, &[delivered(0)], now).len());
    assert_eq!(reminders, [0, 0, 1, 1]);
    let settled = times.map(|now| retention.settled(vec![delivered(5)], &[7], now).len());
    assert_eq!(settled, [0, 0, 0, 1]);
}

#[test]
fn no_request_resolves_a_group_that_still_fires() {
    let silenced = Alert {
        silence: Some(Silence::default()),
        ..delivered(0)
    };
    for firing in [delivered(0), test_alert(1), silenced] {
        let stored = [vec![delivered(5); 4], vec![firing; 2]].concat();
        let requests = sent(&mut Outbox::new(7, None), &stored, at(20));
        for request in &requests {
            let firing = request
                .alerts
                .iter()
                .filter(|one| one.ends_at_ms == 0)
                .count();
            assert!(firing > 0 && firing + request.omitted == 2 && request.alerts.len() <= 3);
        }
        let due = requests.iter().flat_map(|one| &one.alerts[..one.due]);
        assert_eq!(due.filter(|one| one.ends_at_ms > 0).count(), 4);
    }
}

#[test]
fn a_silence_holds_back_all_but_the_resolution_of_what_the_receiver_knows() {
    let silenced = |alert| Alert {
        silence: Some(Silence::default()),
        ..alert
    };
    assert!(
        !is_due(&silenced(delivered(0)), 8, None, 99)
            && !is_due(&silenced(delivered(0)), 7, Some(DELAY), 99)
    );
    assert!(
        is_due(&silenced(delivered(5)), 7, None, 99) && is_settled(&silenced(delivered(5)), &[8])
    );
    // An Alertmanager would resolve an alert that is no longer refreshed.
    let refreshed = |receiver| {
        Outbox::new(receiver, None).notifications(&[silenced(delivered(0))], true, 3, at(99))
    };
    assert_eq!([7, 8].map(|receiver| refreshed(receiver).len()), [1, 0]);
    // It fires again, and is silenced, before the receiver has the first resolution.
    let again = Tracker::merge(&test_alert(60), Some(delivered(5))).unwrap();
    assert!(is_due(&again, 7, None, 61) && !is_due(&silenced(again.clone()), 7, None, 61));
    assert!(is_due(
        &silenced(Alert {
            ends_at_ms: 70,
            ..again
        }),
        7,
        None,
        71
    ));
}

#[test]
fn a_silence_lasts_for_its_duration_whatever_the_wall_clock_does() {
    let silence = Silence {
        target: None,
        duration_ms: 100,
        signature: Some(Signature {
            at_ms: HOUR_MS,
            ..Signature::default()
        }),
    };
    let run = |is_seen_to_begin, times: [Now; 3]| {
        let mut expiry = silence::Expiry::default();
        expiry.expired(Vec::new(), is_seen_to_begin, at(0));
        times.map(|now| expiry.expired(vec![silence.clone()], true, now).len())
    };
    // Set at a member whose clock is behind.
    let times = [
        stepped(0, 2 * HOUR_MS),
        stepped(99, 9 * HOUR_MS),
        stepped(100, 0),
    ];
    assert_eq!(run(true, times), [0, 0, 1]);
    // After a restart.
    let times = [
        stepped(0, HOUR_MS + 60),
        stepped(39, 9 * HOUR_MS),
        stepped(40, 0),
    ];
    assert_eq!(run(false, times), [0, 0, 1]);
}

#[test]
fn a_target_has_one_spelling() {
    let parsed = |namespace: &str, service: &str, alert: &str| {
        let [namespace, service, alert] = [namespace, service, alert].map(str::to_owned);
        let target = silence::target(Some(AlertTarget {
            namespace,
            service,
            alert,
        }));
        target.ok().map(|target| silence::describe(&target))
    };
    assert_eq!(
        parsed("", "web", "rollout-paused").unwrap(),
        "RolloutPaused of default/web"
    );
    assert_eq!(
        parsed("shop", "*", "").unwrap(),
        "all alerts in namespace shop"
    );
    assert_eq!(
        [
            parsed("*", "web", ""),
            parsed("a b", "", ""),
            parsed("", "", "Nonsense")
        ],
        [None, None, None]
    );
}

#[test]
fn a_webhook_has_the_common_labels_and_the_same_fingerprint_from_every_member() {
    let source = |url: &str| Source {
        cluster_id: 0xab,
        url: url.to_owned(),
    };
    let resolved = Alert {
        service: Some((&shop()).into()),
        ends_at_ms: 2_000,
        ..test_alert(1_500)
    };
    let body = source("http://a").for_webhook(&[test_alert(1_500), resolved], 0);
    let common = json!({"alertname": "TestAlert", "cluster": "ab", "severity": "warning"});
    assert_eq!(
        (&body["status"], &body["commonLabels"]),
        (&json!("firing"), &common)
    );
    let alerts = &body["alerts"];
    assert_eq!(alerts[0]["endsAt"], "0001-01-01T00:00:00Z");
    assert_eq!(alerts[1]["startsAt"], "1970-01-01T00:00:01.500Z");
    assert_ne!(alerts[0]["fingerprint"], alerts[1]["fingerprint"]);
    let other = source("http://b").for_webhook(&[test_alert(9)], 0);
    assert_eq!(other["alerts"][0]["fingerprint"], alerts[0]["fingerprint"]);
}
