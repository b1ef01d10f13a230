//! Leases in the database: their times in one table, and their holders in another.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use redb::{
    ReadOnlyTable, ReadTransaction, ReadableTable, ReadableTableMetadata, TableError,
    WriteTransaction,
};

use crate::error::{StoreFault, disk};
use crate::tables::{HOLDERS, LEASES};

const READING: &str = "reading the leases";

/// The stored fields of a lease.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LeaseRow {
    /// Granted TTL in seconds.
    pub(crate) ttl: i64,
    /// Seconds left at the last checkpoint; 0 means all of it.
    pub(crate) remaining: i64,
    /// The user who granted it. Members may differ in whether they know it, so no hash covers it and applying a command
    /// must not depend on it.
    pub(crate) holder: Option<Arc<str>>,
}

/// Leases by id; `None` for one that has ended.
pub(crate) type LeaseChanges = BTreeMap<i64, Option<LeaseRow>>;

/// The leases of one commit.
pub(crate) struct LeaseRows {
    times: ReadOnlyTable<i64, (i64, i64)>,
    holders: Option<ReadOnlyTable<i64, &'static str>>,
}

impl LeaseRows {
    pub(crate) fn open(commit: &ReadTransaction) -> Result<Self, StoreFault> {
        Ok(Self {
            times: commit.open_table(LEASES).map_err(disk(READING))?,
            holders: match commit.open_table(HOLDERS) {
                Err(TableError::TableDoesNotExist(_)) => None,
                opened => Some(opened.map_err(disk(READING))?),
            },
        })
    }

    /// The leases, in order of id.
    pub(crate) fn iter(
        &self,
    ) -> Result<impl Iterator<Item = Result<(i64, LeaseRow), StoreFault>>, StoreFault> {
        Ok(self.times.iter().map_err(disk(READING))?.map(|row| {
            let (id, times) = row.map_err(disk(READING))?;
            let (id, (ttl, remaining)) = (id.value(), times.value());
            let holder = self.holders.as_ref().map(|holders| holders.get(id));
            let holder = holder.transpose().map_err(disk(READING))?.flatten();
            let row = LeaseRow {
                ttl,
                remaining,
                holder: holder.map(|holder| holder.value().into()),
            };
            Ok((id, row))
        }))
    }
}

/// Writes the changed leases in the caller's transaction.
pub(crate) fn write(txn: &WriteTransaction, changes: &LeaseChanges) -> Result<(), StoreFault> {
    if changes.is_empty() {
        return Ok(());
    }
    let written = write_times(txn, changes).and_then(|()| write_holders(txn, changes));
    written.map_err(disk("writing the leases"))
}

/// New leases mostly follow each other, and a cursor takes those together.
fn write_times(txn: &WriteTransaction, changes: &LeaseChanges) -> Result<(), redb::Error> {
    let mut table = txn.open_table(LEASES)?;
    let mut last = (changes.iter())
        .map(|(id, row)| (*id, row.as_ref().map(|row| (row.ttl, row.remaining))))
        .peekable();
    while let Some((id, times)) = last.next() {
        match times {
            Some(times) => table.insert(id, times)?,
            None => table.remove(id)?,
        };
        if !matches!(last.peek(), Some((next, Some(_))) if next - 1 == id) {
            continue;
        }
        let behind = table
            .range((Bound::Excluded(id), Bound::Unbounded))?
            .next()
            .transpose()?
            .map(|(id, _)| id.value());
        let mut gap = table.upper_bound_mut(Bound::Included(id))?;
        while let Some((id, Some(times))) =
            last.next_if(|(id, times)| times.is_some() && behind.is_none_or(|behind| *id < behind))
        {
            gap.insert_before(id, times)?;
        }
        gap.close()?;
    }
    Ok(())
}

fn write_holders(txn: &WriteTransaction, changes: &LeaseChanges) -> Result<(), redb::Error> {
    let mut table = txn.open_table(HOLDERS)?;
    let had_any = !table.is_empty()?;
    for (id, row) in changes {
        match row.as_ref().and_then(|row| row.holder.as_deref()) {
            Some(holder) => table.insert(id, holder)?,
            None if had_any => table.remove(id)?,
            None => None,
        };
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use redb::ReadableDatabase;

    use super::*;

    fn row() -> impl Strategy<Value = LeaseRow> {
        any::<(i64, i64, Option<bool>)>().prop_map(|(ttl, remaining, holder)| LeaseRow {
            ttl,
            remaining,
            holder: holder.map(|holder| holder.to_string().into()),
        })
    }

    proptest! {
        #[test]
        fn leases_are_written_as_one_after_the_other(
            commits in prop::collection::vec(prop::collection::btree_map(-20_i64..20, prop::option::of(row()), 1..30), 1..5),
        ) {
            let backend = redb::backends::InMemoryBackend::new();
            let (db, mut model) = (redb::Builder::new().create_with_backend(backend)?, BTreeMap::new());
            for changes in commits {
                let txn = db.begin_write()?;
                write(&txn, &changes)?;
                txn.commit()?;
                model.extend(changes);
                let rows = LeaseRows::open(&db.begin_read()?)?;
                let living = model.iter().filter_map(|(id, row)| Some((*id, row.clone()?)));
                prop_assert!(rows.iter()?.map(Result::unwrap).eq(living));
            }
        }
    }
}
