//! Consumers and producers against a model of the store, in random orders, with lost responses, delayed
//! requests and deaths.

use std::collections::BTreeMap;

use super::consumer::{Consumer, STALL_TIMEOUT, Step};
use super::item::{self, Record};
use super::keys::{CLAIMED, DEAD, DELAYS, Keys, RETURNED, SETTINGS, WAITERS};
use super::marker::{Marker, Written};
use super::orphans::Search;
use super::settings::{AT_SIZE, KIND, MAX_DELIVERIES, ON_RELEASE, PRIORITY, Settings};
use crate::engine::model_store::ModelStore;
use crate::engine::protocol::ranges;
use crate::kv::{KeyValue, Op, Txn, TxnResult};
use crate::watch::{EventKind, KeyEvent};

const MARKER_LEASE: i64 = -1;

struct World {
    rng: fastrand::Rng,
    has_faults: bool,
    store: ModelStore,
    keys: Keys,
    settings: Settings,
    /// The store's events, each with its revision.
    events: Vec<(i64, KeyEvent)>,
    /// Copies of requests that may still arrive.
    delayed: Vec<Txn>,
    /// Each consumer and its next step, by lease id.
    consumers: BTreeMap<i64, (Consumer, Step)>,
    next_id: i64,
    put: Vec<String>,
    acked: Vec<String>,
    requests: usize,
}

fn text(value: &[u8]) -> String {
    String::from_utf8(value.to_vec()).unwrap()
}

impl World {
    fn new(seed: u64, configure: impl FnOnce(&mut Settings)) -> Self {
        let (mut store, keys) = (ModelStore::default(), Keys::new("jobs"));
        let mut settings = Settings::default();
        configure(&mut settings);
        store.txn(settings.store(&keys));
        Self {
            rng: fastrand::Rng::with_seed(seed),
            has_faults: false,
            settings: Settings::stored(store.keys.get(&keys.state(SETTINGS))).unwrap(),
            store,
            keys,
            events: Vec::new(),
            delayed: Vec::new(),
            consumers: BTreeMap::new(),
            next_id: 1,
            put: Vec::new(),
            acked: Vec::new(),
            requests: 0,
        }
    }

    fn id(&mut self) -> i64 {
        self.next_id += 1;
        self.next_id
    }

    fn change<T>(&mut self, change: impl FnOnce(&mut ModelStore) -> T) -> T {
        let (before, old_revision) = (self.store.keys.clone(), self.store.revision);
        let result = change(&mut self.store);
        let (after, revision) = (&self.store.keys, self.store.revision);
        let puts = after.values().filter(|kv| kv.mod_revision > old_revision);
        let deletes = before.values().filter(|kv| !after.contains_key(&*kv.key));
        let puts = puts.map(|kv| (EventKind::Put, kv.clone()));
        for (kind, kv) in puts.chain(deletes.map(|kv| (EventKind::Delete, kv.clone()))) {
            let previous = None;
            let event = KeyEvent { kind, kv, previous };
            self.events.push((revision, event));
        }
        result
    }

    /// With faults, the request may have been applied before, and may be applied again later.
    fn send(&mut self, txn: Txn) -> Option<TxnResult> {
        self.requests += 1;
        if self.has_faults && self.rng.u8(..4) == 0 {
            self.change(|store| store.txn(txn.clone()));
        }
        if self.has_faults && self.rng.u8(..4) == 0 {
            self.delayed.push(txn.clone());
        }
        self.change(|store| store.txn(txn))
    }

    fn write_once(&mut self, slot: i64, txn: Txn) -> Written {
        let tag = self.id();
        let marker = Marker::in_slot(&self.keys, slot, tag);
        marker.outcome(&self.send(marker.mark(txn, MARKER_LEASE)).unwrap())
    }

    fn put(&mut self, priority: u16) {
        let tag = self.id();
        let key = if self.settings.is_priority() {
            let read = Txn::new().then([Op::range(self.keys.last_of(priority))]);
            let result = self.send(read).unwrap();
            let [last] = ranges(&result);
            let last = last.kvs.first();
            self.keys.priority_item(priority, last, tag, None)
        } else {
            // The producers' clocks disagree.
            self.keys.fifo_item(self.rng.u128(..1000), tag, None)
        };
        let value = format!("{priority} {tag:04}");
        let txn = item::put(&self.keys, &self.settings, key, value.as_bytes(), None);
        assert_eq!(self.write_once(0, txn), Written::Applied);
        self.put.push(value);
    }

