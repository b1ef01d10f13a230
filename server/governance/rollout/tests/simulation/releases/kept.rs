//! Seeds that have failed. Each asserts what it draws, so that a change of the generator cannot empty its test.

use quorate_proto::v1::RolloutState::{RolledBack, Succeeded};

use super::scenario::{Event, RELEASE_AT, Scenario, Truth};
use super::world;

/// Whether a scenario is still the one that its test describes.
type Draws = fn(&Scenario) -> bool;

impl Scenario {
    fn is_autoscaled(&self) -> bool {
        let mut events = self.events.iter();
        events.any(|(at, event)| *at < RELEASE_AT && matches!(event, Event::ScaleIn(_)))
    }

    fn deployment_start(&self) -> Option<u64> {
        let mut events = self.events.iter();
        let deployment = events.find(|(_, event)| matches!(event, Event::Deployment { .. }));
        deployment.map(|(at, _)| *at)
    }

    fn outage_start(&self) -> Option<u64> {
        self.outage.as_ref().map(|(times, ..)| times.start)
    }

    fn is_outage_at_release(&self) -> bool {
        matches!(&self.outage, Some((times, ..)) if times.contains(&RELEASE_AT))
    }

    fn does_outage_fail_health_checks(&self) -> bool {
        matches!(self.outage, Some((_, _, true)))
    }

    fn has_old_trouble(&self) -> bool {
        let mut programs = self.programs.iter();
        programs.any(|program| program.life.old_trouble.is_some())
    }
}

/// Autoscaling has kept this program's processes short-lived, and the version ends them sooner still, in good order.
#[test]
fn short_lives_before_a_release_do_not_excuse_shorter_ones() {
    let scenario = Scenario::new(16_469);
    assert!(scenario.truth == Truth::Crash && scenario.exits_cleanly && scenario.is_autoscaled());
    assert_ne!(world::run(&scenario).0.state(), Succeeded);
}

/// The only instance is still starting when the release begins, and the version keeps it from coming up.
#[test]
fn an_instance_that_never_comes_up_is_no_witness() {
    let scenario = Scenario::new(20_211);
    let hosts = Vec::from_iter(scenario.programs.iter().map(|program| program.hosts));
    assert_eq!(
        (scenario.truth, hosts, scenario.deployment_start()),
        (Truth::Down, vec![1], Some(RELEASE_AT - 3))
    );
    assert_ne!(world::run(&scenario).0.state(), Succeeded);
}

/// The release begins in an outage that has taken the instances down, and the version then ends their processes.
#[test]
fn the_end_of_a_listener_that_was_down_before_bounds_the_step() {
    let scenario = Scenario::new(42_029);
    assert_eq!(scenario.truth, Truth::Crash);
    assert!(scenario.is_outage_at_release() && scenario.does_outage_fail_health_checks());
    assert!(!world::run(&scenario).1);
}

/// Healthy fleets in which trouble meets the release.
#[test]
fn trouble_that_is_not_the_versions_does_not_roll_it_back() {
    let cases: [(u64, &str, Draws); 7] = [
        (209_878, "an outage hits the other programs too", |drawn| {
            drawn.programs.len() > 1 && drawn.outage_start() > Some(RELEASE_AT)
        }),
        (
            208_222,
            "the other programs' instances go down too",
            |drawn| drawn.programs.len() > 1 && drawn.does_outage_fail_health_checks(),
        ),
        (
            201_210,
            "an outage begins just before the release",
            |drawn| drawn.is_outage_at_release() && drawn.outage_start() > Some(RELEASE_AT - 30),
        ),
        (
            201_768,
            "instances recover, and a deployment ends them",
            |drawn| {
                drawn.does_outage_fail_health_checks()
                    && drawn.deployment_start() > drawn.outage_start()
            },
        ),
        (
            400_098,
            "a slowdown hits siblings that have no past",
            |drawn| {
                let slowdown = &drawn.programs[0].life.slowdown;
                !slowdown.is_empty()
                    && drawn
                        .deployment_start()
                        .is_some_and(|start| start < slowdown.start)
            },
        ),
        (
            2_152,
            "an autoscaler stops a crashed process's successor",
            |drawn| drawn.is_autoscaled() && drawn.is_supervised && drawn.crashes_per_hour >= 1.0,
        ),
        (
            400_892,
            "a host without a past has always failed more",
            |drawn| {
                drawn.has_old_trouble()
                    && drawn
                        .events
                        .iter()
                        .any(|(_, event)| matches!(event, Event::Restart))
            },
        ),
    ];
    for (seed, trouble, draws) in cases {
        let scenario = Scenario::new(seed).with_ordinary_life();
        assert!(
            scenario.truth == Truth::Good && draws(&scenario),
            "seed {seed} no longer draws that {trouble}"
        );
        let (rollout, _) = world::run(&scenario);
        assert_ne!(rollout.state(), RolledBack, "{trouble}: {}", rollout.reason);
    }
}

/// The chosen host has had trouble before the release, which must not excuse the version.
#[test]
fn a_past_with_trouble_hides_no_bad_version() {
    let cases: [(u64, Truth, Draws); 2] = [
        (808_424, Truth::Faulty, Scenario::is_outage_at_release),
        (805_164, Truth::Slow, Scenario::has_old_trouble),
    ];
    for (seed, truth, draws) in cases {
        let scenario = Scenario::new(seed).with_ordinary_life();
        assert!(scenario.truth == truth && draws(&scenario), "{seed}");
        assert_ne!(world::run(&scenario).0.state(), Succeeded, "{seed}");
    }
}
