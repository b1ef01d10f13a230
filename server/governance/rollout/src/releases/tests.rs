//! Single rules. `tests/simulation` judges them all together.

use quorate_proto::v1::{
    ConfigInstance, ConfigListener, ConfigListenerState, Instance, InstanceStatus, TrafficCounts,
    TrafficPoint, TrafficRow,
};

use super::*;

/// The release begins at this time.
const START: u64 = 10_000_000;
const INTERVAL: u64 = 10_000;

fn service() -> ServiceKey {
    ServiceKey::new("", "web").unwrap()
}

fn description(id: usize, status: InstanceStatus) -> ConfigListener {
    let instance = Instance {
        id: id.to_string(),
        status: status.into(),
        ..Default::default()
    };
    ConfigListener {
        id: id.to_string(),
        host: id.to_string(),
        process: id.to_string(),
        instances: vec![ConfigInstance {
            service: Some((&service()).into()),
            instance: Some(instance),
        }],
        ..Default::default()
    }
}

/// Listeners whose buckets are in the order of their ids. `calls` has the successes, the failures and the mean latency of a
/// period, for a listener and a time.
struct Fleet {
    records: Vec<(Record, u64)>,
    release: ConfigRelease,
    judge: Judge,
    now: u64,
    step_began: u64,
    hold_began: u64,
    calls: fn(usize, u64) -> (u64, u64, u64),
    /// Whether middleware reports the calls, and no caller.
    is_self_reported: bool,
}

impl Fleet {
    fn new(size: usize, prepare: impl FnOnce(&mut [(Record, u64)])) -> Self {
        let record = |id| {
            let mut record = Record::new(description(id, InstanceStatus::Up), None, 0);
            record.set_sent(Some(1), 0);
            (record, 1)
        };
        let mut fleet = Self {
            records: (0..size).map(record).collect(),
            release: ConfigRelease::default(),
            judge: Judge::default(),
            now: START,
            step_began: START,
            hold_began: START,
            calls: |_, _| (0, 0, 0),
            is_self_reported: false,
        };
        prepare(&mut fleet.records);
        let rollout = start(
            &service(),
            2,
            (&ConfigPlan::default(), None),
            &Signature::default(),
        );
        let listeners = fleet.census().listeners;
        begin_release(&mut fleet.release, rollout.unwrap(), false, &listeners);
        fleet.push();
        fleet
    }

    fn census(&self) -> ConfigCensus {
        let states =
            self.records
                .iter()
                .zip(0..)
                .map(|((record, version), id)| ConfigListenerState {
                    document: Some((&ServiceKey::new("", "a").unwrap()).into()),
                    version: *version,
                    bucket: id << 32,
                    ..record.state(true, self.now)
                });
        let (departures, listeners) = states.partition(|one| one.is_gone);
        ConfigCensus {
            listeners,
            departures,
            unreachable: Vec::new(),
        }
    }

    fn push(&mut self) {
        for ((record, version), id) in self.records.iter_mut().zip(0..) {
            if id << 32 < self.release.cut && record.absence(self.now).is_none() {
                *version = 2;
                record.set_sent(Some(2), self.now);
                record.set_verdict(Ok(()), 0, self.now);
            } else if *version == 2 && record.absence(self.now).is_none() {
                *version = 1;
                record.set_sent(Some(1), self.now);
            }
        }
    }

