//! Outages, refusals, bounds, empty sides and clocks.

use super::*;

fn with_settings(settings: &str) -> Rollout {
    started(&DOCUMENT.replace(r#""slow": "300ms""#, settings))
}

#[test]
fn a_step_waits_while_both_sides_fail_and_passes_on_the_calls_after_that() {
    let (rollout, outage) = (started(DOCUMENT), vec![caller((500, 500), (4_500, 4_500))]);
    let during = after(&rollout, &seen(&outage), HOLD);
    assert_is(&during, Running, 10, "both sides were failing");
    assert_eq!(during.evidence.unwrap().outage_calls, 5_000);
    let calm = vec![caller((1_000, 5), (9_000, 45))];
    let later = seen_in(&[calm.clone(), calm, outage.clone()]);
    assert_is(
        &after(&rollout, &later, HOLD),
        Running,
        10,
        "both sides are failing",
    );
    let then = |canary| {
        seen_in(&[
            outage.clone(),
            vec![caller((50, 40), (900, 9))],
            vec![caller(canary, (9_000, 45))],
            vec![Calls::default()],
        ])
    };
    assert_is(
        &after(&rollout, &then((1_000, 5)), HOLD),
        Running,
        50,
        "canary 5 of 1000",
    );
    assert_is(
        &after(&rollout, &then((1_000, 25)), HOLD),
        RolledBack,
        0,
        "canary 25 of 1000",
    );
}

#[test]
fn the_first_seconds_of_an_outage_roll_nothing_back() {
    let periods = [
        vec![caller((700, 4), (3_600, 18))],
        vec![caller((440, 41), (1_100, 12))],
    ];
    assert_is(
        &after(&started(DOCUMENT), &seen_in(&periods), 1),
        Running,
        10,
        "holding",
    );
}

#[test]
fn an_outage_in_thin_traffic_passes_no_step() {
    let periods = vec![vec![caller((1, 1), (4, 4))]; 100];
    assert_is(
        &after(&started(DOCUMENT), &seen_in(&periods), HOLD),
        Running,
        10,
        "canary's calls fail",
    );
}

#[test]
fn a_stable_side_that_always_fails_still_lets_a_different_canary_be_judged() {
    let verdict = |rollout: &Rollout, canary| {
        after(
            rollout,
            &seen_in(&vec![vec![caller(canary, (9_000, 1_800))]; 4]),
            HOLD,
        )
    };
    assert_is(
        &verdict(&started(DOCUMENT), (1_000, 5)),
        Running,
        50,
        "passed",
    );
    assert_is(
        &verdict(&started(DOCUMENT), (1_000, 600)),
        RolledBack,
        0,
        "failed calls",
    );
    assert_is(
        &verdict(&started(DOCUMENT), (1_000, 200)),
        Running,
        10,
        "both sides",
    );
    assert_is(
        &verdict(&with_settings(r#""max_error_rate": 0.3"#), (1_000, 200)),
        Running,
        50,
        "passed",
    );
}

#[test]
fn refusals_neither_hide_a_fault_nor_fake_one() {
    let limit = r#""limits": [{"name": "fair", "rate": "1/s", "per": "labels.user"}], "subsets""#;
    let verdict = |mut calls: Calls, side: usize, limited: Option<u64>| {
        calls[side].overloaded = 5_000;
        let mut observation = seen(&[calls]);
        if let Some(limited) = limited {
            observation.policy = effective(&DOCUMENT.replace(r#""subsets""#, limit))
                .policy()
                .clone();
            let limit = "fair".to_owned();
            observation.statistics.admissions = vec![AdmissionTraffic {
                caller: "0".to_owned(),
                limit,
                limited,
                ..Default::default()
            }];
        }
        after(&started(DOCUMENT), &observation, HOLD)
    };
    let healthy = || caller((100, 0), (900, 0));
    assert_is(
        &verdict(caller((100, 20), (900, 0)), 1, None),
        RolledBack,
        0,
        "canary 20 of 100",
    );
    assert_is(&verdict(healthy(), 0, Some(4_900)), Running, 50, "passed");
    assert_is(
        &verdict(healthy(), 0, Some(10)),
        Running,
        10,
        "overloaded calls",
    );
    assert_is(&verdict(healthy(), 0, None), RolledBack, 0, "overload");
}

/// The verdict under a limit per user, which has rejected so many calls of a caller.
fn limited(periods: &[Vec<Calls>], caller: &str, limited: u64) -> Rollout {
    let limit = r#""limits": [{"name": "fair", "rate": "1/s", "per": "labels.user"}], "subsets""#;
    let mut observation = seen_in(periods);
    let policy = effective(&DOCUMENT.replace(r#""subsets""#, limit));
    observation.policy = policy.policy().clone();
    observation.statistics.admissions = vec![AdmissionTraffic {
        caller: caller.to_owned(),
        limit: "fair".to_owned(),
        limited,
        ..Default::default()
    }];
    after(&started(DOCUMENT), &observation, HOLD)
}

#[test]
fn the_rejections_of_an_outsider_excuse_no_overload() {
    let mut calls = caller((300, 0), (4_500, 0));
    calls[0].overloaded = 200;
    for outsider in ["", "crawler"] {
        let rollout = limited(&[vec![calls.clone()]], outsider, 5_000);
        assert_is(&rollout, Running, 10, "overloaded calls");
    }
}

#[test]
fn the_errors_of_grpc_count_unless_providers_have_rejected_calls_that_may_be_among_them() {
    let grpc = |failed| {
        let mut calls = caller((500, failed), (4_500, 5));
        calls.iter_mut().for_each(|it| it.maybe_rejected = it.fail);
        let mut sdk = Calls::default();
        sdk[1].refused = 900;
        vec![calls, sdk]
    };
    let then_quiet = |failed| {
        [
            grpc(failed),
            vec![Calls::default(); 2],
            vec![Calls::default(); 2],
        ]
    };
    assert_is(&limited(&then_quiet(0), "", 0), Running, 50, "passed");
    // Caller 1 reports its own refusals.
    for (caller, rejected) in [("", 0), ("", 5), ("1", 1_000)] {
        let rollout = limited(&then_quiet(100), caller, rejected);
        assert_is(&rollout, RolledBack, 0, "canary 100 of 500");
    }
    for caller in ["", "0", "name-in-certificate"] {
        let rollout = limited(&then_quiet(100), caller, 100);
        assert_is(&rollout, Running, 10, "5000 calls do not count");
    }
    // The providers' reports may be on their way.
    assert_is(&limited(&[grpc(100)], "", 0), Running, 10, "has had 0 of");
}

#[test]
fn the_errors_of_grpc_count_beside_the_rejections_that_it_has_reported() {
    let with_rejections = |failed, rejected| {
        let mut calls = caller((500, failed), (4_500, 5));
        calls.iter_mut().for_each(|it| it.maybe_rejected = it.fail);
        (calls[0].refused, calls[0].overloaded) = (300, 200);
        calls[0].unnamed_rejections = 500;
        let quiet = vec![Calls::default()];
        limited(&[vec![calls], quiet.clone(), quiet], "", rejected)
    };
    assert_is(&with_rejections(0, 500), Running, 50, "passed");
    assert_is(
        &with_rejections(100, 500),
        RolledBack,
        0,
        "canary 100 of 500",
    );
    // An older provider has rejected calls without saying so.
    assert_is(
        &with_rejections(100, 600),
        Running,
        10,
        "calls do not count",
    );
}

#[test]
fn a_rollback_that_waits_for_a_failing_stable_side_pauses_after_max_wait() {
    let calls = [counts((500, 60), 400), counts((4_500, 540), 1)];
    let (rollout, observation) = (started(DOCUMENT), seen_in(&vec![vec![calls]; 3]));
    let waiting = after(&rollout, &observation, HOLD);
    assert_is(&waiting, Running, 10, "the rollback waits");
    let paused = after(&rollout, &observation, HOLD + MAX_WAIT);
    assert_is(&paused, Paused, 10, "the rollback waits");
    assert!(paused.failure.contains("slower"));
}

#[test]
fn a_bound_rolls_back_only_a_canary_that_is_clearly_above_it_alone() {
    type Change = fn(&mut TrafficCounts, u64);
    let cases: [(&str, Change, &str); 3] = [
        (
            r#""max_error_rate": "1%", "worse": 100"#,
            |one, bad| (one.ok, one.fail) = (one.ok - bad, bad),
            "failed calls exceed 1%",
        ),
        (
            r#""max_latency": "200ms""#,
            |one, bad| one.add(&counts((bad, 0), 250)),
            "slower than 200ms exceed 1%",
        ),
        (
            r#""max_status_rate": {"404": "1%"}"#,
            |one, bad| one.statuses = [(404, bad)].into(),
            "status 404 exceed 1%",
        ),
    ];
    for (settings, change, words) in cases {
        let verdict = |bad: [u64; 2]| {
            let mut calls = caller((1_000, 0), (1_000, 0));
            for (side, bad) in calls.iter_mut().zip(bad) {
                side.with_status = 1_000;
                change(side, bad);
            }
            after(&with_settings(settings), &seen(&[calls]), HOLD)
        };
        assert_is(&verdict([9, 9]), Running, 50, "passed");
        assert_is(&verdict([13, 9]), Running, 10, words);
        assert_is(&verdict([30, 30]), Running, 10, words);
        assert_is(&verdict([30, 9]), RolledBack, 0, words);
    }
}

#[test]
fn the_first_few_calls_break_no_bound() {
    let cold = seen(&[[counts((5, 0), 250), counts((45, 0), 1)]]);
    assert_is(
        &after(&with_settings(r#""max_latency": "200ms""#), &cold, 1),
        Running,
        10,
        "holding",
    );
}

#[test]
fn calls_without_a_latency_or_a_status_prove_nothing_about_them() {
    let mut calls = caller((1_000, 0), (9_000, 0));
    calls.iter_mut().for_each(|side| side.latency.clear());
    let verdict = |settings| after(&with_settings(settings), &seen(&[calls.clone()]), HOLD);
    assert_is(&verdict(r#""worse": 2"#), Running, 50, "passed");
    assert_is(
        &verdict(r#""slow": "1s""#),
        Running,
        10,
        "the latency of only 0",
    );
    assert_is(
        &verdict(r#""max_latency": "1s""#),
        Running,
        10,
        "the latency of only 0",
    );
    assert_is(
        &verdict(r#""max_status_rate": {"not_found": 0}"#),
        Running,
        10,
        "the status of only 0",
    );
}

fn targets(versions: &[&str], is_complete: bool) -> Targets {
    let instance = |version: &&str| {
        let mut instance = Instance::new("host:1");
        instance.version = (*version).to_owned();
        instance
    };
    let instances = Vec::from_iter(versions.iter().map(instance));
    Targets::of(
        ("main", "canary"),
        effective(DOCUMENT).policy(),
        (&instances, is_complete),
        &[],
    )
}

#[test]
fn a_rollback_waits_for_an_instance_of_stable() {
    let failing = |targets| Observation {
        targets,
        ..seen(&[caller((100, 20), (900, 1))])
    };
    let rollout = started(DOCUMENT);
    assert_is(
        &after(&rollout, &failing(targets(&["2"], false)), 1),
        Running,
        10,
        "rollback waits",
    );
    let (calm, crashed) = (
        vec![caller((100, 20), (900, 1))],
        vec![caller((100, 20), (50, 50))],
    );
    assert_is(
        &after(&rollout, &seen_in(&[calm.clone(), calm, crashed]), 1),
        Running,
        10,
        "rollback waits",
    );
    let paused = after(&rollout, &failing(targets(&["2"], true)), 1);
    assert_is(&paused, Paused, 10, "rollback waits");
    assert_eq!(
        after(&paused, &failing(targets(&["2"], true)), 2).events,
        paused.events
    );
    let warning = targets(&["2"], true).warnings(&paused).remove(0).text;
    assert!(warning.contains("which has failed: too many"), "{warning}");
    // Also after a restart, which loses the evidence.
    assert_is(
        &after(&paused, &seen(&[]), 3),
        RolledBack,
        0,
        "canary 20 of 100",
    );
    let resumed = act(&paused, RolloutAction::Resume, &at(4)).unwrap();
    assert_is(&after(&resumed, &seen(&[]), 5), Running, 10, "holding");
}

#[test]
fn actions_that_move_calls_to_an_empty_side_have_a_warning() {
    let warned = |rollout: &Rollout, versions: &[&str]| {
        let warnings = targets(versions, true).warnings(rollout);
        Vec::from_iter(warnings.iter().map(|warning| action_name(warning.action())))
    };
    let running = started(DOCUMENT);
    let done = act(&running, RolloutAction::PromoteFull, &at(1)).unwrap();
    assert!(warned(&running, &["1", "2"]).is_empty() && warned(&done, &["1"]).is_empty());
    assert_eq!(warned(&running, &["1"]), ["promote", "promote_full"]);
    assert_eq!(warned(&done, &["2"]), ["abort"]);
    assert!(
        targets(&["2"], false).warnings(&done)[0]
            .text
            .contains("warming up")
    );
}

#[test]
fn a_stopwatch_ignores_the_stored_times() {
    let (service, mut watches) = (
        ServiceKey::new("default", "shop").unwrap(),
        Stopwatches::default(),
    );
    let mut read = |rollout: &Rollout, now| {
        let Elapsed { judged, held, .. } = watches.read(&service, rollout, now);
        (judged, held)
    };
    let then = |rollout: &Rollout, action, wall| act(rollout, action, &at(wall)).unwrap();
    let first = started(DOCUMENT);
    assert_eq!([read(&first, 100), read(&first, 130)], [(0, 0), (30, 30)]);
    let resumed = then(
        &then(&first, RolloutAction::Pause, u64::MAX),
        RolloutAction::Resume,
        u64::MAX,
    );
    assert_eq!(
        [read(&resumed, 140), read(&resumed, 150)],
        [(40, 0), (50, 10)]
    );
    let second = then(&resumed, RolloutAction::Promote, 5);
    assert_eq!(
        [read(&second, 160), read(&first, 165), read(&second, 170)],
        [(0, 0), (0, 0), (10, 10)]
    );
}

#[test]
fn good_calls_outweigh_a_single_failure() {
    let verdict = |calls| {
        after(
            &started(DOCUMENT),
            &seen(&[caller((calls, 1), (calls, 0))]),
            HOLD,
        )
    };
    assert_is(&verdict(100), Running, 10, "inconclusive");
    assert_is(&verdict(2_307), Running, 50, "passed");
}

#[test]
fn any_error_status_counts_against_the_other_side_whoever_reports_it() {
    for is_served in [false, true] {
        let verdict = |misses: [u64; 2], has_dropped: bool| {
            let mut calls = caller((1_000, 0), (1_000, 0));
            for (side, count) in calls.iter_mut().zip(misses) {
                side.statuses.insert(404, count);
            }
            let mut observation = seen(&[calls]);
            observation.has_dropped = has_dropped;
            if is_served {
                for row in std::mem::take(&mut observation.statistics.rows) {
                    observation
                        .targets
                        .instances
                        .get_or_insert_default()
                        .push(Sighting {
                            id: row.subset.clone(),
                            status: Instance::new("host:1").status,
                            is_canary: row.subset == "canary",
                        });
                    observation.statistics.served.push(TrafficRow {
                        instance: row.subset,
                        counts: row.counts,
                        series: row.series,
                        ..TrafficRow::default()
                    });
                }
            }
            after(&started(DOCUMENT), &observation, HOLD)
        };
        assert_is(&verdict([710, 700], false), Running, 50, "passed");
        assert_is(&verdict([50, 0], false), RolledBack, 0, "unsuccessful");
        assert_is(&verdict([1_000, 800], false), RolledBack, 0, "unsuccessful");
        assert_is(&verdict([1_000, 1_000], true), Running, 10, "hardly any");
        assert_is(&verdict([1_000, 1_000], false), Running, 50, "passed");
    }
}
