//! Aggregates over a subtree of the index, with which a search counts it or skips it without visiting its keys.

use super::history::History;

/// Revisions from `min` to `max`, both included.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Span {
    pub(crate) min: i64,
    pub(crate) max: i64,
}

impl Span {
    pub(crate) const ALL: Self = Self {
        min: i64::MIN,
        max: i64::MAX,
    };
    const EMPTY: Self = Self {
        min: i64::MAX,
        max: i64::MIN,
    };

    pub(super) fn of(revision: i64) -> Self {
        Self {
            min: revision,
            max: revision,
        }
    }

    pub(crate) fn contains(self, revision: i64) -> bool {
        self.min <= revision && revision <= self.max
    }

    pub(super) fn intersection(self, other: Self) -> Option<Self> {
        let (min, max) = (self.min.max(other.min), self.max.min(other.max));
        (min <= max).then_some(Self { min, max })
    }

    fn extend(&mut self, other: Self) {
        self.min = self.min.min(other.min);
        self.max = self.max.max(other.max);
    }

    /// Whether both ends are still needed when one key's `old` span is replaced by `new`, which is not older.
    fn outlasts(self, old: Self, new: Self) -> bool {
        old == new || (self.min < old.min && (old.max < self.max || new != Self::EMPTY))
    }
}

/// The newest state of a set of keys. It also holds for a read at any revision from `changed` on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Summary {
    /// The revision of the newest put or delete.
    pub(super) changed: i64,
    /// The number of keys that are not deleted.
    pub(super) live: usize,
    /// The bytes of those keys and their values.
    pub(super) bytes: u64,
    /// The span of the live keys' create revisions.
    pub(super) created: Span,
    /// The span of the live keys' modification revisions.
    pub(super) modified: Span,
}

impl Default for Summary {
    fn default() -> Self {
        Self {
            changed: 0,
            live: 0,
            bytes: 0,
            created: Span::EMPTY,
            modified: Span::EMPTY,
        }
    }
}

impl Summary {
    pub(super) fn of(key: &[u8], history: &History) -> Self {
        let head = history.head();
        Self {
            changed: history.changed(),
            live: usize::from(head.is_some()),
            bytes: head.map_or(0, |head| key.len() as u64 + u64::from(head.value_bytes)),
            created: head.map_or(Span::EMPTY, |head| Span::of(head.create_revision)),
            modified: head.map_or(Span::EMPTY, |head| Span::of(head.revision.main)),
        }
    }

    pub(super) fn merged(mut self, other: Self) -> Self {
        self.changed = self.changed.max(other.changed);
        self.live += other.live;
        self.bytes += other.bytes;
        self.created.extend(other.created);
        self.modified.extend(other.modified);
        self
    }

    /// The summary after one key's changed from `old` to `new`; `None` if it must be computed from all keys again.
    pub(super) fn replaced(mut self, old: Self, new: Self) -> Option<Self> {
        self.live -= old.live;
        self.bytes -= old.bytes;
        let holds = self.created.outlasts(old.created, new.created)
            && self.modified.outlasts(old.modified, new.modified);
        (old.live == 0 || holds).then(|| self.merged(new))
    }
}
