use std::time::Duration;

use quorate_policy::Alerts;
use quorate_proto::v1::{Alert, TrafficCounts, TrafficRow};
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

/// Runs a tracker every 10 ms on these counts of healthy instances, and returns the start and end of each transition.
fn transitions(counts: &[Option<u32>]) -> Vec<(u64, u64)> {
    let (mut tracker, mut stored, mut all) = (Tracker::new(DELAY), Vec::new(), Vec::new());
    for (now_ms, up) in (10..).step_by(10).zip(counts) {
        let findings = Vec::from_iter(instances(&shop(), &rules(), *up));
        for alert in tracker.transitions(&stored, findings, now_ms) {
            tracker.stored(&alert);
            all.push((alert.starts_at_ms, alert.ends_at_ms));
            stored = vec![alert];
        }
    }
    all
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
fn the_number_of_alerts_is_bounded() {
    let findings = (0..=MAX_ALERTS).filter_map(|number| {
        let service = ServiceKey::new("default", &number.to_string()).unwrap();
        instances(&service, &rules(), Some(0))
    });
    let fired = Tracker::new(Duration::ZERO).transitions(&[], findings.collect(), 1);
    assert_eq!(fired.len(), MAX_ALERTS);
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
        traffic(&shop(), &rules, total, false).count() == 1
    };
    assert!(fires(89, 5, 6) && fires(0, 20, 0));
    assert!(!fires(90, 5, 5) && !fires(0, 0, 19) && !fires(0, 0, 0));
}

#[test]
fn each_receiver_is_owed_the_firing_its_repeats_and_the_resolution() {
    let (firing, both) = (test_alert(1), [7, 8]);
    let mut stored = firing.clone();
    mark_delivered(&mut stored, &firing, 7, &both, 10);
    assert!(is_due(&stored, 8, None, 11) && !is_due(&stored, 7, None, u64::MAX));
    assert!(!is_due(&stored, 7, Some(DELAY), 39) && is_due(&stored, 7, Some(DELAY), 40));
    stored.ends_at_ms = 50;
    // It resolved while the firing was in flight.
    mark_delivered(&mut stored, &firing, 8, &both, 51);
    for receiver in both {
        assert!(is_due(&stored, receiver, None, 52) && !is_settled(&stored, &both, 52));
        assert!(is_settled(&stored, &both, 50 + 3_600_000));
        let resolved = stored.clone();
        mark_delivered(&mut stored, &resolved, receiver, &both, 52);
    }
    assert!(is_settled(&stored, &both, 52) && !is_due(&stored, 7, Some(DELAY), 1_000));
    let mut again = test_alert(60);
    mark_delivered(&mut again, &firing, 7, &both, 61);
    assert!(is_due(&again, 7, None, 62) && !is_settled(&again, &[], u64::MAX));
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
    let body = source("http://a").for_webhook(&[test_alert(1_500), resolved]);
    let common = json!({"alertname": "TestAlert", "cluster": "ab", "severity": "warning"});
    assert_eq!(
        (&body["status"], &body["commonLabels"]),
        (&json!("firing"), &common)
    );
    let alerts = &body["alerts"];
    assert_eq!(alerts[0]["endsAt"], "0001-01-01T00:00:00Z");
    assert_eq!(alerts[1]["startsAt"], "1970-01-01T00:00:01.500Z");
    assert_ne!(alerts[0]["fingerprint"], alerts[1]["fingerprint"]);
    let other = source("http://b").for_webhook(&[test_alert(9)]);
    assert_eq!(other["alerts"][0]["fingerprint"], alerts[0]["fingerprint"]);
}