    /// The next event.
    fn next(&mut self) -> String {
        loop {
            self.now += INTERVAL;
            let row = |id: usize| {
                let points = (START - BASELINE_MS..self.now)
                    .step_by(INTERVAL as usize)
                    .map(|from_ms| {
                        let (ok, errors, mean_us) = (self.calls)(id, from_ms);
                        TrafficPoint {
                            from_ms,
                            to_ms: from_ms + INTERVAL,
                            calls: ok + errors,
                            errors,
                            mean_us,
                            ..Default::default()
                        }
                    });
                TrafficRow {
                    counts: Some(TrafficCounts {
                        ok: points.clone().map(|one| one.calls - one.errors).sum(),
                        fail: points.clone().map(|one| one.errors).sum(),
                        ..Default::default()
                    }),
                    instance: id.to_string(),
                    series: points.filter(|one| one.calls > 0).collect(),
                    ..Default::default()
                }
            };
            let mut statistics = ServiceStatistics {
                rows: (0..self.records.len()).map(row).collect(),
                ..Default::default()
            };
            if self.is_self_reported {
                statistics.served = std::mem::take(&mut statistics.rows);
            }
            let observation = Observation {
                census: self.census(),
                calls: [(service(), statistics)].into(),
                elapsed: Elapsed {
                    judged: self.now - self.step_began,
                    held: self.now - self.hold_began,
                    slow_start_left: 0,
                },
                interval_ms: INTERVAL,
                now_ms: self.now,
            };
            self.judge.looking_ms += INTERVAL;
            if let (Outcome::Changed(next), cut) = self.judge.look(&self.release, &observation) {
                let event = format!("{}: {}", crate::state_name(next.state()), next.reason);
                if next.step != self.release.rollout.as_ref().unwrap().step {
                    self.step_began = self.now;
                }
                self.hold_began = self.now;
                transition(
                    &mut self.release,
                    (next, cut),
                    &observation.census.listeners,
                );
                self.push();
                return event;
            }
        }
    }

    fn resume(&mut self) {
        let paused = self.release.rollout.as_ref().unwrap();
        let resumed = crate::act(
            paused,
            quorate_proto::v1::RolloutAction::Resume,
            &Signature::default(),
        );
        let listeners = self.census().listeners;
        transition(
            &mut self.release,
            (resumed.unwrap(), Cut::Forward),
            &listeners,
        );
    }

    #[track_caller]
    fn expect(&mut self, start: &str) {
        let event = self.next();
        assert!(event.starts_with(start), "{event}");
    }
}

#[test]
fn every_step_is_judged_and_says_what_it_could_not_check() {
    let mut fleet = Fleet::new(4, |_| {});
    fleet.expect("running: passed at 10%; in force at 1 of 4 listeners; no calls to compare; not checked: served calls, latency, made calls");
    fleet.expect("running: passed at 50%; in force at 2 of 4");
    fleet.expect("succeeded: passed at 100%; in force at 4 of 4");

    let mut fleet = Fleet::new(4, |_| {});
    fleet.expect("running: passed at 10%");
    fleet.expect("running: passed at 50%");
    fleet.records[3]
        .0
        .describe(description(3, InstanceStatus::Down), false, fleet.now + 100);
    fleet.records[2]
        .0
        .describe(description(2, InstanceStatus::Down), false, fleet.now + 100);
    fleet.expect("rolled_back: chosen listeners of default/web (default/a) have gone down 2 times");
}

#[test]
fn a_stop_between_the_push_and_the_start_of_the_timer_is_shown() {
    let mut fleet = Fleet::new(1, |_| {});
    // As for a program that registers nothing.
    fleet.release.programs.clear();
    fleet.records[0].0.expect_end();
    fleet.records[0].0.end(START + 1);
    fleet.now += 100;
    let mut observation = Observation {
        census: fleet.census(),
        ..Default::default()
    };
    observation.elapsed.judged = 98;
    let checks = format!("{:?}", fleet.judge.look(&fleet.release, &observation));
    assert!(checks.contains("and 1 have stopped"), "{checks}");
}

#[test]
fn a_crash_rolls_back_and_no_listener_replaces_one_that_the_version_may_have_ended() {
    let mut fleet = Fleet::new(4, |_| {});
    fleet.records[0].0.end(START + 100);
    fleet.expect("rolled_back: chosen listeners of default/web (default/a) have crashed once");

    let mut fleet = Fleet::new(4, |_| {});
    fleet.records[0].0.expect_end();
    fleet.records[0].0.end(START + 100);
    fleet.expect("paused: nothing is left to judge by: the version may have ended");
    assert!(fleet.now < START + 320_000);
    assert_eq!(fleet.records[1].1, 1);

    fleet.resume();
    fleet.expect("running: chose more listeners");
    fleet.expect("running: passed at 10%; in force at 1 of 3");
}