    fn put_delayed(&mut self) {
        let tag = self.id();
        let (id, value) = (
            Keys::id_of_delayed(0, self.store.revision, tag, None),
            format!("0 {tag:04}"),
        );
        let txn = item::put_delayed(
            &self.keys,
            &self.settings,
            id,
            value.as_bytes(),
            -1_000_000 - tag,
        );
        assert_eq!(self.write_once(0, txn), Written::Applied);
        self.put.push(value);
    }

    fn end_delays(&mut self, count: usize) {
        for timer in Vec::from_iter(self.under(DELAYS).take(count).map(|kv| kv.lease)) {
            self.change(|store| store.revoke(timer));
        }
    }

    fn put_foreign_keys(&mut self) {
        let put = |n| Op::put(format!("jobs/0/{n:019}"), "foreign");
        self.send(Txn::new().then((0..5).map(put)));
    }

    fn start(&mut self, lease: i64) {
        let (keys, settings) = (self.keys.clone(), self.settings.clone());
        let mut consumer = Consumer::new(keys, settings, lease, true, self.rng.fork());
        let step = consumer.read();
        self.consumers.insert(lease, (consumer, step));
    }

    fn add_consumers(&mut self, count: usize) {
        for _ in 0..count {
            let lease = self.id();
            self.start(lease);
        }
    }

    fn has_event(&self, from: i64, matches: impl Fn(&KeyEvent) -> bool) -> bool {
        let recent = self.events.iter().rev().take_while(|(at, _)| *at >= from);
        recent.map(|(_, event)| event).any(matches)
    }

    /// Runs one step of a consumer. Returns false if it sleeps or holds a claim.
    fn advance(&mut self, lease: i64) -> bool {
        let (mut consumer, step) = self.consumers.remove(&lease).unwrap();
        let is_source = |event: &KeyEvent| {
            let mut sources = self.keys.sources().into_iter();
            sources.any(|(start, end)| (start..end).contains(&event.kv.key.to_vec()))
                && self.keys.may_supply(event)
        };
        let next = match step {
            Step::Run(txn) => self.send(txn).map(|result| consumer.responded(&result)),
            Step::Recover => {
                let keys = self.keys.clone();
                let mut search = Search::new(&keys);
                let listed = self.send(search.read().unwrap()).unwrap();
                // As if there were too many for one step.
                for key in search.responded(&listed).iter().take(2) {
                    let claimed = &self.store.keys[&**key];
                    self.send(item::recover(&self.keys, &self.settings, claimed));
                }
                Some(consumer.read())
            }
            Step::AwaitItem(from) if self.has_event(from, is_source) => Some(consumer.read()),
            Step::AwaitWaiter(key, from, _)
                if self.has_event(from, |e| e.kind == EventKind::Delete && e.kv.key == key) =>
            {
                Some(consumer.read())
            }
            step => {
                self.consumers.insert(lease, (consumer, step));
                return false;
            }
        };
        match next {
            Some(step) => drop(self.consumers.insert(lease, (consumer, step))),
            None => self.add_consumers(1),
        }
        true
    }

    fn fire_timer(&mut self, lease: i64) {
        if let Some((consumer, step @ Step::AwaitWaiter(..))) = self.consumers.get_mut(&lease) {
            *step = consumer.timer_fired();
        }
    }

    /// Ends the consumer's claim, if it has one, and starts its next claim with the same lease.
    fn end_claim(&mut self, lease: i64, acks: bool) -> bool {
        let Some((_, Step::Claimed(record, token))) = self.consumers.get(&lease) else {
            return false;
        };
        assert!(u64::from(record.header.deliveries) <= self.settings.max_deliveries());
        let value = text(&record.value);
        let txn = if acks {
            record.ack(&self.keys, *token, lease)
        } else if token % 2 == 0 && !record.is_spent(&self.settings) {
            record.postpone(&self.keys, *token, lease, -token)
        } else {
            record.release(&self.keys, &self.settings, *token, lease)
        };
        if self.write_once(lease, txn) == Written::Applied && acks {
            self.acked.push(value);
        }
        self.start(lease);
        true
    }

