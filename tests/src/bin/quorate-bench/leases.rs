//! Leases and what hangs on them, over etcd's protocol: granting, renewing, locks.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use quorate_proto::etcdserverpb::kv_client::KvClient;
use quorate_proto::etcdserverpb::lease_client::LeaseClient;
use quorate_proto::etcdserverpb::{LeaseGrantRequest, LeaseKeepAliveRequest, RangeRequest};
use quorate_proto::v3lockpb::lock_client::LockClient;
use quorate_proto::v3lockpb::{LockRequest, UnlockRequest};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;

use crate::load::{Load, Measure, closed_loop, side_by_side};
use crate::side::{CONNECTIONS, Side};

/// Streams that renewals are spread over.
const STREAMS: usize = 16;
/// Nothing runs out meanwhile. In seconds.
const TTL: i64 = 600;

/// Grants a lease.
pub(crate) async fn grant(side: &Side, load: Load) -> Result<Measure> {
    let channels = side.connect(CONNECTIONS.min(load.callers)).await?;
    closed_loop(
        load,
        || side.cpu(),
        move |caller, _| {
            let channel = channels[caller % channels.len()].clone();
            async move { grant_one(channel).await.map(drop) }
        },
    )
    .await
}

/// Grants a lease through one client of ours, which all callers share. etcd gets [`grant`].
pub(crate) async fn grant_by_sdk(side: &Side, load: Load) -> Result<Measure> {
    if !side.is_ours() {
        return grant(side, load).await;
    }
    let client = quorate::Client::builder()
        .endpoints([side.address()])
        .build()?;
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
    let channels = side.connect(CONNECTIONS.min(load.callers)).await?;
    closed_loop(
        load,
        || side.cpu(),
        move |caller, _| {
            let mut client = KvClient::new(channels[caller % channels.len()].clone());
            let request = RangeRequest {
                key: b"-".to_vec(),
                serializable: true,
                ..RangeRequest::default()
            };
            async move { Ok(client.range(request).await.map(drop)?) }
        },
    )
    .await
}

/// Renews leases at the leader: each caller has one renewal under way, on one of 16 streams.
pub(crate) async fn keep_alive(side: &Side, load: Load) -> Result<Measure> {
    keep_alive_over(side, load, side.connect(CONNECTIONS).await?).await
}

/// The same at the other members.
pub(crate) async fn keep_alive_at_followers(side: &Side, load: Load) -> Result<Measure> {
    keep_alive_over(side, load, side.connect_to_followers(CONNECTIONS).await?).await
}

async fn keep_alive_over(side: &Side, load: Load, channels: Vec<Channel>) -> Result<Measure> {
    let streams = STREAMS.min(load.callers);
    let mut leases = vec![Vec::new(); streams];
    for caller in 0..load.callers {
        let lease = grant_one(channels[caller % channels.len()].clone()).await?;
        leases[caller % streams].push(lease);
    }
    side_by_side(
        streams,
        load.duration,
        || side.cpu(),
        |number, mut record| {
            let mut client = LeaseClient::new(channels[number % channels.len()].clone());
            let leases = std::mem::take(&mut leases[number]);
            async move {
                let (requests, sent) = mpsc::channel(leases.len());
                // In the order they were sent, which is that of the answers.
                let mut began = VecDeque::new();
                for &id in &leases {
                    began.push_back(Instant::now());
                    requests.send(LeaseKeepAliveRequest { id }).await?;
                }
                let answers = client.lease_keep_alive(ReceiverStream::new(sent)).await?;
                let mut answers = answers.into_inner();
                while !record.is_over() {
                    let answer = answers.message().await?.context("the stream has ended")?;
                    anyhow::ensure!(answer.ttl > 0, "a lease is gone");
                    let now = record.count(began.pop_front().context("an answer too many")?, 1);
                    began.push_back(now);
                    let id = answer.id;
                    requests.send(LeaseKeepAliveRequest { id }).await?;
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
    let channels = side.connect(CONNECTIONS.min(load.callers)).await?;
    let mut leases = Vec::new();
    for caller in 0..load.callers {
        leases.push(grant_one(channels[caller % channels.len()].clone()).await?);
    }
    let leases: Arc<[i64]> = leases.into();
    closed_loop(
        load,
        || side.cpu(),
        move |caller, _| {
            let mut client = LockClient::new(channels[caller % channels.len()].clone());
            let name = format!("lock/{callers_per_lock}/{}", caller / callers_per_lock);
            let request = LockRequest {
                name: name.into_bytes(),
                lease: leases[caller],
            };
            async move {
                let key = client.lock(request).await?.into_inner().key;
                client.unlock(UnlockRequest { key }).await?;
                Ok(())
            }
        },
    )
    .await
}

async fn grant_one(channel: Channel) -> Result<i64> {
    let request = LeaseGrantRequest { ttl: TTL, id: 0 };
    let granted = LeaseClient::new(channel).lease_grant(request).await?;
    Ok(granted.into_inner().id)
}
