//! Fleets of callers against instances that fail at random.

use fastrand::Rng;
use quorate_proto::v1::{InstanceStatus, InstanceTraffic};

use super::*;

/// Instances `0`, `1`, ..., of which the first `canaries` have version 2.
fn fleet(instances: usize, canaries: usize, outlier: &str) -> World {
    let mut world = World::new();
    let subsets = r#"{"stable": "version=1", "canary": "version=2"}"#;
    let policy = format!(r#"{{"subsets": {subsets}, "outlier": {{{outlier}}}}}"#);
    world.policy = Policy::from_json(&policy).unwrap();
    world.instances.extend((0..instances).map(|id| Instance {
        id: id.to_string(),
        weight: 100,
        version: if id < canaries { "2" } else { "1" }.to_owned(),
        status: InstanceStatus::Up.into(),
        ..Instance::default()
    }));
    world
}

impl World {
    /// The ejected instances, according to the last node that is up.
    fn ejected(&self) -> Vec<usize> {
        let replica = &self.nodes[*self.up().last().unwrap()].replica;
        let ejections = replica.ejections(&key("orders")).into_iter();
        let mut ids: Vec<_> = ejections.map(|one| one.id.parse().unwrap()).collect();
        ids.sort_unstable();
        ids
    }

    /// One interval in which each caller makes `calls` to the instances that are not ejected. `failure` gives the
    /// probability for a caller and an instance. Returns those that are ejected afterwards.
    fn load(
        &mut self,
        random: &mut Rng,
        (callers, calls): (u64, usize),
        failure: impl Fn(u64, usize) -> f64,
    ) -> Vec<usize> {
        let (all, ejected) = (0..self.instances.len(), self.ejected());
        let open: Vec<_> = all.filter(|id| !ejected.contains(id)).collect();
        for caller in 0..callers {
            let mut seen: HashMap<usize, TrafficCounts> = HashMap::new();
            for _ in 0..calls {
                let id = *random.choice(&open).unwrap();
                let counts = seen.entry(id).or_default();
                let fails = random.f64() < failure(caller, id);
                counts.fail += u64::from(fails);
                counts.ok += u64::from(!fails);
            }
            self.report_instances(caller, seen);
        }
        self.intervals(1);
        self.ejected()
    }

    fn report_instances(
        &mut self,
        caller: u64,
        seen: impl IntoIterator<Item = (usize, TrafficCounts)>,
    ) {
        let instances = seen.into_iter().map(|(id, counts)| InstanceTraffic {
            untrusted: false,
            id: self
                .instances
                .get(id)
                .map_or(id.to_string(), |one| one.id.clone()),
            counts: Some(counts),
        });
        let traffic = ServiceTraffic {
            service: Some(traffic_name(&key("orders"))),
            instances: instances.collect(),
            ..ServiceTraffic::default()
        };
        self.report(caller, "web", vec![traffic]);
    }
}

fn broken(ids: &[usize]) -> impl Fn(u64, usize) -> f64 {
    move |_, id| if ids.contains(&id) { 1.0 } else { 0.0 }
}

#[test]
fn callers_that_each_see_little_eject_an_instance_together() {
    for seed in 0..10 {
        let (mut world, mut random) = (fleet(20, 0, ""), Rng::with_seed(seed));
        let failure = |_, id| if id == 7 { 0.5 } else { 0.01 };
        assert_eq!(world.load(&mut random, (200, 10), failure), [7], "{seed}");
    }
}

#[test]
fn errors_that_all_instances_share_eject_nobody() {
    for (seed, ratio) in (0..).zip([0.01, 0.1, 0.3, 0.5]) {
        for load in [(5, 10), (50, 10), (5, 200)] {
            let (mut world, mut random) = (fleet(10, 0, ""), Rng::with_seed(seed));
            for _ in 0..30 {
                assert_eq!(
                    world.load(&mut random, load, |_, _| ratio),
                    [0; 0],
                    "{seed}"
                );
            }
        }
    }
}

#[test]
fn an_address_is_ejected_as_one_whatever_its_workers() {
    let mut world = fleet(48, 0, "");
    for (number, one) in world.instances.iter_mut().enumerate() {
        one.id = format!("h{}:80#{}", number / 16, number + 1);
    }
    for caller in 0..10 {
        let one_call = |number| TrafficCounts {
            fail: u64::from(number < 16),
            ok: u64::from(number >= 16),
            ..TrafficCounts::default()
        };
        world.report_instances(caller, (0..48).map(|number| (number, one_call(number))));
    }
    world.intervals(1);
    let ejections = world.nodes[0].replica.ejections(&key("orders"));
    assert_eq!(
        Vec::from_iter(ejections.iter().map(|one| &one.id)),
        ["h0:80"]
    );
}

#[test]
fn three_callers_must_agree() {
    for (witnesses, expected) in [(2, vec![]), (3, vec![1])] {
        let failure = |caller, id| f64::from(caller < witnesses && id == 1);
        let ejected = fleet(4, 0, "").load(&mut Rng::with_seed(0), (3, 400), failure);
        assert_eq!(ejected, expected);
    }
}

#[test]
fn untrusted_clients_neither_eject_an_instance_nor_shield_one() {
    let mut world = fleet(10, 0, r#""max_ejected": 0.5"#);
    world.first_untrusted = 3;
    let failure = |caller, id| f64::from(id == if caller < 3 { 1 } else { 2 });
    assert_eq!(world.load(&mut Rng::with_seed(0), (100, 400), failure), [1]);
}

#[test]
fn a_few_loud_callers_do_not_outvote_the_others() {
    let mut world = fleet(4, 0, "");
    for _ in 0..20 {
        for caller in 100..103 {
            world.report_instances(caller, vec![(1, counts(0, 100_000, 1)); 50]);
        }
    }
    assert_eq!(
        world.load(&mut Rng::with_seed(0), (30, 100), broken(&[])),
        [0; 0]
    );
}

#[test]
fn callers_that_fail_nearly_everywhere_are_ignored() {
    let (mut world, mut random) = (fleet(10, 0, ""), Rng::with_seed(0));
    // Without that rule, they would drown out the three that see the real fault.
    let failure = |caller, id| f64::from(id == 4 || (caller >= 3 && id != 0));
    assert_eq!(world.load(&mut random, (40, 200), failure), [4]);
}

#[test]
fn an_instance_is_compared_within_its_subset() {
    let mut random = Rng::with_seed(0);
    for (failing, expected) in [(&[0, 1, 2][..], vec![]), (&[1], vec![1])] {
        let mut world = fleet(12, 3, "");
        assert_eq!(world.load(&mut random, (5, 200), broken(failing)), expected);
    }
}

#[test]
fn the_policy_sets_the_budget_which_a_new_primary_keeps() {
    let mut random = Rng::with_seed(0);
    let failing = [1, 2, 3, 4];
    for (outlier, expected) in [
        (r#""fleet": false"#, 0),
        ("", 1),
        (r#""max_ejected": 0.3"#, 3),
    ] {
        let mut world = fleet(10, 0, outlier);
        let ejected = world.load(&mut random, (5, 200), broken(&failing));
        assert_eq!(ejected.len(), expected);
        world.nodes[0].is_up = false;
        assert_eq!(world.load(&mut random, (5, 200), broken(&failing)), ejected);
    }
}

#[test]
fn an_ejection_expires_and_a_repetition_lasts_longer() {
    let (mut world, mut random) = (fleet(4, 0, ""), Rng::with_seed(0));
    let mut timeline = |failing: &[usize], intervals| -> String {
        let ejected = (0..intervals).map(|_| world.load(&mut random, (3, 100), broken(failing)));
        ejected
            .map(|ids| if ids.is_empty() { '.' } else { 'x' })
            .collect()
    };
    assert_eq!(timeline(&[2], 7), "xxx.xxx");
    assert_eq!(timeline(&[], 20), "xxx.................");
    assert_eq!(timeline(&[2], 4), "xxx.");
}

#[test]
fn an_ejection_ends_when_no_peer_is_left() {
    let (mut world, mut random) = (fleet(2, 0, ""), Rng::with_seed(0));
    assert_eq!(world.load(&mut random, (3, 100), broken(&[0])), [0]);
    world.instances.pop();
    world.intervals(1);
    assert_eq!(world.ejected(), [0; 0]);
}

#[test]
fn a_healthy_past_does_not_hide_the_few_calls_that_breakers_let_through() {
    let (mut world, mut random) = (fleet(4, 0, ""), Rng::with_seed(0));
    for _ in 0..6 {
        world.load(&mut random, (3, 400), broken(&[]));
    }
    for caller in 0..3 {
        world.report_instances(
            caller,
            (1..4)
                .map(|id| (id, counts(200, 0, 1)))
                .chain([(0, counts(0, 1, 1))]),
        );
    }
    world.intervals(1);
    assert_eq!(world.ejected(), [0]);
}
