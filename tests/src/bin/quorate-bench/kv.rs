//! Writes and reads over etcd's protocol: the same client code for both servers.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use anyhow::{Context, Result};
use quorate_proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use quorate_proto::etcdserverpb::request_op::Request;
use quorate_proto::etcdserverpb::{Compare, PutRequest, RangeRequest, RequestOp, TxnRequest};

use crate::generator::Connections;
use crate::load::{Load, Measure, calls, closed_loop};
use crate::side::Side;

/// The start of every [`key`].
pub(crate) const PREFIX: &str = "bench/";
const KEYS: u64 = 10_000;
const VALUE: usize = 256;

/// Writes a key.
pub(crate) async fn put(side: &Side, load: Load) -> Result<Measure> {
    calls(
        side,
        load,
        side.at_leader().await?,
        |connections, caller, count| async move {
            let request = put_request(key(caller, count));
            connections.of(caller).call(request).await.map(drop)
        },
    )
    .await
}

/// Writes a key through one client of ours, which all callers share. etcd gets what it is best at: [`put`].
pub(crate) async fn put_by_sdk(side: &Side, load: Load) -> Result<Measure> {
    if !side.is_ours() {
        return put(side, load).await;
    }
    let client = side.sdk()?;
    let write = move |caller, count| {
        let client = client.clone();
        async move {
            client.put(key(caller, count), vec![b'v'; VALUE]).await?;
            Ok(())
        }
    };
    closed_loop(load, || side.cpu(), write).await
}

/// Reads a key at a linearizable point, at the leader.
pub(crate) async fn get(side: &Side, load: Load) -> Result<Measure> {
    get_over(side, load, side.at_leader().await?).await
}

/// The same at the other members.
pub(crate) async fn get_at_followers(side: &Side, load: Load) -> Result<Measure> {
    get_over(side, load, side.at_followers().await?).await
}

async fn get_over(side: &Side, load: Load, connections: Connections) -> Result<Measure> {
    calls(
        side,
        load,
        connections,
        |connections, caller, count| async move {
            let request = RangeRequest {
                key: key(caller, count),
                ..RangeRequest::default()
            };
            connections.of(caller).call(request).await.map(drop)
        },
    )
    .await
}

/// Writes a key if it is still as the caller left it, which it is.
pub(crate) async fn compare_and_swap(side: &Side, load: Load) -> Result<Measure> {
    let connections = side.at_leader().await?;
    let revisions: Arc<[AtomicI64]> = (0..load.callers).map(|_| AtomicI64::new(0)).collect();
    for (caller, revision) in revisions.iter().enumerate() {
        let written = connections
            .of(caller)
            .call(put_request(own_key(caller)))
            .await?;
        let header = written.header.context("response without a header")?;
        revision.store(header.revision, Ordering::Relaxed);
    }
    calls(side, load, connections, move |connections, caller, _| {
        let revisions = Arc::clone(&revisions);
        async move {
            let unchanged = Compare {
                key: own_key(caller),
                result: CompareResult::Equal.into(),
                target: CompareTarget::Mod.into(),
                target_union: Some(TargetUnion::ModRevision(
                    revisions[caller].load(Ordering::Relaxed),
                )),
                ..Compare::default()
            };
            let write = RequestOp {
                request: Some(Request::RequestPut(put_request(own_key(caller)))),
            };
            let answer = connections
                .of(caller)
                .call(TxnRequest {
                    compare: vec![unchanged],
                    success: vec![write],
                    failure: Vec::new(),
                })
                .await?;
            anyhow::ensure!(answer.succeeded, "another client wrote the key");
            let header = answer.header.context("response without a header")?;
            revisions[caller].store(header.revision, Ordering::Relaxed);
            Ok(())
        }
    })
    .await
}

/// A value of 256 bytes for a key.
pub(crate) fn put_request(key: Vec<u8>) -> PutRequest {
    PutRequest {
        key,
        value: vec![b'v'; VALUE],
        ..PutRequest::default()
    }
}

fn own_key(caller: usize) -> Vec<u8> {
    format!("own/{caller}").into_bytes()
}

/// Spreads the callers over the keys without a random number each.
pub(crate) fn key(caller: usize, count: u64) -> Vec<u8> {
    let number = (caller as u64)
        .wrapping_mul(0x9E37_79B9_7F4A_7C15)
        .wrapping_add(count.wrapping_mul(0xD1B5_4A32_D192_ED03));
    format!("{PREFIX}{:06}", (number >> 20) % KEYS).into_bytes()
}
