//! Ends the snapshots that delay a compaction for so long that writes would stop.

use std::time::Duration;

use super::limits::OthersLimits;
use crate::member::Member;
use crate::member::quota::Space;

const INTERVAL: Duration = Duration::from_millis(100);
/// A snapshot may use the quota up to this last fraction.
const QUOTA_MARGIN_DIVISOR: u64 = 64;
/// If the store has grown by less, the snapshot is not why the disk is full.
const MIN_GROWTH_ON_DISK: u64 = 8 << 20;

/// Runs until this future is dropped. `may_compact` says whether this member may give up history for space.
pub(super) async fn end(member: &Member, limits: &OthersLimits, may_compact: impl Fn() -> bool) {
    let store = member.store();
    // The stored bytes before the snapshots in progress began.
    let mut before = store.stored_bytes();
    loop {
        tokio::time::sleep(INTERVAL).await;
        if !store.has_snapshot_readers() {
            before = store.stored_bytes();
            continue;
        }
        let space = Space::of(member);
        let quota = limits.with_own(space).quota;
        let growth = space.stored.saturating_sub(before);
        let runs_out = (growth > 0 && space.used() >= quota - quota / QUOTA_MARGIN_DIVISOR)
            || (growth >= MIN_GROWTH_ON_DISK && space.is_disk_full(true));
        if !runs_out || !store.is_compacting() {
            continue;
        }
        tracing::warn!(
            growth,
            "ending a snapshot, because it delays a compaction and the store is nearly out of space; keep less \
             history with --auto-compaction-retention, or raise --quota"
        );
        let _suspended = store.suspend_snapshots();
        if may_compact() {
            // Without more room, the next attempt would end in the same way.
            let revision = store.compacted_revision().midpoint(store.revision());
            if let Err(status) = member.compact_to(revision).await {
                tracing::debug!(%status, "cannot make room for the next snapshot");
            }
        }
        store.compaction_finished(store.compacted_revision()).await;
        before = store.stored_bytes();
    }
}
