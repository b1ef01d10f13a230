//! The room of a member that has rejected a snapshot as too large. The leader compacts the history until it fits.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::Member;

/// A leader that has not tried again for so long no longer needs a snapshot.
const LIFETIME: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(crate) struct SnapshotRoom(Mutex<Option<(u64, Instant)>>);

impl SnapshotRoom {
    /// `None`: the snapshot fits.
    pub(crate) fn set(&self, bytes: Option<u64>) {
        *self.0.lock() = bytes.map(|bytes| (bytes, Instant::now()));
    }

    pub(super) fn recent(&self) -> Option<u64> {
        let (bytes, at) = (*self.0.lock())?;
        (at.elapsed() < LIFETIME).then_some(bytes)
    }
}

impl Member {
    pub(crate) fn snapshot_room(&self) -> &SnapshotRoom {
        &self.0.snapshot_room
    }
}
