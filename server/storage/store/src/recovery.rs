//! What is kept in memory, made again of a database.

use redb::{Database, ReadableDatabase, ReadableTable};

use crate::error::{StoreFault, disk};
use crate::index::{Index, Loader};
use crate::lease_rows::LeaseRows;
use crate::lease_table::LeaseTable;
use crate::revision::Revision;
use crate::tables::ROWS;

/// Rebuilds the index from the rows, and sums up their sizes.
pub(crate) fn load_index(db: &Database, newest: i64) -> Result<(Index, u64), StoreFault> {
    let action = "reading the rows";
    let rows = db
        .begin_read()
        .map_err(disk(action))?
        .open_table(ROWS)
        .map_err(disk(action))?;
    let mut loader = Loader::default();
    for row in rows.iter().map_err(disk(action))? {
        let (key, row) = row.map_err(disk(action))?;
        let revision = Revision::from_row_key(key.value())
            .filter(|revision| revision.main <= newest)
            .ok_or_else(|| StoreFault::damaged("a row has an invalid revision"))?;
        loader.add(revision, row.value())?;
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
