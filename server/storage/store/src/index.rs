//! The ordered index in memory: key → the revisions it changed at.
//!
//! Values stay on the disk; the index says where. It is rebuilt by one scan of the rows at open.
//! It is itself multi-version: a reader at revision R ignores what is newer, so the writer may
//! insert while a transaction is under way, and nobody sees half of it.

mod history;
mod loader;
mod queues;
mod search;
mod summary;
mod tree;

use std::ops::Range;

use bytes::Bytes;

pub(crate) use self::loader::Loader;
use self::queues::Queues;
pub(crate) use self::queues::queue_of;
pub(crate) use self::search::{Found, Query, Rank};
pub(crate) use self::summary::Span;
use self::summary::Summary;
#[cfg(test)]
pub(crate) use self::tree::VISITED;
use self::tree::{Entry, Node};
use crate::key_range::KeyRange;
use crate::revision::Revision;
use crate::store::Store;

/// The memory that a key takes beside its name and its changes: its entry, and its share of the tree's nodes and of
/// their unused capacity.
const KEY_BYTES: usize = size_of::<Entry>() + 8;
/// The memory that a change takes, with the unused capacity of a list that grows by half.
const CHANGE_BYTES: usize = 24;

/// What is known of a key's newest version without reading its row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Head {
    pub(crate) revision: Revision,
    pub(crate) create_revision: i64,
    pub(crate) version: i64,
    pub(crate) lease: i64,
    /// Of the value.
    pub(crate) value_bytes: u32,
}

/// A value's length, for a [`Head`].
pub(crate) fn value_bytes(value: &[u8]) -> u32 {
    value.len().min(i32::MAX as usize) as u32
}

/// A version that a reader finds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Seen {
    pub(crate) revision: Revision,
    /// 0 if the key was deleted since: then only the version's row has it.
    pub(crate) create_revision: i64,
}

/// Every key that ever was since the last compaction.
#[derive(Debug, Default)]
pub(crate) struct Index {
    root: Node,
    queues: Queues,
    keys: usize,
    /// An estimate of its memory that depends only on the content, so that members and restarts agree on it.
    bytes: usize,
}

/// One step of compaction: rows to delete, and where to go on.
pub(crate) struct Superseded {
    pub(crate) rows: Vec<Revision>,
    /// Keys that lose changes, and how many of their oldest.
    pub(crate) keys: Vec<(Bytes, usize)>,
    /// The next key to look at; `None` when the end was reached.
    pub(crate) resume: Option<Bytes>,
}

impl Store {
    /// The memory that the index of keys and their history takes, about, in bytes. Compaction frees it.
    #[must_use]
    pub fn index_bytes(&self) -> u64 {
        let index = &self.shared.state.read().index;
        (index.bytes + index.queues.bytes()) as u64
    }

    /// The bytes of the keys that exist in a range, and of their values. The range is spelled as in requests. It reads no
    /// row, and takes logarithmic time.
    #[must_use]
    pub fn live_bytes(&self, key: &[u8], range_end: &[u8]) -> u64 {
        let range = KeyRange::borrowed(key, range_end);
        self.shared.state.read().index.root.live_bytes(&range, true)
    }
}

/// The most memory that one change of a key takes.
pub(crate) fn change_bytes(key: &[u8]) -> u64 {
    (key_bytes(key) + CHANGE_BYTES) as u64
}

/// The memory of a key without its changes. Allocations are multiples of 16 bytes.
fn key_bytes(key: &[u8]) -> usize {
    KEY_BYTES + key.len().next_multiple_of(16)
}

impl Index {
    /// The newest version of a key, if it is not deleted.
    pub(crate) fn head(&self, key: &[u8]) -> Option<Head> {
        self.root.get(key)?.head()
    }

    /// The version of a key that is visible at `at`; with its [`Head`] if it is the newest.
    pub(crate) fn live_at(&self, key: &[u8], at: i64) -> Option<(Revision, Option<Head>)> {
        let history = self.root.get(key)?;
        let revision = history.seen_at(at)?.revision;
        let head = history.head().filter(|head| head.revision == revision);
        Some((revision, head))
    }

