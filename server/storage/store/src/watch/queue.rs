//! What waits in a stream: its watchers, and a bounded queue of what they have to be told.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;

use quorate_proto::etcdserverpb::WatchResponse;

use super::change::{Filters, Transaction};
use super::fetch::ColdRead;
use super::stream::WatchLimits;
use crate::key_range::KeyRange;

/// How a watcher gets its changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    /// From the hub.
    Live,
    /// From the history; this revision is the next it wants.
    Lagging { next: i64 },
}

/// One watcher.
#[derive(Clone, Debug)]
pub(crate) struct Watcher {
    pub(crate) range: KeyRange,
    pub(crate) filters: Filters,
    pub(crate) prev_kv: bool,
    pub(crate) fragment: bool,
    pub(crate) progress_notify: bool,
    /// The first revision it wants.
    pub(crate) start: i64,
    pub(crate) mode: Mode,
    /// Distinguishes it from an earlier watcher with its id.
    pub(crate) incarnation: u64,
    /// It was told nothing since the last tick.
    pub(crate) quiet: bool,
}

/// Which changes of a transaction a watcher gets.
#[derive(Clone, Debug)]
pub(crate) enum Picks {
    One(u32),
    Many(Box<[u32]>),
}

impl Picks {
    pub(crate) fn iter(&self) -> impl ExactSizeIterator<Item = usize> {
        let picks = match self {
            Self::One(pick) => std::slice::from_ref(pick),
            Self::Many(picks) => picks,
        };
        picks.iter().map(|&pick| pick as usize)
    }
}

/// Changes of one revision for one watcher.
#[derive(Clone, Debug)]
pub(crate) struct Delivery {
    pub(crate) id: i64,
    pub(crate) transaction: Arc<Transaction>,
    pub(crate) picks: Picks,
}

impl Delivery {
    /// Bytes it keeps in memory. Streams share transactions, so their sum is an upper bound.
    fn size(&self) -> usize {
        self.transaction.size
    }
}

/// What to send next.
pub(crate) enum Next {
    Response(WatchResponse),
    /// Changes of one watcher, to make a response of.
    Changes(Vec<Delivery>),
    /// Read this lagging watcher's history.
    History(i64),
    Nothing,
}

/// The state of a stream, behind its lock.
#[derive(Default)]
pub(crate) struct Queue {
    pub(crate) watchers: BTreeMap<i64, Watcher>,
    pub(crate) next_id: i64,
    pub(crate) incarnations: u64,
    /// A progress request waits until every watcher is told everything.
    pub(crate) progress_requested: bool,
    /// The revision at which the hub wakes the stream to answer that.
    pub(crate) wakes_at: Option<i64>,
    /// Watchers whose periodic progress is due.
    pub(crate) progress_due: BTreeSet<i64>,
    pub(super) cold: ColdRead,
    /// The remaining fragments of a response. They go before all else, and are dropped only with their watcher.
    fragments: VecDeque<WatchResponse>,
    /// Responses to requests; never dropped. They are apart from the changes because there can be very many, and
    /// dropping changes must not visit them.
    answers: VecDeque<WatchResponse>,
    /// How many answers were taken so far.
    answered: usize,
    /// Changes to make events of, each with the number of answers that must be taken before it. Dropped when there are
    /// too many.
    changes: VecDeque<(usize, Delivery)>,
    /// Bytes of the queued changes.
    bytes: usize,
    /// Lagging watchers, taking turns in the order of their ids.
    lagging: BTreeSet<i64>,
    /// The lagging watcher that had the last turn.
    last_lagging: i64,
    /// The history's turn, if both have something.
    history_turn: bool,
}

impl Queue {
    pub(crate) fn answers(&self) -> usize {
        self.answers.len()
    }

    #[cfg(test)]
    pub(crate) fn changes(&self) -> usize {
        self.changes.len()
    }

    pub(crate) fn answer(&mut self, response: WatchResponse) {
        self.answers.push_back(response);
    }

    /// Puts events before all else.
    pub(crate) fn prepend_events(&mut self, responses: Vec<WatchResponse>) {
        for response in responses.into_iter().rev() {
            self.fragments.push_front(response);
        }
    }

    pub(crate) fn is_drained(&self) -> bool {
        self.fragments.is_empty()
            && self.answers.is_empty()
            && self.changes.is_empty()
            && self.lagging.is_empty()
    }

    /// Adds or returns a watcher to the history's turn.
    pub(crate) fn lag(&mut self, id: i64) {
        self.lagging.insert(id);
    }

