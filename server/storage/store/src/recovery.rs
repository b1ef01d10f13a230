//! Rebuilds the in-memory index and lease table from the database.

use std::ops::Bound;

use redb::{Database, ReadableDatabase};

use crate::error::{StoreFault, disk};
use crate::file::OpenFile;
use crate::file::progress::Progress;
use crate::index::{Index, Loader};
use crate::lease_rows::LeaseRows;
use crate::lease_table::LeaseTable;
use crate::rows::Rows;

/// Rebuilds the index from the rows, and sums up their sizes.
pub(crate) fn load_index(db: &OpenFile, newest: i64) -> Result<(Index, u64), StoreFault> {
    let rows = Rows::open(&db.begin_read().map_err(disk("reading the rows"))?)?;
    let mut loader = Loader::default();
    let mut progress = Progress::new("building the index", db.allocated());
    for row in rows.scan(Bound::Unbounded, i64::MAX)? {
        let (revision, row) = row?;
        if revision.main > newest {
            return Err(StoreFault::damaged("a row is newer than the store"));
        }
        progress.add(row.len());
        loader.add(revision, &row)?;
    }
    Ok(loader.finish())
}

/// Reads the leases, and attaches their keys again.
pub(crate) fn load_leases(db: &Database, index: &Index) -> Result<LeaseTable, StoreFault> {
    let commit = db.begin_read().map_err(disk("reading the leases"))?;
    let mut leases = LeaseTable::default();
    for row in LeaseRows::open(&commit)?.iter()? {
        let (id, row) = row?;
        leases.insert(id, row);
    }
    for (key, lease) in index.leased() {
        leases.reattach(key, 0, lease);
    }
    Ok(leases)
}