    /// The version before `main`, if the key existed then.
    pub(crate) fn before(&self, key: &[u8], main: i64) -> Option<Revision> {
        Some(self.root.get(key)?.seen_at(main - 1)?.revision)
    }

    /// The living keys of `range`, newest versions only, in key order.
    pub(crate) fn heads(&self, range: KeyRange) -> impl Iterator<Item = (&[u8], Head)> {
        self.root
            .entries(range, false, |summary| summary.live > 0)
            .filter_map(|entry| Some((&*entry.key, entry.history.head()?)))
    }

    /// The newest put or delete in `range` up to revision `at`, or 0. A compacted delete may or may not count.
    pub(crate) fn last_change(&self, range: &KeyRange, at: i64) -> i64 {
        self.root.last_change(range, true, at)
    }

    /// The first key of `range` that exists at `at`, and its version then.
    pub(crate) fn first_at(&self, range: KeyRange, at: i64) -> Option<(&[u8], Revision)> {
        let may_exist = |summary: &Summary| summary.live > 0 || summary.changed > at;
        let mut entries = self.root.entries(range, false, may_exist);
        entries.find_map(|entry| Some((&*entry.key, entry.history.seen_at(at)?.revision)))
    }

    /// The keys of `range` that exist at `at` in a version of revision `up_to` or before, with that revision.
    pub(crate) fn unchanged_at(
        &self,
        range: KeyRange,
        at: i64,
        up_to: i64,
    ) -> impl Iterator<Item = (&[u8], i64)> {
        let may_match = move |summary: &Summary| {
            summary.changed > at || (summary.live > 0 && summary.modified.min <= up_to)
        };
        let entries = self.root.entries(range, false, may_match);
        let seen = entries
            .filter_map(move |entry| Some((&*entry.key, entry.history.seen_at(at)?.revision.main)));
        seen.filter(move |&(_, revision)| revision <= up_to)
    }

    /// The keys of `range` that may have changed after `compacted`. One that was deleted after that, and does not exist
    /// at `at`, has the revision of its delete.
    pub(crate) fn deletions(
        &self,
        range: KeyRange,
        compacted: i64,
        at: i64,
    ) -> impl Iterator<Item = (&[u8], Option<i64>)> {
        let entries = (self.root).entries(range, false, move |summary| summary.changed > compacted);
        entries.map(move |entry| {
            let (history, end) = (&entry.history, entry.history.up_to(at));
            let last = history.revisions(end.saturating_sub(1)..end).next();
            let deleted =
                last.filter(|last| last.main > compacted && history.seen_at(at).is_none());
            (&*entry.key, deleted.map(|revision| revision.main))
        })
    }

    /// The newest `limit` changes of a key up to revision `last` that survive a compaction, newest first.
    pub(crate) fn newest_changes(
        &self,
        key: &[u8],
        compacted: i64,
        last: i64,
        limit: usize,
    ) -> Vec<Revision> {
        let Some(history) = self.root.get(key) else {
            return Vec::new();
        };
        let end = history.up_to(last);
        let start = history.superseded(compacted).max(end.saturating_sub(limit));
        let mut found = Vec::from_iter(history.revisions(start..end));
        found.reverse();
        found
    }

    /// The changes in `range` between two revisions, both included, unordered, if at most `keys` of
    /// its keys changed from the first on; and up to which revision they are complete, as there are at
    /// most `per_key` of each. The first revision is always complete, even if a transaction changed a key more
    /// often, so that the caller advances. `None` if more keys changed: scan the rows instead.
    pub(crate) fn changes_of_few(
        &self,
        range: &KeyRange,
        (from, to): (i64, i64),
        keys: usize,
        per_key: usize,
    ) -> Option<(Vec<Revision>, i64)> {
        let mut found = Vec::new();
        let mut complete_to = to;
        let has_changed = |summary: &Summary| summary.changed >= from;
        let entries = self.root.entries(range.clone(), false, has_changed);
        let changed = entries.filter(|entry| entry.history.changed() >= from);
        for (number, Entry { history, .. }) in changed.enumerate() {
            if number == keys {
                return None;
            }
            let start = history.up_to(from - 1);
            let limit = per_key.max(history.up_to(from) - start);
            let mut wanted = history.revisions(start..history.up_to(to));
            found.extend(wanted.by_ref().take(limit));
            if let Some(missing) = wanted.next() {
                complete_to = complete_to.min(missing.main - 1);
            }
        }
        Some((found, complete_to))
    }

