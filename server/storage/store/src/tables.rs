//! The tables on the disk, and the one row that says where the state stands.

use bytes::{Buf, BufMut};
use quorate_disk::Disk;
use redb::{Database, ReadableDatabase, ReadableTable, TableDefinition};

use crate::alarms::Alarms;
use crate::apply::AppliedMark;
use crate::catalog::Catalog;
use crate::error::{StoreFault, disk};
use crate::file::OpenFile;
use crate::rows::ROWS;

/// The database's file in the store's directory.
pub(crate) const FILE: &str = "store.redb";

/// Leases: id → (granted TTL, seconds left at the last checkpoint or 0).
pub(crate) const LEASES: TableDefinition<'static, i64, (i64, i64)> = TableDefinition::new("lease");
/// The user who granted a lease, by its id. An earlier release neither creates nor updates this table, so it may be
/// missing, or have rows of leases that have ended.
pub(crate) const HOLDERS: TableDefinition<'static, i64, &'static str> =
    TableDefinition::new("lease_holder");
/// Single rows, by name.
pub(crate) const META: TableDefinition<'static, &'static str, &'static [u8]> =
    TableDefinition::new("meta");

/// [`META`], open for writing.
pub(crate) type MetaTable<'a> = redb::Table<'a, &'static str, &'static [u8]>;

/// [`META`]: what the file is, and in which format.
const SCHEMA: &str = "schema";
const SCHEMA_MAGIC: &[u8; 8] = b"quorstor";
/// The format that this version writes, and the newest that it reads. Each older one is a subset.
const SCHEMA_VERSION: u32 = 5;
/// [`META`]: a [`Standing`].
const STANDING: &str = "standing";

/// [`META`]: the last log entry of the snapshot this state began with, if it came from another member.
const RECEIVED: &str = "received";
/// [`META`]: the [`Alarms`], if there ever was one.
const ALARMS: &str = "alarms";

/// Where the state stands; written in the same transaction as its rows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Standing {
    /// The newest revision; an empty store is at 1.
    pub(crate) revision: i64,
    /// Reads below this revision are refused; 0 if nothing was compacted yet.
    pub(crate) compacted: i64,
    /// Compaction has deleted the rows up to this revision. Local: replicas differ in it.
    pub(crate) compacted_rows: i64,
    /// The newest proposer's clock seen, Unix ms.
    pub(crate) proposed_at_ms: u64,
    pub(crate) mark: AppliedMark,
    /// In a row of their own.
    pub(crate) alarms: Alarms,
    /// In rows of its own.
    pub(crate) catalog: Catalog,
}

impl Default for Standing {
    fn default() -> Self {
        Self {
            revision: 1,
            compacted: 0,
            compacted_rows: 0,
            proposed_at_ms: 0,
            mark: AppliedMark::default(),
            alarms: Alarms::default(),
            catalog: Catalog::default(),
        }
    }
}

impl Standing {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut row = Vec::with_capacity(40 + self.mark.raft_state.len());
        row.put_i64_le(self.revision);
        row.put_i64_le(self.compacted);
        row.put_i64_le(self.compacted_rows);
        row.put_u64_le(self.proposed_at_ms);
        row.put_u64_le(self.mark.index);
        row.put_slice(&self.mark.raft_state);
        row
    }

    pub(crate) fn decode(mut row: &[u8]) -> Result<Self, StoreFault> {
        if row.len() < 40 {
            return Err(StoreFault::damaged("the metadata row is too short"));
        }
        Ok(Self {
            revision: row.get_i64_le(),
            compacted: row.get_i64_le(),
            compacted_rows: row.get_i64_le(),
            proposed_at_ms: row.get_u64_le(),
            mark: AppliedMark {
                index: row.get_u64_le(),
                raft_state: row.to_vec(),
            },
            alarms: Alarms::default(),
            catalog: Catalog::default(),
        })
    }

    /// Reads it as a transaction sees it.
    fn read(meta: &impl ReadableTable<&'static str, &'static [u8]>) -> Result<Self, StoreFault> {
        let get = |name| meta.get(name).map_err(disk("reading the store metadata"));
        let row = get(STANDING)?;
        let row = row.ok_or_else(|| StoreFault::damaged("the metadata row is missing"))?;
        let mut standing = Self::decode(row.value())?;
        if let Some(alarms) = get(ALARMS)? {
            standing.alarms = Alarms::decode(alarms.value())?;
        }
        standing.catalog = Catalog::read(meta)?;
        Ok(standing)
    }

    /// Writes the alarms' row; part of the caller's transaction.
    pub(crate) fn write_alarms(&self, meta: &mut MetaTable<'_>) -> Result<(), StoreFault> {
        meta.insert(ALARMS, &self.alarms.encode()[..])
            .map_err(disk("writing the alarms"))?;
        Ok(())
    }

    /// Writes the row, without alarms and catalog; part of the caller's transaction.
    pub(crate) fn write(&self, meta: &mut MetaTable<'_>) -> Result<(), StoreFault> {
        meta.insert(STANDING, &self.encode()[..])
            .map_err(disk("writing the applied index"))?;
        Ok(())
    }
}