#[test]
fn a_healthy_listener_that_is_told_to_stop_is_replaced_once() {
    use InstanceStatus::{Down, Draining, Up};
    // The process has each status for `pause_ms`.
    let stop =
        |fleet: &mut Fleet, id: usize, (statuses, pause_ms, has_signal): (&[_], u64, bool)| {
            let (record, mut now) = (&mut fleet.records[id].0, fleet.now + 100);
            for status in statuses {
                record.describe(description(id, *status), false, now);
                now += pause_ms;
            }
            if has_signal {
                record.note_signal();
            }
            record.expect_end();
            record.end(now);
        };
    let signal = (&[Up][..], 0, true);
    for end in [signal, (&[Draining], 250, false)] {
        let mut fleet = Fleet::new(4, |_| {});
        stop(&mut fleet, 0, end);
        fleet.expect("running: chose more listeners");
        fleet.expect("running: passed at 10%; in force at 1 of 3");
    }
    for end in [
        (&[Draining][..], 5, false),
        (&[Down], 5, true),
        (&[Down, Draining], 250, true),
    ] {
        let mut fleet = Fleet::new(4, |_| {});
        stop(&mut fleet, 0, end);
        fleet.expect("paused: nothing is left");
    }

    let mut fleet = Fleet::new(8, |_| {});
    stop(&mut fleet, 0, signal);
    fleet.expect("running: chose more listeners");
    stop(&mut fleet, 1, signal);
    fleet.expect("paused: nothing is left");
    assert_eq!(fleet.records[2].1, 1);

    // The last listener gets the version only from an operator.
    let mut fleet = Fleet::new(2, |_| {});
    stop(&mut fleet, 0, signal);
    fleet.expect("paused: nothing is left");
    fleet.resume();
    fleet.expect("running: chose more listeners");
}

#[test]
fn a_listener_that_was_down_before_is_no_witness_and_an_outage_is_no_success() {
    let down = |id: usize, record: &mut Record| {
        record.describe(description(id, InstanceStatus::Down), false, START - 5)
    };
    let mut fleet = Fleet::new(4, |records| down(0, &mut records[0].0));
    fleet.expect("running: passed at 10%; in force at 2 of 4");

    let mut fleet = Fleet::new(4, |records| {
        (0..4).for_each(|id| down(id, &mut records[id].0))
    });
    fleet.expect("paused: no verdict within 30m: every chosen listener is down");
}

#[test]
fn calls_are_compared_with_siblings_or_else_with_the_time_before() {
    const WELL: (u64, u64, u64) = (100, 0, 2_000);
    type Calls = fn(usize, u64) -> (u64, u64, u64);
    let cases: [(usize, Calls, &str); 12] = [
        (5, |_, _| WELL, "running: passed"),
        (
            5,
            |id, at| {
                if id == 0 && at >= START {
                    (95, 5, 2_000)
                } else {
                    WELL
                }
            },
            "rolled_back: too many failed calls",
        ),
        (
            5,
            |id, _| if id == 0 { (95, 5, 2_000) } else { WELL },
            "running: passed",
        ),
        (5, |_, _| (88, 12, 2_000), "running: passed"),
        (
            5,
            |_, at| if at >= START { (50, 50, 2_000) } else { WELL },
            "paused",
        ),
        (
            5,
            |id, at| {
                (
                    100,
                    0,
                    if id == 0 && at >= START {
                        30_000
                    } else {
                        2_000
                    },
                )
            },
            "rolled_back: too many slow periods",
        ),
        (
            5,
            |id, _| (100, 0, if id == 0 { 6_000 } else { 2_000 }),
            "running: passed",
        ),
        (1, |_, _| (88, 12, 2_000), "running: passed"),
        (
            1,
            |_, at| if at >= START { (0, 2, 0) } else { WELL },
            "rolled_back: too many failed calls to web",
        ),
        (
            1,
            |_, at| (100, 0, if at >= START { 30_000 } else { 2_000 }),
            "rolled_back: too many slow periods",
        ),
        (
            1,
            |_, at| {
                if (START + 60_000..START + 160_000).contains(&at) {
                    (0, 100, 0)
                } else {
                    WELL
                }
            },
            "running: passed",
        ),
        (
            1,
            |_, at| {
                if at + 30_000 >= START {
                    (0, 100, 0)
                } else {
                    WELL
                }
            },
            "paused",
        ),
    ];
    for (number, (size, calls, expected)) in cases.into_iter().enumerate() {
        let event = Fleet {
            calls,
            ..Fleet::new(size, |_| {})
        }
        .next();
        assert!(event.starts_with(expected), "case {number}: {event}");
    }
}

