//! A seeded simulation of the real balancer and retry rules, judged by what the callers see.
//!
//! `BALANCING_SEEDS` is a range such as `0..200`. The balancer's constants were tuned on seeds below 5,000.

mod healthy;
mod scenario;
mod world;

use std::collections::HashMap;

use self::scenario::{Capacity, Scenario, State, Work, spread};
use self::world::{Call, Chooser, run};

/// Prints the mean and the worst of each figure, and asserts its limit.
/// A figure is `None` where it does not apply. NaN, as from 0/0, misses every limit.
fn judge<const N: usize, Figure: Into<Option<f64>>>(
    limits: [(&str, f64); N],
    measure: impl Fn(u64) -> [Figure; N],
) {
    judge_with(&[], limits, measure);
}

/// Checks the limits like `judge`. Without `BALANCING_SEEDS`, it also runs the `hard` seeds, whose faults few seeds
/// find.
fn judge_with<const N: usize, Figure: Into<Option<f64>>>(
    hard: &[u64],
    limits: [(&str, f64); N],
    measure: impl Fn(u64) -> [Figure; N],
) {
    let (seeds, hard) = match std::env::var("BALANCING_SEEDS") {
        Ok(seeds) => (seeds, &[][..]),
        Err(_) => ("0..3".to_owned(), hard),
    };
    let range = seeds
        .split_once("..")
        .and_then(|(start, end)| Some(start.parse().ok()?..end.parse().ok()?));
    let range = range.expect("BALANCING_SEEDS is a range such as 0..200");
    let seeds = range.chain(hard.iter().copied());
    let results = Vec::from_iter(seeds.map(|seed| (seed, measure(seed).map(Into::into))));
    let mut missed = Vec::new();
    for (index, (name, limit)) in limits.into_iter().enumerate() {
        let figures = results
            .iter()
            .filter_map(|(seed, all)| Some((all[index]?, *seed)));
        let figures: Vec<(f64, u64)> = figures.collect();
        let Some((worst, seed)) = figures.iter().max_by(|a, b| a.0.total_cmp(&b.0)) else {
            continue;
        };
        let (count, over) = (
            figures.len(),
            figures
                .iter()
                .filter(|figure| figure.0.is_nan() || figure.0 > limit)
                .count(),
        );
        let mean = figures.iter().map(|figure| figure.0).sum::<f64>() / count as f64;
        println!(
            "{name}: mean {mean:.3}, worst {worst:.3} (seed {seed}); {over} of {count} above {limit}"
        );
        missed.extend((over > 0).then_some(name));
    }
    assert!(missed.is_empty(), "{missed:?}");
}

#[test]
#[should_panic = "[\"no calls\"]"]
fn a_figure_that_is_not_a_number_fails() {
    judge([("no calls", ANY), ("does not apply", 0.0)], |_| {
        [Some(percent(&[], |_| true)), None]
    });
}

/// The limit of a figure that is only reported.
const ANY: f64 = f64::INFINITY;

fn percent(calls: &[Call], counts: impl Fn(&Call) -> bool) -> f64 {
    100.0 * calls.iter().filter(|call| counts(call)).count() as f64 / calls.len() as f64
}

fn between(calls: &[Call], times: std::ops::Range<f64>) -> &[Call] {
    let index = |time| calls.partition_point(|call| call.start < time);
    &calls[index(times.start)..index(times.end)]
}

fn failed(scenario: &Scenario, calls: &[Call]) -> f64 {
    percent(between(calls, scenario.fault.clone()), |call| {
        call.has_failed
    })
}

#[test]
fn calls_find_the_healthy_instance() {
    judge(
        [
            ("failed beside a healthy instance, %", 0.1),
            ("the same, omniscient", 0.1),
        ],
        |seed| {
            let scenario = Scenario::new(seed, 5).with_faults(|Scenario { rng, .. }| {
                let part = spread(rng, 0.05, 1.0);
                rng.choice([
                    State::Dead,
                    State::Failing(1.0),
                    State::Failing(part),
                    State::Shedding(part),
                ])
                .unwrap()
            });
            [Chooser::Real, Chooser::Omniscient]
                .map(|chooser| failed(&scenario, &run(&scenario, chooser)))
        },
    );
}