/// The last log entry of the snapshot this state began with; 0 if it was never another member's.
pub(crate) fn received(db: &Database) -> Result<u64, StoreFault> {
    let action = "reading the store's origin";
    let read = db.begin_read().map_err(disk(action))?;
    let meta = read.open_table(META).map_err(disk(action))?;
    let row = meta.get(RECEIVED).map_err(disk(action))?;
    row.map_or(Ok(0), |row| {
        let index = row.value().try_into().map(u64::from_le_bytes);
        index.map_err(|_| StoreFault::damaged("the origin row has the wrong size"))
    })
}

/// Writes the last log entry of the snapshot the state began with, or 0; part of the caller's transaction.
pub(crate) fn write_received(meta: &mut MetaTable<'_>, index: u64) -> Result<(), StoreFault> {
    meta.insert(RECEIVED, &index.to_le_bytes()[..])
        .map_err(disk("writing the store's origin"))?;
    Ok(())
}

fn decode_schema(row: &[u8]) -> Option<u32> {
    let version = row.strip_prefix(SCHEMA_MAGIC)?;
    version.try_into().ok().map(u32::from_le_bytes)
}

/// Writes the format's number; part of the caller's transaction.
pub(crate) fn raise_schema(meta: &mut MetaTable<'_>) -> Result<(), StoreFault> {
    let schema = [&SCHEMA_MAGIC[..], &SCHEMA_VERSION.to_le_bytes()].concat();
    meta.insert(SCHEMA, &schema[..])
        .map_err(disk("writing the schema"))?;
    Ok(())
}

/// Opens or creates a database, and reads where it stands.
pub(crate) fn open(
    directory: &dyn Disk,
    name: &str,
    cache_bytes: usize,
) -> Result<(OpenFile, Standing), StoreFault> {
    let db = OpenFile::open(directory, name, cache_bytes)?;
    let read = db.begin_read().map_err(disk("opening the database"))?;
    let tables = read
        .list_tables()
        .map_err(disk("listing the tables"))?
        .count();
    if tables == 0 {
        drop(read);
        let standing = create(&db)?;
        return Ok((db, standing));
    }
    let path = directory.directory().join(name);
    let foreign = || StoreFault::Foreign { path: path.clone() };
    let meta = match read.open_table(META) {
        Ok(meta) => meta,
        Err(redb::TableError::Storage(error)) => return Err(disk("opening the database")(error)),
        Err(_) => return Err(foreign()),
    };
    let get = |name| meta.get(name).map_err(disk("reading the schema"));
    let schema = get(SCHEMA)?.ok_or_else(foreign)?;
    let version = decode_schema(schema.value()).ok_or_else(foreign)?;
    if version > SCHEMA_VERSION {
        return Err(StoreFault::Newer {
            path,
            found: version,
            known: SCHEMA_VERSION,
        });
    }
    let standing = Standing::read(&meta)?;
    Ok((db, standing))
}

