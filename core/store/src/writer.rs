//! The one writer: batches, their publication, and transactions of the disk.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use redb::{Durability, WriteTransaction};

use crate::alarms::Alarms;
use crate::apply::{AppliedMark, ApplyBatch, Outcome};
use crate::error::{StoreFault, disk};
use crate::memtable::Layers;
use crate::store::{Shared, stored_size};
use crate::tables::{self, META, ROWS, Standing};
use crate::view::View;
use crate::writing::{LeaseChange, Writing};

/// Rows one step of compaction deletes at most: what a command behind it may have to wait for.
const ROWS_PER_STEP: usize = 1024;
/// Keys one step of compaction looks at.
const KEYS_PER_STEP: usize = 16 * 1024;

/// What only the writer knows.
pub(crate) struct Writer {
    pub(crate) layers: Arc<Layers>,
    pub(crate) standing: Standing,
    pub(crate) durable: AppliedMark,
    /// Where compaction goes on; `None` is at the start.
    compaction_cursor: Option<Bytes>,
}

impl Writer {
    pub(crate) fn new(layers: Arc<Layers>, standing: Standing) -> Self {
        Self {
            layers,
            durable: standing.mark.clone(),
            standing,
            compaction_cursor: None,
        }
    }

    /// Applies a batch, and publishes it.
    pub(crate) fn apply(
        &mut self,
        shared: &Shared,
        batch: ApplyBatch,
    ) -> Result<Vec<Outcome>, StoreFault> {
        if batch.mark.index < self.standing.mark.index {
            return Err(StoreFault::damaged(format!(
                "entry {} was applied after entry {}",
                batch.mark.index, self.standing.mark.index
            )));
        }
        let compacted = self.standing.compacted;
        let mut writing = Writing {
            state: &shared.state,
            leases: &shared.leases,
            layers: &self.layers,
            minimum_lease_ttl: shared.options.minimum_lease_ttl,
            standing: &mut self.standing,
            changes: Vec::new(),
            transactions: Vec::with_capacity(batch.commands.len()),
            lease_changes: Vec::new(),
            written_bytes: 0,
            row: Vec::new(),
            responses: Default::default(),
        };
        let mut outcomes = Vec::with_capacity(batch.commands.len());
        for command in batch.commands {
            outcomes.push(writing.apply(command)?);
        }
        let Writing {
            transactions,
            lease_changes,
            written_bytes,
            ..
        } = writing;
        self.standing.mark = batch.mark;
        if self.standing.compacted != compacted {
            self.compaction_cursor = None;
        }
        shared
            .stored_bytes
            .fetch_add(written_bytes, Ordering::AcqRel);
        if self.layers.memtable_bytes() >= shared.options.memtable_bytes {
            self.commit(Durability::None, |_| Ok(()))?;
        }
        self.publish(shared);
        tell_clock(shared, lease_changes);
        shared.hub.publish(&transactions, self.standing.revision);
        Ok(outcomes)
    }

    /// Writes the memtable, and what `also` does, in one transaction of the disk. [Publish](Self::publish) afterwards: the
    /// old view pins the old pages.
    fn commit(
        &mut self,
        durability: Durability,
        also: impl FnOnce(&WriteTransaction) -> Result<(), StoreFault>,
    ) -> Result<(), StoreFault> {
        let action = "opening a write transaction";
        let is_durable = matches!(durability, Durability::Immediate);
        let mut txn = self.layers.file.begin_write().map_err(disk(action))?;
        txn.set_durability(durability).map_err(disk(action))?;
        txn.set_quick_repair(is_durable);
        self.layers.write(&self.standing, &txn)?;
        also(&txn)?;
        txn.commit().map_err(disk("committing a transaction"))?;
        self.layers = Layers::open(&self.layers.file, &self.standing)?;
        if is_durable {
            self.durable = self.standing.mark.clone();
        }
        Ok(())
    }

    /// Lets readers see what was applied.
    pub(crate) fn publish(&self, shared: &Shared) {
        let view = View::of(&self.layers, &self.standing);
        // The old view is dropped after the lock: freeing it may take redb's own locks.
        let old = std::mem::replace(&mut shared.state.write().view, view);
        drop(old);
        if shared.catalog.borrow().version() != self.standing.catalog.version() {
            shared.catalog.send_replace(self.standing.catalog.clone());
        }
    }

    /// Makes everything applied so far survive a crash.
    pub(crate) fn checkpoint(&mut self, shared: &Shared) -> Result<AppliedMark, StoreFault> {
        // What earlier transactions wrote without sync becomes durable with this one.
        self.commit(Durability::Immediate, |_| Ok(()))?;
        self.publish(shared);
        Ok(self.durable.clone())
    }

    /// Gives the state a place in another log, durably. The alarms were of that log's members.
    pub(crate) fn begin_log(
        &mut self,
        shared: &Shared,
        mark: AppliedMark,
    ) -> Result<(), StoreFault> {
        let index = mark.index;
        self.standing.mark = mark;
        self.standing.alarms = Alarms::default();
        self.standing.catalog = self.standing.catalog.portable();
        self.commit(Durability::Immediate, |txn| {
            let mut meta = txn.open_table(META).map_err(disk("opening the tables"))?;
            tables::write_received(&mut meta, index)
        })?;
        self.publish(shared);
        Ok(())
    }

    /// Deletes a bounded number of compacted rows. Returns whether there are more.
    pub(crate) fn compaction_step(&mut self, shared: &Shared) -> Result<bool, StoreFault> {
        let target = self.standing.compacted;
        if self.standing.compacted_rows >= target {
            return Ok(false);
        }
        if shared.compaction_holds.are_there() {
            return Ok(true);
        }
        let cursor = self.compaction_cursor.as_ref();
        let found =
            shared
                .state
                .read()
                .index
                .superseded(target, cursor, ROWS_PER_STEP, KEYS_PER_STEP);
        let finished = found.resume.is_none();
        if !found.rows.is_empty() || finished {
            if finished {
                self.standing.compacted_rows = target;
            }
            let mut freed = 0;
            self.commit(Durability::None, |txn| {
                let mut rows = txn.open_table(ROWS).map_err(disk("opening the rows"))?;
                for revision in &found.rows {
                    let row = rows
                        .remove(&revision.row_key())
                        .map_err(disk("deleting a compacted row"))?;
                    freed += row.map_or(0, |row| stored_size(row.value()));
                }
                Ok(())
            })?;
            shared.stored_bytes.fetch_sub(freed, Ordering::AcqRel);
            shared.state.write().index.forget(&found.keys);
            self.publish(shared);
        }
        self.compaction_cursor = found.resume;
        if finished {
            shared.compacted_rows.send_replace(target);
        }
        Ok(!finished)
    }
}

fn tell_clock(shared: &Shared, changes: Vec<LeaseChange>) {
    if changes.is_empty() {
        return;
    }
    let mut clock = shared.lease_clock.lock();
    let now = shared.options.clock.now();
    for change in changes {
        match change {
            LeaseChange::Granted { id, ttl } => clock.granted(id, crate::leases::seconds(ttl), now),
            LeaseChange::Revoked { id } => clock.revoked(id),
        }
    }
}
