//! A user's permissions on keys and leases, whichever request carries the operation.

use anyhow::{Context, Result};
use futures::{StreamExt, stream};
use quorate_proto::etcdserverpb::request_op::Request;
use quorate_proto::etcdserverpb::{
    Compare, DeleteRangeRequest, LeaseLeasesRequest, LeaseRevokeRequest, LeaseTimeToLiveRequest,
    RequestOp, TxnRequest,
};
use quorate_proto::v1::calls_client::CallsClient;
use quorate_proto::v1::{CallRequest, CallRequests, call_answer, call_request};
use quorate_proto::v3electionpb::election_client::ElectionClient;
use quorate_proto::v3electionpb::{
    CampaignRequest, LeaderKey, LeaderRequest, ProclaimRequest, ResignRequest,
};
use quorate_proto::v3lockpb::lock_client::LockClient;
use quorate_proto::v3lockpb::{LockRequest, UnlockRequest};
use quorate_tests::cluster::{Cluster, eventually};

use super::*;

fn in_branch(success: bool, request: Request) -> TxnRequest {
    let request = Some(request);
    let mut txn = TxnRequest::default();
    let branch = if success {
        &mut txn.success
    } else {
        &mut txn.failure
    };
    branch.push(RequestOp { request });
    txn
}

/// The error's text, or "" after a success.
async fn alone(channel: Authorized, request: Request) -> String {
    let mut kv = KvClient::new(channel);
    let error = match request {
        Request::RequestRange(request) => kv.range(request).await.err(),
        Request::RequestPut(request) => kv.put(request).await.err(),
        Request::RequestDeleteRange(request) => kv.delete_range(request).await.err(),
        Request::RequestTxn(request) => kv.txn(request).await.err(),
    };
    error.map_or_else(String::new, |error| error.message().to_owned())
}

async fn batched(channel: Authorized, request: Request) -> Result<String> {
    let body = Some(match request {
        Request::RequestRange(request) => call_request::Body::Range(request),
        Request::RequestPut(request) => call_request::Body::Put(request),
        Request::RequestDeleteRange(request) => call_request::Body::DeleteRange(request),
        Request::RequestTxn(request) => call_request::Body::Txn(request),
    });
    let calls = CallRequests {
        requests: vec![CallRequest {
            body,
            ..Default::default()
        }],
        ..Default::default()
    };
    let mut client = CallsClient::new(channel);
    let responses = client.exchange(stream::iter([calls])).await?.into_inner();
    let mut responses = responses
        .skip(1)
        .next()
        .await
        .context("no response")??
        .answers;
    Ok(match responses.remove(0).body {
        Some(call_answer::Body::Failure(failure)) => failure.message,
        _ => String::new(),
    })
}

#[tokio::test]
async fn an_operation_needs_the_same_rights_alone_nested_batched_and_forwarded() -> Result<()> {
    let mut cluster = Cluster::start_with(2, &CHEAP)?;
    cluster.enable_auth().await?;
    let first = &cluster.members()[0];
    add_alice(first).await?;
    let write_only = quorate_proto::etcdserverpb::AuthRoleGrantPermissionRequest {
        name: "alice".into(),
        perm: Some(quorate_proto::authpb::Permission {
            perm_type: 1,
            key: "w".into(),
            range_end: Vec::new(),
        }),
    };
    AuthClient::new(authorized(first)?)
        .role_grant_permission(write_only)
        .await?;
    let foreign = lease(authorized(first)?, "b", 600).await?;
    let delete = |key: &str, range_end: &str, prev_kv| {
        let (key, range_end) = (key.into(), range_end.into());
        Request::RequestDeleteRange(DeleteRangeRequest {
            key,
            range_end,
            prev_kv,
        })
    };
    let compare = |key: &str| {
        let compare = vec![Compare {
            key: key.into(),
            ..Compare::default()
        }];
        Request::RequestTxn(TxnRequest {
            compare,
            ..TxnRequest::default()
        })
    };
    let cases = [
        (Request::RequestRange(range("a/", "a0")), ""),
        (Request::RequestRange(range("a/", "a1")), DENIED),
        (Request::RequestRange(range("a/", "\0")), DENIED),
        (Request::RequestRange(range("w", "")), DENIED),
        (Request::RequestPut(put("a/1")), ""),
        (Request::RequestPut(put("a0")), DENIED),
        (Request::RequestPut(put("w")), ""),
        (
            Request::RequestPut(PutRequest {
                prev_kv: true,
                ..put("w")
            }),
            DENIED,
        ),
        (
            Request::RequestPut(PutRequest {
                lease: foreign,
                ..put("a/1")
            }),
            DENIED,
        ),
        (delete("a/", "a0", true), ""),
        (delete("a/", "\0", false), DENIED),
        (delete("w", "", false), ""),
        (delete("w", "", true), DENIED),
        (compare("a/1"), ""),
        (compare("w"), DENIED),
    ];
    // One member leads and the other forwards. Both take the first one's token.
    let token = log_in(first, "secret").await?;
    for member in cluster.members() {
        let alice = with_token(member, &token).await?;
        let stranger = Credentials::default().authorized(member.address())?;
        for (request, expected) in &cases {
            let not_taken = Request::RequestTxn(in_branch(false, request.clone()));
            let nested = Request::RequestTxn(in_branch(true, not_taken.clone()));
            for packed in [request.clone(), not_taken, nested] {
                assert_eq!(
                    alone(alice.clone(), packed.clone()).await,
                    *expected,
                    "{packed:?}"
                );
                assert_eq!(
                    batched(alice.clone(), packed.clone()).await?,
                    *expected,
                    "{packed:?}"
                );
                assert_eq!(alone(stranger.clone(), packed).await, ANONYMOUS);
            }
        }
    }
    Ok(())
}

