//! Counts the disk space of the rows and of the file.

use std::ops::{AddAssign, SubAssign};

use parking_lot::Mutex;

use crate::catalog::Catalog;
use crate::store::Store;

/// The smallest page of redb.
const PAGE: u64 = 4096;
/// A lease's rows in two tables, whose pages may be half full.
const LEASE_BYTES: u64 = 128;
/// redb's own tables, and the pages that the last transactions of a copy have freed.
const SPARE_BYTES: u64 = 1 << 20;

/// The space of some rows in a file without holes, in each of the two [layouts](crate::rows).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct RowBytes {
    /// Without the headers of blocks and the branches above them, which add at most 1.5 %.
    pub(crate) packed: u64,
    /// If each row is among others of its size. A small row between large ones takes more.
    pub(crate) single: u64,
}

impl RowBytes {
    /// The space of one row.
    pub(crate) fn of(length: usize) -> Self {
        let length = length as u64;
        // A leaf has a header of 4 bytes, and an entry has its key and its length.
        let entry = length + 20;
        let single = PAGE.checked_div((PAGE - 4) / entry);
        let single = single.unwrap_or((entry + 4).next_power_of_two());
        Self {
            packed: length + 4,
            single: single + single.min(PAGE) / 100,
        }
    }
}

impl AddAssign for RowBytes {
    fn add_assign(&mut self, other: Self) {
        self.packed += other.packed;
        self.single += other.single;
    }
}

impl SubAssign for RowBytes {
    fn sub_assign(&mut self, other: Self) {
        self.packed -= other.packed;
        self.single -= other.single;
    }
}

/// The totals of one store.
pub(crate) struct Space {
    pub(crate) rows: Mutex<RowBytes>,
    /// The version of the catalog that was last measured, and its size.
    catalog: Mutex<(u64, u64)>,
}

impl Space {
    pub(crate) fn new(rows: RowBytes) -> Self {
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
        self.shared.space.rows.lock().packed
    }

    /// The disk space of a defragmented copy or a received snapshot, with a margin. Before cluster version 6, rows of
    /// mixed sizes can take more.
    #[must_use]
    pub fn copy_bytes(&self) -> u64 {
        let (shared, view) = (&self.shared, self.shared.view());
        let (rows, catalog) = (*shared.space.rows.lock(), &view.standing.catalog);
        let rows = if catalog.packs_rows() {
            rows.packed
        } else {
            rows.single
        };
        let leases = shared.leases.read().len() as u64 * LEASE_BYTES;
        rows + rows / 64 + leases + shared.space.catalog_bytes(catalog) + SPARE_BYTES
    }

    /// The disk space that a defragmentation would return.
    #[must_use]
    pub fn reclaimable_bytes(&self) -> u64 {
        self.disk_bytes().saturating_sub(self.copy_bytes())
    }
}
