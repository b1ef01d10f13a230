//! While this member leads, expires v2 nodes, and compacts a store that only v2 clients write to.
//!
//! It runs without `--enable-v2` too: any member can become the leader.

use std::time::Duration;

use futures::future::try_join_all;
use quorate_auth::Actor;
use quorate_proto::etcdserverpb::{CompactionRequest, RangeRequest};
use quorate_v2::{V2Action, V2Write, layout, read};
use tonic::Status;

use crate::member::Member;
use crate::member::v2::now_ms;
use crate::version;

/// The longest pause. No TTL but 0 is shorter, so a new expiry time is seen before it comes.
const INTERVAL: Duration = Duration::from_millis(500);
/// Nodes expired at a time.
const BATCH: usize = 512;
/// Revisions that a compaction leaves, for a mirror that lags.
const KEPT_REVISIONS: i64 = 5_000;

/// Runs until this future is dropped.
pub(crate) async fn keep(member: Member) {
    loop {
        let pause = step(&member).await.unwrap_or_else(|status| {
            tracing::warn!(%status, "cannot expire v2 keys or compact their history; will retry");
            INTERVAL
        });
        tokio::time::sleep(pause).await;
    }
}

/// Returns the time until the next step.
async fn step(member: &Member) -> Result<Duration, Status> {
    let options = member.options();
    if !member.node().is_leader() || options.cluster_version.get() < version::V2_API {
        return Ok(INTERVAL);
    }
    let index = member.range(&RangeRequest {
        key: layout::INDEX.to_vec(),
        ..RangeRequest::default()
    })?;
    let Some(v2_writes) = index.kvs.first().map(|kv| kv.version) else {
        return Ok(INTERVAL);
    };
    let pause = expire(member).await?;
    // A v2 client cannot compact, and etcd never needs it to. Once there is a v3 write, the history is a client's to keep.
    let revision = index.header.map_or(0, |header| header.revision);
    if !options.auto_compaction
        && revision == v2_writes + 1
        && revision - member.store().compacted_revision() >= 2 * KEPT_REVISIONS
    {
        let request = CompactionRequest {
            revision: revision - KEPT_REVISIONS,
            physical: false,
        };
        member.compact(Actor::Server, request).await?;
    }
    Ok(pause)
}

/// The state machine checks each time again, so a node that was refreshed meanwhile stays.
async fn expire(member: &Member) -> Result<Duration, Status> {
    let now_ms = now_ms();
    let first = member.read_v2(|keys| read::expiry_times(keys, 1))?;
    let left_ms = first
        .first()
        .map_or(u64::MAX, |at| at.saturating_sub(now_ms));
    if left_ms > 0 {
        return Ok(Duration::from_millis(left_ms).min(INTERVAL));
    }
    let times = member.read_v2(|keys| read::expiry_times(keys, BATCH))?;
    let write = V2Write {
        action: V2Action::Expire.into(),
        now_ms,
        ..V2Write::default()
    };
    let due = times.iter().filter(|at| **at <= now_ms).count();
    try_join_all((0..due).map(|_| member.write_v2(Actor::Server, write.clone()))).await?;
    Ok(Duration::ZERO)
}
