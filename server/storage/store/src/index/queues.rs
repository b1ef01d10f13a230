//! The waiters of locks and elections in order of creation, to find a waiter's predecessor without visiting its queue.
//!
//! A waiter's key is the queue's prefix, which ends in `/`, and its lease id in hexadecimal. Lease ids can be random, and
//! then every subtree of the index has waiters from all over the queue, so that a search can skip none.

use std::collections::btree_set::Range;
use std::collections::{BTreeSet, HashMap};
use std::ops::Bound::{Excluded, Included, Unbounded};
use std::sync::Arc;

use super::search::Query;
use super::summary::{Span, Summary};
use super::tree::visit;
use super::{Head, Index, Seen};
use crate::key_range::KeyRange;
use crate::revision::Revision;

/// About the memory that a waiter takes here.
const WAITER_BYTES: usize = 96;
/// The most queues in a range that is searched here. A lock has one for each mode.
const MAX_QUEUES: usize = 8;

/// The live keys that have the form of a waiter's.
#[derive(Debug, Default)]
pub(super) struct Queues {
    /// The prefix, create revision and lease of each.
    waiters: BTreeSet<(Arc<[u8]>, i64, i64)>,
    lengths: HashMap<Arc<[u8]>, usize>,
}

/// The end of a waiter's key. A negative id has a sign, as in Go.
fn suffix(lease: i64) -> String {
    let sign = if lease < 0 { "-" } else { "" };
    format!("{sign}{:x}", lease.unsigned_abs())
}

/// The queue's prefix, if this is a waiter's key.
pub(crate) fn queue_of(key: &[u8], lease: i64) -> Option<&[u8]> {
    if lease == 0 {
        return None;
    }
    let prefix = key.strip_suffix(suffix(lease).as_bytes())?;
    prefix.ends_with(b"/").then_some(prefix)
}

impl Queues {
    pub(super) fn bytes(&self) -> usize {
        self.waiters.len() * WAITER_BYTES
    }

    /// Records that a key's newest version has changed.
    pub(super) fn replace(&mut self, key: &[u8], old: Option<Head>, new: Option<Head>) {
        let [old, new] = [old, new].map(|head| head.map(|head| (head.create_revision, head.lease)));
        if old == new {
            return;
        }
        if let Some((created, lease)) = old
            && let Some((prefix, length)) = queue_of(key, lease).map(|prefix| self.take(prefix))
        {
            self.waiters.remove(&(Arc::clone(&prefix), created, lease));
            if length > 1 {
                self.lengths.insert(prefix, length - 1);
            } else if self.lengths.len() < self.lengths.capacity() / 8 {
                self.lengths.shrink_to(64);
            }
        }
        if let Some((created, lease)) = new
            && let Some((prefix, length)) = queue_of(key, lease).map(|prefix| self.take(prefix))
        {
            self.waiters.insert((Arc::clone(&prefix), created, lease));
            self.lengths.insert(prefix, length + 1);
        }
    }

    fn created_in<'a>(
        &'a self,
        prefix: &Arc<[u8]>,
        created: Span,
    ) -> Range<'a, (Arc<[u8]>, i64, i64)> {
        let first = (Arc::clone(prefix), created.min, i64::MIN);
        let last = (Arc::clone(prefix), created.max, i64::MAX);
        self.waiters.range(first..=last)
    }

    /// The queues whose prefixes are in `range`. `None` if there are too many, or if the range ends within one.
    fn within(&self, range: &KeyRange) -> Option<Vec<&Arc<[u8]>>> {
        let mut queues = Vec::new();
        let mut from = Included((Arc::from(&range.start[..]), i64::MIN, i64::MIN));
        while let Some((prefix, ..)) = self.waiters.range((from, Unbounded)).next()
            && range.ends_after(prefix)
        {
            // Every lease id sorts before "fg".
            if queues.len() == MAX_QUEUES || !range.ends_after(&[prefix, &b"fg"[..]].concat()) {
                return None;
            }
            queues.push(prefix);
            from = Excluded((Arc::clone(prefix), i64::MAX, i64::MAX));
        }
        Some(queues)
    }

    /// Removes a queue's length, to be changed and put back.
    fn take(&mut self, prefix: &[u8]) -> (Arc<[u8]>, usize) {
        let known = self.lengths.remove_entry(prefix);
        known.unwrap_or_else(|| (prefix.into(), 0))
    }
}

