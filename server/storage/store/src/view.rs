//! What readers see: the index and one snapshot of the rows, exchanged together.

use std::cell::Cell;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::{RwLock, RwLockReadGuard};
use quorate_proto::mvccpb::KeyValue;

use crate::error::{EtcdError, StoreFault};
use crate::index::{Found, Head, Index, Query, Rank, Seen, Span};
use crate::key_range::KeyRange;
use crate::lease_rows::LeaseRow;
use crate::memtable::Layers;
use crate::record::{Record, attributes};
use crate::revision::Revision;
use crate::rows::{Cursor, Row};
use crate::tables::Standing;

/// How many keys a reader looks at before it lets the writer in again.
const KEYS_PER_LOCK: usize = 2048;
/// A search by revision cannot be resumed, so it may look at more. Beyond this, the whole range is sorted instead.
const KEYS_PER_RANKING: usize = 4 * KEYS_PER_LOCK;
/// What a version takes in an answer beside its key and value, about.
pub(crate) const NUMBERS_BYTES: usize = 32;

/// The bytes that a version adds to a response.
pub(crate) fn response_bytes(kv: &KeyValue) -> usize {
    kv.key.len() + kv.value.len() + NUMBERS_BYTES
}

/// The state after one batch. One is kept for all readers, so that a read opens no transaction of its own.
pub(crate) struct View {
    pub(crate) standing: Standing,
    /// They may have newer rows by now.
    pub(crate) layers: Arc<Layers>,
    lease_changes: usize,
}

impl View {
    /// What the layers have now, which stands there.
    pub(crate) fn of(layers: &Arc<Layers>, standing: &Standing) -> Arc<Self> {
        Arc::new(Self {
            standing: standing.clone(),
            layers: Arc::clone(layers),
            lease_changes: layers.lease_changes(),
        })
    }

    /// Reads as of this view, without a limit to the answer.
    pub(crate) fn reader<'a>(&'a self, state: &'a RwLock<State>) -> Reader<'a> {
        Reader {
            state,
            layers: &self.layers,
            revision: self.standing.revision,
            compacted: self.standing.compacted,
            is_copying: self.standing.catalog.standby().copying_revision != 0,
            room: Cell::new(usize::MAX),
        }
    }

    /// The leases by id.
    pub(crate) fn leases(
        &self,
    ) -> Result<impl Iterator<Item = Result<(i64, LeaseRow), StoreFault>>, StoreFault> {
        self.layers.leases(self.lease_changes)
    }
}

/// The index and the newest view. The writer changes the index ahead of the view; readers ask it
/// for revisions the view has, and so never see half of a batch.
pub(crate) struct State {
    pub(crate) index: Index,
    pub(crate) view: Arc<View>,
    /// How often another member's state took the place of this one.
    pub(crate) taken_over: u64,
}

#[cfg(test)]
thread_local! {
    /// Rows this thread has read.
    pub(crate) static ROWS_READ: std::cell::Cell<usize> = const { std::cell::Cell::new(0) };
}

/// A row that the index names must be there.
fn indexed_row<'a>(
    layers: &'a Layers,
    revision: Revision,
    cursor: &mut Cursor<'a>,
) -> Result<Row<'a>, StoreFault> {
    #[cfg(test)]
    ROWS_READ.set(ROWS_READ.get() + 1);
    layers
        .row(revision, cursor)?
        .ok_or_else(|| revision.missing())
}

pub(crate) fn read_raw_row<R>(
    layers: &Layers,
    revision: Revision,
    read: impl FnOnce(&[u8]) -> Result<R, StoreFault>,
) -> Result<R, StoreFault> {
    read(&indexed_row(layers, revision, &mut Cursor::default())?)
}

pub(crate) fn read_row<R>(
    layers: &Layers,
    revision: Revision,
    read: impl FnOnce(Record<'_>) -> R,
) -> Result<R, StoreFault> {
    read_raw_row(layers, revision, |row| Record::decode(row).map(read))
}

pub(crate) fn read_key_value(
    layers: &Layers,
    revision: Revision,
    with_value: bool,
) -> Result<KeyValue, StoreFault> {
    read_next_key_value(layers, revision, with_value, &mut Cursor::default())
}

/// As [`read_key_value`], for one of many in ascending order.
pub(crate) fn read_next_key_value<'a>(
    layers: &'a Layers,
    revision: Revision,
    with_value: bool,
    cursor: &mut Cursor<'a>,
) -> Result<KeyValue, StoreFault> {
    let row = indexed_row(layers, revision, cursor)?;
    let consul = attributes(&row);
    let kv = match row {
        row if !with_value => Record::decode(&row)?.without_value().to_key_value(revision),
        Row::Joined(row) => {
            let row = Bytes::from(row);
            // A record ends with its key and value.
            Record::decode(&row)?.to_key_value_in(revision, |key, value| {
                row.slice(row.len() - key.len() - value.len()..)
            })
        }
        row => Record::decode(&row)?.to_key_value(revision),
    };
    Ok(KeyValue { consul, ..kv })
}

