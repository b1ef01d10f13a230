//! Healthy but uneven work. The default algorithm gets the same calls as weighted round robin, and must do about as well.

use fastrand::Rng;

use crate::judge;
use crate::scenario::{Capacity, Host, Request, Scenario, Work, spread};
use crate::world::{Call, Chooser, replay};

/// The largest ratio of a time to that under round robin.
const MAX_RATIO: f64 = 1.1;
/// The same for a lone process whose instances have one worker each. Round robin then spaces their calls perfectly.
const MAX_LONE_RATIO: f64 = 1.3;
/// The same for runs of slow calls at instances with so few workers. The calls that queue behind a run make an instance look
/// slow, and the next run then goes to fewer instances.
const MAX_QUEUED_RATIO: f64 = 1.5;
const FEW_WORKERS: usize = 3;
/// The largest ratio of an instance's calls under round robin to those that it gets. Calls wait at a cold instance, so it
/// rightly gets fewer.
const MAX_SHORTFALL: f64 = 3.0;
const CALLS: f64 = 20_000.0;

/// Equal instances at a tenth to two thirds of their capacity.
fn service(seed: u64, max_instances: f64) -> Scenario {
    let mut scenario = Scenario::new(seed, 5);
    let rng = &mut scenario.rng;
    let instances = spread(rng, 2.0, max_instances + 1.0) as usize;
    let workers = spread(rng, 1.0, 17.0) as usize;
    scenario.processes = spread(rng, 0.5, 17.0).max(1.0) as usize;
    scenario.work = rng.choice([Work::Even, Work::Exponential]).unwrap();
    let rate = spread(rng, 0.1, 0.66) * (instances * workers) as f64 / scenario.mean_time;
    let mut scenario = scenario.with_load(instances, Capacity::Queueing { workers }, rate);
    (scenario.end, scenario.fault, scenario.timeout) = (CALLS / rate, 0.0..0.0, 1e4);
    scenario
}

/// Changes the rate, and keeps the load, so that the calls take so many seconds.
fn lasting(mut scenario: Scenario, seconds: f64) -> Scenario {
    let factor = seconds / scenario.end;
    (scenario.end, scenario.rate) = (seconds, scenario.rate / factor);
    scenario.mean_time *= factor;
    scenario
}

/// The scenario's calls with their service times, so that both algorithms get the same work.
fn planned(scenario: &Scenario, rng: &mut Rng) -> Vec<Request> {
    let mut requests = scenario.requests(rng);
    for request in &mut requests {
        request.time = Some(scenario.mean_time * scenario.work.draw(rng));
    }
    requests
}

fn p99(calls: &[Call]) -> f64 {
    let calls = calls.iter().filter(|call| !call.request.is_poll);
    let mut times = Vec::from_iter(calls.map(|call| call.end - call.start));
    let rank = times.len() * 99 / 100;
    *times.select_nth_unstable_by(rank, f64::total_cmp).1
}

/// The mean time from the start of a batch to the end of its last call.
fn batch_time(calls: &[Call]) -> f64 {
    let batches = calls.chunk_by(|a, b| a.request.batch == b.request.batch);
    let batches = batches.filter(|batch| batch[0].request.batch.is_some());
    let time =
        |batch: &[Call]| batch.iter().map(|call| call.end).fold(0.0, f64::max) - batch[0].start;
    let times = Vec::from_iter(batches.map(time));
    times.iter().sum::<f64>() / times.len() as f64
}

