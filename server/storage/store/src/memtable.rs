//! What is applied and not yet in the database, on top of the commit that it follows.
//!
//! A transaction of redb's costs as much as dozens of rows, so rows wait here until there are many. The log has them
//! meanwhile. A memtable is only appended to, and readers know how much of it is theirs; when it is written, the next
//! commit gets a new one, with what was applied during the transaction.

use std::collections::BTreeMap;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;

use parking_lot::RwLock;
use redb::{ReadableDatabase, WriteTransaction};

use crate::error::{StoreFault, disk};
use crate::file::OpenFile;
use crate::lease_rows::{self, LeaseRow, LeaseRows};
use crate::revision::Revision;
use crate::rows::{self, Cursor, Row, Rows};
use crate::tables::{self, META, Standing};

/// What an entry counts beside its bytes: a guess, so that many small ones fill a memtable, too.
const ENTRY_BYTES: usize = 256;

/// A commit of the database, whose pages it pins, and its memtable.
pub(crate) struct Layers {
    committed: Standing,
    rows: Rows,
    leases: LeaseRows,
    memtable: RwLock<Memtable>,
    /// Open for as long as somebody reads from it, also when another took its place.
    pub(crate) file: Arc<OpenFile>,
}

/// Applied rows and lease changes that are not in the commit.
#[derive(Clone, Default)]
pub(crate) struct Memtable {
    /// By revision; all are newer than the commit's.
    rows: Vec<(Revision, Arc<[u8]>)>,
    /// In the order of the log; `None` ends a lease.
    leases: Vec<(i64, Option<LeaseRow>)>,
    bytes: usize,
}

impl Layers {
    /// What is committed now, which stands there.
    pub(crate) fn open(file: &Arc<OpenFile>, standing: &Standing) -> Result<Arc<Self>, StoreFault> {
        let action = "opening a read transaction";
        let commit = file.begin_read().map_err(disk(action))?;
        Ok(Arc::new(Self {
            committed: standing.clone(),
            rows: Rows::open(&commit)?,
            leases: LeaseRows::open(&commit)?,
            memtable: RwLock::default(),
            file: Arc::clone(file),
        }))
    }

    /// Adds a row that is newer than all others.
    pub(crate) fn push_row(&self, revision: Revision, row: &[u8]) {
        let row = Arc::<[u8]>::from(row);
        let mut memtable = self.memtable.write();
        memtable.bytes += ENTRY_BYTES + row.len();
        memtable.rows.push((revision, row));
    }

    /// Sets a lease, or ends it.
    pub(crate) fn push_lease(&self, id: i64, row: Option<LeaseRow>) {
        let mut memtable = self.memtable.write();
        memtable.bytes += ENTRY_BYTES;
        memtable.leases.push((id, row));
    }

    pub(crate) fn memtable_bytes(&self) -> usize {
        self.memtable.read().bytes
    }

    /// The memtable as it is now. The rows' bytes are shared.
    pub(crate) fn copy_memtable(&self) -> Memtable {
        self.memtable.read().clone()
    }

    /// Takes over what was pushed to `old` after the copy that this commit has `written`.
    pub(crate) fn carry_over(&self, old: &Self, written: &Memtable) {
        let old = old.memtable.read();
        *self.memtable.write() = Memtable {
            rows: old.rows[written.rows.len()..].to_vec(),
            leases: old.leases[written.leases.len()..].to_vec(),
            bytes: old.bytes - written.bytes,
        };
    }

    /// How many changes of leases were pushed.
    pub(crate) fn lease_changes(&self) -> usize {
        self.memtable.read().leases.len()
    }

