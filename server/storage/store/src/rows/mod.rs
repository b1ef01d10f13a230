//! The history on the disk: one [record](crate::record) for each revision and sub-revision.
//!
//! redb rounds a value's page up to a power of two, so from cluster version 6 rows are packed into blocks (`block`).
//! Earlier rows stay single values until a compaction or a defragmentation, and are older than all packed ones.
//! `read` and `write` serve both tables.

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

/// The first cluster version whose members pack rows.
pub(crate) const PACKED_VERSION: u32 = 6;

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