#[test]
fn a_version_is_blamed_only_for_what_neither_the_past_nor_the_others_explain() {
    const SLOW: &str = "rolled_back: too many slow periods";
    const PASSED: &str = "running: passed";
    /// The first listener's value or the others', before the release or after its start.
    fn value(id: usize, at: u64, values: [[u64; 2]; 2]) -> u64 {
        values[usize::from(id > 0)][usize::from(at >= START)]
    }
    let expect = |calls: fn(usize, u64) -> (u64, u64, u64), verdict| {
        Fleet {
            calls,
            ..Fleet::new(4, |_| {})
        }
        .expect(verdict);
    };
    // A host that has always been slower, with a good version and a bad one.
    expect(
        |id, at| (100, 0, value(id, at, [[20_000; 2], [4_000; 2]])),
        PASSED,
    );
    expect(
        |id, at| (100, 0, value(id, at, [[20_000, 60_000], [4_000; 2]])),
        SLOW,
    );
    // A quick host that becomes as slow as the others.
    expect(
        |id, at| (100, 0, value(id, at, [[4_000, 20_000], [20_000; 2]])),
        SLOW,
    );
    // A dependency adds 20 ms everywhere.
    expect(
        |id, at| (100, 0, value(id, at, [[4_000, 24_000], [40_000, 60_000]])),
        PASSED,
    );
    // Single slow calls.
    expect(
        |id, at| {
            (
                100,
                0,
                if id == 0 && at >= START && at % 40_000 == 0 {
                    14_000
                } else {
                    4_000
                },
            )
        },
        PASSED,
    );
    // Failures that grow everywhere, and those that grow only to the others' level.
    expect(
        |id, at| (1_000, value(id, at, [[10, 40], [4, 16]]), 0),
        PASSED,
    );
    expect(
        |id, at| (1_000, value(id, at, [[4, 20], [20; 2]]), 0),
        "rolled_back: too many failed",
    );
    // Trouble that began shortly before the release.
    expect(
        |id, at| (100, 30 * u64::from(id == 0 && at + 40_000 >= START), 0),
        PASSED,
    );
    expect(
        |id, at| {
            (
                100,
                0,
                if id == 0 && at + 40_000 >= START {
                    40_000
                } else {
                    4_000
                },
            )
        },
        PASSED,
    );
}

#[test]
fn an_end_counts_once_for_a_process_that_is_gone_and_a_rejection_always() {
    let state = |id, process: &str, is_gone: bool, verdict: Result<(), String>| {
        let listener = ConfigListener {
            process: process.to_owned(),
            ..description(id, InstanceStatus::Up)
        };
        let mut record = Record::new(listener, None, 0);
        record.set_verdict(verdict, 0, 0);
        if is_gone {
            record.end(0);
        }
        record.state(false, 0)
    };
    let gone = [(0, "moved"), (1, "moved"), (2, "ended"), (3, "ended")]
        .map(|(id, process)| state(id, process, true, Ok(())));
    let census = merge_censuses([ConfigCensus {
        listeners: vec![state(0, "moved", false, Ok(()))],
        departures: [&gone[..], &[state(4, "moved", true, Err(String::new()))]].concat(),
        unreachable: Vec::new(),
    }]);
    assert_eq!(
        Vec::from_iter(census.departures.iter().map(|one| &*one.id)),
        ["2", "4"]
    );
}