#[tokio::test]
async fn a_lease_neither_reveals_nor_deletes_foreign_keys_and_still_expires() -> Result<()> {
    let server = start(&[]).await?;
    let alice = as_alice(&server).await?;
    let mut leases = LeaseClient::new(alice.clone());
    let own = lease(alice.clone(), "a/1", 600).await?;
    leases.lease_leases(LeaseLeasesRequest {}).await?;
    let foreign = lease(authorized(&server)?, "b", 600).await?;
    assert_eq!(
        rejection(leases.lease_leases(LeaseLeasesRequest {}).await),
        DENIED
    );
    let time = |id, keys| LeaseTimeToLiveRequest { id, keys };
    leases.lease_time_to_live(time(own, true)).await?;
    leases.lease_time_to_live(time(foreign, false)).await?;
    assert_eq!(
        rejection(leases.lease_time_to_live(time(foreign, true)).await),
        DENIED
    );
    assert_eq!(
        rejection(
            leases
                .lease_revoke(LeaseRevokeRequest { id: foreign })
                .await
        ),
        DENIED
    );
    leases.lease_revoke(LeaseRevokeRequest { id: own }).await?;

    lease(alice.clone(), "a/short", 2).await?;
    eventually(async || {
        let found = KvClient::new(alice.clone())
            .range(range("a/short", ""))
            .await?;
        (found.into_inner().count == 0)
            .then_some(())
            .context("not expired")
    })
    .await
}

#[tokio::test]
async fn locks_and_elections_are_operations_on_their_keys() -> Result<()> {
    let server = start(&[]).await?;
    let (root, alice) = (authorized(&server)?, as_alice(&server).await?);
    let lock = |name: &str| LockRequest {
        name: name.into(),
        lease: 0,
    };
    let mut locks = LockClient::new(alice.clone());
    let key = locks.lock(lock("a")).await?.into_inner().key;
    locks.unlock(UnlockRequest { key }).await?;
    assert_eq!(rejection(locks.lock(lock("b")).await), DENIED);

    let campaign = CampaignRequest {
        name: "b".into(),
        ..Default::default()
    };
    let elected = ElectionClient::new(root).campaign(campaign.clone()).await?;
    let leader: Option<LeaderKey> = elected.into_inner().leader;
    let key = leader.clone().context("no leader")?.key;
    assert_eq!(rejection(locks.unlock(UnlockRequest { key }).await), DENIED);
    let mut election = ElectionClient::new(alice);
    let name = LeaderRequest { name: "b".into() };
    let proclaim = ProclaimRequest {
        leader: leader.clone(),
        value: Vec::new(),
    };
    assert_eq!(rejection(election.campaign(campaign).await), DENIED);
    assert_eq!(rejection(election.leader(name.clone()).await), DENIED);
    assert_eq!(rejection(election.observe(name).await), DENIED);
    assert_eq!(rejection(election.proclaim(proclaim).await), DENIED);
    assert_eq!(
        rejection(election.resign(ResignRequest { leader }).await),
        DENIED
    );
    Ok(())
}
