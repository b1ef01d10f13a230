//! Getting rid of holes while the store goes on.
//!
//! What compaction deletes leaves holes in the file, which are filled again but never given back to the system. So the
//! rows are copied into a new file, in order and without holes, a few at a time: rows never change, so what was copied
//! stays right, and only compaction has to wait. When little is left, the rest is copied between two transactions, and
//! the new file takes the place of the old.

use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::apply::AppliedMark;
use crate::draft::Draft;
use crate::error::StoreFault;
use crate::holds::CompactionHold;
use crate::memtable::Layers;
use crate::revision::Revision;
use crate::space;
use crate::store::Store;
use crate::view::View;

/// How much is copied at a time, in bytes; so much can be left for the end, when writes wait for it.
const PIECE: usize = 4 << 20;

/// A new file that is being written. Dropped, it goes, and the old one stays. Compaction deletes nothing meanwhile.
pub struct Defragmentation {
    store: Store,
    draft: Draft,
    /// The last row copied.
    last: Option<Revision>,
    /// Bytes of rows copied.
    copied: u64,
    /// Which state it is of: as [`State::taken_over`](crate::view::State) was.
    state: u64,
    _hold: CompactionHold,
}

impl Store {
    /// Begins to write a new file without holes. It needs [`copy_bytes`](Self::copy_bytes) of disk space.
    ///
    /// # Errors
    /// The disk failed; the store goes on.
    pub fn defragment(&self) -> Result<Defragmentation, StoreFault> {
        let shared = &self.shared;
        let hold = {
            // Not in the middle of a step of compaction.
            let _committer = shared.committer.lock();
            CompactionHold::for_defragmentation(self)
        };
        Ok(Defragmentation {
            store: self.clone(),
            draft: Draft::create(&shared.directory, shared.options.cache_bytes)?,
            last: None,
            copied: 0,
            state: shared.state.read().taken_over,
            _hold: hold,
        })
    }

    /// Resolves when the file that is in use now has been replaced and closed, which frees its disk space.
    pub fn file_closed(&self) -> impl Future<Output = ()> + use<> {
        self.shared.view().layers.file.closed()
    }

    /// Copies what is left, durably, and goes on with the new file. For the thread that applies; the log must be durable
    /// up to what is applied, as for a [checkpoint](Self::checkpoint), which this is, too. `None` if another member's
    /// state has taken the place of the one that was copied: then there was nothing to be done.
    ///
    /// # Errors
    /// The disk failed. The store goes on with the old file, unless it has a [fault](Self::fault) now.
    pub fn finish_defragmentation(
        &self,
        mut new: Defragmentation,
    ) -> Result<Option<AppliedMark>, StoreFault> {
        let shared = &self.shared;
        let _committer = shared.committer.lock();
        let mut writer = shared.writer.lock();
        if let Some(fault) = self.fault() {
            return Err(fault);
        }
        if shared.state.read().taken_over != new.state {
            return Ok(None);
        }
        // All that is applied: nothing is under way.
        let view = shared.view();
        while new.copy(&view)? {}
        let leases = view.leases().and_then(|all| new.draft.add_leases(all));
        leases.inspect_err(|_| new.fail_if_damaged(&view))?;
        let received = shared.received.load(Ordering::Acquire);
        new.draft.finish(&writer.standing, received)?;
        // From here on nobody knows which file a crash would leave.
        let file = new.draft.take_into_use();
        let layers = file.and_then(|file| Layers::open(&Arc::new(file), &writer.standing));
        let layers = layers.map_err(|fault| shared.fail(&fault))?;
        // Whoever still reads it may go on.
        writer.layers.file.abandon();
        writer.layers = layers;
        writer.durable = writer.standing.mark.clone();
        writer.publish(shared);
        Ok(Some(writer.durable.clone()))
    }
}

impl Defragmentation {
    /// Copies some more. Returns whether there is so much left that writes should not have to wait for it: call it
    /// again then. Blocks for the disk.
    ///
    /// # Errors
    /// The disk failed. The store goes on, unless its own file is damaged.
    pub fn step(&mut self) -> Result<bool, StoreFault> {
        let (view, state) = self.store.shared.view_of_state();
        if state != self.state {
            return Ok(false);
        }
        let has_more = self.copy(&view)?;
        drop(view);
        // One sync at the end would hold up the log's, and unsynced pages may not count as used disk space.
        self.draft.sync()?;
        Ok(has_more)
    }

    /// Bytes copied so far; [`Store::stored_bytes`] is about where it ends.
    #[must_use]
    pub fn copied(&self) -> u64 {
        self.copied
    }

    /// Damage to the old file stops the store. Any fault of the new file only ends the defragmentation.
    fn fail_if_damaged(&self, view: &View) {
        if let Some(damage) = view.layers.file.damage() {
            self.store.shared.fail(damage);
        }
    }

    /// Copies a piece; whether there is more.
    fn copy(&mut self, view: &View) -> Result<bool, StoreFault> {
        self.copy_rows(view)
            .inspect_err(|_| self.fail_if_damaged(view))
    }

    fn copy_rows(&mut self, view: &View) -> Result<bool, StoreFault> {
        let start = self.last.map_or(Bound::Unbounded, Bound::Excluded);
        let found = view.layers.scan(start, view.standing.revision)?;
        let (bytes, last) = self.draft.append(|push| {
            let (mut bytes, mut last) = (0, None);
            for row in found {
                let (revision, row) = row?;
                push(revision, &row)?;
                bytes += space::row_bytes(row.len()) as usize;
                last = Some(revision);
                if bytes >= PIECE {
                    break;
                }
            }
            Ok((bytes, last))
        })?;
        self.last = last.or(self.last);
        self.copied += bytes as u64;
        Ok(bytes >= PIECE)
    }
}

#[cfg(test)]
mod tests;
