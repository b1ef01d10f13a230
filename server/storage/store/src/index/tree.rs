//! The index's ordered map: a B+ tree in which every node has a [`Summary`] of its keys (Cormen et al., "Augmenting
//! Data Structures").
//!
//! Every range response has the number of keys in the whole range. A plain ordered map has to visit them all for
//! that, and all deleted keys too, which makes paging and queues quadratic.

use std::collections::VecDeque;
use std::ops::ControlFlow;

use bytes::Bytes;
use parking_lot::Mutex;

use super::Head;
use super::history::History;
use super::summary::Summary;
use crate::key_range::KeyRange;
use crate::revision::Revision;

/// The most entries or children of a node.
const MAX_WIDTH: usize = 32;
/// A narrower node is merged with a sibling.
const MIN_WIDTH: usize = MAX_WIDTH / 4;
/// A leaf grows by this many entries at a time, which bounds its unused memory.
const LEAF_GROWTH: usize = 4;
/// The number of past revisions for which a branch caches its count: one for each client that is paging through it.
const CACHED_COUNTS: usize = 16;

#[cfg(test)]
thread_local! {
    /// Nodes and entries that searches on this thread have visited.
    pub(crate) static VISITED: std::cell::Cell<usize> = const { std::cell::Cell::new(0) };
}

/// Counts a visit of a node or an entry, in tests.
pub(super) fn visit() {
    #[cfg(test)]
    VISITED.set(VISITED.get() + 1);
}

#[derive(Debug)]
pub(super) struct Entry {
    pub(super) key: Box<[u8]>,
    pub(super) history: History,
}

/// A subtree; the default is an empty tree.
#[derive(Debug, Default)]
pub(super) struct Node {
    /// The lowest key that belongs here. A first child has its parent's, and the root's is empty.
    floor: Box<[u8]>,
    pub(super) summary: Summary,
    content: Content,
}

#[derive(Debug)]
enum Content {
    Leaf(Vec<Entry>),
    Branch(Vec<Node>, PastCounts),
}

impl Default for Content {
    fn default() -> Self {
        Self::Leaf(Vec::new())
    }
}

/// A branch's number of live keys at revisions before its last change, newest entry first. Neither writes nor
/// compaction alter these, so they are valid until the branch is split or merged.
type PastCounts = Mutex<VecDeque<(i64, usize)>>;

/// The effect of [`Node::push`] on one key.
pub(super) struct Pushed {
    /// `None` if the key was not in the tree.
    pub(super) old: Option<Summary>,
    new: Summary,
}

/// A count that is made in steps, so that the writer can run between them.
pub(super) struct Tally {
    pub(super) at: i64,
    /// The step ends soon after this many visits.
    pub(super) budget: usize,
    pub(super) live: usize,
}

fn child_for(children: &[Node], key: &[u8]) -> usize {
    children[1..].partition_point(|child| *child.floor <= *key)
}

fn position(entries: &[Entry], key: &[u8]) -> Result<usize, usize> {
    entries.binary_search_by(|entry| (*entry.key).cmp(key))
}

impl Node {
    pub(super) fn get(&self, key: &[u8]) -> Option<&History> {
        match &self.content {
            Content::Leaf(entries) => Some(&entries[position(entries, key).ok()?].history),
            Content::Branch(children, _) => children[child_for(children, key)].get(key),
        }
    }

    /// Appends a change to a key's history. `next` maps the key's head to the new one, where `None` is deleted.
    /// Call it on the root.
    pub(super) fn push(
        &mut self,
        key: &[u8],
        revision: Revision,
        next: impl FnOnce(Option<Head>) -> Option<Head>,
    ) -> Pushed {
        let pushed = self.push_below(key, revision, next);
        if let Some(right) = self.split() {
            let left = std::mem::take(self);
            self.content = Content::Branch(vec![left, right], PastCounts::default());
            self.summarize();
        }
        pushed
    }

    fn push_below(
        &mut self,
        key: &[u8],
        revision: Revision,
        next: impl FnOnce(Option<Head>) -> Option<Head>,
    ) -> Pushed {
        let pushed = match &mut self.content {
            Content::Leaf(entries) => match position(entries, key) {
                Ok(at) => {
                    let history = &mut entries[at].history;
                    let old = Some(Summary::of(key, history));
                    history.push(revision, next(history.head()));
                    let new = Summary::of(key, history);
                    Pushed { old, new }
                }
                Err(at) => {
                    if entries.len() == entries.capacity() {
                        entries.reserve_exact(LEAF_GROWTH);
                    }
                    let history = History::new(revision, next(None));
                    let (new, key) = (Summary::of(key, &history), key.into());
                    entries.insert(at, Entry { key, history });
                    Pushed { old: None, new }
                }
            },
            Content::Branch(children, _) => {
                let at = child_for(children, key);
                let pushed = children[at].push_below(key, revision, next);
                if let Some(right) = children[at].split() {
                    children.insert(at + 1, right);
                }
                pushed
            }
        };
        let old = pushed.old.unwrap_or_default();
        match self.summary.replaced(old, pushed.new) {
            Some(summary) => self.summary = summary,
            None => self.summarize(),
        }
        pushed
    }

