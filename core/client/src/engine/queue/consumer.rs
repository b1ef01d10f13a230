//! The state machine by which one consumer claims an item.
//!
//! ```text
//! Read ──► an item is at my rank ──► Fetch its value ──► Claim ──► Claimed
//!  ▲ ▲ └─► others wait, or no item ──► Join ─┐              │
//!  │ └───────────────────────────────────────┴──────failed──┘
//!  └── Sleep ◄── joined, and no item is at my rank
//! ```
//! A consumer that is alone claims the first item. Otherwise it joins the waiters, and the waiter of
//! rank r claims item r. A claim removes a waiter and an item of the same rank, so the others keep their
//! items, and all claim in parallel without conflicts. Ranks only avoid conflicts: the claim's own
//! comparison is what keeps an item from going to two consumers.
//!
//! Only the first waiter watches for items. Each of the others watches one waiter before it.

use std::time::Duration;

use bytes::Bytes;

use super::item::{self, Record};
use super::keys::{Keys, WAITERS};
use super::settings::Settings;
use super::snapshot::{Candidate, Counts, Front};
use crate::engine::protocol::{ranges, ranges_in, unchanged};
use crate::kv::{Compare, Op, Order, PutOptions, RangeResult, SortBy, Txn, TxnResult};

/// Waiters beyond this rank sleep without looking for their item, which bounds the size of a read.
const WINDOW: u32 = 64;
/// A waiter further back watches the one this far ahead, so that this many are woken in parallel.
const STRIDE: u32 = 32;
/// The first waiter counts as stalled if it leaves an available item alone for this long.
pub(super) const STALL_TIMEOUT: Duration = Duration::from_secs(1);
/// Waiters check for a stalled first one: all of them together about once in this time.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// With fewer waiters, each checks as rarely as with this many.
const MIN_CHECKERS: u32 = 8;

/// The consumer's next action, which the caller performs.
pub(crate) enum Step {
    /// Run this, which may be repeated, and call [`Consumer::responded`].
    Run(Txn),
    /// The settings have changed. Pass them to [`Consumer::reconfigure`].
    Reconfigure,
    /// Recover some items of dead consumers or ended delays, and call [`Consumer::read`].
    Recover,
    /// Call [`Consumer::read`] after an event from this revision on that [`Keys::may_supply`] an item.
    AwaitItem(i64),
    /// Call [`Consumer::read`] after the key's deletion from this revision on, or else
    /// [`Consumer::timer_fired`] after the time.
    AwaitWaiter(Bytes, i64, Duration),
    /// The item is claimed, with this fencing token.
    Claimed(Record, i64),
    /// No item is available, and this consumer does not wait.
    Empty,
}

enum State {
    Idle,
    Reading,
    Joining,
    Fetching(Candidate, Vec<Op>),
    Claiming(Record, Txn),
}

pub(crate) struct Consumer {
    keys: Keys,
    settings: Settings,
    lease: i64,
    waits: bool,
    rng: fastrand::Rng,
    state: State,
    /// The create revision of this consumer's key among the waiters.
    joined: Option<i64>,
    /// An upper bound of its rank.
    rank: u32,
    /// How many keys of items to read.
    depth: u32,
    /// The create revision of a first waiter that had an available item at the last read.
    suspect: Option<i64>,
    timer_has_fired: bool,
    /// Whether the last timer was set to confirm a suspicion.
    is_confirming: bool,
    /// Whether it has recovered items. It then prefers an available item, because many more may be due.
    has_recovered: bool,
    /// Whether its process works on other items meanwhile.
    shares: bool,
}

fn saturate(number: impl TryInto<u32>) -> u32 {
    number.try_into().unwrap_or(u32::MAX)
}

/// The token in the response to a claim, if the claim is this lease's.
pub(crate) fn token_of(result: &TxnResult, lease: i64) -> Option<i64> {
    let last = result.responses.len().saturating_sub(1);
    let [owner] = ranges_in(&result.responses[last..]);
    let owner = owner.kvs.first().filter(|owner| owner.lease == lease)?;
    Some(owner.create_revision)
}