    /// Records a put. Revisions of a key only grow.
    pub(crate) fn put(&mut self, key: &[u8], revision: Revision, lease: i64, value: &[u8]) -> Head {
        let mut head = Head {
            revision,
            create_revision: revision.main,
            version: 1,
            lease,
            value_bytes: value_bytes(value),
        };
        self.push(key, revision, |old| {
            if let Some(old) = old {
                head.create_revision = old.create_revision;
                head.version = old.version + 1;
            }
            Some(head)
        });
        head
    }

    /// Records a delete of a living key.
    pub(crate) fn delete(&mut self, key: &[u8], revision: Revision) {
        self.push(key, revision, |_| None);
    }

    /// Takes a row in as it is, in a rebuild or from a mirror; the rows of a key come in the order of their revisions.
    pub(crate) fn load(&mut self, key: &[u8], revision: Revision, head: Option<Head>) {
        self.push(key, revision, |_| head);
    }

    fn push(
        &mut self,
        key: &[u8],
        revision: Revision,
        next: impl FnOnce(Option<Head>) -> Option<Head>,
    ) {
        self.bytes += CHANGE_BYTES;
        let next = |old| {
            let new = next(old);
            self.queues.replace(key, old, new);
            new
        };
        if self.root.push(key, revision, next).old.is_none() {
            self.keys += 1;
            self.bytes += key_bytes(key);
        }
    }

    /// Every living key with a lease, to attach them again after a rebuild.
    pub(crate) fn leased(&self) -> impl Iterator<Item = (&[u8], i64)> {
        self.heads(KeyRange::starting_at(Bytes::new()))
            .map(|(key, head)| (key, head.lease))
            .filter(|&(_, lease)| lease != 0)
    }

    /// How many keys there are, deleted ones that are still in the history included.
    pub(crate) fn len(&self) -> usize {
        self.keys
    }

    /// Whether a row at or below `compacted` survives that compaction.
    pub(crate) fn keeps(&self, key: &[u8], revision: Revision, compacted: i64) -> bool {
        self.root.get(key).is_some_and(|history| {
            let first = history.up_to(revision.main - 1);
            let kept = first.max(history.superseded(compacted))..history.up_to(revision.main);
            history.revisions(kept).any(|kept| kept == revision)
        })
    }

    /// Finds changes that a compaction from one revision to another supersedes, from the key `resume` on: at most `rows` of
    /// them, looking at no more than `keys` keys.
    pub(crate) fn superseded(
        &self,
        compacted: Range<i64>,
        resume: Option<&Bytes>,
        rows: usize,
        keys: usize,
    ) -> Superseded {
        let mut found = Superseded {
            rows: Vec::new(),
            keys: Vec::new(),
            resume: None,
        };
        let rest = KeyRange::starting_at(resume.cloned().unwrap_or_default());
        let entries = self
            .root
            .entries(rest, false, |summary| summary.changed >= compacted.start);
        for (number, Entry { key, history }) in entries.enumerate() {
            let room = rows - found.rows.len();
            let old = history.superseded(compacted.end);
            let count = if number == keys { 0 } else { old.min(room) };
            if count > 0 {
                found.rows.extend(history.revisions(0..count));
                found.keys.push((Bytes::copy_from_slice(key), count));
            }
            if number == keys || count < old {
                found.resume = Some(Bytes::copy_from_slice(key));
                break;
            }
        }
        found
    }

    /// Forgets what [`Self::superseded`] found, before its rows go.
    pub(crate) fn forget(&mut self, keys: &[(Bytes, usize)]) {
        for (key, count) in keys {
            self.bytes -= count * CHANGE_BYTES;
            if self.root.forget(key, *count) {
                self.keys -= 1;
                self.bytes -= key_bytes(key);
            }
        }
    }
}

#[cfg(test)]
mod tests;