    /// Drops a key's `count` oldest changes. Returns whether those were all, and the key is gone.
    pub(super) fn forget(&mut self, key: &[u8], count: usize) -> bool {
        match &mut self.content {
            Content::Leaf(entries) => {
                let Ok(at) = position(entries, key) else {
                    return false;
                };
                if count < entries[at].history.len() {
                    entries[at].history.forget(count);
                    return false;
                }
                entries.remove(at);
                if entries.capacity() - entries.len() > LEAF_GROWTH {
                    entries.shrink_to_fit();
                }
            }
            Content::Branch(children, _) => {
                let at = child_for(children, key);
                if !children[at].forget(key, count) {
                    return false;
                }
                if children[at].width() < MIN_WIDTH {
                    let left = at.saturating_sub(1);
                    let right = children.remove(left + 1);
                    children[left].append(right);
                    if let Some(right) = children[left].split() {
                        children.insert(left + 1, right);
                    }
                }
                // Only the root gets this narrow.
                if children.len() == 1 {
                    *self = children.remove(0);
                }
            }
        }
        // The summary stays: only a deleted key goes, and its delete is older than any revision that can be read.
        true
    }

    fn width(&self) -> usize {
        match &self.content {
            Content::Leaf(entries) => entries.len(),
            Content::Branch(children, _) => children.len(),
        }
    }

    fn summarize(&mut self) {
        let empty = Summary::default();
        self.summary = match &self.content {
            Content::Leaf(entries) => {
                let parts = entries
                    .iter()
                    .map(|entry| Summary::of(&entry.key, &entry.history));
                parts.fold(empty, Summary::merged)
            }
            Content::Branch(children, _) => {
                let parts = children.iter().map(|child| child.summary);
                parts.fold(empty, Summary::merged)
            }
        };
    }

    /// Splits off the upper half of a node that is too wide.
    fn split(&mut self) -> Option<Self> {
        if self.width() <= MAX_WIDTH {
            return None;
        }
        fn upper_half<T>(items: &mut Vec<T>) -> Vec<T> {
            let upper = items.split_off(items.len() / 2);
            items.shrink_to_fit();
            upper
        }
        let (floor, content) = match &mut self.content {
            Content::Leaf(entries) => {
                let upper = upper_half(entries);
                (upper[0].key.clone(), Content::Leaf(upper))
            }
            Content::Branch(children, counts) => {
                counts.get_mut().clear();
                let upper = upper_half(children);
                let floor = upper[0].floor.clone();
                (floor, Content::Branch(upper, PastCounts::default()))
            }
        };
        let mut right = Self {
            floor,
            summary: Summary::default(),
            content,
        };
        self.summarize();
        right.summarize();
        Some(right)
    }

    /// Takes over the content of the next sibling.
    fn append(&mut self, right: Self) {
        self.summary = self.summary.merged(right.summary);
        match (&mut self.content, right.content) {
            (Content::Leaf(entries), Content::Leaf(more)) => {
                entries.reserve_exact(more.len());
                entries.extend(more);
            }
            (Content::Branch(children, counts), Content::Branch(more, _)) => {
                counts.get_mut().clear();
                children.extend(more);
            }
            _ => unreachable!("all leaves have the same depth"),
        }
    }

    /// The children that overlap `range`, or in a leaf the entries in it. The other slice is empty.
    pub(super) fn within(&self, range: &KeyRange) -> (&[Self], &[Entry]) {
        let start = &range.start[..];
        match &self.content {
            Content::Leaf(entries) => {
                let rest = &entries[entries.partition_point(|entry| *entry.key < *start)..];
                let end = rest.partition_point(|entry| range.ends_after(&entry.key));
                (&[], &rest[..end])
            }
            Content::Branch(children, _) => {
                let rest = &children[child_for(children, start)..];
                let end = rest.partition_point(|child| range.ends_after(&child.floor));
                (&rest[..end], &[])
            }
        }
    }