#[test]
fn a_step_chooses_its_share_and_keeps_the_earlier_ones() {
    let mut random = fastrand::Rng::with_seed(1);
    for size in 2..40 {
        let bucket = |_| random.u64(..20) << 32 | u64::from(random.u32(..u32::MAX));
        let listeners = Vec::from_iter((0..size).map(bucket).map(|bucket| ConfigListenerState {
            bucket,
            ..Default::default()
        }));
        let mut release = ConfigRelease::default();
        for percent in [1, 30, 99] {
            let (before, rollout) = (
                release.cut,
                Rollout {
                    percent: Some(percent),
                    ..Default::default()
                },
            );
            begin_release(&mut release, rollout, false, &listeners);
            assert_eq!(
                release.expected_canary,
                ((size * percent + 50) / 100).clamp(1, size - 1)
            );
            assert!(release.cut >= before);
        }
    }
}

#[test]
fn restarts_that_fail_with_the_version_are_never_a_success() {
    let restart = |fleet: &mut Fleet, id: usize, is_registered: bool| {
        fleet.records[id].0.expect_end();
        fleet.records[id].0.end(fleet.now);
        let mut listener = description(id, InstanceStatus::Up);
        listener.instances.truncate(is_registered.into());
        let mut record = Record::new(listener, None, fleet.now + 100);
        record.set_sent(Some(2), fleet.now + 100);
        record.expect_end();
        record.end(fleet.now + 200);
        fleet.records.push((record, 2));
    };
    for is_registered in [true, false] {
        let mut fleet = Fleet::new(8, |_| {});
        fleet.expect("running: passed at 10%");
        restart(&mut fleet, 0, is_registered);
        let end = std::iter::repeat_with(|| fleet.next())
            .find(|event| !event.starts_with("running: chose"));
        assert!(
            end.as_ref()
                .is_some_and(|end| end.contains("ended soon, once")),
            "{end:?}"
        );

        let mut fleet = Fleet::new(8, |_| {});
        fleet.expect("running: passed at 10%");
        restart(&mut fleet, 0, is_registered);
        restart(&mut fleet, 1, is_registered);
        fleet.expect("rolled_back");
    }
}

#[test]
fn the_workers_at_an_address_are_chosen_together_unless_there_are_no_others() {
    let chosen = |addresses: u64| {
        let buckets =
            (0..addresses).flat_map(|address| (0..4).map(move |worker| address << 16 | worker));
        let listeners = Vec::from_iter(buckets.map(|bucket| ConfigListenerState {
            bucket,
            ..Default::default()
        }));
        let rollout = start(
            &service(),
            2,
            (&ConfigPlan::default(), None),
            &Signature::default(),
        );
        let mut release = ConfigRelease::default();
        begin_release(&mut release, rollout.unwrap(), false, &listeners);
        release.expected_canary
    };
    assert_eq!([chosen(1), chosen(2)], [1, 4]);
}

#[test]
fn an_idle_parent_does_not_fill_a_step() {
    let mut fleet = Fleet::new(4, |records| {
        let parent = ConfigListener {
            host: "1".to_owned(),
            instances: Vec::new(),
            ..description(0, InstanceStatus::Up)
        };
        records[0].0 = Record::new(parent, None, 0);
    });
    fleet.expect("running: passed at 10%; in force at 2 of 4");
}

#[test]
fn a_step_needs_min_calls_whoever_reports_them() {
    for is_self_reported in [false, true] {
        let fleet = |calls| Fleet {
            calls,
            is_self_reported,
            ..Fleet::new(4, |_| {})
        };
        fleet(|_, _| (1, 0, 2_000)).expect(
            "running: passed at 10%; in force at 1 of 4 listeners; failed calls: canary 0 of 100,",
        );
        fleet(|_, at| (u64::from(at % 30_000 == 0), 0, 2_000))
            .expect("paused: no verdict within 30m: the canary has had 6");
    }
}

