//! Tests of [`SharedTicket`] beside exclusive tickets, against the model of the store.

use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;
use crate::engine::model_store::ModelStore;
use crate::kv::{Op, PutOptions, Txn};

const READER: Sharing = Sharing::Readers;

/// A ticket and its next step.
struct Contender {
    ticket: SharedTicket,
    step: Step,
}

impl Contender {
    fn new(ticket: SharedTicket) -> Self {
        let step = ticket.start();
        Self { ticket, step }
    }

    /// Enters the queue of `n`, and goes as far as it can.
    fn arrive(store: &mut ModelStore, sharing: Sharing, lease: i64) -> Self {
        let mut contender = Self::new(SharedTicket::new("n", sharing, lease, true));
        contender.settle(store);
        contender
    }

    /// Takes a step, if it can. A disturbed step loses its response, or ends its wait early.
    fn advance(&mut self, store: &mut ModelStore, is_disturbed: bool) -> bool {
        self.step = match &self.step {
            Step::Txn(txn) => match store.send(txn) {
                None => Step::Gone,
                Some(_) if is_disturbed => return true,
                Some(result) => self.ticket.responded(&result),
            },
            Step::Await(wake) if is_disturbed || has_happened(store, wake) => self.ticket.woken(),
            _ => return false,
        };
        true
    }

    /// Returns whether it took any step.
    fn settle(&mut self, store: &mut ModelStore) -> bool {
        let steps = (0..100).take_while(|_| self.advance(store, false)).count();
        assert!(steps < 100, "a busy loop");
        steps > 0
    }

    fn holds(&self) -> bool {
        matches!(self.step, Step::Held(_))
    }
}

fn has_happened(store: &ModelStore, wake: &Wake) -> bool {
    let changed = store.changed_in(&wake.key, &wake.range_end, wake.revision);
    changed
        .iter()
        .any(|key| wake.on_put || !store.keys.contains_key(*key))
}

/// A store at etcd's first revision.
fn store() -> ModelStore {
    let mut store = ModelStore::default();
    store.revision = 1;
    store
}

fn create(store: &mut ModelStore, key: &str, lease: i64) {
    let put = Op::put_with(key, "", PutOptions::new().lease(lease));
    store.txn(Txn::new().then([put])).unwrap();
}

fn probe(store: &mut ModelStore, sharing: Sharing) -> Step {
    let mut probe = Contender::new(SharedTicket::probe("n", sharing));
    let revision = store.revision;
    probe.settle(store);
    assert_eq!(store.revision, revision, "a probe only reads");
    probe.step
}

#[test]
fn keys_have_the_documented_layout() {
    let key = |sharing| SharedTicket::new("a/n", sharing, 0x1f, true).key;
    assert_eq!(key(READER), b"a/n/read/shared/1f");
    assert_eq!(key(Sharing::Permits(3)), b"a/n/permits=3/1f");
}

#[test]
fn a_release_wakes_two_waiters_of_a_semaphore() {
    let store = &mut store();
    let arrive = |lease| Contender::arrive(store, Sharing::Permits(3), lease);
    let mut all: Vec<_> = (1..=40).map(arrive).collect();
    for (lease, next) in [(2, 3), (1, 4), (5, 5)] {
        store.revoke(lease);
        let woken = (0..all.len()).filter(|&index| all[index].settle(store));
        assert_eq!(woken.collect::<Vec<_>>(), [next, next + 1]);
        assert!(all[next].holds() && !all[next + 1].holds());
    }
}

#[test]
fn a_permit_stays_older_than_a_waiting_go_writer_by_modification_revision() {
    let store = &mut store();
    Contender::arrive(store, Sharing::Permits(1), 1);
    let mut permit = Contender::arrive(store, Sharing::Permits(1), 2);
    create(store, "n/write/17", 7);
    store.revoke(1);
    permit.settle(store);
    assert!(permit.holds());
    let modified = |key: &[u8]| store.keys[key].mod_revision;
    assert!(modified(permit.ticket.key()) < modified(b"n/write/17"));
}

#[test]
fn another_limit_is_rejected_until_the_semaphore_is_idle() {
    let store = &mut store();
    assert!(Contender::arrive(store, Sharing::Permits(2), 1).holds());
    for limit in [1, 3, 20, 200] {
        let other = Contender::arrive(store, Sharing::Permits(limit), 2);
        assert_eq!(other.step, Step::OtherLimit("2".to_owned()));
        assert_eq!(probe(store, Sharing::Permits(limit)), other.step);
    }
    store.revoke(1);
    assert!(store.keys.is_empty());
    assert!(Contender::arrive(store, Sharing::Permits(3), 2).holds());
}

