//! Clients that contend for one lock, and write under it what its fencing token is.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::{Context, Result};
use quorate_proto::etcdserverpb::compare::{CompareTarget, TargetUnion};
use quorate_proto::etcdserverpb::kv_client::KvClient;
use quorate_proto::etcdserverpb::lease_client::LeaseClient;
use quorate_proto::etcdserverpb::request_op::Request;
use quorate_proto::etcdserverpb::{Compare, LeaseGrantRequest, LeaseRevokeRequest, TxnRequest};
use quorate_proto::v3lockpb::LockRequest;
use quorate_proto::v3lockpb::lock_client::LockClient;

use crate::clients::Shared;
use crate::registers::{get, operation, put};

/// What the holders of the lock write: each its token, as long as it holds the lock.
pub(crate) const FENCED: &str = "fenced";
/// Shorter than some faults, so that holders lose the lock, too.
const TTL_SECONDS: i64 = 2;
/// How long one turn may take, waiting for the others included.
const TURN: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_millis(30);

/// Somebody was told that the lock is theirs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Held {
    pub(crate) token: i64,
    /// Its key in the queue for the lock.
    pub(crate) place: Vec<u8>,
}

/// Takes the lock again and again, through one member after the other.
pub(crate) async fn work(shared: Arc<Shared>, locker: usize) -> Vec<Held> {
    let mut held = Vec::new();
    let mut turn = locker;
    while shared.goes_on() {
        // Faults end turns early; the lease then gives the lock back.
        let outcome = tokio::time::timeout(TURN, hold_once(&shared, turn, &mut held)).await;
        if !matches!(outcome, Ok(Ok(()))) {
            tokio::time::sleep(PAUSE).await;
        }
        turn += 1;
    }
    held
}

async fn hold_once(shared: &Shared, turn: usize, held: &mut Vec<Held>) -> Result<()> {
    let member = shared.member(turn);
    let mut leases = LeaseClient::new(member.clone());
    let grant = LeaseGrantRequest {
        id: 0,
        ttl: TTL_SECONDS,
    };
    let lease = leases.lease_grant(grant).await?.into_inner().id;
    let request = LockRequest {
        name: b"lock".to_vec(),
        lease,
    };
    let place = LockClient::new(member.clone()).lock(request).await?;
    let place = place.into_inner().key;
    let mut kv = KvClient::new(member);
    let name = std::str::from_utf8(&place)?;
    let own = kv.range(get(name)).await?.into_inner();
    let token = own.kvs.first().context("lost already")?.create_revision;
    held.push(Held {
        token,
        place: place.clone(),
    });
    shared.locked.fetch_add(1, Ordering::Relaxed);
    for _ in 0..3 {
        let still_held = Compare {
            key: place.clone(),
            target: CompareTarget::Create.into(),
            target_union: Some(TargetUnion::CreateRevision(token)),
            ..Compare::default()
        };
        let write = put(FENCED, token as u64, false);
        let request = TxnRequest {
            compare: vec![still_held],
            success: vec![operation(Request::RequestPut(write))],
            failure: Vec::new(),
        };
        kv.txn(request).await?;
    }
    let revoke = LeaseRevokeRequest { id: lease };
    leases.lease_revoke(revoke).await?;
    Ok(())
}
