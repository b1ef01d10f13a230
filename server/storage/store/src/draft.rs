//! A store's file under construction, beside the one in use: written from front to back, so that it is dense, and
//! given the store's name when all of it is durable. A crash leaves the old file or the new one.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use quorate_disk::Disk;
use redb::{Durability, WriteTransaction};

use crate::catalog::Catalog;
use crate::error::{StoreFault, disk, io_fault};
use crate::file::{OpenFile, Unfinished};
use crate::lease_rows::{self, LeaseRow};
use crate::rows::{self, PushRow};
use crate::tables::{self, FILE, META, Standing};

/// How the names of such files begin.
const PREFIX: &str = "unfinished-";
/// How they began before.
const FORMER_PREFIX: &str = "received-";
/// Bounds the memory for a copy of the leases.
const LEASES_AT_A_TIME: usize = 4096;
/// Tells them apart that are written at a time.
static NUMBER: AtomicU64 = AtomicU64::new(0);

/// A file that is being written. Dropped, it goes; that does not block.
pub(crate) struct Draft {
    /// There until it is taken into use.
    db: Option<OpenFile>,
    file: Option<Unfinished>,
}

/// Removes what a crash left of such files.
pub(crate) fn remove_unfinished(directory: &dyn Disk) -> Result<(), StoreFault> {
    let action = "removing an unfinished file";
    let names = directory.list().map_err(io_fault(action))?;
    for name in names {
        if name.starts_with(PREFIX) || name.starts_with(FORMER_PREFIX) {
            directory.remove(&name).map_err(io_fault(action))?;
        }
    }
    Ok(())
}

/// Whether there is a store.
pub(crate) fn is_store_there(directory: &dyn Disk) -> Result<bool, StoreFault> {
    let names = directory
        .list()
        .map_err(io_fault("checking for the store file"))?;
    Ok(names.iter().any(|name| name == FILE))
}

impl Draft {
    pub(crate) fn create(
        directory: &Arc<dyn Disk>,
        cache_bytes: usize,
    ) -> Result<Self, StoreFault> {
        let number = NUMBER.fetch_add(1, Ordering::Relaxed);
        let name = format!("{PREFIX}{}-{number}.redb", std::process::id());
        let file = Unfinished::new(Arc::clone(directory), name.clone());
        let (db, _) = tables::open(directory.as_ref(), &name, cache_bytes)?;
        Ok(Self {
            db: Some(db),
            file: Some(file),
        })
    }

    pub(crate) fn db(&self) -> &OpenFile {
        self.db.as_ref().expect("it is there until it is in use")
    }

    fn begin(&self, durability: Durability) -> Result<WriteTransaction, StoreFault> {
        let action = "opening a write transaction";
        let mut txn = self.db().begin_write().map_err(disk(action))?;
        txn.set_durability(durability).map_err(disk(action))?;
        Ok(txn)
    }

    /// Adds rows behind those there are: as many as `write` pushes. The catalog's cluster version decides their layout.
    pub(crate) fn append<R>(
        &self,
        write: impl FnOnce(&mut PushRow<'_>) -> Result<R, StoreFault>,
    ) -> Result<R, StoreFault> {
        let txn = self.begin(Durability::None)?;
        let written = rows::append(&txn, write)?;
        txn.commit().map_err(disk("writing the rows"))?;
        Ok(written)
    }

    /// Adds leases.
    pub(crate) fn add_leases(
        &self,
        leases: impl IntoIterator<Item = Result<(i64, LeaseRow), StoreFault>>,
    ) -> Result<(), StoreFault> {
        let txn = self.begin(Durability::None)?;
        let added = |lease: Result<_, _>| lease.map(|(id, row)| (id, Some(row)));
        let mut leases = leases.into_iter().map(added).peekable();
        while leases.peek().is_some() {
            let some: Result<_, StoreFault> = leases.by_ref().take(LEASES_AT_A_TIME).collect();
            lease_rows::write(&txn, &some?)?;
        }
        txn.commit().map_err(disk("writing the leases"))
    }

    /// Makes durable what is written so far.
    pub(crate) fn sync(&self) -> Result<(), StoreFault> {
        let txn = self.begin(Durability::Immediate)?;
        txn.commit().map_err(disk("writing a new store file"))
    }

    /// Writes where the state stands, and the last log entry of the snapshot it began with, or 0; and makes all of it
    /// durable.
    pub(crate) fn finish(&self, standing: &Standing, received: u64) -> Result<(), StoreFault> {
        let mut txn = self.begin(Durability::Immediate)?;
        txn.set_quick_repair(true);
        {
            let mut meta = txn.open_table(META).map_err(disk("opening the tables"))?;
            standing.write(&mut meta)?;
            standing.write_alarms(&mut meta)?;
            standing.catalog.write(&Catalog::default(), &mut meta)?;
            tables::write_received(&mut meta, received)?;
        }
        txn.commit().map_err(disk("committing a new store file"))
    }

    /// Gives it the store's name, in the place of whatever has that.
    pub(crate) fn take_into_use(mut self) -> Result<OpenFile, StoreFault> {
        if let Some(file) = self.file.take() {
            file.keep_as(FILE)
                .map_err(io_fault("renaming a new store file"))?;
        }
        Ok(self.db.take().expect("it is there until now"))
    }
}

impl Drop for Draft {
    fn drop(&mut self) {
        if let Some(db) = &self.db {
            db.abandon();
        }
    }
}
