//! Seeded simulations with known ground truth. They drive the real balancer, limits, statistics and judge on a simulated
//! clock; only the network, the registry and the instances' failures are made up.
//!
//! `GOVERNANCE_SEEDS` is a range such as `0..10000`, or one seed, whose scenario and events are then printed.

mod cluster;
mod fleet;
mod limits;
mod releases;
mod reply;
mod scenario;

use std::collections::BTreeMap;
use std::ops::Range;

use quorate_proto::v1::RolloutState::{self, RolledBack, Succeeded};
use quorate_rollout::state_name;

use self::scenario::{Scenario, Truth};

fn seeds() -> Range<u64> {
    let text = std::env::var("GOVERNANCE_SEEDS").unwrap_or_else(|_| "0..36".to_owned());
    let number = |text: &str| {
        text.parse()
            .expect("GOVERNANCE_SEEDS is a seed or a range such as 0..100")
    };
    match text.split_once("..") {
        Some((start, end)) => number(start)..number(end),
        None => number(&text)..number(&text) + 1,
    }
}

/// Runs each seed, on all cores.
fn run_all<T: Send>(run: impl Fn(u64) -> T + Sync) -> Vec<T> {
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| {
        let part = |first| seeds().skip(first).step_by(threads).map(&run);
        let workers: Vec<_> = (0..threads)
            .map(part)
            .map(|part| scope.spawn(|| Vec::from_iter(part)))
            .collect();
        workers
            .into_iter()
            .flat_map(|worker| worker.join().unwrap())
            .collect()
    })
}

/// 95% of the good changes that have enough traffic succeed without a person. A few seeds allow one that does not.
fn do_most_finish(ends: impl Iterator<Item = RolloutState> + Clone) -> bool {
    let (all, stopped) = (
        ends.clone().count(),
        ends.filter(|end| *end != Succeeded).count(),
    );
    println!("Good, with enough traffic: {stopped} of {all} do not finish");
    stopped <= (all / 20).max(1)
}

#[test]
fn rollouts_reach_the_right_verdict() {
    let seeds = seeds();
    let run = |seed| {
        let scenario = Scenario::new(seed).with_ordinary_life();
        let rollout = fleet::run(&scenario);
        if seeds.end - seeds.start == 1 {
            println!("{scenario:#?}\n{:#?}", rollout.events);
        }
        (
            format!("seed {seed}: {}", rollout.reason),
            scenario.truth,
            rollout.state(),
            scenario.obstacle(&rollout.reason),
        )
    };
    let results = run_all(run);
    let (mut table, mut pauses) = (BTreeMap::<_, u32>::new(), BTreeMap::<_, Vec<_>>::new());
    for (text, truth, state, obstacle) in &results {
        *table.entry((truth, state_name(*state))).or_default() += 1;
        if (*truth, *state) == (Truth::Good, RolloutState::Paused) {
            pauses.entry(obstacle).or_default().push(text);
        }
    }
    println!("{table:?}");
    for (obstacle, texts) in &pauses {
        println!("Good, paused by {obstacle:?}: {}", texts.len());
    }
    let unexplained = pauses.remove(&None).unwrap_or_default();
    println!("{unexplained:#?}");
    let judgeable = results
        .iter()
        .filter(|one| one.1 == Truth::Good && one.3.is_none());
    let do_most_finish = do_most_finish(judgeable.map(|one| one.2));
    let check = |truth: Truth, wrong: RolloutState, max_rate: f64| {
        let all: Vec<_> = results.iter().filter(|one| one.1 == truth).collect();
        let wrong = Vec::from_iter(all.iter().filter(|one| one.2 == wrong).map(|one| &one.0));
        println!(
            "{truth:?}: {} wrong of {}: {wrong:#?}",
            wrong.len(),
            all.len()
        );
        wrong.len() as f64 <= max_rate * all.len() as f64
    };
    assert_eq!(
        [
            check(Truth::Good, RolledBack, 0.02),
            check(Truth::Faulty, Succeeded, 0.001),
            check(Truth::Dead, Succeeded, 0.0)
        ],
        [true; 3]
    );
    assert!(do_most_finish && unexplained.len() <= 1 + results.len() / 200);
    // A judge that always waits would pass the above.
    let is_right = |one: &&(_, _, _, _)| {
        one.2
            == if one.1 == Truth::Good {
                Succeeded
            } else {
                RolledBack
            }
    };
    assert!(results.len() == 1 || results.iter().filter(is_right).count() * 4 >= results.len() * 3);
}

#[test]
fn an_ejection_in_an_outage_of_both_sides_does_not_roll_back() {
    let scenario = Scenario::new(300_805).with_ordinary_life();
    assert_eq!(
        (scenario.truth, &scenario.outages[..]),
        (Truth::Good, &[(300..412, 0.6)][..])
    );
    let rollout = fleet::run(&scenario);
    assert_ne!(rollout.state(), RolledBack, "{}", rollout.reason);
}