#[test]
fn only_tickets_of_the_same_name_block_however_many_other_keys_there_are() {
    for (rival, blocks_reader) in [
        ("n/7", true),
        ("n/write/17", true),
        ("n/read/17", false),
        ("n/read/shared/7", false),
    ] {
        let store = &mut store();
        create(store, rival, 7);
        for number in 0..=PAGE {
            create(store, &format!("n/{number}0"), 0);
        }
        for key in [
            "n2/8",
            "n/a/8",
            "n/abc",
            "n/write/x/8",
            "n/read/read/shared/8",
        ] {
            create(store, key, 8);
        }
        assert_eq!(probe(store, READER) == Step::Busy, blocks_reader, "{rival}");
        assert_eq!(probe(store, Sharing::Permits(2)), Step::Busy);
        let mut permit = Contender::arrive(store, Sharing::Permits(2), 1);
        assert!(!permit.holds(), "{rival}");
        store.revoke(7);
        permit.settle(store);
        assert!(permit.holds());
        assert_eq!(probe(store, READER), Step::Busy);
    }
}

#[test]
fn a_ticket_that_vanishes_before_its_grant_never_holds() {
    for sharing in [READER, Sharing::Permits(1)] {
        let store = &mut store();
        create(store, "n/7", 7);
        let mut waiter = Contender::arrive(store, sharing, 1);
        let delete = Op::delete_prefix("n/");
        store.txn(Txn::new().then([delete])).unwrap();
        waiter.settle(store);
        assert_eq!(waiter.step, Step::Gone);
    }
}

/// The mode of each live ticket, oldest first, and its key. `None` is exclusive.
fn queue(store: &ModelStore) -> Vec<(Option<Sharing>, Vec<u8>)> {
    let all = RangeRequest {
        limit: 0,
        ..oldest(b"n/")
    };
    let ticket = |kv: &KeyValue| {
        let sharing = match kv.key[2] {
            b'r' => Some(READER),
            b'p' => Some(Sharing::Permits(u32::from(kv.key[10] - b'0'))),
            _ => None,
        };
        (sharing, kv.key.to_vec())
    };
    store.range(&all).kvs.iter().map(ticket).collect()
}

/// The specification: the oldest tickets hold, while they are of one mode and within its limit.
fn entitled(store: &ModelStore) -> Vec<Vec<u8>> {
    let queue = queue(store);
    let mode = queue.first().and_then(|(sharing, _)| *sharing);
    let capacity = match mode {
        None => 1,
        Some(Sharing::Readers) => usize::MAX,
        Some(Sharing::Permits(limit)) => limit as usize,
    };
    let leading = queue.into_iter().take_while(|(other, _)| *other == mode);
    leading.take(capacity).map(|(_, key)| key).collect()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, rng_seed: RngSeed::Fixed(21), ..ProptestConfig::default() })]

    /// Readers, writers and permits of two limits arrive, lose responses, and leave at any step.
    #[test]
    fn only_entitled_tickets_hold_and_all_of_them_are_woken(
        modes in prop::collection::vec(0_u32..5, 1..4),
        moves in prop::collection::vec((0_usize..8, 0_u8..12), 1..200),
    ) {
        let store = &mut store();
        let mut slots: Vec<(i64, Option<Contender>)> = (0..8).map(|_| (0, None)).collect();
        for (lease, &(slot, action)) in (1..).zip(&moves) {
            match (&mut slots[slot], action) {
                ((old, _), _) if *old == 0 || action == 0 => {
                    if *old != 0 {
                        store.revoke(*old);
                    }
                    let sharing = match modes[lease as usize % modes.len()] {
                        0 => None,
                        4 => Some(READER),
                        limit => Some(Sharing::Permits(limit)),
                    };
                    if sharing.is_none() {
                        create(store, &format!("n/{lease:x}"), lease);
                    }
                    let ticket = sharing.map(|sharing| SharedTicket::new("n", sharing, lease, true));
                    slots[slot] = (lease, ticket.map(Contender::new));
                }
                ((_, Some(contender)), _) => _ = contender.advance(store, action == 1),
                _ => {}
            }
            let entitled = entitled(store);
            for holder in slots.iter().filter_map(|slot| slot.1.as_ref()).filter(|one| one.holds()) {
                prop_assert!(entitled.contains(&holder.ticket.key));
            }
            let mut limits = queue(store).into_iter().filter_map(|(mode, _)| mode).filter(|mode| *mode != READER);
            let first = limits.next();
            prop_assert!(limits.all(|limit| Some(limit) == first));
        }
        // Holders leave one by one, newest first; nobody who is entitled may be left asleep.
        loop {
            let mut contenders: Vec<_> = slots.iter_mut().filter_map(|slot| slot.1.as_mut()).collect();
            while contenders.iter_mut().any(|one| one.settle(store)) {}
            let entitled = entitled(store);
            for one in contenders.iter().filter(|one| store.keys.contains_key(&one.ticket.key)) {
                prop_assert_eq!(one.holds(), entitled.contains(&one.ticket.key));
            }
            let Some(newest) = entitled.last() else { break };
            store.revoke(store.keys[newest].lease);
        }
    }
}
