//! Deletes the rows that a compaction has superseded, in steps.
//!
//! The index is in the order of keys, and the file in that of revisions. So the superseded rows are first all taken out
//! of the index, and then deleted in the file's order, which rewrites each block once. That order also deletes a put
//! before its tombstone, so a start after a crash finds the remaining rows again and revives no key.

use std::collections::BTreeMap;

use bytes::Bytes;
use redb::Durability;

use crate::commit::Pending;
use crate::error::StoreFault;
use crate::revision::Revision;
use crate::rows::{self, Removed};
use crate::store::{Shared, Store};

/// The bounds of one search of the index, during which writes wait.
const ROWS_PER_SEARCH: usize = 1024;
const KEYS_PER_SEARCH: usize = 16 * 1024;
/// The bounds of a step. It does more than the writes between two checkpoints cause, so that it keeps up with them.
const SEARCHES_PER_STEP: usize = 128;
const ROWS_PER_STEP: usize = if cfg!(test) { 1024 } else { 128 * 1024 };
const BYTES_PER_STEP: usize = 16 << 20;
/// Rows are sorted in groups of so many revisions, so that no step sorts millions.
const GROUP: i64 = if cfg!(test) { 8 } else { 1 << 16 };

/// A compaction in progress. It takes 16 bytes for each row, which the index has released.
pub(crate) struct Compaction {
    target: i64,
    /// The next key to search from; `None` once the index is done.
    resume: Option<Bytes>,
    groups: BTreeMap<i64, Vec<Revision>>,
    /// Older than all rows in `groups`.
    sorted: Vec<Revision>,
}

impl Compaction {
    /// Takes some rows out of the index. `done` is the revision of the last finished compaction.
    fn search(&mut self, shared: &Shared, done: i64) {
        for _ in 0..SEARCHES_PER_STEP {
            let Some(resume) = &self.resume else { return };
            let found = (shared.state.read().index).superseded(
                done..self.target,
                Some(resume),
                ROWS_PER_SEARCH,
                KEYS_PER_SEARCH,
            );
            shared.state.write().index.forget(&found.keys);
            for row in found.rows {
                self.groups.entry(row.main / GROUP).or_default().push(row);
            }
            self.resume = found.resume;
        }
    }

    /// Deletes the oldest rows that were found.
    fn delete(&mut self, shared: &Shared) -> Result<Removed, StoreFault> {
        while self.sorted.len() < ROWS_PER_STEP
            && let Some((_, mut group)) = self.groups.pop_first()
        {
            group.sort_unstable();
            self.sorted.append(&mut group);
        }
        let mut removed = Removed::default();
        Pending::of(shared)?.commit(shared, Durability::None, |txn, standing| {
            let next = &self.sorted[..self.sorted.len().min(ROWS_PER_STEP)];
            removed = rows::remove(txn, next, BYTES_PER_STEP)?;
            self.sorted.drain(..removed.count);
            if self.is_finished() {
                standing.compacted_rows = self.target;
            }
            Ok(())
        })?;
        *shared.space.rows.lock() -= removed.bytes;
        Ok(removed)
    }

    fn is_finished(&self) -> bool {
        self.resume.is_none() && self.groups.is_empty() && self.sorted.is_empty()
    }
}

impl Store {
    /// Whether a compaction has rows left to [delete](Self::compaction_step).
    #[must_use]
    pub fn is_compacting(&self) -> bool {
        let state = self.shared.state.read();
        state.view.standing.compacted_rows < state.view.standing.compacted
    }

    /// Whether compaction has replaced many pages, which only a checkpoint makes reusable.
    #[must_use]
    pub fn compaction_needs_checkpoint(&self) -> bool {
        let replaced = self.shared.committer.lock().replaced_bytes;
        // A checkpoint writes redb's map of the whole file, so a fixed interval would make the cost quadratic. A longer
        // interval must fit into the file's free pages, because the disk may be nearly full.
        replaced >= BYTES_PER_STEP
            && replaced as u64 >= (self.disk_bytes() / 256).min(self.reclaimable_bytes() / 4)
    }

    /// Does a bounded part of the compaction, unless it is [held](Self::compaction_is_held). A newer compaction waits
    /// for the one in progress. Returns whether there is more.
    ///
    /// # Errors
    /// As [`Self::apply`].
    pub fn compaction_step(&self) -> Result<bool, StoreFault> {
        let shared = &self.shared;
        let mut committer = shared.committer.lock();
        let (target, done) = shared
            .written(|writer| Ok((writer.standing.compacted, writer.standing.compacted_rows)))?;
        if done >= target {
            return Ok(false);
        }
        if self.compaction_is_held() {
            return Ok(true);
        }
        let mut compaction = committer.compaction.take().unwrap_or_else(|| Compaction {
            target,
            resume: Some(Bytes::new()),
            groups: BTreeMap::new(),
            sorted: Vec::new(),
        });
        compaction.search(shared, done);
        if compaction.resume.is_none() {
            committer.replaced_bytes += compaction.delete(shared)?.replaced;
        }
        if compaction.is_finished() {
            shared.compacted_rows.send_replace(compaction.target);
            return Ok(compaction.target < target);
        }
        committer.compaction = Some(compaction);
        Ok(true)
    }
}