/// Returns the ratio of `time` in one of two places, and the worst shortfall of an instance in a quarter of the calls. An instance that is
/// slower by some factor may get fewer calls by that factor.
fn compare(
    scenario: &Scenario,
    mut requests: Vec<Request>,
    time: fn(&[Call]) -> f64,
) -> [Option<f64>; 3] {
    requests.sort_by(|a, b| a.start.total_cmp(&b.start));
    let [own, theirs] =
        [Chooser::Real, Chooser::RoundRobin].map(|chooser| replay(scenario, chooser, &requests));
    let quarter = requests.len().div_ceil(4);
    let mut shortfall = 0.0_f64;
    for (own, theirs) in own.chunks(quarter).zip(theirs.chunks(quarter)) {
        for instance in 0..scenario.weights.len() {
            let count = |calls: &[Call]| {
                calls
                    .iter()
                    .filter(|call| call.tried[0] == instance)
                    .count() as f64
            };
            let due = count(theirs) / scenario.host(instance).slowness;
            // Fewer calls say nothing.
            if due >= 50.0 {
                shortfall = shortfall.max(due / count(own).max(1.0));
            }
        }
    }
    let ratio = time(&own) / time(&theirs);
    match (
        scenario.processes,
        scenario.capacity,
        requests.iter().any(|request| request.batch.is_some()),
    ) {
        (1, Capacity::Queueing { workers: 1 }, false) => [None, Some(ratio), Some(shortfall)],
        _ => [Some(ratio), None, Some(shortfall)],
    }
}

fn judge_beside_round_robin(work: &str, measure: impl Fn(u64) -> [Option<f64>; 3]) {
    judge_with_exception(work, ("a lone process's time", MAX_LONE_RATIO), measure);
}

/// `exception` is the name and the limit of the second figure.
fn judge_with_exception(
    work: &str,
    exception: (&str, f64),
    measure: impl Fn(u64) -> [Option<f64>; 3],
) {
    let names = ["time", exception.0, "shortfall"]
        .map(|figure| format!("{work}: {figure} over round robin's"));
    judge(
        [
            (&names[0], MAX_RATIO),
            (&names[1], exception.1),
            (&names[2], MAX_SHORTFALL),
        ],
        measure,
    );
}

/// One process alternates between quick calls in a row and a batch of slow ones, and waits for that.
#[test]
fn a_batch_is_spread() {
    judge_beside_round_robin("batches", |seed| {
        let mut scenario = service(seed, 50.0);
        let (mut rng, instances) = (scenario.rng.fork(), scenario.weights.len());
        let size = (spread(&mut rng, 0.5, 10.0) * instances as f64).max(2.0) as usize;
        let (quick, slow) = (0.002, spread(&mut rng, 0.1, 3.0));
        let between = rng.choice([0, 5, 20, 200]).unwrap();
        let (mut requests, mut start) = (Vec::new(), 0.0);
        for batch in 0..200 {
            for _ in 0..between {
                let time = Some(quick * Work::Even.draw(&mut rng));
                requests.push(Request {
                    start,
                    time,
                    ..Request::default()
                });
                start += 0.02;
            }
            for _ in 0..size {
                let (time, batch) = (Some(slow * Work::Even.draw(&mut rng)), Some(batch));
                requests.push(Request {
                    start,
                    time,
                    batch,
                    ..Request::default()
                });
                start += 0.0005;
            }
            start += 1.2 * slow * size as f64;
        }
        (scenario.processes, scenario.end) = (1, start);
        compare(&scenario, requests, batch_time)
    });
}

/// A part of the calls takes 10 to 300 times as long as the others, and comes in runs.
#[test]
fn a_slow_route_is_no_slow_instance() {
    judge_with_exception(
        "routes",
        ("time with few workers", MAX_QUEUED_RATIO),
        |seed| {
            let mut scenario = service(seed, 20.0);
            // The p99 depends on the few longest runs.
            scenario.end *= 5.0;
            let mut rng = scenario.rng.clone().fork();
            let (part, factor) = (spread(&mut rng, 0.03, 0.5), spread(&mut rng, 10.0, 300.0));
            let (run, mut is_slow) = (spread(&mut rng, 1.0, 20.0) as usize, false);
            let mut requests = planned(&scenario, &mut rng);
            for (index, request) in requests.iter_mut().enumerate() {
                if index % run == 0 {
                    is_slow = rng.f64() < part;
                }
                let scale = if is_slow { factor } else { 1.0 } / (1.0 - part + part * factor);
                request.time = request.time.map(|time| time * scale);
            }
            let [time, lone, shortfall] = compare(&scenario, requests, p99);
            match scenario.capacity {
                Capacity::Queueing {
                    workers: ..=FEW_WORKERS,
                } => [None, time.or(lone), shortfall],
                _ => [time, lone, shortfall],
            }
        },
    );
}