#[test]
fn a_step_returns_to_its_share_when_listeners_reconnect() {
    let reconnected = || {
        let mut fleet = Fleet::new(4, |records| {
            (0..3).for_each(|id| records[id].0.end(START - 100))
        });
        for (id, (record, _)) in fleet.records.iter_mut().enumerate() {
            *record = Record::new(
                description(id, InstanceStatus::Up),
                Some(record.clone()),
                START,
            );
        }
        fleet.push();
        assert!(fleet.records.iter().all(|one| one.1 == 2));
        fleet
    };
    let mut fleet = reconnected();
    fleet.expect("running: chose fewer listeners");
    fleet.expect("running: passed at 10%; in force at 1 of 4");
    fleet.expect("running: passed at 50%; in force at 2 of 4");

    let mut fleet = reconnected();
    for id in 2..4 {
        fleet.records[id]
            .0
            .describe(description(id, InstanceStatus::Down), false, START + 100);
    }
    fleet.expect("rolled_back");
}

#[test]
fn a_step_without_a_past_needs_siblings_and_says_what_it_lacks() {
    type Calls = fn(usize, u64) -> (u64, u64, u64);
    fn since(at: u64, calls: (u64, u64, u64)) -> (u64, u64, u64) {
        if at >= START { calls } else { (0, 0, 0) }
    }
    let cases: [(usize, Calls, &str); 8] = [
        (1, |_, at| since(at, (50, 0, 0)), "running: passed"),
        (1, |_, at| since(at, (0, 50, 0)), "calls to web are failing"),
        (
            1,
            |_, at| since(at, (200, 1, 0)),
            "failed calls to web have neither siblings nor a past",
        ),
        (
            1,
            |_, at| since(at, (50, 0, 2_000)),
            "latencies of calls to web have neither siblings nor a past",
        ),
        (4, |_, at| since(at, (200, 1, 20_000)), "running: passed"),
        (
            4,
            |id, at| since(at, (50, 0, if id == 0 { 50_000 } else { 9_000 })),
            "are higher than on other hosts",
        ),
        (
            4,
            |id, at| since(at, (200, if id == 0 { 9 } else { 1 }, 0)),
            "failed calls to web are inconclusive",
        ),
        (
            4,
            |id, at| since(at, (20, 200 * u64::from(id == 0), 0)),
            "rolled_back: too many failed",
        ),
    ];
    for (size, calls, expected) in cases {
        let event = Fleet {
            calls,
            ..Fleet::new(size, |_| {})
        }
        .next();
        assert!(event.contains(expected), "{event}");
    }
}

#[test]
fn instances_that_fall_silent_beside_their_siblings_are_rolled_back() {
    let served = |calls| Fleet {
        calls,
        is_self_reported: true,
        ..Fleet::new(4, |_| {})
    };
    let hangs = "rolled_back: the chosen instances have stopped responding";
    served(|id, at| (8 * u64::from(id > 0 || at < START), 0, 0)).expect(hangs);
    served(|id, at| (50 * u64::from(id > 0 || at < START + 60_000), 0, 0)).expect(hangs);
    // A standby has had no calls to lose, and the end of all traffic is no fault of the version.
    served(|id, at| (8 * u64::from(id > 0 && at >= START), 0, 0)).expect("paused");
    served(|_, at| (50 * u64::from(at < START + 60_000), 0, 0)).expect("running: passed");
}

#[test]
fn a_failing_instance_that_breakers_keep_calls_from_is_rolled_back() {
    let calls = |id, at: u64| match at.checked_sub(START) {
        Some(20_000) if id == 0 => (15, 11, 0),
        Some(_) if id == 0 => (0, 0, 0),
        _ => (100, 0, 0),
    };
    let mut fleet = Fleet {
        calls,
        ..Fleet::new(4, |_| {})
    };
    fleet.expect("rolled_back: too many failed");
}
