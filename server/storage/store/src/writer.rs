//! The one writer: applies batches to the memtable, and publishes them.

use std::sync::Arc;

use crate::apply::{AppliedMark, ApplyBatch, Outcome};
use crate::error::StoreFault;
use crate::memtable::Layers;
use crate::store::Shared;
use crate::tables::Standing;
use crate::view::View;
use crate::writing::{LeaseChange, Writing};

/// What only the writer knows.
pub(crate) struct Writer {
    pub(crate) layers: Arc<Layers>,
    pub(crate) standing: Standing,
    pub(crate) durable: AppliedMark,
    /// Set during a change, so it stays set if one panics half way.
    pub(crate) is_changing: bool,
}

impl Writer {
    pub(crate) fn new(layers: Arc<Layers>, standing: Standing) -> Self {
        Self {
            layers,
            durable: standing.mark.clone(),
            standing,
            is_changing: false,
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
        let revision_before = self.standing.revision;
        let mut writing = Writing {
            state: &shared.state,
            leases: &shared.leases,
            layers: &self.layers,
            operations: &shared.operations,
            minimum_lease_ttl: shared.options.minimum_lease_ttl,
            standing: &mut self.standing,
            changes: Vec::new(),
            transactions: Vec::with_capacity(batch.commands.len()),
            lease_changes: Vec::new(),
            written_bytes: 0,
            row: Vec::new(),
            responses: Default::default(),
        };
        let first = batch.commands.first();
        let has_jumped = first.is_some_and(|first| writing.jump_if_recovered(first.proposed_at_ms));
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
        *shared.space.rows.lock() += written_bytes;
        self.publish(shared);
        tell_clock(shared, lease_changes);
        let revision = self.standing.revision;
        let watchable_from = self.standing.catalog.standby().watchable_from;
        if has_jumped || (revision > revision_before && watchable_from > revision_before) {
            // The history may have a gap. Watchers read it again, and those that need the gap are cancelled.
            shared.hub.skip_to(revision);
        } else {
            shared.hub.publish(&transactions, revision);
        }
        Ok(outcomes)
    }

    /// Lets readers see what was applied.
    pub(crate) fn publish(&self, shared: &Shared) {
        // First: see `auth_feed`.
        shared.auth.publish(self.standing.catalog.auth());
        let view = View::of(&self.layers, &self.standing);
        // The old view is dropped after the lock: freeing it may take redb's own locks.
        let old = std::mem::replace(&mut shared.state.write().view, view);
        drop(old);
        if shared.catalog.borrow().version() != self.standing.catalog.version() {
            shared.catalog.send_replace(self.standing.catalog.clone());
        }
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
            LeaseChange::Paused => clock.set_paused(true),
            LeaseChange::Resumed => clock.resume(now, shared.options.lease_extension),
        }
    }
}