/// Each process also keeps some long polls open, which end with an event or are cancelled.
#[test]
fn long_polls_are_no_load() {
    judge_beside_round_robin("long polls", |seed| {
        let mut scenario = lasting(service(seed, 20.0), 240.0);
        let mut rng = scenario.rng.clone().fork();
        let mut requests = planned(&scenario, &mut rng);
        let polls = spread(&mut rng, 1.0, 30.0) as usize;
        (scenario.timeout, scenario.cancels) = (60.0_f64.max(100.0 * scenario.mean_time), true);
        for process in (0..scenario.processes).flat_map(|process| [process].repeat(polls)) {
            let mut start = 0.0;
            while start < scenario.end {
                let time = scenario.timeout * Work::Exponential.draw(&mut rng);
                requests.push(Request {
                    process,
                    start,
                    time: Some(time),
                    is_poll: true,
                    ..Request::default()
                });
                start += time.min(scenario.timeout);
            }
        }
        compare(&scenario, requests, p99)
    });
}

/// Gives instances a cache that some hundreds of calls fill. They have workers for its misses.
fn cold_host(scenario: &mut Scenario, life: std::ops::Range<f64>) -> Host {
    scenario.capacity = Capacity::Ample;
    Host {
        cold_calls: spread(&mut scenario.rng, 20.0, 300.0),
        miss_cost: spread(&mut scenario.rng, 3.0, 50.0),
        life,
        ..Host::default()
    }
}

/// Calls take a few milliseconds.
fn with_quick_calls(mut scenario: Scenario) -> Scenario {
    scenario.mean_time = spread(&mut scenario.rng, 0.002, 0.02);
    scenario
}

#[test]
fn a_new_instance_gets_the_calls_that_warm_it() {
    judge_beside_round_robin("a cold cache", |seed| {
        let mut scenario = with_quick_calls(lasting(service(seed, 10.0), 200.0));
        scenario.hosts = vec![cold_host(&mut scenario, 20.0..f64::MAX)];
        compare(
            &scenario,
            planned(&scenario, &mut scenario.rng.clone().fork()),
            p99,
        )
    });
}

/// Each instance is replaced in turn, by one with a cold cache.
#[test]
fn a_rolling_deploy_gives_each_new_instance_its_share() {
    judge_beside_round_robin("a rolling deploy", |seed| {
        let mut scenario = with_quick_calls(lasting(service(seed, 10.0), 200.0));
        let instances = scenario.weights.len();
        let step = spread(&mut scenario.rng, 20.0, 120.0) / instances as f64;
        let turns = (0..instances).map(|index| 20.0 + step * index as f64);
        let new = cold_host(&mut scenario, 0.0..0.0);
        let old = turns.clone().map(|turn| Host {
            life: 0.0..turn + step / 2.0,
            ..Host::default()
        });
        scenario.hosts = Vec::from_iter(old.chain(turns.map(|turn| Host {
            life: turn..f64::MAX,
            ..new.clone()
        })));
        scenario.weights = vec![100; 2 * instances];
        compare(
            &scenario,
            planned(&scenario, &mut scenario.rng.clone().fork()),
            p99,
        )
    });
}

/// Some hosts take up to three times as long, and half of the services have weights that say so.
#[test]
fn slower_hardware_keeps_its_share() {
    judge_beside_round_robin("unequal hardware", |seed| {
        let mut scenario = service(seed, 20.0);
        let mut rng = scenario.rng.clone().fork();
        let (slowness, is_weighted) = (spread(&mut rng, 1.2, 3.0), rng.bool());
        let slower = rng.usize(1..scenario.weights.len());
        scenario.hosts = vec![
            Host {
                slowness,
                ..Host::default()
            };
            slower
        ];
        if is_weighted {
            scenario.weights[..slower].fill((100.0 / slowness) as u16);
        }
        scenario.mean_time /= slowness;
        compare(&scenario, planned(&scenario, &mut rng), p99)
    });
}
