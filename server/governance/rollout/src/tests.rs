//! Transitions. `tests/simulation` runs whole rollouts.

mod evidence;

use std::time::Duration;

use quorate_policy::{Document, Effective};
use quorate_proto::v1::RolloutState::{Aborted, Paused, RolledBack, Running, Succeeded};
use quorate_proto::v1::{
    AdmissionTraffic, Rollout, RolloutAction, ServiceStatistics, Signature, TrafficCounts,
    TrafficName, TrafficPoint, TrafficRow,
};
use quorate_traffic::Counts as _;
use quorate_types::{ErrorCode, Instance, ServiceKey, latency};

use super::*;

const DOCUMENT: &str = r#"{
    "service": "default/shop",
    "subsets": {"stable": "version=1", "canary": "version=2"},
    "routes": [{"name": "main", "to": [{"subset": "canary", "weight": 0}, {"subset": "stable", "weight": 100}]}],
    "rollout": {"route": "main", "subset": "canary", "steps": [10, 50, 100], "hold": "60s", "min_calls": 100,
                "slow": "300ms", "max_wait": "10m"}
}"#;
const HOLD: u64 = 60_000;
const MAX_WAIT: u64 = 600_000;

fn effective(json: &str) -> Effective {
    Effective::new(None, Some(&Document::from_json(json).unwrap())).unwrap()
}

fn at(at_ms: u64) -> Signature {
    Signature {
        at_ms,
        ..Signature::default()
    }
}

fn started(json: &str) -> Rollout {
    let service = ServiceKey::new("default", "shop").unwrap();
    start(&service, effective(json).policy(), None, &at(0)).unwrap()
}

/// One caller's calls of the canary and of stable.
type Calls = [TrafficCounts; 2];

/// Calls and failures, which take `millis` each.
fn counts((calls, fail): (u64, u64), millis: u64) -> TrafficCounts {
    TrafficCounts {
        ok: calls - fail,
        fail,
        first_bucket: latency::bucket(Duration::from_millis(millis)) as u32,
        latency: vec![calls],
        ..TrafficCounts::default()
    }
}

fn caller(canary: (u64, u64), stable: (u64, u64)) -> Calls {
    [counts(canary, 1), counts(stable, 1)]
}

/// The calls of a period that is not the latest.
fn seen(callers: &[Calls]) -> Observation {
    seen_in(&[callers.to_vec(), vec![Calls::default(); callers.len()]])
}

/// The same callers in several periods.
fn seen_in(periods: &[Vec<Calls>]) -> Observation {
    let mut rows = Vec::new();
    for caller in 0..periods[0].len() {
        for (side, subset) in ["canary", "stable"].into_iter().enumerate() {
            let mut row = TrafficRow {
                caller: Some(TrafficName {
                    namespace: "default".to_owned(),
                    name: caller.to_string(),
                }),
                route: "main".to_owned(),
                subset: subset.to_owned(),
                ..TrafficRow::default()
            };
            for (from_ms, period) in (0..).zip(periods) {
                let counts = &period[caller][side];
                row.counts.get_or_insert_default().add(counts);
                let (calls, errors) = (counts.ok + counts.errors(), counts.errors());
                row.series.push(TrafficPoint {
                    from_ms,
                    to_ms: from_ms + 1,
                    calls,
                    errors,
                    success: Some(quorate_traffic::success::of(counts)),
                    ..TrafficPoint::default()
                });
            }
            rows.push(row);
        }
    }
    Observation {
        policy: effective(DOCUMENT).policy().clone(),
        statistics: ServiceStatistics {
            rows,
            to_ms: periods.len() as u64,
            ..ServiceStatistics::default()
        },
        targets: Targets {
            canary: Side::Up,
            stable: Side::Up,
            ejected: None,
            instances: None,
        },
        has_dropped: false,
        history: History::default(),
        elapsed: Elapsed::default(),
        looking_ms: u64::MAX,
    }
}

/// The evaluation by a member that saw the step begin at its stored time.
fn after(rollout: &Rollout, observation: &Observation, now_ms: u64) -> Rollout {
    let (service, mut watches) = (
        ServiceKey::new("default", "shop").unwrap(),
        Stopwatches::default(),
    );
    watches.read(&service, rollout, rollout.events.last().unwrap().at_ms);
    let observation = Observation {
        elapsed: watches.read(&service, rollout, now_ms),
        ..observation.clone()
    };
    let (Outcome::Waiting(next) | Outcome::Changed(next)) = look(rollout, &observation, now_ms);
    next
}

#[track_caller]
fn assert_is(rollout: &Rollout, state: quorate_proto::v1::RolloutState, percent: u32, words: &str) {
    let reason = &rollout.reason;
    assert_eq!(
        (rollout.state(), rollout.percent),
        (state, Some(percent)),
        "{reason}"
    );
    assert!(reason.contains(words), "{reason}");
}

