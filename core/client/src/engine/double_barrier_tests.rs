//! Double barriers against the model: any order of requests, lost responses, and participants that die.

use std::collections::{BTreeMap, BTreeSet};

use super::super::model_store::ModelStore;
use super::super::protocol::Simulated;
use super::*;

enum Phase {
    Entering(Simulated<Entry>),
    Inside(Member),
    Leaving(i64, Simulated<Exit>),
}

/// Programs that enter and leave again and again, each time with a new lease.
#[derive(Default)]
struct World {
    store: ModelStore,
    count: u32,
    leases: i64,
    programs: Vec<(i64, Phase)>,
    /// The leases of each round's members, when it started.
    rounds: BTreeMap<i64, BTreeSet<i64>>,
}

impl World {
    fn arrival(&mut self) -> (i64, Phase) {
        self.leases += 1;
        let entry = Entry::new("b", self.count, self.leases, self.leases);
        (self.leases, Phase::Entering(Simulated::new(entry)))
    }

    fn leases_until(&self, last: i64) -> BTreeSet<i64> {
        let keys = self.store.keys.values();
        let members = keys.filter(|kv| kv.lease != 0 && kv.create_revision <= last);
        members.map(|kv| kv.lease).collect()
    }

    fn advance(&mut self, index: usize, is_disturbed: bool) {
        let (lease, phase) = &mut self.programs[index];
        match phase {
            Phase::Entering(entry) => {
                if let Some(member) = entry.advance(&mut self.store, is_disturbed).unwrap() {
                    assert!(self.rounds[&member.last].contains(lease));
                    *phase = Phase::Inside(member);
                }
            }
            Phase::Inside(member) => {
                self.store.revoke(*lease);
                let exit = Exit::new("b", Some(member.last));
                *phase = Phase::Leaving(member.last, Simulated::new(exit));
            }
            Phase::Leaving(last, exit) => {
                let last = *last;
                if exit.advance(&mut self.store, is_disturbed) == Ok(Some(())) {
                    assert_eq!(self.leases_until(last), BTreeSet::new(), "left early");
                    self.programs[index] = self.arrival();
                }
            }
        }
        let round = self.store.keys.get(&b"b/ready"[..]).map(last_member);
        if let Some(last) = round.filter(|last| !self.rounds.contains_key(last)) {
            let members = self.leases_until(last);
            assert_eq!(members.len(), self.count as usize);
            assert!(self.rounds.values().all(|old| old.is_disjoint(&members)));
            self.rounds.insert(last, members);
        }
    }
}

#[test]
fn rounds_have_exactly_count_members_never_overlap_and_keep_coming() {
    for seed in 0..150 {
        let mut rng = fastrand::Rng::with_seed(seed);
        let mut world = World {
            count: rng.u32(1..=4),
            ..World::default()
        };
        let programs = world.count as usize + rng.usize(0..3);
        world.programs = (0..programs).map(|_| world.arrival()).collect();
        // A slow program's requests arrive after the others have done whole rounds.
        let mut slow = 0;
        for _ in 0..250 {
            let index = rng.usize(..programs);
            match rng.u8(..30) {
                0 => {
                    world.store.revoke(world.programs[index].0);
                    world.programs[index] = world.arrival();
                }
                1 => slow = index,
                _ if index == slow => {}
                roll => world.advance(index, roll < 6),
            }
        }
        let before = world.rounds.len();
        for step in 0..programs * 45 {
            world.advance(step % programs, false);
        }
        assert!(world.rounds.len() >= before + 2, "seed {seed} is stuck");
    }
}

fn entry(count: u32, lease: i64) -> Simulated<Entry> {
    Simulated::new(Entry::new("b", count, lease, lease))
}

/// Advances all participants until none can, and returns those in a round.
fn members<const N: usize>(
    store: &mut ModelStore,
    mut entries: [&mut Simulated<Entry>; N],
) -> [Option<Member>; N] {
    let mut settle = || entries.each_mut().map(|entry| entry.settle(store).unwrap());
    std::iter::repeat_with(&mut settle).nth(3).unwrap()
}