    /// See [`Rows::get`] for the cursor.
    pub(crate) fn row<'a>(
        &'a self,
        revision: Revision,
        cursor: &mut Cursor<'a>,
    ) -> Result<Option<Row<'a>>, StoreFault> {
        if revision.main <= self.committed.revision {
            return self.rows.get(revision, cursor);
        }
        let rows = &self.memtable.read().rows;
        let found = rows.binary_search_by_key(&revision, |(revision, _)| *revision);
        Ok(found.ok().map(|at| Row::Recent(Arc::clone(&rows[at].1))))
    }

    /// The rows from `start` to the end of revision `last`, in order.
    pub(crate) fn scan(
        &self,
        start: Bound<Revision>,
        last: i64,
    ) -> Result<impl Iterator<Item = Result<(Revision, Row<'_>), StoreFault>>, StoreFault> {
        let committed = self.rows.scan(start, last)?;
        let is_before =
            |(revision, _): &(Revision, _)| !(start, Bound::Unbounded).contains(revision);
        let first = self.memtable.read().rows.partition_point(is_before);
        let recent = (first..)
            .map_while(|at| self.memtable.read().rows.get(at).cloned())
            .take_while(move |(revision, _)| revision.main <= last)
            .map(|(revision, row)| Ok((revision, Row::Recent(row))));
        Ok(committed.chain(recent))
    }

    /// The leases by id, after so many of the [changes](Self::lease_changes).
    pub(crate) fn leases(
        &self,
        changes: usize,
    ) -> Result<impl Iterator<Item = Result<(i64, LeaseRow), StoreFault>>, StoreFault> {
        let committed = self.leases.iter()?;
        let recent = outcomes(&self.memtable.read().leases[..changes]);
        Ok(merged(committed, recent))
    }

    /// Writes a copy of the memtable, and the changed alarms and documents, in the transaction that follows the commit.
    pub(crate) fn write(
        &self,
        memtable: &Memtable,
        standing: &Standing,
        txn: &WriteTransaction,
    ) -> Result<(), StoreFault> {
        if !memtable.rows.is_empty() {
            rows::append(txn, |push| {
                let mut rows = memtable.rows.iter();
                rows.try_for_each(|(revision, row)| push(*revision, row))
            })?;
        }
        lease_rows::write(txn, &outcomes(&memtable.leases))?;
        let mut meta = txn.open_table(META).map_err(disk("opening the tables"))?;
        tables::raise_schema(&mut meta)?;
        if standing.alarms != self.committed.alarms {
            standing.write_alarms(&mut meta)?;
        }
        if standing.catalog != self.committed.catalog {
            standing.catalog.write(&self.committed.catalog, &mut meta)?;
        }
        Ok(())
    }
}

/// What became of each lease in the end.
fn outcomes<T: Clone>(changes: &[(i64, Option<T>)]) -> BTreeMap<i64, Option<T>> {
    let mut last = BTreeMap::new();
    last.extend(changes.iter().cloned());
    last
}

/// Leases by id, with what became of some since.
fn merged<T, E>(
    committed: impl Iterator<Item = Result<(i64, T), E>>,
    recent: BTreeMap<i64, Option<T>>,
) -> impl Iterator<Item = Result<(i64, T), E>> {
    let (mut committed, mut recent) = (committed.peekable(), recent.into_iter().peekable());
    std::iter::from_fn(move || {
        loop {
            let next = match committed.peek() {
                Some(Err(_)) => None,
                Some(Ok((old, _))) => recent.next_if(|(id, _)| id <= old),
                None => recent.next(),
            };
            let Some((id, times)) = next else {
                return committed.next();
            };
            committed.next_if(|old| matches!(old, Ok((old, _)) if *old == id));
            if let Some(times) = times {
                return Some(Ok((id, times)));
            }
        }
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn leases_are_read_as_if_the_changes_were_written(
            mut model in prop::collection::btree_map(-9_i64..9, any::<u8>(), 0..12),
            changes in prop::collection::vec((-9_i64..9, any::<Option<u8>>()), 0..20),
        ) {
            let read = merged(model.clone().into_iter().map(Ok::<_, ()>), outcomes(&changes));
            for (id, times) in changes {
                model.remove(&id);
                model.extend(times.map(|times| (id, times)));
            }
            prop_assert!(read.eq(model.into_iter().map(Ok)));
        }
    }
}