    /// Runs all consumers in random order, without timers, until none can continue.
    fn settle(&mut self, acks: bool) {
        loop {
            let mut leases: Vec<_> = self.consumers.keys().copied().collect();
            self.rng.shuffle(&mut leases);
            let mut has_moved = false;
            for lease in leases {
                has_moved |= self.advance(lease) || (acks && self.end_claim(lease, true));
            }
            if !has_moved {
                return;
            }
        }
    }

    fn under(&self, directory: &str) -> impl Iterator<Item = &KeyValue> + use<'_> {
        let prefix = self.keys.state(directory);
        let all = self.store.keys.values();
        all.filter(move |kv| kv.key.starts_with(&prefix))
    }

    fn values_in(&self, directory: &str) -> Vec<String> {
        let decode = |kv: &KeyValue| Record::decode(self.keys.id_in(directory, &kv.key), &kv.value);
        let records = self.under(directory).map(decode);
        records.map(|record| text(&record.value)).collect()
    }

    fn assert_each_item_is_in_one_place(&self) {
        let all = self.store.keys.values();
        let new = all.filter(|kv| self.keys.id_of_new(kv).is_some());
        let mut found: Vec<_> = new.map(|kv| text(&kv.value)).collect();
        found.extend(
            [CLAIMED, RETURNED, DEAD]
                .map(|d| self.values_in(d))
                .concat(),
        );
        found.extend(self.acked.clone());
        let mut put = self.put.clone();
        found.sort();
        put.sort();
        assert_eq!(found, put);
    }
}

#[test]
fn no_fault_loses_or_doubles_an_item_or_leaves_it_waiting() {
    for seed in 0..40 {
        let mut world = World::new(seed, |settings| {
            settings.set(MAX_DELIVERIES, 3);
            if seed % 2 == 0 {
                settings.set(KIND, PRIORITY);
            }
        });
        world.has_faults = true;
        if seed % 3 == 0 {
            world.put_foreign_keys();
        }
        world.add_consumers(4);
        for _ in 0..400 {
            let lease = world.rng.choice(world.consumers.keys().copied());
            let (lease, choice) = (lease.unwrap(), world.rng.u16(..100));
            match choice {
                0..4 => world.put(choice % 3),
                // The consumer does not know, and continues.
                4..6 => world.change(|store| store.revoke(lease)),
                6..12 if !world.delayed.is_empty() => {
                    let index = world.rng.usize(..world.delayed.len());
                    let txn = world.delayed.swap_remove(index);
                    world.change(|store| store.txn(txn));
                }
                12..20 => world.fire_timer(lease),
                20..40 => drop(world.end_claim(lease, choice % 2 == 0)),
                40 => world.put_delayed(),
                41 => world.end_delays(1),
                _ => drop(world.advance(lease)),
            }
            world.assert_each_item_is_in_one_place();
        }
        // Consumers notice the loss of their leases, and start again.
        for lease in world.consumers.keys().copied().collect::<Vec<_>>() {
            let probe = Marker::in_slot(&world.keys, 0, i64::MAX).mark(Txn::new(), lease);
            if world.store.clone().txn(probe).is_none() {
                world.consumers.remove(&lease);
                world.add_consumers(1);
            }
        }
        world.end_delays(usize::MAX);
        world.settle(true);
        world.assert_each_item_is_in_one_place();
        let ended = world.acked.len() + world.values_in(DEAD).len();
        assert_eq!(ended, world.put.len(), "seed {seed}");
    }
}

#[test]
fn concurrent_claims_get_the_first_items() {
    for seed in 0..10 {
        let mut world = World::new(seed, |settings| settings.set(KIND, PRIORITY));
        world.put_foreign_keys();
        for n in 0..20 {
            world.put(n % 3);
        }
        world.add_consumers(10);
        world.settle(false);
        world.put.sort();
        assert_eq!(world.values_in(CLAIMED), world.put[..10]);
    }
}

#[test]
fn busy_consumers_do_not_conflict() {
    let mut world = World::new(1, |_| {});
    (0..120).for_each(|_| world.put(0));
    world.add_consumers(16);
    world.requests = 0;
    world.settle(true);
    assert_eq!(world.acked.len(), 120);
    // Read, join, read, fetch, claim and ack; and the consumers' start and last wait.
    assert!(world.requests <= 120 * 6 + 16 * 6, "{}", world.requests);
}