impl Index {
    /// The first prefix in `range` that has a queue.
    pub(crate) fn first_queue(&self, range: &KeyRange) -> Option<&[u8]> {
        let first = (Arc::<[u8]>::from(&range.start[..]), i64::MIN, i64::MIN);
        let (prefix, ..) = self.queues.waiters.range(first..).next()?;
        range.ends_after(prefix).then_some(&**prefix)
    }

    /// A queue's length, and the create revision, lease and version at `at` of its first `limit` waiters after a create revision and a lease.
    pub(crate) fn queue(
        &self,
        prefix: &[u8],
        (created, lease): (i64, i64),
        at: i64,
        limit: usize,
    ) -> (usize, Vec<(i64, i64, Revision)>) {
        let Some((prefix, &length)) = self.queues.lengths.get_key_value(prefix) else {
            return (0, Vec::new());
        };
        let after = Excluded((Arc::clone(prefix), created, lease));
        let last = Included((Arc::clone(prefix), i64::MAX, i64::MAX));
        let waiters = self.queues.waiters.range((after, last));
        let versions = waiters
            .take_while(|(_, created, _)| *created <= at)
            .filter_map(|&(_, created, lease)| {
                let (revision, _) =
                    self.live_at(&[prefix, suffix(lease).as_bytes()].concat(), at)?;
                Some((created, lease, revision))
            });
        (length, versions.take(limit).collect())
    }

    /// The create revisions of a queue's waiters, in order.
    pub(crate) fn arrivals(&self, prefix: &[u8]) -> impl Iterator<Item = i64> {
        let waiters = self.queues.created_in(&prefix.into(), Span::ALL);
        waiters.map(|&(_, created, _)| created)
    }

