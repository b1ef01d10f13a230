//! One key's entry in the index: the revisions at which it changed.

use std::collections::VecDeque;
use std::ops::Range;

use super::{Head, Seen};
use crate::revision::Revision;

/// A put or a delete. Its fields are flat so that it fits into 16 bytes.
#[derive(Clone, Copy, Debug)]
struct Change {
    main: i64,
    sub: u32,
    /// The length of a put's value, or [`TOMBSTONE`].
    value_bytes: u32,
}

const TOMBSTONE: u32 = u32::MAX;

impl Change {
    fn is_tombstone(self) -> bool {
        self.value_bytes == TOMBSTONE
    }

    fn revision(self) -> Revision {
        Revision::new(self.main, self.sub)
    }
}

/// A key's changes, and the numbers of its newest version (0 after a delete). Never empty.
#[derive(Debug)]
pub(super) struct History {
    /// Inline: most keys are written once, and most reads want this change.
    newest: Change,
    /// Oldest first. Compaction removes from the front.
    older: VecDeque<Change>,
    create_revision: i64,
    version: i64,
    lease: i64,
}

impl History {
    /// A history of one change: a put that results in `head`, or a delete.
    pub(super) fn new(revision: Revision, head: Option<Head>) -> Self {
        Self {
            newest: Change {
                main: revision.main,
                sub: revision.sub,
                value_bytes: head.map_or(TOMBSTONE, |head| head.value_bytes),
            },
            older: VecDeque::new(),
            create_revision: head.map_or(0, |head| head.create_revision),
            version: head.map_or(0, |head| head.version),
            lease: head.map_or(0, |head| head.lease),
        }
    }

    /// Appends a change that is newer than all others.
    pub(super) fn push(&mut self, revision: Revision, head: Option<Head>) {
        let mut older = std::mem::take(&mut self.older);
        if older.len() == older.capacity() {
            // Grows by half, from one: a released lock's key has two changes, and there can be millions.
            older.reserve_exact(older.len() / 2 + 1);
        }
        older.push_back(self.newest);
        *self = Self {
            older,
            ..Self::new(revision, head)
        };
    }

    /// Drops the `count` oldest changes, which must leave at least one.
    pub(super) fn forget(&mut self, count: usize) {
        self.older.drain(..count);
        if self.older.len() * 2 <= self.older.capacity() {
            self.older.shrink_to_fit();
        }
    }

    pub(super) fn len(&self) -> usize {
        self.older.len() + 1
    }

    #[cfg(test)]
    pub(super) fn allocated(&self) -> usize {
        self.older.capacity() * size_of::<Change>()
    }

    /// The revision of the newest change.
    pub(super) fn changed(&self) -> i64 {
        self.newest.main
    }

    /// The revision of the newest change up to revision `main`, or 0.
    pub(super) fn changed_by(&self, main: i64) -> i64 {
        let last = self.up_to(main).checked_sub(1);
        last.map_or(0, |last| self.change(last).main)
    }

    /// The newest version, unless the key is deleted.
    pub(super) fn head(&self) -> Option<Head> {
        (!self.newest.is_tombstone()).then_some(Head {
            revision: self.newest.revision(),
            create_revision: self.create_revision,
            version: self.version,
            lease: self.lease,
            value_bytes: self.newest.value_bytes,
        })
    }

    /// The number of changes at or before revision `main`.
    pub(super) fn up_to(&self, main: i64) -> usize {
        if self.newest.main <= main {
            return self.len();
        }
        self.older.partition_point(|change| change.main <= main)
    }

    /// The change at a position, counted from the oldest.
    fn change(&self, position: usize) -> Change {
        *self.older.get(position).unwrap_or(&self.newest)
    }

    /// The revisions of the changes at these positions.
    pub(super) fn revisions(&self, positions: Range<usize>) -> impl Iterator<Item = Revision> {
        positions.map(|position| self.change(position).revision())
    }

    /// The version that is visible at `at`, unless the key does not exist then.
    pub(super) fn seen_at(&self, at: i64) -> Option<Seen> {
        let change = self.change(self.up_to(at).checked_sub(1)?);
        // If the key was deleted since, only the version's row has its create revision.
        let same_generation = self.create_revision <= change.main;
        (!change.is_tombstone()).then_some(Seen {
            revision: change.revision(),
            create_revision: if same_generation {
                self.create_revision
            } else {
                0
            },
        })
    }

    /// How many of the oldest changes nobody may read once `compacted` is compacted. The newest
    /// at or below it stays, as it is what a read there finds; a tombstone only if it is exactly
    /// there, for a watch that starts there must still see it.
    pub(super) fn superseded(&self, compacted: i64) -> usize {
        let old = self.up_to(compacted);
        match old.checked_sub(1).map(|last| self.change(last)) {
            None => 0,
            Some(last) if last.is_tombstone() && last.main < compacted => old,
            // A transaction's earlier changes of the same key belong to the kept revision.
            Some(last) => self.up_to(last.main - 1),
        }
    }
}
