//! The history on the disk: one [record](crate::record) for each revision and sub-revision.
//!
//! redb rounds a value's page up to a power of two, so rows are packed into blocks (`block`).
//! Rows of store formats 1 to 4 stay single values until a compaction or a defragmentation, and are older than all packed ones.
//! Reads and deletes serve both tables.

mod block;
mod read;
#[cfg(test)]
mod tests;
mod write;

use redb::{ReadableTable, TableDefinition};

use self::block::BlockKey;
pub(crate) use self::read::{Cursor, Row, Rows};
pub(crate) use self::write::{PushRow, Removed, append, remove};
use crate::error::{StoreFault, disk};
use crate::revision::{Revision, RowKey};

/// Rows that are not packed.
pub(crate) const ROWS: TableDefinition<'static, &'static RowKey, &'static [u8]> =
    TableDefinition::new("rev");
/// Missing in the file of an earlier release.
const BLOCKS: TableDefinition<'static, &'static BlockKey, &'static [u8]> =
    TableDefinition::new("rev_block");

fn revision_of(key: &RowKey) -> Result<Revision, StoreFault> {
    Revision::from_row_key(key).ok_or_else(|| StoreFault::damaged("a row has an invalid revision"))
}

fn last_single(
    rows: &impl ReadableTable<&'static RowKey, &'static [u8]>,
) -> Result<Option<Revision>, StoreFault> {
    let last = rows.last().map_err(disk("reading the rows"))?;
    last.map(|(key, _)| revision_of(key.value())).transpose()
}