#[test]
fn a_restarted_participant_counts_once_wherever_its_dead_key_is() {
    for dead in 1..=2 {
        let mut store = ModelStore::default();
        let [mut one, mut two, mut restarted, mut last] = [1, 2, 3, 4].map(|lease| entry(3, lease));
        assert_eq!(members(&mut store, [&mut one, &mut two]), [None, None]);
        let living = if dead == 1 { &mut two } else { &mut one };
        assert_eq!(members(&mut store, [living, &mut restarted]), [None, None]);
        assert_eq!(
            members(&mut store, [living, &mut restarted, &mut last]),
            [None, None, None]
        );
        store.revoke(dead);
        let round = members(&mut store, [living, &mut restarted, &mut last]);
        assert!(round.iter().all(Option::is_some));
    }
}

#[test]
fn a_waiter_of_an_older_release_needs_no_confirmation() {
    let mut store = ModelStore::default();
    let old = Op::put_with(
        "b/waiters/p1",
        object("count", 2),
        PutOptions::new().lease(1),
    );
    store.txn(Txn::new().then([old]));
    assert!(entry(2, 2).settle(&mut store).unwrap().is_some());
}

#[test]
fn another_count_is_a_conflict_and_neither_completes_a_round_nor_fails_the_others() {
    let mut store = ModelStore::default();
    let mut first = entry(3, 1);
    assert_eq!(first.settle(&mut store), Ok(None));
    let error = entry(2, 2).settle(&mut store).unwrap_err();
    assert_eq!(error.code(), ErrorCode::Conflict);
    // The rejected participant's key is still there, and must not complete the round.
    let mut second = entry(3, 3);
    assert_eq!(second.settle(&mut store), Ok(None));
    assert_eq!(first.settle(&mut store), Ok(None));
    let round = members(&mut store, [&mut entry(3, 4), &mut first, &mut second]);
    assert!(round.iter().all(Option::is_some));
    assert!(!store.keys.contains_key(&b"b/waiters/p2"[..]));
}

#[test]
fn a_participant_whose_old_lease_survives_an_outage_counts_once_and_keeps_its_round() {
    let mut store = ModelStore::default();
    let with_lease = |lease| Simulated::new(Entry::new("b", 2, 1, lease));
    assert_eq!(with_lease(1).settle(&mut store), Ok(None));
    let mut second = with_lease(2);
    assert_eq!(second.settle(&mut store), Ok(None));
    store.revoke(1);

    let [other, _] = members(&mut store, [&mut entry(2, 9), &mut second]).map(Option::unwrap);
    let member = with_lease(3).settle(&mut store).unwrap().unwrap();
    assert_eq!(member.last, other.last);
    store.revoke(2);
    assert_eq!(store.keys[member.key.as_bytes()].lease, 3);
}

#[test]
fn a_round_may_have_more_members_than_a_transaction_has_comparisons() {
    let mut store = ModelStore::default();
    for lease in 1..130 {
        store.txn(Entry::new("b", 130, lease, lease).read());
    }
    let mut last = Entry::new("b", 130, 130, 130);
    last.awaits_confirmations = false;
    assert!(Simulated::new(last).settle(&mut store).unwrap().is_some());
    let members: Vec<_> = store.keys.into_values().collect();
    let start = Entry::new("b", 130, 1, 1).start(&members);
    assert!(start.into_wire().unwrap().compare.len() <= 128);
}

#[test]
fn other_data_in_the_ready_key_is_reported_and_kept() {
    let mut store = ModelStore::default();
    store.txn(Txn::new().then([Op::put("b/ready", "true")]));
    let error = entry(1, 1).settle(&mut store).unwrap_err();
    assert_eq!(error.code(), ErrorCode::Conflict);
    store.revoke(1);
    let mut exit = Simulated::new(Exit::new("b", None));
    assert_eq!(exit.settle(&mut store), Ok(Some(())));
    assert_eq!(store.keys.len(), 1);
}

#[test]
fn a_name_among_the_waiters_of_another_is_rejected() {
    assert!(check_name("b/waiters").is_err() && check_name("b/waiters/x").is_err());
    assert!(check_name("waiters").is_ok() && check_name("b/waiters2").is_ok());
}
