//! A group on a model store, in seeded random order: plans that are half written, events that lag, requests whose
//! outcome is lost, slow work, and workers that join, leave, die and return. `SEEDS=FROM..TO` runs other seeds.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use fastrand::Rng;
use quorate_partition::records::{Plan, Set, Terms, Worker, encode};
use quorate_partition::{Change, Ending, Group, PartitionState, Share, WorkerState, keys};

const TIMER: i64 = -1;

struct Entry {
    value: Vec<u8>,
    created: i64,
    lease: i64,
}

struct Process {
    id: String,
    lease: i64,
    record: Worker,
    share: Share,
    /// The next of the store's changes that it has not seen.
    seen: usize,
    /// The partitions that are worked on, and whether each was asked to stop.
    work: BTreeMap<String, bool>,
}

#[derive(Default)]
struct World {
    keys: BTreeMap<String, Entry>,
    /// Each change's key and value; its revision is its position plus 1.
    changes: Vec<(String, Option<Vec<u8>>)>,
    processes: Vec<Process>,
    /// The leases of the dead, which have yet to expire.
    expiring: Vec<i64>,
    now: Duration,
    starts: usize,
    tokens: BTreeMap<String, i64>,
}

impl World {
    fn put(&mut self, key: String, value: Vec<u8>, lease: i64) -> i64 {
        self.changes.push((key.clone(), Some(value.clone())));
        let revision = self.changes.len() as i64;
        let created = self.keys.get(&key).map_or(revision, |old| old.created);
        self.keys.insert(
            key,
            Entry {
                value,
                created,
                lease,
            },
        );
        created
    }

    fn delete(&mut self, key: &str) {
        if self.keys.remove(key).is_some() {
            self.changes.push((key.to_owned(), None));
        }
    }

    fn revoke(&mut self, lease: i64) {
        let keys = self.keys.iter().filter(|(_, entry)| entry.lease == lease);
        for key in Vec::from_iter(keys.map(|(key, _)| key.clone())) {
            self.delete(&key);
        }
    }

    fn group(&self) -> Group {
        let entries = self.keys.iter();
        Group::read(entries.map(|(key, entry)| (key.as_bytes(), &entry.value[..], entry.created)))
    }

    /// Writes some of the coordinator's changes, as if it died after those.
    fn replan(&mut self, mut is_written: impl FnMut() -> bool) {
        let key = |id: &str| format!("{}{id}", keys::PLANS);
        let has_timer = |id: &str| {
            self.keys
                .get(&key(id))
                .is_some_and(|plan| plan.lease == TIMER)
        };
        for change in self.group().replan(has_timer) {
            match change {
                _ if !is_written() => {}
                Change::Put(id, plan) => _ = self.put(key(&id), plan.encode(), 0),
                Change::Reserve(id, plan) => _ = self.put(key(&id), plan.encode(), TIMER),
                Change::Delete(id) => self.delete(&key(&id)),
            }
        }
    }

    fn join(&mut self, id: &str, terms: Terms) {
        let (key, lease) = (
            format!("{}{id}", keys::WORKERS),
            self.changes.len() as i64 + 1,
        );
        if self.keys.contains_key(&key) {
            return;
        }
        let record = Worker {
            terms,
            ..Worker::default()
        };
        self.put(key, encode(&record), lease);
        let (id, share, work) = (id.to_owned(), Share::default(), BTreeMap::new());
        self.processes.push(Process {
            id,
            lease,
            record,
            share,
            seen: 0,
            work,
        });
        self.sync(self.processes.len() - 1);
    }

    fn leave(&mut self, index: usize) {
        let process = &mut self.processes[index];
        process.record.leaving = true;
        process.work.values_mut().for_each(|asked| *asked = true);
        let key = format!("{}{}", keys::WORKERS, process.id);
        let (value, lease) = (encode(&process.record), process.lease);
        self.put(key, value, lease);
    }

    /// Skips all changes that the process has not seen, and reads the keys.
    fn sync(&mut self, index: usize) {
        let process = &mut self.processes[index];
        process.seen = self.changes.len();
        let plan = self.keys.get(&format!("{}{}", keys::PLANS, process.id));
        process.assign(plan.map(|plan| &plan.value[..]));
        let own = self
            .keys
            .iter()
            .filter(|(_, entry)| entry.lease == process.lease);
        let own = own.filter_map(|(key, entry)| {
            Some((key.strip_prefix(keys::OWNERS)?.to_owned(), entry.created))
        });
        assert_eq!(process.share.reconcile(own.collect()), [""; 0]);
    }

    fn hear(&mut self, index: usize, most: usize) {
        let process = &mut self.processes[index];
        for (key, value) in self.changes.iter().skip(process.seen).take(most) {
            process.seen += 1;
            if key.strip_prefix(keys::PLANS) == Some(&process.id) {
                process.assign(value.as_deref());
            } else if let Some(name) = key.strip_prefix(keys::OWNERS).filter(|_| value.is_none()) {
                assert!(!process.share.freed(name, process.seen as i64));
            }
        }
    }