    /// Takes a delivery for a live watcher. If there are too many, drops all, and returns the
    /// watchers that lag from now on.
    pub(crate) fn deliver(&mut self, delivery: Delivery, limits: &WatchLimits) -> Vec<i64> {
        let live = self
            .watchers
            .get(&delivery.id)
            .is_some_and(|watcher| watcher.mode == Mode::Live);
        if !live {
            return Vec::new();
        }
        let size = delivery.size();
        // One delivery is always taken: a single big transaction is no reason to lag.
        let fits = self.changes.is_empty()
            || self.changes.len() < limits.buffered_changes
                && self.bytes.saturating_add(size) <= limits.buffered_bytes;
        self.bytes += size;
        let after = self.answered + self.answers.len();
        self.changes.push_back((after, delivery));
        if fits { Vec::new() } else { self.overflow() }
    }

    /// Makes every live watcher lag: nothing from `next` on was delivered.
    pub(crate) fn lag_all(&mut self, next: i64) {
        // What was delivered is read again, so that it comes before the rest.
        self.overflow();
        for (&id, watcher) in &mut self.watchers {
            if watcher.mode == Mode::Live {
                watcher.mode = Mode::Lagging {
                    next: next.max(watcher.start),
                };
                self.lagging.insert(id);
            }
        }
    }

    fn overflow(&mut self) -> Vec<i64> {
        let mut lagging = Vec::new();
        for (_, delivery) in std::mem::take(&mut self.changes) {
            let Some(watcher) = self.watchers.get_mut(&delivery.id) else {
                continue;
            };
            // The first that is dropped is the next it wants.
            if watcher.mode == Mode::Live {
                watcher.mode = Mode::Lagging {
                    next: delivery.transaction.main,
                };
                self.lagging.insert(delivery.id);
                lagging.push(delivery.id);
            }
        }
        self.bytes = 0;
        lagging
    }

    /// Removes a watcher, and all it would still have been told.
    pub(crate) fn remove(&mut self, id: i64) -> Option<Watcher> {
        let watcher = self.watchers.remove(&id)?;
        self.fragments.retain(|response| response.watch_id != id);
        self.changes.retain(|(_, delivery)| {
            if delivery.id == id {
                self.bytes -= delivery.size();
            }
            delivery.id != id
        });
        self.lagging.remove(&id);
        self.progress_due.remove(&id);
        Some(watcher)
    }

    /// Takes what is to be sent next; history and live changes alternate.
    pub(crate) fn take(&mut self, limits: &WatchLimits) -> Next {
        if let Some(response) = self.fragments.pop_front() {
            self.tell(response.watch_id);
            return Next::Response(response);
        }
        // History comes before what is queued, so not before answers: "created" is one of them.
        if self.answers.is_empty() && (self.history_turn || self.changes.is_empty()) {
            self.history_turn = false;
            let mut after = self.lagging.range((Excluded(self.last_lagging), Unbounded));
            if let Some(&id) = after.next().or(self.lagging.first()) {
                self.lagging.remove(&id);
                self.last_lagging = id;
                return Next::History(id);
            }
        }
        if let Some(first) = self.take_change_if(|_| true) {
            self.history_turn = true;
            return Next::Changes(self.take_changes(first, limits));
        }
        let answer = self.answers.pop_front();
        self.answered += usize::from(answer.is_some());
        answer.map_or(Next::Nothing, Next::Response)
    }

    /// Takes the first change, if no answer is before it and `wanted` accepts it.
    fn take_change_if(&mut self, wanted: impl FnOnce(&Delivery) -> bool) -> Option<Delivery> {
        let (after, first) = self.changes.front()?;
        if *after > self.answered || !wanted(first) {
            return None;
        }
        self.bytes -= first.size();
        self.changes.pop_front().map(|(_, first)| first)
    }

    /// Takes following changes of the same watcher, as many as fit into one response.
    fn take_changes(&mut self, first: Delivery, limits: &WatchLimits) -> Vec<Delivery> {
        let id = first.id;
        self.tell(id);
        let (mut events, mut bytes) = (0, 0);
        let mut taken = Vec::new();
        let mut next = Some(first);
        while let Some(delivery) = next {
            events += delivery.picks.iter().len();
            bytes += delivery.size();
            taken.push(delivery);
            next = self.take_change_if(|following| {
                following.id == id
                    && events + following.picks.iter().len() <= limits.response_events
                    && bytes + following.size() <= limits.response_bytes
            });
        }
        taken
    }

    fn tell(&mut self, id: i64) {
        if let Some(watcher) = self.watchers.get_mut(&id) {
            watcher.quiet = false;
        }
    }
}
