//! The rules against a model: random commands, deaths, repeats and times, on a store in memory.

mod store;

use std::collections::BTreeMap;

use quorate_proto::v1::list_queue_items_request::State;
use quorate_proto::v1::queue_change::Action;
use quorate_proto::v1::queue_control::Verb as Control;
use quorate_proto::v1::queue_finish::{Result as Finished, Verb};
use quorate_proto::v1::{
    NewQueueItem, QueueControl, QueueFinish, QueuePut, QueueRound, QueueSettings,
};

use self::store::Memory;
use crate::Outlook;

const MAX_DELIVERIES: u32 = 3;

fn control(verb: Control, id: &str) -> Action {
    Action::Control(QueueControl {
        verb: verb.into(),
        id: id.to_owned(),
        up_to_revision: 0,
    })
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Status {
    Ready,
    Held,
    /// The claim's lease has ended, and no command has run since.
    Orphan,
    Delayed(u64),
    Dead,
}

#[derive(Debug)]
struct Expected {
    value: Vec<u8>,
    /// Priority, the due time of a delayed put or else the latest time, and the number of its put.
    rank: (u32, u64, usize),
    status: Status,
    deliveries: u32,
    claim: Option<(i64, i64)>,
}

#[derive(Default)]
struct Model {
    store: Memory,
    items: BTreeMap<String, Expected>,
    /// When each idempotency key was accepted.
    keys: BTreeMap<String, u64>,
    /// Every claim that was handed out, also those that have ended.
    claims: Vec<(String, i64, i64)>,
    leases: Vec<i64>,
    is_paused: bool,
    count: usize,
}

impl Model {
    fn next(&mut self) -> usize {
        self.count += 1;
        self.count
    }

    fn sweep(&mut self) {
        for item in self.items.values_mut() {
            item.status = match item.status {
                Status::Orphan if item.deliveries >= MAX_DELIVERIES => Status::Dead,
                Status::Orphan => Status::Ready,
                Status::Delayed(due) if due <= self.store.now_ms => Status::Ready,
                status => status,
            };
        }
    }

    fn after(&self, delay_ms: u64) -> Status {
        match delay_ms {
            0 => Status::Ready,
            _ => Status::Delayed(self.store.now_ms + delay_ms),
        }
    }

    fn put(&mut self, rng: &mut fastrand::Rng) {
        let items = Vec::from_iter((0..rng.usize(1..4)).map(|_| NewQueueItem {
            value: format!("{}\n", self.next()).into(),
            priority: rng.u32(0..3),
            name: rng.bool().then(|| "a/b".to_owned()),
            idempotency_key: (rng.u8(..4) == 0).then(|| rng.u8(..5).to_string()),
            delay_ms: [0, 0, 700, 5000][rng.usize(..4)],
            traceparent: None,
        }));
        let put = Action::Put(QueuePut {
            sender: rng.u64(1..3),
            sequence: self.next() as u64,
            items: items.clone(),
        });
        let receipts = self.store.apply(put.clone()).receipts;
        assert_eq!(self.store.apply(put).receipts, receipts, "a repeat");
        for (item, receipt) in items.into_iter().zip(receipts) {
            let now = self.store.now_ms;
            let used = item
                .idempotency_key
                .as_ref()
                .and_then(|key| self.keys.get(key));
            match used.map(|at| now - at) {
                Some(..3_600_000) => assert!(!receipt.is_added),
                Some(3_660_000..) | None => assert!(receipt.is_added),
                Some(_) => {}
            }
            if receipt.is_added {
                self.keys.extend(item.idempotency_key.map(|key| (key, now)));
                let due = (item.delay_ms > 0).then_some(now + item.delay_ms);
                let expected = Expected {
                    value: item.value,
                    rank: (item.priority, due.unwrap_or(u64::MAX), self.next()),
                    status: self.after(item.delay_ms),
                    deliveries: 0,
                    claim: None,
                };
                assert!(self.items.insert(receipt.id, expected).is_none());
            }
        }
    }

    fn finish(&mut self, finish: &QueueFinish) -> Finished {
        let returned = self.after(finish.delay_ms);
        let Some(item) = self.items.get_mut(&finish.id) else {
            return Finished::Absent;
        };
        if item
            .claim
            .take_if(|claim| *claim == (finish.token, finish.lease))
            .is_none()
        {
            return Finished::Lost;
        }
        item.deliveries -= u32::from(finish.verb() == Verb::Postpone);
        match finish.verb() {
            Verb::Ack => drop(self.items.remove(&finish.id)),
            Verb::Reject => item.status = Status::Dead,
            Verb::Release if item.deliveries >= MAX_DELIVERIES => item.status = Status::Dead,
            Verb::Release | Verb::Postpone => item.status = returned,
        }
        Finished::Done
    }

    fn round(&mut self, rng: &mut fastrand::Rng) {
        while self.leases.len() < 3 {
            let lease = self.next() as i64;
            self.leases.push(lease);
            self.store.leases.insert(lease);
        }
        let recent = self.claims.iter().rev().take(6).filter(|_| rng.bool());
        let finishes = Vec::from_iter(recent.cloned().collect::<Vec<_>>().into_iter().map(
            |(id, token, lease)| {
                QueueFinish {
                    id,
                    lease,
                    token,
                    verb: [
                        Verb::Ack,
                        Verb::Release,
                        Verb::Release,
                        Verb::Reject,
                        Verb::Postpone,
                    ][rng.usize(..5)]
                    .into(),
                    delay_ms: [0, 900][rng.usize(..2)],
                    error: Some("failed".to_owned()),
                }
            },
        ));
        let round = QueueRound {
            lease: self.leases[rng.usize(..3)],
            sequence: self.next() as u64,
            finishes,
            wanted: rng.u32(0..4),
            waits: rng.bool(),
            ..QueueRound::default()
        };
        let outcome = self.store.apply(Action::Round(round.clone()));
        let again = self.store.apply(Action::Round(round.clone()));
        assert_eq!(
            (&again.results, &again.claimed),
            (&outcome.results, &outcome.claimed)
        );

        let results = Vec::from_iter(round.finishes.iter().map(|finish| self.finish(finish)));
        assert_eq!(Vec::from_iter(outcome.results()), results);
        if round.wanted > 0 {
            self.sweep();
        }
        let is_paused = self.is_paused;
        let ready = self
            .items
            .iter_mut()
            .filter(|(_, item)| item.status == Status::Ready && !is_paused);
        let mut front = Vec::from_iter(ready);
        front.sort_by_key(|(_, item)| item.rank);
        front.truncate(round.wanted as usize);
        assert_eq!(front.len(), outcome.claimed.len());
        for ((id, item), claimed) in front.into_iter().zip(outcome.claimed) {
            let earlier = self.claims.iter().filter(|claim| claim.0 == *id);
            assert!(
                earlier
                    .map(|claim| claim.1)
                    .all(|token| token < outcome.token)
            );
            (item.status, item.claim) = (Status::Held, Some((outcome.token, round.lease)));
            item.deliveries += 1;
            assert_eq!(
                (&claimed.id, &claimed.value[..], claimed.deliveries),
                (id, &item.value[..], item.deliveries)
            );
            self.claims.push((claimed.id, outcome.token, round.lease));
        }
    }

    fn die(&mut self) {
        let Some(lease) = self.leases.pop() else {
            return;
        };
        self.store.revoke(lease);
        for item in self.items.values_mut() {
            if item.status == Status::Held && item.claim.is_some_and(|claim| claim.1 == lease) {
                item.status = Status::Orphan;
            }
        }
    }

    fn control(&mut self, rng: &mut fastrand::Rng) {
        use Control::*;
        let verb = [
            Pause,
            Resume,
            Resume,
            Retry,
            Retry,
            Remove,
            RequeueDead,
            PurgeDead,
            Purge,
        ][rng.usize(..9)];
        let chosen = rng.choice(self.items.keys()).cloned().unwrap_or_default();
        let outcome = self.store.apply(control(verb, &chosen));
        self.sweep();
        let mut count = 0;
        self.items.retain(|id, item| {
            let is_covered = match verb {
                Retry | Remove => *id == chosen,
                RequeueDead | PurgeDead => item.status == Status::Dead,
                _ => verb == Purge && item.status != Status::Held,
            };
            count += u64::from(is_covered);
            match (is_covered, verb, item.status) {
                (false, ..) => {}
                (_, Retry, Status::Held) => assert!(outcome.refusal.is_some()),
                (_, Retry | RequeueDead, Status::Dead) => {
                    (item.status, item.deliveries, item.claim) = (Status::Ready, 0, None)
                }
                (_, Retry, _) => item.status = Status::Ready,
                _ => return false,
            }
            true
        });
        assert_eq!(outcome.count, count, "{verb:?}");
        self.is_paused = verb == Pause || (self.is_paused && verb != Resume);
    }

    fn compare(&mut self) {
        let mut counts = [0; 4];
        for item in self.items.values() {
            counts[match item.status {
                Status::Held => 1,
                Status::Delayed(due) if due > self.store.now_ms => 2,
                Status::Dead => 3,
                _ => 0,
            }] += 1;
        }
        let Ok(found) = self.store.queue().summary("q", QueueSettings::default());
        assert_eq!(
            [found.ready, found.claimed, found.delayed, found.dead],
            counts
        );
    }

    /// Lists all states in small pages.
    fn listed(&mut self) -> Vec<String> {
        let mut ids = Vec::new();
        for state in [State::Ready, State::Claimed, State::Delayed, State::Dead] {
            let mut after = Some(Vec::new());
            while let Some(last) = after {
                let Ok(page) = self.store.queue().items(state, 2, &last);
                ids.extend(page.items.into_iter().map(|item| item.id));
                after = Some(page.next).filter(|next| !next.is_empty());
            }
        }
        ids.sort();
        ids
    }
}

#[test]
fn random_histories_match_the_model_and_leave_nothing_behind() {
    for seed in 0..60 {
        let (rng, mut model) = (&mut fastrand::Rng::with_seed(seed), Model::default());
        model.store.stated.max_deliveries = Some(MAX_DELIVERIES);
        for _ in 0..200 {
            match rng.u8(..20) {
                0..5 => model.put(rng),
                5..14 => model.round(rng),
                14 => model.die(),
                15..17 => model.control(rng),
                17 => model.store.pass(1_000_000),
                _ => model.store.pass(500),
            }
            model.compare();
        }
        (0..3).for_each(|_| model.die());
        model.store.apply(control(Control::Resume, ""));
        assert_eq!(model.listed(), Vec::from_iter(model.items.keys().cloned()));
        model.store.pass(3_660_000);
        model.store.apply(control(Control::Purge, ""));
        assert_eq!(
            model.store.keys(),
            ["__quorate/queue/q/settings"],
            "seed {seed}"
        );
    }
}

fn values(texts: impl IntoIterator<Item = String>) -> Action {
    let item = |text: String| NewQueueItem {
        value: text.into(),
        ..NewQueueItem::default()
    };
    Action::Put(QueuePut {
        items: texts.into_iter().map(item).collect(),
        ..QueuePut::default()
    })
}

#[test]
fn a_put_is_added_once_although_the_leaders_clock_steps() {
    let put = |sender, key: Option<&str>| {
        let items = vec![NewQueueItem {
            idempotency_key: key.map(str::to_owned),
            ..NewQueueItem::default()
        }];
        Action::Put(QueuePut {
            sender,
            sequence: 1,
            items,
        })
    };
    let mut store = Memory::default();
    let first = store.apply(put(1, None)).receipts;
    assert!(store.apply(put(2, Some("k"))).receipts[0].is_added);
    store.now_ms += 50_000_000;
    store.apply(control(Control::Sweep, ""));
    assert_eq!(store.apply(put(1, None)).receipts, first);
    assert!(!store.apply(put(3, Some("k"))).receipts[0].is_added);

    // A step back does not prolong a key.
    assert!(store.apply(put(4, Some("l"))).receipts[0].is_added);
    store.now_ms = 0;
    store.pass(3_660_000);
    assert!(store.apply(put(5, Some("l"))).receipts[0].is_added);
}

#[test]
fn notes_share_leases_up_to_a_size() {
    let mut store = Memory::default();
    for put in 0..10 {
        let item = |index| NewQueueItem {
            idempotency_key: Some(format!("{put}-{index}")),
            ..NewQueueItem::default()
        };
        store.apply(Action::Put(QueuePut {
            items: (0..900).map(item).collect(),
            ..QueuePut::default()
        }));
    }
    assert_eq!(store.shared_ms.len(), 2);
}

/// A worker with eight lanes dies 300 ms into any item `0`, and is replaced at once. Other items take up to 5 s.
#[test]
fn an_item_that_crashes_workers_is_set_aside_alone() {
    for seed in 0..40 {
        let (rng, mut store) = (&mut fastrand::Rng::with_seed(seed), Memory::default());
        store.stated.max_deliveries = Some([1, 2, 10][seed as usize % 3]);
        let mut numbers = Vec::from_iter((0..rng.usize(2..40)).map(|number| number.to_string()));
        rng.shuffle(&mut numbers);
        store.apply(values(numbers));
        let (mut round, mut running) = (
            QueueRound::default(),
            Vec::<(u64, bool, QueueFinish)>::new(),
        );
        let summary = loop {
            store.now_ms += 250;
            let now = store.now_ms;
            if round.lease == 0
                || running
                    .iter()
                    .any(|(end, crashes, _)| *crashes && *end <= now)
            {
                store.revoke(round.lease);
                (round.lease, round.shares, running) = (round.lease + 1, true, Vec::new());
                store.leases.insert(round.lease);
            }
            round.finishes = running
                .extract_if(.., |job| job.0 <= now)
                .map(|job| job.2)
                .collect();
            (round.sequence, round.wanted) = (now, 8 - running.len() as u32);
            let outcome = store.apply(Action::Round(round.clone()));
            for item in outcome.claimed {
                let (crashes, lease, token) = (item.value == "0", round.lease, outcome.token);
                let finish = QueueFinish {
                    id: item.id,
                    lease,
                    token,
                    ..QueueFinish::default()
                };
                running.push((
                    now + if crashes { 300 } else { rng.u64(..5000) },
                    crashes,
                    finish,
                ));
            }
            let Ok(summary) = store.queue().summary("q", QueueSettings::default());
            if summary.ready + summary.claimed + summary.delayed == 0 {
                break summary;
            }
            assert!(now < 3_600_000, "seed {seed}: {summary:?}");
        };
        let Ok(dead) = store.queue().items(State::Dead, 9, &[]);
        assert_eq!(
            (summary.dead, &dead.items[0].value[..]),
            (1, &b"0"[..]),
            "seed {seed}"
        );
    }
}

#[test]
fn waiters_are_called_in_order_and_a_stalled_one_is_overtaken() {
    let mut store = Memory::default();
    let round = |lease, sequence, overtakes| {
        Action::Round(QueueRound {
            lease,
            sequence,
            wanted: 1,
            waits: true,
            overtakes,
            ..QueueRound::default()
        })
    };
    let called = |store: &mut Memory| {
        [3, 1, 2].map(|lease| store.queue().outlook(lease) == Ok(Outlook::Called))
    };
    for lease in [3, 1, 2] {
        store.leases.insert(lease);
        store.apply(round(lease, 1, false));
    }
    assert_eq!(called(&mut store), [false; 3]);
    store.apply(values(["a", "b"].map(String::from)));
    assert_eq!(called(&mut store), [true, true, false]);
    assert_eq!(store.apply(round(2, 2, true)).claimed.len(), 1);
    let Ok(summary) = store.queue().summary("q", QueueSettings::default());
    assert_eq!(summary.waiting, 0);
}

#[test]
fn commands_over_many_items_continue_and_leave_newer_ones() {
    let mut store = Memory::default();
    for _ in 0..5 {
        store.apply(values((0..1000).map(|number| number.to_string())));
    }
    let mut purge = QueueControl {
        verb: Control::Purge.into(),
        ..QueueControl::default()
    };
    let mut counts = Vec::new();
    while counts.is_empty() || purge.up_to_revision != 0 {
        let outcome = store.apply(Action::Control(purge.clone()));
        counts.push(outcome.count);
        purge.up_to_revision = outcome.continues_at;
        store.apply(values(["newer".to_owned()]));
    }
    assert_eq!(counts, [2048, 2048, 904]);
}
