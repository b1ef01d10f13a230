//! Searches of a key range: its versions in key order, its first versions by revision, and its number of keys.
//!
//! The caller holds the index's lock, which stops the writer, so each call does a bounded amount of work.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use bytes::Bytes;

use super::summary::{Span, Summary};
use super::tree::{Node, Tally, visit};
use super::{Index, Seen};
use crate::key_range::{KeyRange, RangeEnd};

/// The versions that a search selects.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Query {
    /// The revision to read at.
    pub(crate) at: i64,
    pub(crate) created: Span,
    pub(crate) modified: Span,
    pub(crate) descending: bool,
    /// The search may stop after this many matches.
    pub(crate) wanted: usize,
}

impl Query {
    /// Every key that exists at `at`.
    pub(crate) fn all(at: i64) -> Self {
        Self {
            at,
            created: Span::ALL,
            modified: Span::ALL,
            descending: false,
            wanted: usize::MAX,
        }
    }

    /// Every version that passes the same filters, in key order.
    pub(crate) fn exhaustive(&self) -> Self {
        Self {
            descending: false,
            wanted: usize::MAX,
            ..*self
        }
    }

    pub(crate) fn has_filters(&self) -> bool {
        self.created != Span::ALL || self.modified != Span::ALL
    }

    /// Whether a version passes the filters; it does if that depends on an unknown create revision.
    fn admits(&self, seen: &Seen) -> bool {
        self.modified.contains(seen.revision.main)
            && (seen.create_revision == 0 || self.created.contains(seen.create_revision))
    }

    /// Bounds on the create and modification revisions of a subtree's matches; `None` if it has no match.
    fn bounds(&self, summary: &Summary) -> Option<(Span, Span)> {
        if summary.changed > self.at {
            return Some((self.created, self.modified));
        }
        let created = summary.created.intersection(self.created)?;
        Some((created, summary.modified.intersection(self.modified)?))
    }
}

/// The result of a search in key order.
#[derive(Debug, Default)]
pub(crate) struct Found {
    /// The versions found. Those with an unknown create revision have yet to pass the filter on it.
    pub(crate) versions: Vec<Seen>,
    /// How many of them are certain to match.
    matches: usize,
}

/// The revision that versions are sorted by.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rank {
    Created,
    Modified,
}

impl Index {
    /// Adds to `found` in key order, visiting at most `budget` keys. Returns the part of the range that is left.
    pub(crate) fn collect(
        &self,
        range: KeyRange,
        query: &Query,
        budget: usize,
        found: &mut Found,
    ) -> Option<KeyRange> {
        let may_match = |summary: &Summary| query.bounds(summary).is_some();
        let entries = self
            .root
            .entries(range.clone(), query.descending, may_match);
        for (visited, entry) in entries.enumerate() {
            if visited == budget {
                let (start, end) = if query.descending {
                    let after = [&entry.key[..], b"\0"].concat();
                    (range.start, RangeEnd::Before(after.into()))
                } else {
                    (Bytes::copy_from_slice(&entry.key), range.end)
                };
                return Some(KeyRange { start, end });
            }
            let seen = entry.history.seen_at(query.at);
            if let Some(seen) = seen.filter(|seen| query.admits(seen)) {
                found.versions.push(seen);
                found.matches +=
                    usize::from(seen.create_revision != 0 || query.created == Span::ALL);
                if found.matches == query.wanted {
                    break;
                }
            }
        }
        None
    }

    /// Counts the keys that exist at `at`, with about `budget` visits. Returns their number, and the part of the range
    /// that is left.
    pub(crate) fn count(
        &self,
        range: KeyRange,
        at: i64,
        budget: usize,
    ) -> (usize, Option<KeyRange>) {
        let mut tally = Tally {
            at,
            budget,
            live: 0,
        };
        let rest = self.root.count(&range, true, &mut tally).break_value();
        (tally.live, rest.map(|start| KeyRange { start, ..range }))
    }

    /// Versions in key order that include the first `query.wanted` by `rank`; `None` if finding them takes more than
    /// `budget` visits. A best-first search: lock queues ask for their oldest key on every operation.
    pub(crate) fn first_by(
        &self,
        rank: Rank,
        range: &KeyRange,
        query: &Query,
        budget: usize,
    ) -> Option<Vec<Seen>> {
        enum Candidate<'a> {
            Subtree(&'a Node),
            Version(&'a [u8], Seen),
        }
        /// The lowest score is first. Versions whose rank is unknown have this one, and are always returned.
        const UNKNOWN: i64 = i64::MIN;
        let score = |(created, modified): (Span, Span)| {
            let span = match rank {
                Rank::Created => created,
                Rank::Modified => modified,
            };
            if query.descending {
                !span.max
            } else {
                span.min
            }
        };
        let needs_creation = rank == Rank::Created || query.created != Span::ALL;
        let mut candidates = vec![Candidate::Subtree(&self.root)];
        let mut queue = BinaryHeap::from([Reverse((UNKNOWN, 0))]);
        let (mut found, mut matches, mut last, mut visited) = (Vec::new(), 0, UNKNOWN, 0);
        while let Some(Reverse((next, number))) = queue.pop() {
            // The caller breaks ties by key, so it needs all of them.
            if matches >= query.wanted && next > last {
                break;
            }
            let (children, entries) = match candidates[number] {
                Candidate::Subtree(node) => node.within(range),
                Candidate::Version(key, seen) => {
                    found.push((key, seen));
                    matches += usize::from(next != UNKNOWN);
                    last = next;
                    continue;
                }
            };
            visited += children.len() + entries.len();
            if visited > budget {
                return None;
            }
            let subtrees = children.iter().filter_map(|child| {
                visit();
                let bounds = query.bounds(&child.summary)?;
                let is_known = child.summary.changed <= query.at;
                let best = if is_known { score(bounds) } else { UNKNOWN };
                Some((best, Candidate::Subtree(child)))
            });
            let versions = entries.iter().filter_map(|entry| {
                visit();
                let seen = entry.history.seen_at(query.at)?;
                let own = (Span::of(seen.create_revision), Span::of(seen.revision.main));
                let is_known = seen.create_revision != 0 || !needs_creation;
                let own = if is_known { score(own) } else { UNKNOWN };
                let version = Candidate::Version(&entry.key, seen);
                query.admits(&seen).then_some((own, version))
            });
            for (score, candidate) in subtrees.chain(versions) {
                queue.push(Reverse((score, candidates.len())));
                candidates.push(candidate);
            }
        }
        found.sort_unstable_by_key(|(key, _)| *key);
        Some(found.into_iter().map(|(_, seen)| seen).collect())
    }
}