/// The first instance's percentage of the calls that a process starts after it has waited out five calls there.
fn share_after_five(scenario: &Scenario, calls: &[Call]) -> Option<f64> {
    let mut ends = HashMap::<usize, Vec<f64>>::new();
    let (mut later, mut sent) = (0_u32, 0_u32);
    for call in between(calls, scenario.fault.clone()) {
        let (ends, is_sent) = (
            ends.entry(call.process).or_default(),
            call.tried.contains(&0),
        );
        if ends.len() < 5 {
            ends.extend(
                (is_sent && call.end - call.start > scenario.mean_time).then_some(call.end),
            );
        } else if ends.iter().all(|end| *end < call.start) {
            (later, sent) = (later + 1, sent + u32::from(is_sent));
        }
    }
    (later >= 500).then(|| 100.0 * f64::from(sent) / f64::from(later))
}

#[test]
fn hung_and_slow_instances_lose_their_share_and_regain_it() {
    let limits = [
        ("share of a hung or slow instance, %", 2.0),
        ("timed out beside a healthy instance, %", ANY),
        ("share missing 30 s after recovery, points", 3.0),
        ("the same after 200 calls of each quiet process", 3.0),
    ];
    judge(limits, |seed| {
        let mut scenario =
            Scenario::new(seed, 2000).with_faults(|Scenario { rng, mean_time, .. }| {
                let delay = spread(rng, (30.0 * *mean_time).max(0.5), 10.0);
                rng.choice([State::Hung, State::Slow(delay)]).unwrap()
            });
        // A process that sends an instance 2% of its calls cannot notice its recovery in less than 50 calls.
        let wait = (200.0 * scenario.processes as f64 / scenario.rate).max(30.0);
        let recovered = scenario.fault.end + wait;
        scenario.end = recovered + 5000.0 / scenario.rate;
        let calls = run(&scenario, Chooser::Real);
        let was_sick = |instance: &usize| scenario.states[*instance] != State::Healthy;
        let due: f64 = (0..scenario.states.len())
            .filter(was_sick)
            .map(|one| scenario.share(one))
            .sum();
        let missing = 100.0 * due
            - percent(between(&calls, recovered..scenario.end), |call| {
                was_sick(&call.tried[0])
            });
        let is_quiet = wait > 30.0;
        [
            share_after_five(&scenario, &calls),
            Some(failed(&scenario, &calls)),
            (!is_quiet).then_some(missing),
            is_quiet.then_some(missing),
        ]
    });
}

#[test]
fn equal_instances_get_their_weights() {
    let limits = [
        ("error in shares with 1% failing, points", 3.0),
        ("the same with 10% failing", ANY),
    ];
    judge(limits, |seed| {
        [0.01, 0.1].map(|noise| {
            let scenario = Scenario {
                noise,
                ..Scenario::new(seed, 2000)
            };
            let calls = run(&scenario, Chooser::Real);
            let mut errors =
                Vec::from_iter((0..scenario.weights.len()).map(|one| scenario.share(one)));
            for call in &calls {
                errors[call.tried[0]] -= 1.0 / calls.len() as f64;
            }
            100.0 * errors.into_iter().map(f64::abs).fold(0.0, f64::max)
        })
    });
}

#[test]
fn overload_is_not_made_worse() {
    let limits = [
        ("all overloaded: retries, % of the budget", 100.0),
        ("all overloaded: successes below omniscient, %", ANY),
        ("lone survivor: successes below omniscient, %", 25.0),
    ];
    judge(limits, |seed| {
        let mut scenario = Scenario::new(seed, 5);
        let (rng, instances) = (&mut scenario.rng, scenario.states.len());
        let capacity = Capacity::Rejecting {
            beyond: 10,
            status: rng.choice([429, 503]).unwrap(),
        };
        let rate = spread(rng, 1.2, 4.0) * 100.0;
        (scenario.mean_time, scenario.timeout) = (0.1, 10.0);
        let lost = |scenario: &Scenario, calls: &[Call]| {
            let best = failed(scenario, &run(scenario, Chooser::Omniscient));
            100.0 * (failed(scenario, calls) - best) / (100.0 - best)
        };
        let all = scenario
            .clone()
            .with_load(instances, capacity, rate * instances as f64);
        let calls = run(&all, Chooser::Real);
        let retries: usize = calls.iter().map(|call| call.tried.len() - 1).sum();
        let budget = 0.2 * calls.len() as f64 + 10.0 * (all.end + 10.0) * all.processes as f64;
        let mut lone = scenario.with_load(instances, capacity, rate);
        lone.states[1..].fill(State::Dead);
        [
            100.0 * retries as f64 / budget,
            lost(&all, &calls),
            lost(&lone, &run(&lone, Chooser::Real)),
        ]
    });
}