    fn write(&mut self, index: usize, gets_response: bool) {
        let process = &self.processes[index];
        let (id, lease, mut batch) = (
            process.id.clone(),
            process.lease,
            process.share.batch(self.now),
        );
        batch.claims.retain(|_| !process.record.leaving);
        for (name, token) in batch.releases {
            let key = format!("{}{name}", keys::OWNERS);
            if self
                .keys
                .get(&key)
                .is_some_and(|owner| owner.created == token)
            {
                self.delete(&key);
            }
            if gets_response {
                self.processes[index].share.released(&name);
            }
        }
        for name in batch.claims {
            let key = format!("{}{name}", keys::OWNERS);
            let token =
                (!self.keys.contains_key(&key)).then(|| self.put(key, id.clone().into(), lease));
            if gets_response {
                self.processes[index].share.claimed(&name, token, self.now);
            }
            if let Some(token) = token.filter(|_| gets_response) {
                assert!(
                    self.processes
                        .iter()
                        .all(|other| !other.work.contains_key(&name)),
                    "two owners"
                );
                assert!(self.tokens.insert(name.clone(), token) < Some(token));
                self.processes[index].work.insert(name, false);
                self.starts += 1;
            }
        }
        if !gets_response {
            self.sync(index);
        }
    }

    fn end_work(&mut self, index: usize, mut ending: impl FnMut(bool) -> Option<Ending>) {
        let Process { work, share, .. } = &mut self.processes[index];
        work.retain(|name, asked| {
            ending(*asked)
                .map(|how| share.ended(name, how, self.now))
                .is_none()
        });
    }

    /// Runs without faults until nothing happens. Timers stay.
    fn settle(&mut self) {
        for lease in std::mem::take(&mut self.expiring) {
            self.revoke(lease);
        }
        for _ in 0..100 {
            let before = self.changes.len();
            self.now += Duration::from_secs(30);
            self.replan(|| true);
            for index in (0..self.processes.len()).rev() {
                self.hear(index, usize::MAX);
                self.end_work(index, |asked| asked.then_some(Ending::Asked));
                self.write(index, true);
                if self.processes[index].record.leaving {
                    let lease = self.processes.remove(index).lease;
                    self.revoke(lease);
                }
            }
            if self.changes.len() == before {
                return;
            }
        }
        panic!("it does not converge");
    }

    /// Every partition is worked on, and each share is less than one partition from its quota.
    fn assert_even(&self) {
        let status = self.group().status();
        let active = status
            .partitions
            .iter()
            .filter(|it| it.state != PartitionState::Paused);
        assert!(
            active
                .clone()
                .all(|partition| partition.state == PartitionState::Owned)
        );
        let active = BTreeSet::from_iter(active.map(|partition| &partition.name));
        assert_eq!(
            active,
            self.processes
                .iter()
                .flat_map(|process| process.work.keys())
                .collect()
        );
        let weights: usize = status
            .workers
            .iter()
            .map(|worker| usize::from(worker.weight))
            .sum();
        for worker in &status.workers {
            assert_eq!(worker.state, WorkerState::Live);
            assert!(
                (worker.owned * weights).abs_diff(active.len() * usize::from(worker.weight))
                    < weights
            );
        }
    }

    fn disturb(&mut self, rng: &mut Rng, weights: &[u16], is_named: bool) {
        let index = (!self.processes.is_empty()).then(|| rng.usize(..self.processes.len()));
        let name = rng.u8(..40);
        self.now += Duration::from_millis(rng.u64(..300));
        match (rng.u8(..40), index) {
            (0..=2, _) => {
                let (weight, grace_s) = (weights[rng.usize(..weights.len())], rng.u32(..2) * 30);
                self.join(&format!("w{}", rng.u8(..9)), Terms { weight, grace_s });
            }
            (3, Some(index)) => self.leave(index),
            (4, Some(index)) => self.expiring.push(self.processes.remove(index).lease),
            (5, _) => drop(self.expiring.pop().map(|lease| self.revoke(lease))),
            (6, _) if rng.bool() => self.revoke(TIMER),
            (7..=9, _) if is_named => _ = self.put(format!("{}{name}", keys::NAMES), vec![], 0),
            (10, _) => self.delete(&format!("{}{name}", keys::NAMES)),
            (11, _) if rng.u8(..4) == 0 => {
                _ = self.put(format!("{}{name}", keys::PAUSED), vec![], 0)
            }
            (11, _) => self.delete(&format!("{}{name}", keys::PAUSED)),
            (12..=14, _) => self.replan(|| true),
            (15..=16, _) => self.replan(|| rng.bool()),
            (17..=24, Some(index)) => self.hear(index, rng.usize(..200)),
            (25..=32, Some(index)) => self.write(index, rng.u8(..8) > 0),
            (33..=38, Some(index)) => self.end_work(index, |asked| match rng.u8(..20) {
                0 => Some(Ending::Failed),
                1 => Some(Ending::Returned),
                draw => (asked && draw < 12).then_some(Ending::Asked),
            }),
            (39, Some(index)) => self.sync(index),
            _ => {}
        }
    }
}

