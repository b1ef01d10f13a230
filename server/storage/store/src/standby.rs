//! The standby state: only one mirror writes keys and leases, until an operator promotes the cluster.
//!
//! The state is a catalog document. The mirror's position needs none: it is the store's revision, because `mirrored`
//! writes every change at the revision that it has in the source.

mod mirrored;
#[cfg(test)]
mod tests;

use std::path::Path;

use quorate_disk::Directory;
use quorate_proto::log::command::Op;
use quorate_proto::v1::standby_change::Change;
use quorate_proto::v1::{MirrorAttachRequest, Promotion, StandbyState};

pub use self::mirrored::MAX_MIRROR_BATCH_BYTES;
use crate::error::{EtcdError, StoreFault, disk, io_fault};
use crate::store::Store;
use crate::tables::{self, FILE, META};
use crate::writing::{LeaseChange, Writing};

/// The catalog document that holds the [`StandbyState`].
pub(crate) const STATE: &str = "standby/state";
/// The limit of revisions and versions. Snapshots have the same, and counting on from it cannot overflow.
pub(crate) const MAX_REVISION: i64 = 1 << 62;
/// The longest description of a source.
const MAX_SOURCE_BYTES: usize = 1024;

impl Store {
    /// Whether only a mirror may write keys and leases.
    #[must_use]
    pub fn is_standby(&self) -> bool {
        self.shared.state.read().view.standing.catalog.is_standby()
    }

    /// The revision, and the standby state at that revision; the default if the cluster has never been a standby.
    #[must_use]
    pub fn standby(&self) -> (i64, StandbyState) {
        let standing = &self.shared.view().standing;
        (standing.revision, standing.catalog.standby().clone())
    }

    /// Makes the closed store in `directory` a standby without a source, so that its leases never start to expire.
    ///
    /// # Errors
    /// As [`open`](Self::open).
    pub fn demote_in(directory: &Path) -> Result<(), StoreFault> {
        let directory = Directory::open(directory).map_err(io_fault("opening the directory"))?;
        let (db, standing) = tables::open(&directory, FILE, 0)?;
        let mut catalog = standing.catalog.clone();
        catalog.set_standby(demoted(catalog.standby(), standing.proposed_at_ms));
        let action = "writing the standby state";
        let mut txn = db.begin_write().map_err(disk(action))?;
        txn.set_quick_repair(true);
        let mut meta = txn.open_table(META).map_err(disk(action))?;
        catalog.write(&standing.catalog, &mut meta)?;
        drop(meta);
        txn.commit().map_err(disk(action))
    }
}

fn demoted(before: &StandbyState, now_ms: u64) -> StandbyState {
    StandbyState {
        is_standby: true,
        since_ms: now_ms,
        copying_revision: before.copying_revision,
        watchable_from: before.watchable_from,
        ..StandbyState::default()
    }
}

impl Writing<'_> {
    /// Rejects a change of keys or leases on a standby.
    pub(crate) fn check_not_standby(&self, op: &Op) -> Result<(), EtcdError> {
        let changes_data = match op {
            Op::Put(_)
            | Op::DeleteRange(_)
            | Op::Txn(_)
            | Op::Bounded(_)
            | Op::V2(_)
            | Op::Consul(_)
            | Op::Queue(_)
            | Op::LeaseGrant(_)
            | Op::LeaseRevoke(_) => true,
            Op::Compact(_)
            | Op::LeaseCheckpoint(_)
            | Op::Alarm(_)
            | Op::Amend(_)
            | Op::Attributed(_)
            | Op::Auth(_)
            | Op::Standby(_) => false,
        };
        if changes_data && self.standing.catalog.is_standby() {
            return Err(EtcdError::Standby);
        }
        Ok(())
    }

    /// `now_ms` is the proposer's wall clock.
    pub(crate) fn change_standby(&mut self, change: Change, now_ms: u64) -> Result<(), EtcdError> {
        match change {
            Change::Demote(_) => {
                self.enter(demoted(self.standing.catalog.standby(), now_ms));
                Ok(())
            }
            Change::Promote(promotion) => self.promote(promotion, now_ms),
            Change::Attach(request) => self.attach(request, now_ms),
            Change::Write(request) => self.write_mirrored(request, now_ms),
        }
    }

    /// Begins a state in which an earlier mirror can no longer write.
    fn enter(&mut self, state: StandbyState) {
        self.lease_changes.push(if state.is_standby {
            LeaseChange::Paused
        } else {
            LeaseChange::Resumed
        });
        self.discard_parts();
        self.standing.catalog.set_standby(state);
    }

    fn attach(&mut self, request: MirrorAttachRequest, now_ms: u64) -> Result<(), EtcdError> {
        if request.mirror == 0
            || request.source_cluster_id == 0
            || request.source.len() > MAX_SOURCE_BYTES
        {
            return Err(EtcdError::InvalidStandbyChange);
        }
        let mut state = self.standing.catalog.standby().clone();
        if !state.is_standby {
            // A promoted cluster is never new, even if it is empty: its old mirror may be restarting.
            let is_new = self.standing.revision == 1
                && self.leases.read().len() == 0
                && self.standing.catalog.get(STATE).is_none();
            if !is_new {
                return Err(EtcdError::NotStandby);
            }
            state = demoted(&state, now_ms);
        }
        if ![0, request.source_cluster_id].contains(&state.source_cluster_id) {
            return Err(EtcdError::OtherSource);
        }
        self.enter(StandbyState {
            source_cluster_id: request.source_cluster_id,
            source: request.source,
            mirror: request.mirror,
            ..state
        });
        Ok(())
    }

    fn promote(&mut self, promotion: Promotion, now_ms: u64) -> Result<(), EtcdError> {
        let mut state = self.standing.catalog.standby().clone();
        let revision = self.standing.revision;
        if !state.is_standby {
            return Err(EtcdError::NotStandby);
        }
        if state.copying_revision != 0 && !(promotion.force && promotion.bump > 0) {
            return Err(EtcdError::CopyIncomplete);
        }
        if ![0, revision].contains(&promotion.at_revision) {
            return Err(EtcdError::StandbyMoved);
        }
        if promotion.bump != 0 {
            let newest_known = revision
                .max(state.copying_revision)
                .max(state.source_revision);
            if !(1..=MAX_REVISION - newest_known).contains(&promotion.bump) {
                return Err(EtcdError::InvalidStandbyChange);
            }
            // A client may have seen changes on the old primary that are lost. Compaction makes it read again.
            let bumped = newest_known + promotion.bump;
            self.standing.revision = bumped;
            self.standing.compacted = bumped;
            state.watchable_from = bumped;
        }
        self.forget_lease_checkpoints();
        self.drop_sessions_without_leases();
        self.enter(StandbyState {
            is_standby: false,
            since_ms: now_ms,
            mirror: 0,
            copying_revision: 0,
            promoted_revision: revision,
            ..state
        });
        Ok(())
    }

    /// Gives every lease its full TTL in the replicated state.
    fn forget_lease_checkpoints(&mut self) {
        let mut leases = self.leases.write();
        let shortened = leases.iter().filter(|(_, lease)| lease.remaining != 0);
        let shortened: Vec<_> = shortened.map(|(id, _)| id).collect();
        for id in shortened {
            leases.checkpoint(id, 0);
            self.layers.push_lease(id, leases.row(id));
        }
    }
}
