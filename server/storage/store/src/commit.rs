//! Transactions of the database: memtable flushes, checkpoints and compaction steps.
//!
//! They run beside [`Store::apply`]. The writer's lock is held only to copy the memtable before a transaction, and to
//! move what was applied meanwhile onto the new commit after it. Lock order: the committer, then the writer.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use redb::{Durability, WriteTransaction};

use crate::alarms::Alarms;
use crate::apply::AppliedMark;
use crate::compaction::Compaction;
use crate::error::{StoreFault, disk};
use crate::memtable::{Layers, Memtable};
use crate::store::{Shared, Store};
use crate::tables::{self, META, Standing};

/// Locked for the length of a transaction, and while the file is replaced.
#[derive(Default)]
pub(crate) struct Committer {
    pub(crate) compaction: Option<Compaction>,
    /// The pages that compaction has replaced since the last checkpoint, in bytes.
    pub(crate) replaced_bytes: usize,
}

/// The state between two batches, to be committed.
pub(crate) struct Pending {
    layers: Arc<Layers>,
    memtable: Memtable,
    standing: Standing,
}

impl Store {
    /// The size of what is applied and not yet in the database, in bytes.
    #[must_use]
    pub fn memtable_bytes(&self) -> usize {
        self.shared.state.read().view.layers.memtable_bytes()
    }

    /// Writes the memtable to the database, without sync, if it has at least `min_bytes`.
    ///
    /// # Errors
    /// As [`Self::apply`].
    pub fn flush(&self, min_bytes: usize) -> Result<(), StoreFault> {
        if self.memtable_bytes() < min_bytes {
            return Ok(());
        }
        let _committer = self.shared.committer.lock();
        // A transaction that this one waited for may have written it.
        if self.memtable_bytes() < min_bytes {
            return Ok(());
        }
        Pending::of(&self.shared)?.commit(&self.shared, Durability::None, |_, _| Ok(()))
    }

    /// Makes everything applied so far survive a crash, and returns up to where that is. Blocks for the disk's sync.
    ///
    /// # Errors
    /// As [`Self::apply`].
    pub fn checkpoint(&self) -> Result<AppliedMark, StoreFault> {
        self.checkpoint_after(|_| Ok(()))
    }

    /// Makes a [`checkpoint`](Self::checkpoint). First calls `flush_log` with the last entry that the checkpoint will
    /// have, so that the durable state is never ahead of the log.
    ///
    /// # Errors
    /// As [`Self::apply`], or the error of `flush_log`.
    pub fn checkpoint_after<E: From<StoreFault>>(
        &self,
        flush_log: impl FnOnce(&AppliedMark) -> Result<(), E>,
    ) -> Result<AppliedMark, E> {
        let mut committer = self.shared.committer.lock();
        let mut pending = Pending::of(&self.shared)?;
        flush_log(&pending.standing.mark)?;
        // What earlier transactions wrote without sync becomes durable with this one.
        pending.commit(&self.shared, Durability::Immediate, |_, _| Ok(()))?;
        committer.replaced_bytes = 0;
        Ok(pending.standing.mark)
    }

    /// Starts a new log after the stored state, whichever log produced it: as if the state had been
    /// [received](Self::install) with `mark`, which must not be of entry 0. Blocks for the disk.
    ///
    /// # Errors
    /// As [`Self::apply`].
    pub fn begin_log(&self, mark: AppliedMark) -> Result<(), StoreFault> {
        let shared = &self.shared;
        let _committer = shared.committer.lock();
        let index = mark.index;
        shared.written(|writer| {
            let standing = &mut writer.standing;
            standing.mark = mark;
            // The alarms were of the old log's members.
            standing.alarms = Alarms::default();
            standing.catalog = standing.catalog.portable();
            Ok(())
        })?;
        Pending::of(shared)?.commit(shared, Durability::Immediate, |txn, _| {
            let mut meta = txn.open_table(META).map_err(disk("opening the tables"))?;
            tables::write_received(&mut meta, index)
        })?;
        shared.received.store(index, Ordering::Release);
        Ok(())
    }
}

impl Pending {
    /// Everything applied so far. The caller holds the committer's lock until it is committed.
    pub(crate) fn of(shared: &Shared) -> Result<Self, StoreFault> {
        shared.written(|writer| {
            Ok(Self {
                layers: Arc::clone(&writer.layers),
                memtable: writer.layers.copy_memtable(),
                standing: writer.standing.clone(),
            })
        })
    }

    /// Writes the memtable, and what `also` does, in one transaction; then publishes the new commit.
    pub(crate) fn commit(
        &mut self,
        shared: &Shared,
        durability: Durability,
        also: impl FnOnce(&WriteTransaction, &mut Standing) -> Result<(), StoreFault>,
    ) -> Result<(), StoreFault> {
        let is_durable = matches!(durability, Durability::Immediate);
        let write = || {
            let action = "opening a write transaction";
            let mut txn = self.layers.file.begin_write().map_err(disk(action))?;
            txn.set_durability(durability).map_err(disk(action))?;
            txn.set_quick_repair(is_durable);
            self.layers.write(&self.memtable, &self.standing, &txn)?;
            also(&txn, &mut self.standing)?;
            self.standing
                .write(&mut txn.open_table(META).map_err(disk(action))?)?;
            let started = Instant::now();
            txn.commit().map_err(disk("committing a transaction"))?;
            shared.commit_times.observe(started.elapsed());
            Layers::open(&self.layers.file, &self.standing)
        };
        let layers = write().map_err(|fault| shared.fail(&fault))?;
        shared.written(|writer| {
            layers.carry_over(&self.layers, &self.memtable);
            writer.layers = layers;
            writer.standing.compacted_rows = self.standing.compacted_rows;
            if is_durable {
                writer.durable = self.standing.mark.clone();
            }
            writer.publish(shared);
            Ok(())
        })
    }
}

#[cfg(test)]
mod tests;