/// Reads as of one revision: for readers the view's, for the writer its own, unpublished one.
pub(crate) struct Reader<'a> {
    pub(crate) state: &'a RwLock<State>,
    pub(crate) layers: &'a Layers,
    pub(crate) revision: i64,
    pub(crate) compacted: i64,
    /// A standby has only a part of its source's keys.
    pub(crate) is_copying: bool,
    /// Bytes the answer may still take.
    pub(crate) room: Cell<usize>,
}

impl Reader<'_> {
    /// Rejects a client's read of an incomplete copy.
    pub(crate) fn if_complete(&self) -> Result<&Self, EtcdError> {
        if self.is_copying {
            return Err(EtcdError::CopyIncomplete);
        }
        Ok(self)
    }

    /// The revision to read at; 0 or less asks for the newest.
    pub(crate) fn at(&self, revision: i64) -> Result<i64, EtcdError> {
        if revision <= 0 {
            Ok(self.revision)
        } else if revision > self.revision {
            Err(EtcdError::FutureRevision)
        } else if revision < self.compacted {
            Err(EtcdError::Compacted)
        } else {
            Ok(revision)
        }
    }

    /// Locks the index for a read at `at`; [`EtcdError::Compacted`] if a compaction has overtaken the read.
    pub(crate) fn state_at(&self, at: i64) -> Result<RwLockReadGuard<'_, State>, EtcdError> {
        let state = self.state.read();
        if state.view.standing.compacted > at {
            return Err(EtcdError::Compacted);
        }
        Ok(state)
    }

    /// The versions in `range` that the query selects, in key order or its reverse.
    pub(crate) fn select(&self, range: &KeyRange, query: &Query) -> Result<Vec<Seen>, EtcdError> {
        let (mut found, mut rest) = (Found::default(), Some(range.clone()));
        while let Some(range) = rest {
            let state = self.state_at(query.at)?;
            rest = state.index.collect(range, query, KEYS_PER_LOCK, &mut found);
        }
        Ok(found.versions)
    }

    /// Versions in `range`, in key order, that include the first `query.wanted` by `rank`.
    pub(crate) fn first_by(
        &self,
        rank: Rank,
        range: &KeyRange,
        query: &Query,
    ) -> Result<Vec<Seen>, EtcdError> {
        if query.wanted <= KEYS_PER_RANKING {
            let index = &self.state_at(query.at)?.index;
            if rank == Rank::Created
                && query.descending
                && query.created != Span::ALL
                && let Some(found) = index.last_waiters(range, query, KEYS_PER_RANKING)
            {
                return Ok(found);
            }
            if let Some(found) = index.first_by(rank, range, query, KEYS_PER_RANKING) {
                return Ok(found);
            }
        }
        self.select(range, &query.exhaustive())
    }

    /// The number of keys in `range` that exist at `at`.
    pub(crate) fn count(&self, range: &KeyRange, at: i64) -> Result<usize, EtcdError> {
        let (mut total, mut rest) = (0, Some(range.clone()));
        while let Some(range) = rest {
            let count;
            (count, rest) = self.state_at(at)?.index.count(range, at, KEYS_PER_LOCK);
            total += count;
        }
        Ok(total)
    }

    /// One key as of `at`; with what the index knows besides, if it is the newest version.
    ///
    /// [`EtcdError::Compacted`] if a compaction overtakes the read.
    pub(crate) fn lookup(
        &self,
        key: &[u8],
        at: i64,
    ) -> Result<Option<(Revision, Option<Head>)>, EtcdError> {
        Ok(self.state_at(at)?.index.live_at(key, at))
    }

    /// Takes what a version adds to the answer from its room.
    pub(crate) fn take_room(&self, kv: &KeyValue) -> Result<(), EtcdError> {
        let left = self.room.get().checked_sub(response_bytes(kv));
        self.room.set(left.ok_or(EtcdError::AnswerTooLarge)?);
        Ok(())
    }

    pub(crate) fn key_value(&self, revision: Revision) -> Result<KeyValue, StoreFault> {
        read_key_value(self.layers, revision, true)
    }
}