#[test]
fn the_score_is_the_log_likelihood_ratio() {
    let rollout = after(&started(DOCUMENT), &seen(&[caller((100, 3), (900, 5))]), 1);
    let log_likelihood = |worse: f64| {
        let share = worse / (worse + 9.0);
        3.0 * share.ln() + 5.0 * (1.0 - share).ln()
    };
    let expected = log_likelihood(2.0) - log_likelihood(2_f64.powf(0.2));
    assert!((rollout.evidence.unwrap().failure_score - expected).abs() < 1e-9);
}

#[test]
fn a_step_needs_both_its_hold_and_its_calls() {
    let (first, enough) = (started(DOCUMENT), seen(&[caller((100, 0), (900, 0))]));
    assert_is(&after(&first, &enough, HOLD - 1), Running, 10, "holding");
    let thin = seen(&[caller((99, 0), (900, 0))]);
    assert_is(&after(&first, &thin, HOLD), Running, 10, "99 of 100 calls");
    let second = after(&first, &enough, HOLD);
    assert_is(&second, Running, 50, "passed at 10%");
    assert_is(
        &after(&second, &enough, 2 * HOLD),
        Succeeded,
        100,
        "passed at 50%",
    );
}

#[test]
fn a_last_step_below_100_is_judged() {
    let rollout = started(&DOCUMENT.replace("[10, 50, 100]", "[10]"));
    assert_is(&rollout, Running, 10, "started");
    let enough = seen(&[caller((100, 0), (900, 0))]);
    assert_is(&after(&rollout, &enough, HOLD), Succeeded, 10, "passed");
}

#[test]
fn thin_traffic_pauses_but_an_outage_of_the_servers_does_not() {
    let (rollout, mut nothing) = (started(DOCUMENT), seen(&[]));
    assert_is(
        &after(&rollout, &nothing, HOLD + MAX_WAIT),
        Paused,
        10,
        "within 10m",
    );
    nothing.looking_ms = HOLD;
    assert_is(
        &after(&rollout, &nothing, HOLD + MAX_WAIT),
        Running,
        10,
        "0 of 100",
    );
}

#[test]
fn a_canary_without_a_stable_side_does_not_pass() {
    let alone = seen(&[caller((1_000, 1_000), (0, 0))]);
    assert_is(
        &after(&started(DOCUMENT), &alone, HOLD),
        Running,
        10,
        "too few to compare",
    );
}

#[test]
fn failures_slow_calls_ejection_and_absence_roll_back_even_while_paused() {
    let paused = act(&started(DOCUMENT), RolloutAction::Pause, &at(1)).unwrap();
    let (mut slow, mut shut_out) = (caller((100, 0), (900, 0)), caller((5, 5), (900, 0)));
    slow[0].add(&counts((20, 0), 400));
    shut_out[1].fallbacks = 85;
    let with = |canary, ejected| Observation {
        targets: Targets {
            instances: None,
            canary,
            stable: Side::Up,
            ejected,
        },
        ..seen(&[])
    };
    for (observation, words) in [
        (
            seen(&[caller((100, 20), (900, 1))]),
            "canary 20 of 100, stable 1 of 900",
        ),
        (seen(&[slow]), "slower than 300ms"),
        (seen(&[shut_out]), "circuit breakers kept 85 calls"),
        (
            with(Side::Up, Some("a".to_owned())),
            "instance a was ejected",
        ),
        (with(Side::Vanished, None), "no instance"),
    ] {
        assert_is(&after(&paused, &observation, 2), RolledBack, 0, words);
    }
    let healthy = seen(&[caller((100, 0), (900, 0))]);
    assert_is(&after(&paused, &healthy, HOLD), Paused, 10, "paused");
    assert_is(
        &after(&paused, &with(Side::Missing, None), HOLD),
        Paused,
        10,
        "paused",
    );
}

#[test]
fn a_minority_caller_blocks_a_step_but_needs_a_second_one_for_a_rollback() {
    let rollout = started(DOCUMENT);
    let (large, broken) = (caller((1_000, 10), (9_000, 90)), caller((50, 50), (450, 0)));
    assert_is(
        &after(&rollout, &seen(&[large, broken.clone()]), HOLD),
        Running,
        10,
        "one caller",
    );
    let large = caller((1_000, 0), (9_000, 0));
    let both = seen(&[large, broken.clone(), broken]);
    assert_is(&after(&rollout, &both, HOLD), RolledBack, 0, "failed calls");
    // Nor can it hide a bad canary.
    let hiding = seen(&[caller((1_000, 50), (9_000, 0)), caller((0, 0), (900, 900))]);
    assert_is(
        &after(&rollout, &hiding, HOLD),
        RolledBack,
        0,
        "failed calls",
    );
}