    /// Versions in key order that include the `query.wanted` most recently created. `None` unless `range` has
    /// only a few whole queues, or if finding them takes more than `budget` visits.
    pub(crate) fn last_waiters(
        &self,
        range: &KeyRange,
        query: &Query,
        budget: usize,
    ) -> Option<Vec<Seen>> {
        let queues = self.queues.within(range)?;
        let lengths = queues.iter().map(|&prefix| self.queues.lengths[prefix]);
        let length: usize = lengths.sum();
        if queues.is_empty()
            || query.modified != Span::ALL
            || query.created.min > query.created.max
            || self.count(range.clone(), i64::MAX, budget) != (length, None)
        {
            return None;
        }
        // The queue has the newest state. Keys that have changed since `query.at` come from the tree.
        let mut found = Vec::new();
        let has_changed = |summary: &Summary| summary.changed > query.at;
        let entries = self.root.entries(range.clone(), false, has_changed);
        for (visited, entry) in entries.enumerate() {
            if visited == budget {
                return None;
            }
            if entry.history.changed() > query.at {
                let seen = entry.history.seen_at(query.at);
                found.extend(seen.map(|seen| (entry.key.to_vec(), seen)));
            }
        }
        for prefix in queues {
            let (mut matches, mut oldest) = (0, i64::MAX);
            let waiters = self.queues.created_in(prefix, query.created).rev();
            for (visited, &(_, created, lease)) in waiters.enumerate() {
                // The caller breaks ties by key, so it needs all of them.
                if matches >= query.wanted && created < oldest {
                    break;
                }
                if visited == budget {
                    return None;
                }
                visit();
                let key = [prefix, suffix(lease).as_bytes()].concat();
                let history = self.root.get(&key)?;
                if history.changed() <= query.at {
                    found.push((key, history.seen_at(query.at)?));
                    (matches, oldest) = (matches + 1, created);
                }
            }
        }
        found.sort_unstable_by(|a, b| a.0.cmp(&b.0));
        Some(found.into_iter().map(|(_, seen)| seen).collect())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;
    use crate::index::VISITED;

    fn key(lease: i64) -> Vec<u8> {
        let directory = if lease % 3 == 0 { "read/shared/" } else { "" };
        format!("q/{directory}{lease:x}").into_bytes()
    }

    fn before(max: i64, at: i64) -> Query {
        Query {
            created: Span { max, ..Span::ALL },
            descending: true,
            wanted: 2,
            ..Query::all(at)
        }
    }

    #[test]
    fn a_predecessor_is_found_without_visiting_the_queue_while_waiters_leave() {
        let (mut index, queue) = (Index::default(), KeyRange::borrowed(b"q/", b"q0"));
        let lease = |main: i64| main * 7919 % 30_011;
        for main in 1..=30_000 {
            index.put(&key(lease(main)), Revision::new(main, 0), lease(main), b"");
        }
        index.delete(&key(lease(15_000)), Revision::new(30_001, 0));
        for (at, expected) in [(30_000, 15_000), (30_001, 14_999)] {
            let start = VISITED.get();
            let found = index.last_waiters(&queue, &before(15_000, at), 1000);
            let newest = found.unwrap().iter().map(|seen| seen.revision.main).max();
            assert_eq!(newest, Some(expected));
            assert!(VISITED.get() - start < 500);
        }
        for (end, is_whole) in [(&b"q/g"[..], true), (b"q/7", false)] {
            let part = KeyRange::borrowed(b"q/", end);
            let found = index.last_waiters(&part, &before(15_000, 30_001), 1000);
            assert_eq!(found.is_some(), is_whole);
        }
        for main in (1..=30_000).filter(|&main| main != 15_000) {
            index.delete(&key(lease(main)), Revision::new(30_001 + main, 0));
        }
        assert_eq!((index.queues.bytes(), index.queues.lengths.len()), (0, 0));
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 200, rng_seed: RngSeed::Fixed(14), ..ProptestConfig::default() })]

        /// Waiters come, go, share a revision, and lose their lease, which makes them ordinary keys.
        #[test]
        fn the_last_waiters_are_those_of_a_full_scan(
            changes in prop::collection::vec((1_i64..20, 0_u8..40, any::<bool>()), 1..80),
            (age, max) in (0_i64..10, 0_i64..60),
        ) {
            let (mut index, queue) = (Index::default(), KeyRange::borrowed(b"q/", b"q0"));
            let (mut main, mut created) = (1, HashMap::new());
            for (sub, (lease, kind, is_later)) in (0..).zip(changes) {
                main += i64::from(is_later);
                let revision = Revision::new(main, sub);
                if kind > 25 && index.head(&key(lease)).is_some() {
                    index.delete(&key(lease), revision);
                } else {
                    let head = index.put(&key(lease), revision, if kind == 0 { 0 } else { lease }, b"");
                    created.insert(sub, head.create_revision);
                }
            }
            let query = before(max, main - age);
            let last = |found: Vec<Seen>| {
                let mut found: Vec<_> = found.iter().map(|seen| (created[&seen.revision.sub], seen.revision)).collect();
                found.retain(|(created, _)| *created <= max);
                found.sort_by_key(|(created, _)| -created);
                found.truncate(query.wanted);
                found
            };
            let entries = index.root.entries(queue.clone(), false, |_| true);
            let all = entries.filter_map(|entry| entry.history.seen_at(query.at)).collect();
            let found = index.last_waiters(&queue, &query, usize::MAX);
            let leases: Vec<_> = index.heads(queue).map(|(_, head)| head.lease).collect();
            prop_assert_eq!(found.is_some(), !leases.is_empty() && !leases.contains(&0));
            if let Some(found) = found {
                prop_assert_eq!(last(found), last(all));
            }
        }
    }
}
