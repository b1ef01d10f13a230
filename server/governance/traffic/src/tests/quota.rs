//! A limit of 1,000 calls per second over 20 processes.

use fastrand::Rng;

use super::*;

const LIMIT: f64 = 1_000.0;

impl World {
    /// One second in which each process is offered its rate, give or take a tenth, and admits up to its share. Returns
    /// the calls admitted as a part of the limit, or of the calls offered if those are fewer.
    fn offer(&mut self, random: &mut Rng, rates: &[f64]) -> f64 {
        let (mut offered, mut admitted) = (0.0, 0.0);
        for (client, rate) in (0..).zip(rates) {
            let calls = rate * (0.9 + 0.2 * random.f64());
            let share = self.shares.get(&client).copied();
            offered += calls;
            admitted += calls.min(LIMIT * share.unwrap_or(1.0 / rates.len() as f64));
            self.demand(client, calls / LIMIT);
        }
        self.tick();
        admitted / LIMIT.min(offered)
    }

    fn demand(&self, client: u64, ratio: f64) {
        let demand = Demand {
            service: key("orders"),
            limit: "total".to_owned(),
            ratio,
            refused_ratio: 0.0,
            per_second: LIMIT,
            burst: 1_000,
        };
        let collector = self.collector(client);
        collector.demand(self.now, source(client), [demand].into_iter());
    }

    /// After `settling` seconds, each of the next ten is within 10 %.
    #[track_caller]
    fn holds(&mut self, random: &mut Rng, rates: &[f64], settling: usize) {
        for second in 0..settling + 10 {
            let part = self.offer(random, rates);
            assert!(
                second < settling || (0.9..=1.1).contains(&part),
                "{second}: {part}"
            );
        }
    }
}

/// From idle to 60 times the smallest rate, and `load` times the limit in all.
fn uneven(random: &mut Rng, processes: usize, load: f64) -> Vec<f64> {
    let weights = (0..processes).map(|_| random.choice([0.0, 1.0, 1.0, 5.0, 60.0]).unwrap());
    let weights: Vec<f64> = weights.collect();
    let scale = load * LIMIT / weights.iter().sum::<f64>();
    weights.into_iter().map(|weight| weight * scale).collect()
}

#[test]
fn a_limit_holds_under_uneven_and_shifting_demand() {
    for seed in 0..10 {
        let (mut world, mut random) = (World::new(), Rng::with_seed(seed));
        for load in [3.0, 0.5, 1.0, 50.0, 1.3] {
            let rates = uneven(&mut random, 20, load);
            world.holds(&mut random, &rates, 2);
        }
    }
}

#[test]
fn a_limit_holds_while_processes_join_and_leave() {
    let (mut world, mut random) = (World::new(), Rng::with_seed(0));
    world.holds(&mut random, &[200.0; 10], 2);
    for processes in 11..=20 {
        world.holds(&mut random, &vec![200.0; processes], 0);
    }
    // These leave without their connections ending, so their demand has to expire.
    world.holds(&mut random, &[200.0; 10], 6);
}

#[test]
fn a_limit_holds_through_the_loss_and_the_return_of_the_primary() {
    for seed in 0..10 {
        let (mut world, mut random) = (World::new(), Rng::with_seed(seed));
        let rates = uneven(&mut random, 20, 3.0);
        world.holds(&mut random, &rates, 2);
        world.nodes[0].is_up = false;
        world.holds(&mut random, &rates, 0);
        world.nodes[0] = Node::new(world.now);
        world.holds(&mut random, &rates, 0);
    }
}

#[test]
fn new_processes_get_their_shares_before_the_next_tick() {
    let (mut world, mut random) = (World::new(), Rng::with_seed(0));
    let greet = |world: &mut World| {
        for from in [0, 1, 2, 0, 1, 2] {
            let collector = &world.nodes[from].collector;
            world.deliver(from, collector.newcomers(world.now, |_| NODES.into()));
        }
    };
    (0..20).for_each(|client| world.demand(client, 0.15));
    greet(&mut world);
    assert_eq!(world.shares.len(), 20);
    assert!((world.shares.values().sum::<f64>() - 1.0).abs() < 1e-6);

    world.holds(&mut random, &[150.0; 20], 0);
    assert!(!world.collector(0).has_newcomers(world.now));
    world.shares.clear();
    world.demand(20, 0.15);
    greet(&mut world);
    assert_eq!(world.shares.len(), 1);
    assert!((world.shares[&20] * 21.0 - 1.0).abs() < 0.1);
}

#[test]
fn an_absurd_demand_counts_as_the_whole_limit_at_most() {
    for (ratio, others) in [
        (f64::INFINITY, 0.66),
        (1e300, 0.66),
        (f64::NAN, 0.99),
        (-1e9, 0.99),
    ] {
        let (mut world, mut random) = (World::new(), Rng::with_seed(0));
        let parts = (0..3).map(|_| {
            world.demand(99, ratio);
            world.offer(&mut random, &[100.0; 20])
        });
        let part = parts.last().unwrap();
        assert!((part - others).abs() < 0.05, "{ratio}: {part}");
    }
}

#[test]
fn the_demand_of_a_process_without_a_connection_is_forgotten() {
    let world = World::new();
    let collector = world.collector(0);
    world.demand(0, 1.0);
    let demands = || {
        let batches = collector.flush(world.now, NodeState::default(), &[0], |_| vec![0]);
        batches[&0].demands.clone()
    };
    collector.distribute(&demands(), |_, _, _| true);
    assert_eq!(demands().len(), 1);
    collector.distribute(&demands(), |_, _, _| false);
    assert_eq!(demands(), []);
}