impl Process {
    fn assign(&mut self, plan: Option<&[u8]>) {
        for name in self
            .share
            .assign(Plan::decode(plan.unwrap_or_default()).partitions)
        {
            *self.work.get_mut(&name).unwrap() = true;
        }
    }
}

fn world(count: Option<u32>) -> World {
    let mut world = World::default();
    world.put(keys::SET.to_owned(), encode(&Set { count }), 0);
    world
}

fn shares(world: &World) -> Vec<usize> {
    world
        .processes
        .iter()
        .map(|process| process.work.len())
        .collect()
}

/// The fewest moves from these shares to any even division, by trying every way to round the quotas.
fn fewest_moves(shares: &[usize], weights: &[usize]) -> usize {
    let (total, all): (usize, usize) = (shares.iter().sum(), weights.iter().sum());
    let moves = (0..1 << shares.len()).filter_map(|ups: usize| {
        let round =
            |(at, weight): (usize, &usize)| (total * weight + (ups >> at & 1) * (all - 1)) / all;
        let new = Vec::from_iter(weights.iter().enumerate().map(round));
        let given = shares
            .iter()
            .zip(&new)
            .map(|(old, new)| old.saturating_sub(*new));
        (new.iter().sum::<usize>() == total).then(|| given.sum())
    });
    moves.min().unwrap()
}

fn run(seed: u64) {
    let rng = &mut Rng::with_seed(seed);
    let count = rng.bool().then(|| rng.u32(1..90));
    let weights = [&[100][..], &[1, 2, 3, 50, 100, 65_535]][rng.usize(..2)];
    let mut world = world(count);
    for _ in 0..rng.usize(..300) {
        world.disturb(rng, weights, count.is_none());
    }
    let terms = |rng: &mut Rng| Terms {
        weight: weights[rng.usize(..weights.len())],
        grace_s: 30,
    };
    let stable = terms(rng);
    world.join("stable", stable);
    world.settle();
    assert!(
        (world.group().status().partitions.iter()).all(|it| it.state != PartitionState::Unowned)
    );
    world.revoke(TIMER);
    world.settle();
    world.assert_even();

    // A join makes the fewest moves, and starts nothing else again.
    world.join("new", terms(rng));
    let weights = Vec::from_iter(
        world
            .processes
            .iter()
            .map(|it| usize::from(it.record.terms.weight)),
    );
    let expected = world.starts + fewest_moves(&shares(&world), &weights);
    world.settle();
    world.assert_even();
    assert_eq!(world.starts, expected);

    // A restart within the grace period touches only the worker's own partitions.
    let index = world
        .processes
        .iter()
        .position(|process| process.id == "stable")
        .unwrap();
    let (own, starts) = (world.processes[index].work.clone(), world.starts);
    match rng.bool() {
        true => world.leave(index),
        false => world.expiring.push(world.processes.remove(index).lease),
    }
    world.settle();
    assert_eq!(
        (world.group().status().unowned(), world.starts),
        (own.len(), starts)
    );
    world.join("stable", stable);
    world.settle();
    world.revoke(TIMER);
    world.settle();
    assert_eq!(
        (&world.processes.last().unwrap().work, world.starts),
        (&own, starts + own.len())
    );
}

#[test]
fn every_history_converges_to_an_even_division_with_the_fewest_moves() {
    let seeds = std::env::var("SEEDS").unwrap_or_else(|_| "0..200".to_owned());
    let (from, to) = seeds.split_once("..").unwrap();
    for seed in from.parse().unwrap()..to.parse().unwrap() {
        assert!(
            std::panic::catch_unwind(|| run(seed)).is_ok(),
            "seed {seed}"
        );
    }
}

#[test]
fn an_eleventh_worker_moves_90_of_1000_partitions() {
    let (mut world, terms) = (
        world(Some(1000)),
        Terms {
            weight: 100,
            grace_s: 0,
        },
    );
    (0..10).for_each(|number| world.join(&number.to_string(), terms));
    world.settle();
    world.join("10", terms);
    world.settle();
    assert_eq!(world.starts, 1090);
}

#[test]
fn failures_in_a_row_double_the_pause_up_to_30_s() {
    let (mut share, mut now, mut pauses) = (Share::default(), Duration::ZERO, Vec::new());
    share.assign(["a".to_owned()]);
    for worked_s in [0, 0, 0, 0, 0, 0, 0, 0, 0, 61] {
        share.claimed("a", Some(1), now);
        now += Duration::from_secs(worked_s);
        share.ended("a", Ending::Failed, now);
        share.released("a");
        assert!(share.batch(now).is_empty());
        pauses.push((share.wakeup().unwrap() - now).as_millis());
        now = share.wakeup().unwrap();
    }
    assert_eq!(
        pauses,
        [
            250, 500, 1000, 2000, 4000, 8000, 16_000, 30_000, 30_000, 250
        ]
    );
}
