//! Counts the disk space of the rows and of the file.

use parking_lot::Mutex;

use crate::catalog::Catalog;
use crate::store::Store;

/// A lease's rows in two tables, whose pages may be half full.
const LEASE_BYTES: u64 = 128;
/// redb's own tables, and the pages that the last transactions of a copy have freed.
const SPARE_BYTES: u64 = 1 << 20;

/// The space of a packed row, without the headers of blocks and the branches above them, which add at most 1.5 %.
pub(crate) fn row_bytes(length: usize) -> u64 {
    length as u64 + 4
}

/// The totals of one store.
pub(crate) struct Space {
    pub(crate) rows: Mutex<u64>,
    /// The version of the catalog that was last measured, and its size.
    catalog: Mutex<(u64, u64)>,
}

impl Space {
    pub(crate) fn new(rows: u64) -> Self {
        Self {
            rows: Mutex::new(rows),
            catalog: Mutex::default(),
        }
    }

    fn catalog_bytes(&self, catalog: &Catalog) -> u64 {
        let mut known = self.catalog.lock();
        if known.0 != catalog.version() {
            let sizes = catalog
                .under("")
                .map(|(name, content)| name.len() + content.len() + 32);
            // Their pages may be half full.
            *known = (catalog.version(), 2 * sizes.sum::<usize>() as u64);
        }
        known.1
    }
}

impl Store {
    /// The length of the database's file, which is sparse.
    #[must_use]
    pub fn size_bytes(&self) -> u64 {
        self.shared.view().layers.file.size()
    }

    /// The disk space that the database's file takes.
    #[must_use]
    pub fn disk_bytes(&self) -> u64 {
        self.shared.view().layers.file.allocated()
    }

    /// The size of the history when it is packed. It depends only on the rows, and falls with each compaction.
    #[must_use]
    pub fn stored_bytes(&self) -> u64 {
        *self.shared.space.rows.lock()
    }

    /// The disk space of a defragmented copy or a received snapshot, with a margin.
    #[must_use]
    pub fn copy_bytes(&self) -> u64 {
        let (shared, view) = (&self.shared, self.shared.view());
        let (rows, catalog) = (*shared.space.rows.lock(), &view.standing.catalog);
        let leases = shared.leases.read().len() as u64 * LEASE_BYTES;
        rows + rows / 64 + leases + shared.space.catalog_bytes(catalog) + SPARE_BYTES
    }

    /// The disk space that a defragmentation would return.
    #[must_use]
    pub fn reclaimable_bytes(&self) -> u64 {
        self.disk_bytes().saturating_sub(self.copy_bytes())
    }
}
