//! Reads of a queue's state at one revision: its counts, and the first items in the order of delivery.

use super::keys::{CLAIMED, ItemId, Keys, OPEN, OWNERS, RETURNED};
use super::settings::Settings;
use crate::engine::protocol::ranges_in;
use crate::kv::{KeyValue, Op, Order, RangeOptions, RangeResult, SortBy, TxnResult};

/// A queue's claim counts and opening state, which consumers and `status` both read.
#[derive(Debug)]
pub(crate) struct Counts {
    pub(crate) owned: u64,
    /// Claimed items whose owner's lease has ended.
    pub(crate) orphans: u64,
    pub(super) was_opened: bool,
    has_opening_item: bool,
}

impl Counts {
    /// These must be the last operations of their transaction.
    pub(crate) fn read(keys: &Keys, settings: &Settings) -> Vec<Op> {
        let count = |directory| Op::range(keys.directory(directory).count_only());
        let mut ops = vec![count(CLAIMED), count(OWNERS)];
        ops.extend(settings.is_conditional().then(|| Op::get(keys.state(OPEN))));
        let item = settings.opening_item();
        ops.extend(item.map(|name| Op::range(keys.named(name).keys_only().limit(1))));
        ops
    }

    /// `skipped` is the number of operations before those of [`Counts::read`].
    pub(crate) fn new(settings: &Settings, result: &TxnResult, skipped: usize) -> Self {
        let responses = result.responses.get(skipped..).unwrap_or_default();
        let [claimed, owners, open, item] = ranges_in(responses);
        Self {
            owned: owners.count,
            orphans: claimed.count.saturating_sub(owners.count),
            was_opened: !settings.is_conditional() || open.count > 0,
            has_opening_item: item.count > 0,
        }
    }

    pub(crate) fn is_open(&self, settings: &Settings, ready: u64) -> bool {
        let has_size = settings.opening_size().is_some_and(|size| ready >= size);
        self.was_opened || self.has_opening_item || has_size
    }
}

/// An available item, without its value.
#[derive(Debug)]
pub(super) struct Candidate {
    pub(super) id: ItemId,
    pub(super) kv: KeyValue,
    pub(super) is_new: bool,
}

/// The first available items.
#[derive(Debug)]
pub(super) struct Front {
    /// Returned items precede the new ones of their priority.
    pub(super) items: Vec<Candidate>,
    /// Whether `items` is the whole queue.
    pub(super) is_complete: bool,
    /// An upper bound of the queue's length.
    pub(super) max_len: u64,
    /// The number of keys that were read and are no items.
    pub(super) foreign: usize,
}

impl Front {
    pub(super) fn read(keys: &Keys, settings: &Settings, limit: u32) -> [Op; 2] {
        let (start, end) = keys.items();
        let mut new = RangeOptions::between(start, end);
        if !settings.is_priority() {
            new = new.sort(SortBy::ModRevision, Order::Ascending);
        }
        [new, keys.directory(RETURNED)].map(|range| Op::range(range.keys_only().limit(limit)))
    }

    pub(super) fn new(keys: &Keys, new: &RangeResult, returned: &RangeResult) -> Self {
        let candidate = |id, kv: &KeyValue, is_new| Candidate {
            id,
            kv: kv.clone(),
            is_new,
        };
        let as_new = |kv| Some(candidate(keys.id_of_new(kv)?, kv, true));
        let as_returned = |kv: &KeyValue| candidate(keys.id_in(RETURNED, &kv.key), kv, false);
        let news: Vec<_> = new.kvs.iter().filter_map(as_new).collect();
        let foreign = new.kvs.len() - news.len();
        let mut news = news.into_iter().peekable();
        let mut returns = returned.kvs.iter().map(as_returned).peekable();
        // The merged order is known until a list that was cut off runs out.
        let items = std::iter::from_fn(|| match (returns.peek(), news.peek()) {
            (Some(a), Some(b)) if a.id.priority() <= b.id.priority() => returns.next(),
            (Some(_), None) if !new.more => returns.next(),
            (None, _) if returned.more => None,
            _ => news.next(),
        });
        Self {
            items: items.collect(),
            is_complete: !new.more && !returned.more,
            max_len: (new.count + returned.count).saturating_sub(foreign as u64),
            foreign,
        }
    }
}
