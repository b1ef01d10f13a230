//! Replicas of a schedule against the model, with clocks that disagree, lost responses and deaths.

use std::time::SystemTime;

use super::super::model_store::ModelStore;
use super::*;

const MINUTE: i64 = 60_000;
const HOUR: i64 = 60 * MINUTE;
/// A midnight.
const START: i64 = 20_000 * 24 * HOUR;

struct Replica {
    planner: Planner,
    presence: i64,
    skew: i64,
    lease: Option<i64>,
    /// The time, token and lease of its run.
    run: Option<(i64, i64, i64)>,
}

#[derive(Default)]
struct World {
    store: ModelStore,
    /// Since `START`.
    now: i64,
    leases: i64,
    /// The times of all runs that have begun, and of those that were recorded, since `START`.
    begun: Vec<i64>,
    done: Vec<i64>,
}

fn job() -> Occurrence {
    Occurrence::new("job", SystemTime::UNIX_EPOCH).unwrap()
}

impl World {
    fn lease(&mut self) -> i64 {
        self.leases += 1;
        self.leases
    }

    fn start(&mut self, when: &str, grace: i64, overlaps: bool) -> Replica {
        let timetable = Timetable::parse(when, "").unwrap();
        let (planner, presence) = (
            Planner::new(job(), timetable, grace, overlaps, 20),
            self.lease(),
        );
        self.store.txn(planner.join(presence));
        Replica {
            planner,
            presence,
            skew: 0,
            lease: None,
            run: None,
        }
    }

    /// Lets a replica go on until it waits or has a run.
    fn settle(&mut self, replica: &mut Replica, loses_claim: bool) {
        let now = START + self.now + replica.skew;
        for _ in 0..50 {
            if replica.run.is_some() {
                return;
            }
            let result = self.store.txn(replica.planner.read(now)).unwrap();
            let won =
                match replica
                    .planner
                    .decide(&result, now, replica.lease, &RunRecord::default())
                {
                    Step::Wait(_) | Step::StandBy(_) => return,
                    Step::Read => None,
                    Step::Join => self
                        .store
                        .txn(replica.planner.join(replica.presence))
                        .and(None),
                    Step::Send(txn) => self.store.txn(txn).and(None),
                    Step::Lease => replica.lease.replace(self.lease()).and(None),
                    Step::Claim(time, txn) => (self.store.txn(txn))
                        .filter(|result| result.succeeded && !loses_claim)
                        .map(|result| (time, result.revision)),
                    Step::Claimed(time, token) => Some((time, token)),
                };
            if let Some((time, token)) = won {
                replica.planner.claimed(time);
                replica.run = Some((time, token, replica.lease.take().unwrap()));
                self.begun.push(time - START);
            }
        }
        panic!("a busy loop");
    }

    fn finish(&mut self, replica: &mut Replica) {
        if let Some((time, token, lease)) = replica.run.take() {
            let txn = job().at(time).complete(token, lease, RunRecord::default());
            if self.store.txn(txn).unwrap().succeeded {
                self.done.push(time - START);
            }
        }
    }

    /// Moves to a time, at which each replica looks, and completes any run at once.
    fn at<const N: usize>(&mut self, now: i64, replicas: [&mut Replica; N]) {
        self.now = now;
        for replica in replicas {
            self.settle(replica, false);
            while replica.run.is_some() {
                self.finish(replica);
                self.settle(replica, false);
            }
        }
    }

    fn kill(&mut self, replica: &Replica) {
        self.store.revoke(replica.presence);
        replica.run.inspect(|run| self.store.revoke(run.2));
    }

    fn outcome(&self, time: i64) -> Option<Outcome> {
        let record = self
            .store
            .keys
            .get(job().at(START + time).done().as_bytes())?;
        decode::<RunRecord>(&record.value)?.outcome
    }
}

#[test]
fn each_time_is_done_once_whatever_happens_to_single_replicas() {
    for seed in 0..12 {
        let (mut world, mut rng) = (World::default(), fastrand::Rng::with_seed(seed));
        let (grace, overlaps) = ([0, 5 * MINUTE][seed as usize % 2], seed % 4 > 1);
        world.now = MINUTE / 2;
        let mut replicas = [(); 3].map(|()| world.start("1m", grace, overlaps));
        while world.now < 30 * MINUTE + MINUTE / 2 {
            rng.shuffle(&mut replicas);
            for replica in &mut replicas {
                world.settle(replica, rng.bool());
            }
            let running = replicas
                .iter()
                .filter(|replica| replica.run.is_some())
                .count();
            assert!(overlaps || running <= 1);
            if rng.u8(..6) == 0 {
                // Another replica's watch has shown it the run.
                world.settle(&mut replicas[1], false);
                world.kill(&replicas[0]);
                let skew = rng.i64(-3000..3000);
                replicas[0] = Replica {
                    skew,
                    ..world.start("1m", grace, overlaps)
                };
                world.settle(&mut replicas[1], false);
            }
            for replica in &mut replicas {
                world.finish(replica);
            }
            world.now += 5000;
        }
        assert_eq!(
            world.done,
            Vec::from_iter((1..=30).map(|n| n * MINUTE)),
            "seed {seed}"
        );
        assert!(world.store.keys.len() <= 20 + 8);
    }
}