/// Lays out a new database, durably.
fn create(db: &Database) -> Result<Standing, StoreFault> {
    let standing = Standing::default();
    let mut txn = db.begin_write().map_err(disk("creating the database"))?;
    txn.set_quick_repair(true);
    {
        txn.open_table(ROWS).map_err(disk("creating the tables"))?;
        txn.open_table(LEASES)
            .map_err(disk("creating the tables"))?;
        let mut meta = txn.open_table(META).map_err(disk("creating the tables"))?;
        raise_schema(&mut meta)?;
        standing.write(&mut meta)?;
    }
    txn.commit().map_err(disk("creating the database"))?;
    Ok(standing)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use quorate_disk::Directory;

    use super::*;

    fn open_at(path: &Path) -> Result<(OpenFile, Standing), StoreFault> {
        let directory = Directory::open(path.parent().unwrap()).unwrap();
        let name = path.file_name().unwrap().to_str().unwrap();
        open(&directory, name, 1 << 20)
    }

    fn fault(path: &Path) -> StoreFault {
        open_at(path).map(|_| ()).unwrap_err()
    }

    #[test]
    fn a_new_store_is_at_revision_one_and_reads_back() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a");
        let (db, standing) = open_at(&path).unwrap();
        assert_eq!(standing.revision, 1);
        assert!(matches!(fault(&path), StoreFault::InUse { .. }));
        drop(db);
        assert_eq!(open_at(&path).unwrap().1, standing);
    }

    #[test]
    fn foreign_files_are_refused_and_left_alone() {
        let dir = tempfile::tempdir().unwrap();
        let text = dir.path().join("text");
        let content = b"this is a diary, not a database\n".repeat(1000);
        std::fs::write(&text, &content).unwrap();
        assert!(matches!(fault(&text), StoreFault::Foreign { .. }));
        assert_eq!(std::fs::read(&text).unwrap(), content);

        let other = dir.path().join("other");
        let db = Database::create(&other).unwrap();
        let txn = db.begin_write().unwrap();
        txn.open_table(TableDefinition::<u64, u64>::new("x"))
            .unwrap();
        txn.commit().unwrap();
        drop(db);
        assert!(matches!(fault(&other), StoreFault::Foreign { .. }));
    }

    #[test]
    fn a_store_whose_end_is_missing_is_refused_not_a_panic() {
        let dir = tempfile::tempdir().unwrap();
        let (path, cut) = (dir.path().join("whole"), dir.path().join("cut"));
        let (db, _) = open_at(&path).unwrap();
        let mut txn = db.begin_write().unwrap();
        txn.set_quick_repair(true);
        let filler = vec![7; 1 << 20];
        txn.open_table(META)
            .unwrap()
            .insert("filler", &filler[..])
            .unwrap();
        txn.commit().unwrap();
        // As `kill -9` leaves it: redb has to look at how long the file is.
        std::fs::copy(&path, &cut).unwrap();
        let whole = std::fs::metadata(&cut).unwrap().len();
        for pages in (2..whole / 4096).step_by(19) {
            std::fs::copy(&path, &cut).unwrap();
            let file = std::fs::File::options().write(true).open(&cut).unwrap();
            file.set_len(pages * 4096).unwrap();
            assert!(open_at(&cut).is_err(), "cut to {pages} pages");
        }
    }

    #[test]
    fn a_newer_format_is_refused_by_name() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("newer");
        let (db, _) = open_at(&path).unwrap();
        let txn = db.begin_write().unwrap();
        let schema = [&SCHEMA_MAGIC[..], &99_u32.to_le_bytes()].concat();
        txn.open_table(META)
            .unwrap()
            .insert(SCHEMA, &schema[..])
            .unwrap();
        txn.commit().unwrap();
        drop(db);
        let fault = fault(&path);
        assert!(matches!(
            fault,
            StoreFault::Newer {
                found: 99,
                known: SCHEMA_VERSION,
                ..
            }
        ));
        assert!(fault.to_string().contains("format 99"), "{fault}");
    }
}
