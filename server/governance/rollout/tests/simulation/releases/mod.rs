//! Releases of a document. The members' records of their listeners, the census, the traffic statistics, the choice of
//! listeners and the judge are real; the programs, their callers and their faults are made up.

mod kept;
mod life;
mod scenario;
mod world;

use std::collections::BTreeMap;

use quorate_proto::v1::RolloutState::{self, Paused, RolledBack, Succeeded};
use quorate_rollout::state_name;

use self::scenario::{Scenario, Truth};

#[test]
fn releases_reach_the_right_verdict() {
    let is_single = crate::seeds().count() == 1;
    let results = crate::run_all(|seed| {
        let scenario = Scenario::new(seed).with_ordinary_life();
        let (rollout, has_spread) = world::run(&scenario);
        if is_single {
            println!("{scenario:#?}\n{:#?}", rollout.events);
        }
        (
            format!("seed {seed}: {}", rollout.reason),
            scenario.truth,
            rollout.state(),
            has_spread,
            scenario.has_siblings() && scenario.has_enough_traffic(),
        )
    });
    let mut table = BTreeMap::<_, u32>::new();
    for (_, truth, state, ..) in &results {
        *table.entry((truth, state_name(*state))).or_default() += 1;
    }
    println!("{table:?}");
    let spread = Vec::from_iter(results.iter().filter(|one| one.3).map(|one| &one.0));
    println!("Chose more listeners after a kill: {spread:#?}");
    // A few seeds say little about a rate, so each rate but 0 allows one.
    let check = |truth: Truth, wrong: &[RolloutState], max_rate: f64| {
        let all = Vec::from_iter(results.iter().filter(|one| one.1 == truth));
        let found = Vec::from_iter(
            all.iter()
                .filter(|one| wrong.contains(&one.2))
                .map(|one| &one.0),
        );
        println!(
            "{truth:?}, {wrong:?}: {} of {}: {found:#?}",
            found.len(),
            all.len()
        );
        found.len() as f64 <= (max_rate * all.len() as f64).max(max_rate.ceil())
    };
    let good = results.iter().filter(|one| one.1 == Truth::Good && one.4);
    let paused = Vec::from_iter(good.clone().filter(|own| own.2 == Paused).map(|own| &own.0));
    let (count, judgeable) = (paused.len(), good.count());
    println!("Good, with siblings and enough traffic, paused: {count} of {judgeable}: {paused:#?}");
    let do_most_finish = count <= (judgeable * 3 / 100).max(1);
    assert_eq!(
        [
            check(Truth::Down, &[Succeeded], 0.0),
            check(Truth::Crash, &[Succeeded], 0.0),
            check(Truth::Dead, &[Succeeded], 0.0),
            check(Truth::Faulty, &[Succeeded], 0.001),
            check(Truth::Slow, &[Succeeded], 0.001),
            check(Truth::Good, &[RolledBack], 0.005),
            check(Truth::Good, &[RolledBack, Paused], 0.15),
        ],
        [true; 7]
    );
    assert!(spread.is_empty() && do_most_finish);
    // A judge that pauses at any trouble would pass the above.
    let bad = Vec::from_iter(results.iter().filter(|one| one.1 != Truth::Good));
    assert!(is_single || bad.iter().filter(|one| one.2 == RolledBack).count() * 4 >= bad.len() * 3);
}