#[test]
fn an_item_costs_the_same_requests_however_many_consumers_wait() {
    let requests = [70, 140].map(|waiters| {
        let mut world = World::new(1, |_| {});
        world.add_consumers(waiters);
        world.settle(true);
        world.requests = 0;
        for _ in 0..3 {
            let first = world.under(WAITERS).min_by_key(|kv| kv.create_revision);
            let first = first.unwrap().lease;
            world.put(0);
            world.settle(false);
            assert!(world.end_claim(first, true), "the first waiter gets it");
        }
        world.requests
    });
    assert_eq!(requests[0], requests[1]);
}

#[test]
fn a_stalled_first_waiter_is_overtaken_and_loses_its_position() {
    let mut world = World::new(1, |_| {});
    for _ in 0..2 {
        world.add_consumers(1);
        world.settle(true);
    }
    let (stalled_lease, stalled) = world.consumers.pop_first().unwrap();
    let second = *world.consumers.keys().next().unwrap();
    world.put(0);
    for acked in [0, 1] {
        world.fire_timer(second);
        world.settle(true);
        assert_eq!(world.acked.len(), acked);
    }
    world.consumers.insert(stalled_lease, stalled);
    world.settle(true);
    let mut waiters: Vec<_> = world.under(WAITERS).collect();
    waiters.sort_by_key(|kv| kv.create_revision);
    let leases: Vec<_> = waiters.iter().map(|kv| kv.lease).collect();
    assert_eq!(leases, [second, stalled_lease]);
}

#[test]
fn a_waiter_far_back_confirms_a_stall_at_once() {
    let mut world = World::new(1, |_| {});
    world.add_consumers(70);
    world.settle(true);
    let last = world.under(WAITERS).max_by_key(|kv| kv.create_revision);
    let last = last.unwrap().lease;
    world.consumers.retain(|&lease, _| lease == last);
    world.put(0);
    world.fire_timer(last);
    world.settle(true);
    let step = &world.consumers[&last].1;
    assert!(matches!(step, Step::AwaitWaiter(_, _, STALL_TIMEOUT)));
    world.fire_timer(last);
    world.settle(true);
    assert_eq!(world.acked.len(), 1);
}

#[test]
fn only_items_count_towards_the_size_and_the_queue_stays_open() {
    let mut world = World::new(1, |settings| settings.add_condition(AT_SIZE, 3));
    world.put_foreign_keys();
    world.add_consumers(2);
    for acked in [0, 0, 3, 4] {
        world.put(0);
        world.settle(true);
        assert_eq!(world.acked.len(), acked);
    }
}

/// A queue that allows one delivery, and whose only consumer has claimed the only item.
fn claimed() -> (World, i64, Consumer, Record, i64) {
    let mut world = World::new(1, |settings| settings.set(MAX_DELIVERIES, 1));
    world.put(0);
    world.add_consumers(1);
    world.settle(false);
    let Some((lease, (consumer, Step::Claimed(record, token)))) = world.consumers.pop_first()
    else {
        panic!("the item is not claimed");
    };
    (world, lease, consumer, record, token)
}

#[test]
fn the_same_token_with_another_lease_does_not_end_a_claim() {
    let (mut world, lease, _, record, token) = claimed();
    for (lease, succeeds) in [(lease + 1, false), (lease, true)] {
        let result = world.send(record.ack(&world.keys, token, lease));
        assert_eq!(result.unwrap().succeeded, succeeds);
    }
}

#[test]
fn a_claim_can_be_undone_after_its_response() {
    let (mut world, lease, mut consumer, _, token) = claimed();
    let (record, _) = consumer.take_sent_claim().unwrap();
    world.send(record.undo(&world.keys, token, lease));
    world.add_consumers(1);
    world.settle(true);
    assert_eq!(world.acked, world.put);
}

#[test]
fn a_claim_does_not_pass_a_condition_that_is_stored_after_its_read() {
    let mut world = World::new(1, |_| {});
    world.put(0);
    world.start(100);
    assert!(world.advance(100));
    let mut held = world.settings.clone();
    held.add_condition(ON_RELEASE, true);
    world.send(held.store(&world.keys));
    world.settle(true);
    assert!(matches!(world.consumers[&100].1, Step::Reconfigure));
    assert!(world.acked.is_empty());
}