    /// The entries in `range`, in key order or its reverse. Skips the subtrees that `enter` rejects.
    pub(super) fn entries(
        &self,
        range: KeyRange,
        descending: bool,
        enter: impl Fn(&Summary) -> bool,
    ) -> impl Iterator<Item = &Entry> {
        fn take<I: DoubleEndedIterator>(items: &mut I, descending: bool) -> Option<I::Item> {
            let item = if descending {
                items.next_back()
            } else {
                items.next()
            };
            item.inspect(|_| visit())
        }
        let (children, entries) = self.within(&range);
        let (mut path, mut leaf) = (vec![children.iter()], entries.iter());
        std::iter::from_fn(move || {
            loop {
                if let Some(entry) = take(&mut leaf, descending) {
                    return Some(entry);
                }
                match take(path.last_mut()?, descending) {
                    Some(node) if enter(&node.summary) => {
                        let (children, entries) = node.within(&range);
                        path.push(children.iter());
                        leaf = entries.iter();
                    }
                    Some(_) => {}
                    None => {
                        path.pop();
                    }
                }
            }
        })
    }

    /// Adds the live keys in `range` to the tally. When the budget is spent, it breaks with the key to continue from.
    /// `has_end` is whether the range may end inside this subtree.
    pub(super) fn count(
        &self,
        range: &KeyRange,
        has_end: bool,
        tally: &mut Tally,
    ) -> ControlFlow<Bytes> {
        visit();
        let (at, before) = (tally.at, tally.live);
        let mut cache = None;
        if !has_end && range.start[..] <= *self.floor {
            if self.summary.changed <= at {
                tally.live += self.summary.live;
                return ControlFlow::Continue(());
            }
            if let Content::Branch(_, counts) = &self.content {
                if let Some((_, live)) = counts.lock().iter().find(|(of, _)| *of == at) {
                    tally.live += live;
                    return ControlFlow::Continue(());
                }
                // A step never ends between leaves, so it always leaves counts in the cache.
                if tally.budget == 0 {
                    return ControlFlow::Break(Bytes::copy_from_slice(&self.floor));
                }
                cache = Some(counts);
            }
        }
        let (children, entries) = self.within(range);
        for entry in entries {
            visit();
            tally.live += usize::from(entry.history.seen_at(at).is_some());
        }
        for (number, child) in (1..).zip(children) {
            child.count(range, has_end && number == children.len(), tally)?;
        }
        tally.budget = tally.budget.saturating_sub(children.len() + entries.len());
        if let Some(counts) = cache {
            let mut counts = counts.lock();
            counts.truncate(CACHED_COUNTS - 1);
            counts.push_front((at, tally.live - before));
        }
        ControlFlow::Continue(())
    }

    /// The bytes of the live keys in `range`, and of their values. `has_end` is as in [`count`](Self::count).
    pub(super) fn live_bytes(&self, range: &KeyRange, has_end: bool) -> u64 {
        if !has_end && range.start[..] <= *self.floor {
            return self.summary.bytes;
        }
        let (children, entries) = self.within(range);
        let of_entry = |entry: &Entry| Summary::of(&entry.key, &entry.history).bytes;
        let of_child = |(number, child): (usize, &Self)| {
            child.live_bytes(range, has_end && number == children.len())
        };
        let below = (1..).zip(children).map(of_child);
        entries.iter().map(of_entry).chain(below).sum()
    }

    /// The newest put or delete in `range` up to revision `at`, or 0. A delete that a compaction has discarded may or may
    /// not count. `has_end` is as in [`count`](Self::count).
    pub(super) fn last_change(&self, range: &KeyRange, has_end: bool, at: i64) -> i64 {
        if !has_end && range.start[..] <= *self.floor && self.summary.changed <= at {
            return self.summary.changed;
        }
        let (children, entries) = self.within(range);
        let of_entry = |entry: &Entry| entry.history.changed_by(at);
        let of_child = |(number, child): (usize, &Self)| {
            child.last_change(range, has_end && number == children.len(), at)
        };
        let below = (1..).zip(children).map(of_child);
        entries.iter().map(of_entry).chain(below).max().unwrap_or(0)
    }

    /// Checks the invariants, and returns the bytes that the subtree has allocated.
    #[cfg(test)]
    pub(super) fn check(&mut self) -> usize {
        let kept = self.summary;
        self.summarize();
        assert!(kept.changed >= self.summary.changed);
        self.summary.changed = kept.changed;
        assert_eq!(kept, self.summary);
        assert!(self.width() <= MAX_WIDTH);
        assert!(self.floor.is_empty() || self.width() >= MIN_WIDTH);
        let below = match &mut self.content {
            Content::Leaf(entries) => {
                assert!(entries.iter().all(|entry| entry.key >= self.floor));
                let heap = |entry: &Entry| entry.key.len() + entry.history.allocated();
                entries.capacity() * size_of::<Entry>() + entries.iter().map(heap).sum::<usize>()
            }
            Content::Branch(children, _) => {
                assert_eq!(children[0].floor, self.floor);
                let below: usize = children.iter_mut().map(Self::check).sum();
                children.capacity() * size_of::<Self>() + below
            }
        };
        self.floor.len() + below
    }
}