#[test]
fn a_caller_that_sticks_to_one_side_neither_hides_nor_fakes_a_fault() {
    let verdict = |web, batch| after(&started(DOCUMENT), &seen(&[web, batch]), HOLD);
    let (faulty, healthy) = (
        caller((5_000, 100), (95_000, 475)),
        caller((5_000, 25), (95_000, 475)),
    );
    assert_is(
        &verdict(faulty, caller((0, 0), (150_000, 7_500))),
        RolledBack,
        0,
        "failed calls",
    );
    assert_is(
        &verdict(healthy.clone(), caller((150_000, 7_500), (0, 0))),
        Running,
        10,
        "one caller",
    );
    assert_is(
        &verdict(healthy, caller((150_000, 750), (0, 0))),
        Running,
        50,
        "passed",
    );
}

#[test]
fn slow_start_delays_the_judging_and_the_hold() {
    let balance = r#""balance": {"slow_start": {"window": "30s"}}, "subsets""#;
    let rollout = started(&DOCUMENT.replace(r#""subsets""#, balance));
    assert_is(
        &after(&rollout, &seen(&[]), 10_000),
        Running,
        10,
        "slow start ends in 20s",
    );
}

#[test]
fn operators_pause_resume_promote_and_abort() {
    use RolloutAction::{Abort, Pause, Promote, PromoteFull, Resume};
    let then = |rollout: &Rollout, action| act(rollout, action, &at(7)).unwrap();
    let paused = then(&started(DOCUMENT), Pause);
    assert_eq!(then(&paused, Pause), paused);
    assert_is(&then(&paused, Promote), Running, 50, "promoted");
    let done = then(&paused, PromoteFull);
    assert_is(&done, Succeeded, 100, "promoted");
    assert_is(&then(&done, Abort), Aborted, 0, "aborted");
    for (rollout, action) in [
        (&done, Pause),
        (&done, Promote),
        (&release(&done, 8), Abort),
    ] {
        let code = act(rollout, action, &at(9)).unwrap_err().code();
        assert_eq!(code, ErrorCode::FailedPrecondition);
    }
    let restless = (0..100).fold(paused, |one, _| then(&then(&one, Resume), Pause));
    assert_eq!(restless.events.len(), 50);
}

#[test]
fn a_new_rollout_does_not_undo_the_previous_one() {
    let (service, policy) = (
        ServiceKey::new("default", "shop").unwrap(),
        effective(DOCUMENT),
    );
    let next = |previous: &Rollout| start(&service, policy.policy(), Some(previous), &at(9));
    let running = started(DOCUMENT);
    let ended = |action| act(&running, action, &at(1)).unwrap();
    let succeeded = ended(RolloutAction::PromoteFull);
    assert!(next(&running).is_err() && next(&succeeded).is_err());
    assert_eq!(next(&release(&succeeded, 2)).unwrap().number, 2);
    assert_is(
        &next(&ended(RolloutAction::Abort)).unwrap(),
        Running,
        10,
        "started",
    );
}

#[test]
fn a_split_outlasts_every_change_but_one_of_its_route() {
    let split = split_of(&started(DOCUMENT), effective(DOCUMENT).policy()).unwrap();
    assert_eq!(
        split.basis,
        r#"[["canary",0,["2",null,{}]],["stable",100,["1",null,{}]]]"#
    );
    let changed = |from, to| overlay(&effective(&DOCUMENT.replace(from, to)), &split);
    let kept = changed("60s", "90s").unwrap();
    let targets = &kept.policy().routes[0].to;
    assert_eq!(targets[0].weight * 9, targets[1].weight);
    for (from, to) in [
        ("version=2", "version=3"),
        (": 0}", ": 5}"),
        ("main", "other"),
    ] {
        assert!(changed(from, to).is_none(), "{to}");
    }
}

#[test]
fn instances_of_the_canary_that_go_down_or_keep_restarting_roll_it_back_unless_stables_do_too() {
    use quorate_types::InstanceStatus::{Down, Up};
    type Statuses = fn(u64) -> Option<quorate_types::InstanceStatus>;
    let (up, falls, loops): (Statuses, Statuses, Statuses) = (
        |_| Some(Up),
        |look| Some(if look < 1 { Up } else { Down }),
        |look| (look % 2 == 0).then_some(Up),
    );
    for (canary, stable, expected) in [
        (
            falls,
            up,
            Some("instances of the canary went down 2 times, and stable's never"),
        ),
        (
            loops,
            up,
            Some("instances of the canary restarted again 2 times, and stable's never"),
        ),
        (|look| (look != 2).then_some(Up), up, None),
        (falls, falls, None),
        (loops, loops, None),
    ] {
        let mut history = History::default();
        let failure = (0..8).find_map(|look| {
            // One instance of each side stays up.
            let statuses = [canary, canary, up, stable, stable, up]
                .into_iter()
                .enumerate();
            let sightings = Vec::from_iter(statuses.filter_map(|(id, status)| {
                Some(Sighting {
                    id: id.to_string(),
                    is_canary: id < 3,
                    status: status(look)?,
                })
            }));
            let mut checks = checks::Checks::default();
            history.update(&sightings, look * 10_000);
            history.judge(&sightings, &mut checks);
            checks.first(quorate_proto::v1::RolloutCheckState::Failed)
        });
        assert_eq!(failure.as_deref(), expected);
    }
}
