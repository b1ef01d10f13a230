//! Builds the index from rows: those of the file at open, or of a snapshot as it arrives.
//!
//! Rows come in the order of their revisions, so each key would go to a random place of the tree and miss the
//! processor's caches. The loader sorts them in batches, and inserts one batch on another thread while it collects the next.

use std::mem;
use std::ops::Range;
use std::panic::resume_unwind;
use std::thread::{self, JoinHandle};

use super::{Head, Index, value_bytes};
use crate::error::{StoreFault, io_fault};
use crate::record::Record;
use crate::revision::Revision;
use crate::space;

/// The memory of a full batch. Tests use a few rows, so that they cross batches.
const BATCH_BYTES: usize = if cfg!(test) { 2 << 10 } else { 4 << 20 };

/// An index under construction. Dropping it does not block.
#[derive(Default)]
pub(crate) struct Loader {
    batch: Batch,
    /// Returns the index with all earlier batches.
    inserting: Option<JoinHandle<Index>>,
    row_bytes: u64,
}

#[derive(Default)]
struct Batch {
    keys: Vec<u8>,
    /// Each with its key's place in `keys`.
    changes: Vec<(Range<usize>, Revision, Option<Head>)>,
}

impl Loader {
    /// Adds a row that is newer than all others.
    pub(crate) fn add(&mut self, revision: Revision, row: &[u8]) -> Result<(), StoreFault> {
        self.row_bytes += space::row_bytes(row.len());
        let record = Record::decode(row)?;
        let head = (!record.is_tombstone).then(|| Head {
            revision,
            create_revision: record.create_revision,
            version: record.version,
            lease: record.lease,
            value_bytes: value_bytes(record.value),
        });
        let Batch { keys, changes } = &mut self.batch;
        let start = keys.len();
        keys.extend_from_slice(record.key);
        changes.push((start..keys.len(), revision, head));
        if keys.len() + size_of_val(&changes[..]) >= BATCH_BYTES {
            let (batch, index) = (mem::take(&mut self.batch), self.inserted());
            let thread = thread::Builder::new().name("quorate-index".to_owned());
            let thread = thread.spawn(move || batch.insert_into(index));
            self.inserting = Some(thread.map_err(io_fault("building the index"))?);
        }
        Ok(())
    }

    /// The index, and the size of all rows.
    pub(crate) fn finish(mut self) -> (Index, u64) {
        let index = self.inserted();
        (self.batch.insert_into(index), self.row_bytes)
    }

    /// Waits for the earlier batches.
    fn inserted(&mut self) -> Index {
        let joined = self.inserting.take().map(JoinHandle::join).transpose();
        let index = joined.unwrap_or_else(|panic| resume_unwind(panic));
        index.unwrap_or_default()
    }
}

impl Batch {
    fn insert_into(mut self, mut index: Index) -> Index {
        let key = |place: &Range<usize>| &self.keys[place.clone()];
        (self.changes).sort_unstable_by(|a, b| (key(&a.0), a.1).cmp(&(key(&b.0), b.1)));
        for (place, revision, head) in &self.changes {
            index.load(key(place), *revision, *head);
        }
        index
    }
}
