//! Releases of a document. The members' records of their listeners, the census, the traffic statistics, the choice of
//! listeners and the judge are real; the programs, their callers and their faults are made up.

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

/// Autoscaling has kept this program's processes short-lived, and the version ends them sooner still, in good order.
#[test]
fn short_lives_before_a_release_do_not_excuse_shorter_ones() {
    assert_ne!(world::run(&Scenario::new(16_469)).0.state(), Succeeded);
}

/// The only instance is still starting when the release begins, and the version keeps it from coming up.
#[test]
fn an_instance_that_never_comes_up_is_no_witness() {
    assert_ne!(world::run(&Scenario::new(20_211)).0.state(), Succeeded);
}

/// The release begins in an outage that has taken the instances down, and the version then ends their processes.
#[test]
fn the_end_of_a_listener_that_was_down_before_bounds_the_step() {
    assert!(!world::run(&Scenario::new(42_029)).1);
}

/// Healthy fleets in which trouble meets the release.
#[test]
fn trouble_that_is_not_the_versions_does_not_roll_it_back() {
    for (seed, trouble) in [
        (209_878, "an outage hits the other programs too"),
        (208_222, "the other programs' instances go down too"),
        (201_210, "an outage begins just before the release"),
        (201_768, "instances recover, and a deployment ends them"),
        (400_098, "a slowdown hits siblings that have no past"),
        (2_152, "an autoscaler stops a crashed process's successor"),
        (400_892, "a host without a past has always failed more"),
    ] {
        let (rollout, _) = world::run(&Scenario::new(seed).with_ordinary_life());
        assert_ne!(rollout.state(), RolledBack, "{trouble}: {}", rollout.reason);
    }
}

/// The chosen host has had trouble before the release, which must not excuse the version.
#[test]
fn a_past_with_trouble_hides_no_bad_version() {
    for (seed, truth) in [(808_424, Truth::Faulty), (805_164, Truth::Slow)] {
        let scenario = Scenario::new(seed).with_ordinary_life();
        assert_eq!(scenario.truth, truth);
        assert_ne!(world::run(&scenario).0.state(), Succeeded, "{seed}");
    }
}