/// Instances serve one call at a time, queue without a limit, and are half busy while all are healthy.
#[test]
fn survivors_that_queue_come_through_an_outage() {
    let limits = [
        ("failed while 80% are out, %", ANY),
        ("failed in the 30 s after that, %", ANY),
        ("failed in the 30 s after all were out, %", 5.0),
        ("failed later than that, %", 0.1),
    ];
    let draw = |seed| {
        let mut scenario = Scenario::new(seed, 5);
        let instances = 5 * spread(&mut scenario.rng, 1.0, 10.0) as usize;
        let states = [State::Dead, State::Hung, State::Failing(1.0)];
        let state = scenario.rng.choice(states).unwrap();
        (scenario, instances, state)
    };
    // What each seed draws: the processes, whether they cancel calls, the instances, and their fault.
    let hard = [
        (2004, (1, false, 5, State::Hung)),
        (4060, (1, true, 10, State::Hung)),
        (4078, (1, false, 10, State::Dead)),
    ];
    for (seed, expected) in hard {
        let (scenario, instances, state) = draw(seed);
        assert_eq!(
            (scenario.processes, scenario.cancels, instances, state),
            expected
        );
    }
    judge_with(&hard.map(|(seed, _)| seed), limits, |seed| {
        let (mut scenario, instances, state) = draw(seed);
        scenario = scenario.with_load(
            instances,
            Capacity::Queueing { workers: 1 },
            5.0 * instances as f64,
        );
        (scenario.mean_time, scenario.timeout) = (0.1, 5.0);
        (scenario.fault, scenario.end) = (10.0..70.0, 130.0);
        let [most, all] = [instances / 5, 0].map(|survivors| {
            scenario.states[survivors..].fill(state);
            run(&scenario, Chooser::Real)
        });
        let failed = |calls, times| percent(between(calls, times), |call| call.has_failed);
        [
            failed(&most, 10.0..70.0),
            failed(&most, 70.0..100.0),
            failed(&all, 70.0..100.0),
            failed(&all, 100.0..130.0),
        ]
    });
}

/// Ten instances serve one call at a time, at 80% load.
#[test]
fn queues_stay_short() {
    let limits = [
        ("p99 with one process, ms", 1100.0),
        ("p99 with 64, over that with one", 3.0),
        ("the same with a load signal each second", ANY),
        ("the same with a load signal each 250 ms", ANY),
        ("the same, omniscient", 1.0),
    ];
    judge(limits, |seed| {
        let p99 = |processes, chooser| {
            let scenario = Scenario {
                work: Work::Exponential,
                mean_time: 0.1,
                timeout: 60.0,
                processes,
                ..Scenario::new(seed, 5)
            };
            let calls = run(
                &scenario.with_load(10, Capacity::Queueing { workers: 1 }, 80.0),
                chooser,
            );
            let mut times = Vec::from_iter(calls.iter().map(|call| call.end - call.start));
            *times
                .select_nth_unstable_by(calls.len() * 99 / 100, f64::total_cmp)
                .1
        };
        let one = p99(1, Chooser::Real);
        let many = |chooser| p99(64, chooser) / one;
        [
            1000.0 * one,
            many(Chooser::Real),
            many(Chooser::Signal(1.0)),
            many(Chooser::Signal(0.25)),
            many(Chooser::Omniscient),
        ]
    });
}