impl Consumer {
    /// The lease must have no other user.
    pub(crate) fn new(
        keys: Keys,
        settings: Settings,
        lease: i64,
        waits: bool,
        rng: fastrand::Rng,
    ) -> Self {
        Self {
            keys,
            settings,
            lease,
            waits,
            rng,
            state: State::Idle,
            joined: None,
            rank: 0,
            depth: 1,
            suspect: None,
            timer_has_fired: false,
            is_confirming: false,
            has_recovered: false,
            shares: false,
        }
    }

    pub(crate) fn sharing(self, shares: bool) -> Self {
        Self { shares, ..self }
    }

    pub(crate) fn settings(&self) -> &Settings {
        &self.settings
    }

    pub(crate) fn has_joined(&self) -> bool {
        self.joined.is_some()
    }

    /// The claim that has succeeded or awaits its response, with its transaction.
    pub(crate) fn take_sent_claim(&mut self) -> Option<(Record, Txn)> {
        match std::mem::replace(&mut self.state, State::Idle) {
            State::Claiming(record, txn) => Some((record, txn)),
            _ => None,
        }
    }

    pub(crate) fn reconfigure(&mut self, settings: Settings) -> Step {
        self.settings = settings;
        self.read()
    }

    pub(crate) fn timer_fired(&mut self) -> Step {
        self.timer_has_fired = true;
        self.read()
    }

    /// The first step.
    pub(crate) fn read(&mut self) -> Step {
        let waiters = self.keys.directory(WAITERS).keys_only();
        let by_age = |order| waiters.clone().sort(SortBy::CreateRevision, order);
        let ahead = match self.joined {
            None => waiters.clone().count_only(),
            Some(created) => by_age(Order::Descending)
                .max_create_revision(created - 1)
                .limit(self.rank.clamp(1, self.window())),
        };
        let first = by_age(Order::Ascending).limit(1);
        self.state = State::Reading;
        let txn = Txn::new()
            .when([self.settings.are_current(&self.keys)])
            .then([Op::get(self.key()), Op::range(ahead), Op::range(first)])
            .then(Front::read(&self.keys, &self.settings, self.depth))
            .then(Counts::read(&self.keys, &self.settings));
        Step::Run(txn)
    }

    pub(crate) fn responded(&mut self, result: &TxnResult) -> Step {
        match std::mem::replace(&mut self.state, State::Idle) {
            State::Reading if result.succeeded => self.decide(result),
            State::Reading => Step::Reconfigure,
            State::Joining => {
                let [_, own, waiters] = ranges(result);
                self.joined = own.kvs.first().map(|own| own.create_revision);
                self.rank = saturate(waiters.count.saturating_sub(1));
                let is_near = self.rank < self.window();
                self.depth = self.depth.max(if is_near { self.rank + 1 } else { 1 });
                self.read()
            }
            State::Fetching(candidate, also) => self.claim(candidate, also, result),
            State::Claiming(record, txn) => match token_of(result, self.lease) {
                Some(token) => {
                    self.state = State::Claiming(record.clone(), txn);
                    Step::Claimed(record, token)
                }
                None => self.join(),
            },
            State::Idle => self.read(),
        }
    }

    fn key(&self) -> Vec<u8> {
        self.keys.entry(WAITERS, &format!("{:x}", self.lease))
    }

    /// A consumer that does not wait must find its item at any rank.
    fn window(&self) -> u32 {
        if self.waits { WINDOW } else { u32::MAX }
    }

    fn join(&mut self) -> Step {
        if self.has_joined() {
            return self.read();
        }
        let put = Op::put_with(self.key(), "", PutOptions::new().lease(self.lease));
        let own = Op::get(self.key());
        let count = Op::range(self.keys.directory(WAITERS).count_only());
        self.state = State::Joining;
        let txn = Txn::new()
            .when([Compare::missing(self.key())])
            .then([put, own.clone(), count.clone()])
            .otherwise([own.clone(), own, count]);
        Step::Run(txn)
    }

