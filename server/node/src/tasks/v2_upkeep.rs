//! While this member leads, expires v2 nodes, and compacts a store that only v2 clients write to.
//!
//! It runs without `--enable-v2` too: any member can become the leader.

use std::time::Duration;

use futures::future::try_join_all;
use quorate_auth::Actor;
use quorate_proto::etcdserverpb::RangeRequest;
use quorate_server_base::clock::now_ms;
use quorate_server_base::service_error::ServiceError;
use quorate_v2::{V2Action, V2Write, layout, read};

use crate::member::Member;

/// The longest pause. No TTL but 0 is shorter, so a new expiry time is seen before it comes.
const INTERVAL: Duration = Duration::from_millis(500);
/// Nodes expired at a time.
const BATCH: usize = 512;
/// Revisions that a compaction leaves, for a mirror that lags.
const KEPT_REVISIONS: i64 = 5_000;

/// Runs until this future is dropped.
pub async fn keep(member: Member) {
    loop {
        let pause = step(&member).await.unwrap_or_else(|status| {
            tracing::warn!(%status, "cannot expire v2 keys or compact their history; will retry");
            INTERVAL
        });
        tokio::time::sleep(pause).await;
    }
}

/// Returns the time until the next step.
async fn step(member: &Member) -> Result<Duration, ServiceError> {
    if !member.node().is_leader()
        || member.store().is_standby()
        || member.small_v2(|keys| read::index(keys)).await? == 0
    {
        return Ok(INTERVAL);
    }
    let pause = expire(member).await?;
    if !member.options().auto_compaction {
        compact(member).await?;
    }
    Ok(pause)
}

/// A v2 client cannot compact, and etcd never needs it to. But the history of a v3 write is a client's to keep.
async fn compact(member: &Member) -> Result<(), ServiceError> {
    let from = member.store().compacted_revision().max(1);
    let to = member.store().revision();
    if to - from < 2 * KEPT_REVISIONS {
        return Ok(());
    }
    // Each v2 write is one revision, and one version of this key.
    let v2_writes = |revision| async move {
        let request = RangeRequest {
            key: layout::INDEX.to_vec(),
            revision,
            ..RangeRequest::default()
        };
        let found = member.small_range(&request).await;
        found.map(|found| found.kvs.first().map_or(0, |kv| kv.version))
    };
    if v2_writes(to).await? - v2_writes(from).await? == to - from {
        member.compact_to(to - KEPT_REVISIONS).await?;
    }
    Ok(())
}

/// Removes expired v2 nodes. The state machine checks each time again, so a node that was refreshed meanwhile stays.
async fn expire(member: &Member) -> Result<Duration, ServiceError> {
    let now_ms = now_ms();
    let first = member.small_v2(|keys| read::expiry_times(keys, 1)).await?;
    let left_ms = first
        .first()
        .map_or(u64::MAX, |at| at.saturating_sub(now_ms));
    if left_ms > 0 {
        return Ok(Duration::from_millis(left_ms).min(INTERVAL));
    }
    let times = member
        .small_v2(|keys| read::expiry_times(keys, BATCH))
        .await?;
    let write = V2Write {
        action: V2Action::Expire.into(),
        now_ms,
        ..V2Write::default()
    };
    let due = times.iter().filter(|at| **at <= now_ms).count();
    try_join_all((0..due).map(|_| member.write_v2(Actor::Server, write.clone()))).await?;
    Ok(Duration::ZERO)
}
