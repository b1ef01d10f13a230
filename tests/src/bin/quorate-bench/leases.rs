//! Leases and what hangs on them, over etcd's protocol: granting, renewing, locks.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use quorate_proto::etcdserverpb::{LeaseGrantRequest, LeaseKeepAliveRequest, RangeRequest};
use quorate_proto::v3lockpb::{LockRequest, UnlockRequest};

use crate::generator::{Connection, Connections};
use crate::load::{Load, Measure, calls, closed_loop, side_by_side};
use crate::side::Side;

/// Streams that renewals are spread over.
const STREAMS: usize = 16;
/// Nothing runs out meanwhile. In seconds.
const TTL: i64 = 600;

/// Grants a lease.
pub(crate) async fn grant(side: &Side, load: Load) -> Result<Measure> {
    calls(
        side,
        load,
        side.at_leader().await?,
        |connections, caller, _| async move { grant_one(connections.of(caller)).await.map(drop) },
    )
    .await
}

/// Grants a lease through one client of ours, which all callers share. etcd gets [`grant`].
pub(crate) async fn grant_by_sdk(side: &Side, load: Load) -> Result<Measure> {
    if !side.is_ours() {
        return grant(side, load).await;
    }
    let client = side.sdk()?;
    closed_loop(
        load,
        || side.cpu(),
        move |_, _| {
            let client = client.clone();
            async move {
                // Dropped, it would be revoked.
                std::mem::forget(
                    client
                        .lease(Duration::from_secs(TTL.unsigned_abs()))
                        .await?,
                );
                Ok(())
            }
        },
    )
    .await
}

/// The most that [`grant`] could come to: we only look for a key that is not there, without a quorum, while etcd grants.
pub(crate) async fn nothing_beside_grant(side: &Side, load: Load) -> Result<Measure> {
    if !side.is_ours() {
        return grant(side, load).await;
    }
    calls(
        side,
        load,
        side.at_leader().await?,
        |connections, caller, _| async move {
            let request = RangeRequest {
                key: b"-".to_vec(),
                serializable: true,
                ..RangeRequest::default()
            };
            connections.of(caller).call(request).await.map(drop)
        },
    )
    .await
}

/// Renews leases at the leader: each caller has one renewal under way, on one of 16 streams.
pub(crate) async fn keep_alive(side: &Side, load: Load) -> Result<Measure> {
    keep_alive_over(side, load, side.at_leader().await?).await
}

/// The same at the other members.
pub(crate) async fn keep_alive_at_followers(side: &Side, load: Load) -> Result<Measure> {
    keep_alive_over(side, load, side.at_followers().await?).await
}

async fn keep_alive_over(side: &Side, load: Load, connections: Connections) -> Result<Measure> {
    let streams = STREAMS.min(load.callers);
    let mut leases = vec![Vec::new(); streams];
    for caller in 0..load.callers {
        let lease = grant_one(connections.of(caller)).await?;
        leases[caller % streams].push(lease);
    }
    side_by_side(
        streams,
        load.duration,
        || side.cpu(),
        |number, mut record| {
            let connections = connections.clone();
            let leases = std::mem::take(&mut leases[number]);
            async move {
                // In the order they were sent, which is that of the answers.
                let mut began = VecDeque::from(vec![Instant::now(); leases.len()]);
                let first = LeaseKeepAliveRequest { id: leases[0] };
                let mut renewals = connections.of(number).exchange(first).await?;
                for &id in &leases[1..] {
                    renewals.send(LeaseKeepAliveRequest { id });
                }
                while !record.is_over() {
                    let answer = renewals.answer().await?;
                    anyhow::ensure!(answer.ttl > 0, "a lease is gone");
                    let now =
                        record.count(began.pop_front().context("unexpected extra response")?, 1);
                    began.push_back(now);
                    renewals.send(LeaseKeepAliveRequest { id: answer.id });
                }
                Ok(record)
            }
        },
    )
    .await
}

/// Takes and releases a lock that nobody else wants.
pub(crate) async fn lock(side: &Side, load: Load) -> Result<Measure> {
    lock_with(side, load, 1).await
}

/// Takes and releases a lock that one other caller wants, too.
pub(crate) async fn contended_lock(side: &Side, load: Load) -> Result<Measure> {
    lock_with(side, load, 2).await
}

async fn lock_with(side: &Side, load: Load, callers_per_lock: usize) -> Result<Measure> {
    let connections = side.at_leader().await?;
    let mut leases = Vec::new();
    for caller in 0..load.callers {
        leases.push(grant_one(connections.of(caller)).await?);
    }
    let leases: Arc<[i64]> = leases.into();
    calls(side, load, connections, move |connections, caller, _| {
        let name = format!("lock/{callers_per_lock}/{}", caller / callers_per_lock);
        let request = LockRequest {
            name: name.into_bytes(),
            lease: leases[caller],
        };
        async move {
            let key = connections.of(caller).call(request).await?.key;
            connections.of(caller).call(UnlockRequest { key }).await?;
            Ok(())
        }
    })
    .await
}

async fn grant_one(connection: &Connection) -> Result<i64> {
    let request = LeaseGrantRequest { ttl: TTL, id: 0 };
    Ok(connection.call(request).await?.id)
}