    fn decide(&mut self, result: &TxnResult) -> Step {
        let [own, ahead, first, new, returned] = ranges(result);
        let counts = Counts::new(&self.settings, result, 5);
        let front = Front::new(&self.keys, new, returned);
        let created = own.kvs.first().map(|own| own.create_revision);
        if created != self.joined {
            // It was taken for stalled, or a delayed request has left the key from the lease's last use.
            self.joined = None;
            return self.join();
        }
        self.rank = match created {
            Some(_) if !ahead.more => saturate(ahead.kvs.len()),
            _ => saturate(ahead.count),
        };
        let rank = self.rank as usize;
        let is_check = std::mem::take(&mut self.timer_has_fired);
        // All readers see an orphan, and one of them is enough to recover it.
        let is_chosen = result.revision % (i64::from(self.rank) + 1) == 0;
        let has_item = self.has_recovered && rank < front.items.len();
        if counts.orphans > 0 && !has_item && (is_chosen || is_check || !self.waits) {
            self.has_recovered = true;
            return Step::Recover;
        }
        if self.waits && created.is_none() && rank > 0 {
            return self.join();
        }

        let is_near = self.rank < self.window();
        let mut needed = if is_near { rank + 1 } else { 1 };
        if !counts.was_opened
            && let Some(size) = self.settings.opening_size()
            && front.max_len >= size
        {
            // Only the keys show how many of them are items.
            needed = needed.max(saturate(size) as usize);
        }
        let enough = saturate(needed + 2 * front.foreign);
        if front.items.len() < needed && !front.is_complete {
            self.depth = enough.max(self.depth.saturating_mul(2));
            return self.read();
        }
        self.depth = enough;
        let mut items = front.items;
        if !counts.is_open(&self.settings, items.len() as u64) {
            items.clear();
            // The orphans may open it.
            if std::mem::take(&mut self.has_recovered) && counts.orphans > 0 {
                return Step::Recover;
            }
        }

        let mut also = Vec::new();
        also.extend((!counts.was_opened).then(|| item::open(&self.keys)));
        also.extend(created.map(|_| Op::delete(self.key())));
        if is_near && rank < items.len() {
            if created.is_none() && rank > 0 {
                return self.join();
            }
            return self.fetch(items.swap_remove(rank), also);
        }
        let first = first.kvs.first().filter(|_| !items.is_empty());
        let suspect = std::mem::replace(&mut self.suspect, first.map(|kv| kv.create_revision));
        match first {
            Some(stalled) if is_check && suspect == self.suspect => {
                also.push(Op::delete(stalled.key.to_vec()));
                self.fetch(items.swap_remove(0), also)
            }
            _ if !self.waits => Step::Empty,
            _ if created.is_none() => self.join(),
            _ => {
                // Far back in a busy queue there is always a suspect, so only a regular check follows one up.
                let may_confirm = is_near || (is_check && !self.is_confirming);
                self.is_confirming = self.suspect.is_some() && may_confirm;
                self.sleep(ahead, result.revision + 1)
            }
        }
    }

    fn sleep(&mut self, ahead: &RangeResult, revision: i64) -> Step {
        let distance = if self.rank > STRIDE { STRIDE } else { 1 };
        let Some(watched) = ahead.kvs.iter().take(distance as usize).next_back() else {
            return Step::AwaitItem(revision);
        };
        let timer = if self.is_confirming {
            STALL_TIMEOUT
        } else {
            let mean = CHECK_INTERVAL * saturate(ahead.count).max(MIN_CHECKERS);
            mean.mul_f64(0.5 + self.rng.f64())
        };
        Step::AwaitWaiter(watched.key.clone(), revision, timer)
    }

    /// `also` joins the claim's transaction.
    fn fetch(&mut self, candidate: Candidate, also: Vec<Op>) -> Step {
        let txn = Txn::new()
            .when([unchanged(&candidate.kv)])
            .then([Op::get(candidate.kv.key.to_vec())]);
        self.state = State::Fetching(candidate, also);
        Step::Run(txn)
    }

    fn claim(&mut self, candidate: Candidate, also: Vec<Op>, fetched: &TxnResult) -> Step {
        let [fetched] = ranges(fetched);
        let Some(source) = fetched.kvs.first() else {
            return self.join();
        };
        let mut record = if candidate.is_new {
            Record::new(candidate.id, source.value.clone())
        } else {
            Record::decode(candidate.id, &source.value)
        };
        record.begin_delivery(&self.settings, self.shares);
        let txn = record.claim(&self.keys, &self.settings, source, self.lease, also);
        self.state = State::Claiming(record, txn.clone());
        Step::Run(txn)
    }
}
