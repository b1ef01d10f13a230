//! Truncates the log after each checkpoint, except for a tail that lets slower members catch up without a snapshot. The
//! leader keeps more for [`Receivers`] that are behind that tail.

mod receivers;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver as _;
use quorate_proto::v1::CatchUp;
use tokio::sync::watch;

pub(crate) use self::receivers::Receivers;

use self::receivers::Extent;
use crate::Node;
use crate::encoding::AppliedState;
use crate::log::LogStore;
use crate::types::Raft;

/// How long openraft may take to note a checkpoint. If it takes longer, the next one will do.
const NOTED_WITHIN: Duration = Duration::from_secs(10);
/// Members catch up and disks fill between checkpoints too.
const INTERVAL: Duration = Duration::from_secs(1);

impl Node {
    /// Sizes the log that this member keeps for others: by its store, and by the bytes that the log's disk can spare.
    pub fn size_log(&self, store_bytes: u64, spare_bytes: Option<u64>) {
        self.history()
            .0
            .receivers()
            .set_room(store_bytes, spare_bytes);
    }

    /// The progress of the members that are behind the log's usual tail, if this one leads.
    #[must_use]
    pub fn catch_ups(&self) -> Vec<CatchUp> {
        let log = self.history().0;
        let end = log.last_log_id().map_or(0, |id| id.index + 1);
        log.receivers().catch_ups(end)
    }
}

/// Follows the checkpoints, until consensus stops.
pub(crate) async fn follow(
    raft: Raft,
    log: LogStore,
    receivers: Receivers,
    mut durable: watch::Receiver<AppliedState>,
) {
    let mut snapshots = raft.watch_snapshot_progress();
    let mut extent = Extent::default();
    loop {
        if let Ok(changed) = tokio::time::timeout(INTERVAL, durable.changed()).await {
            if changed.is_err() {
                return;
            }
            let target = durable.borrow_and_update().last_applied;
            let Some(last) = target else { continue };
            // openraft purges only what a snapshot has; ours is the checkpoint.
            if raft.trigger().snapshot().await.is_err() {
                return;
            }
            let noted = tokio::time::timeout(NOTED_WITHIN, snapshots.wait_until_ge(&target));
            if noted.await.is_err() {
                continue;
            }
            extent.durable = last.index;
            extent.tail = log.purge_point(last.index).map_or(0, |point| point + 1);
        }
        extent.first = log.purged().map_or(0, |id| id.index + 1);
        let first = receivers.keep_from(extent, &matched(&raft), |index| log.tail_bytes(index));
        if first < extent.tail {
            log.retire(extent.tail - 1);
        }
        if first > extent.first && raft.trigger().purge_log(first - 1).await.is_err() {
            return;
        }
    }
}

/// Up to where each other member is known to have the log. Empty unless this one leads.
fn matched(raft: &Raft) -> BTreeMap<u64, Option<u64>> {
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    let all = metrics.replication.iter().flatten();
    all.filter(|(id, _)| **id != metrics.id)
        .map(|(id, matched)| (*id, matched.as_ref().map(|last| last.index)))
        .collect()
}