#[test]
fn only_the_latest_missed_time_runs_and_only_within_the_grace_period() {
    for (grace, late, expected) in [
        (0, 1000, &[][..]),
        (MINUTE, MINUTE + 1, &[]),
        (9 * HOUR, MINUTE, &[5 * HOUR]),
    ] {
        let mut world = World::default();
        let mut first = world.start("1h", grace, false);
        world.at(MINUTE, [&mut first]);
        assert!(
            world.done.is_empty(),
            "a time before the first start is not missed"
        );
        world.kill(&first);
        let mut second = world.start("1h", grace, false);
        world.at(5 * HOUR + late, [&mut second]);
        assert_eq!(world.done, expected);
    }
}

#[test]
fn a_time_during_a_run_overlaps_or_waits_or_is_skipped() {
    for (grace, overlaps, during, after) in [(0, true, 2, 2), (HOUR, false, 1, 2), (0, false, 1, 1)]
    {
        let mut world = World::default();
        let [mut slow, mut other] = [(); 2].map(|()| world.start("1m", grace, overlaps));
        world.at(1, [&mut slow, &mut other]);
        world.now = MINUTE;
        world.settle(&mut slow, false);
        world.at(MINUTE, [&mut other]);
        world.at(2 * MINUTE, [&mut other]);
        assert_eq!(world.begun.len(), during);
        world.finish(&mut slow);
        world.at(2 * MINUTE + 1000, [&mut slow, &mut other]);
        assert_eq!(world.begun.len(), after);
    }
}

#[test]
fn a_run_that_keeps_dying_or_is_found_too_late_is_recorded_as_interrupted() {
    for (pause, attempts) in [(1000, MAX_ATTEMPTS as usize), (2 * MINUTE, 1)] {
        let mut world = World::default();
        let mut replica = world.start("1h", MINUTE, false);
        world.at(1, [&mut replica]);
        for restart in 0..10 {
            world.now = HOUR + restart * pause;
            world.settle(&mut replica, false);
            world.kill(&replica);
            replica = world.start("1h", MINUTE, false);
        }
        assert_eq!(world.begun, [HOUR].repeat(attempts));
        assert_eq!(world.outcome(HOUR), Some(Outcome::Interrupted));
    }
}

#[test]
fn a_new_schedule_applies_when_the_old_replicas_have_gone() {
    let mut world = World::default();
    let mut old = world.start("0 2 * * *", 5 * HOUR, false);
    world.at(1, [&mut old]);
    let mut new = world.start("0 1,3 * * *", 5 * HOUR, false);
    for hour in 1..=3 {
        world.at(hour * HOUR, [&mut new, &mut old]);
    }
    world.kill(&old);
    world.at(3 * HOUR + MINUTE, [&mut new]);
    assert_eq!(world.done, [2 * HOUR], "the day has had its run");
    world.at(25 * HOUR, [&mut new]);
    // A time of both schedules passes between the last old replica and the first new one.
    world.kill(&new);
    let mut newer = world.start("0 3 * * *", 5 * HOUR, false);
    world.at(27 * HOUR + MINUTE, [&mut newer]);
    assert_eq!(world.done, [2 * HOUR, 25 * HOUR, 27 * HOUR]);
}

#[test]
fn a_clock_that_was_a_year_ahead_does_not_stop_the_job() {
    let mut world = World::default();
    let mut wrong = world.start("1h", MINUTE, false);
    wrong.skew = 365 * 24 * HOUR;
    world.at(1, [&mut wrong]);
    world.at(HOUR, [&mut wrong]);
    let mut right = world.start("1h", MINUTE, false);
    world.at(HOUR + MINUTE / 2, [&mut right]);
    world.at(2 * HOUR, [&mut right]);
    assert_eq!(world.done, [wrong.skew + HOUR, 2 * HOUR]);
}

#[test]
fn a_run_by_a_fast_clock_completes_only_its_own_time() {
    let mut world = World::default();
    let mut fast = world.start("1m", 5 * MINUTE, false);
    fast.skew = 3 * MINUTE;
    let mut right = world.start("1m", 5 * MINUTE, false);
    world.at(1, [&mut right]);
    world.at(1, [&mut fast]);
    world.kill(&fast);
    world.done.retain(|time| *time > 0);
    for minute in 1..=4 {
        world.at(minute * MINUTE, [&mut right]);
    }
    assert_eq!(world.done, [3, 1, 2, 4].map(|minute| minute * MINUTE));
}

#[test]
fn a_replica_notices_a_history_in_its_future_and_goes_on_once_that_is_deleted() {
    let mut world = World::default();
    let [mut wrong, mut right] = [(); 2].map(|()| world.start("1m", MINUTE, false));
    wrong.skew = 24 * HOUR;
    for minute in 0..25 {
        world.at(minute * MINUTE, [&mut wrong]);
    }
    world.kill(&wrong);
    world.at(30 * MINUTE, [&mut right]);
    assert!(right.planner.is_behind && !world.done.contains(&(30 * MINUTE)));
    world
        .store
        .txn(Txn::new().then([Op::delete_prefix(job().key(""))]));
    world.at(31 * MINUTE, [&mut right]);
    assert_eq!(world.done.last(), Some(&(31 * MINUTE)));
    let replicas = job().key(REPLICAS).into_bytes();
    assert!(
        world
            .store
            .keys
            .keys()
            .any(|key| key.starts_with(&replicas))
    );
}
