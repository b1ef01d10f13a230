//! Streams outlive their token, and end with the right that they use.

use std::time::Duration;

use anyhow::{Context, Result};
use futures::channel::mpsc::{UnboundedSender, unbounded};
use quorate_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use quorate_proto::etcdserverpb::watch_client::WatchClient;
use quorate_proto::etcdserverpb::watch_request::RequestUnion;
use quorate_proto::etcdserverpb::{
    AuthUserGrantRoleRequest, AuthUserRevokeRoleRequest, LeaseKeepAliveRequest, SnapshotRequest,
    WatchCreateRequest, WatchRequest, WatchResponse,
};
use quorate_proto::v1::calls_client::CallsClient;
use quorate_proto::v3electionpb::LeaderRequest;
use quorate_proto::v3electionpb::election_client::ElectionClient;
use quorate_proto::v3lockpb::LockRequest;
use quorate_proto::v3lockpb::lock_client::LockClient;
use quorate_tests::cluster::{PATIENCE, eventually};
use tonic::Streaming;

use super::*;

async fn next<T>(stream: &mut Streaming<T>) -> Result<T> {
    let message = tokio::time::timeout(PATIENCE, stream.message()).await??;
    message.context("the stream ended")
}

/// Skips the messages, and returns the text of the error that ends the stream.
async fn end<T>(mut stream: Streaming<T>) -> Result<String> {
    loop {
        if let Err(error) = next(&mut stream).await {
            return Ok(error.downcast::<Status>()?.message().to_owned());
        }
    }
}

struct Watches(UnboundedSender<WatchRequest>, Streaming<WatchResponse>);

impl Watches {
    async fn open(channel: Authorized) -> Result<Self> {
        let (requests, sent) = unbounded();
        Ok(Self(
            requests,
            WatchClient::new(channel).watch(sent).await?.into_inner(),
        ))
    }

    async fn create(&mut self, key: &str, range_end: &str) -> Result<WatchResponse> {
        let request_union = Some(RequestUnion::CreateRequest(WatchCreateRequest {
            key: key.into(),
            range_end: range_end.into(),
            ..Default::default()
        }));
        self.0.unbounded_send(WatchRequest { request_union })?;
        next(&mut self.1).await
    }
}

#[tokio::test]
async fn a_watch_ends_with_its_right_and_its_stream_with_the_password() -> Result<()> {
    let server = start(&[]).await?;
    let mut watches = Watches::open(as_alice(&server).await?).await?;
    let go_status = format!("rpc error: code = PermissionDenied desc = {DENIED}");
    for (key, end) in [("a/", "\0"), ("", "\0"), ("b", "")] {
        let rejected = watches.create(key, end).await?;
        assert_eq!(
            (rejected.watch_id, &rejected.cancel_reason),
            (-1, &go_status)
        );
    }
    let id = watches.create("a/", "a0").await?.watch_id;
    let mut root = KvClient::new(authorized(&server)?);
    root.put(put("a/before")).await?;
    assert_eq!(next(&mut watches.1).await?.events.len(), 1);
    revoke_alices_keys(&server).await?;
    root.put(put("a/after")).await?;
    let last = next(&mut watches.1).await?;
    assert_eq!(
        (last.watch_id, last.canceled, last.cancel_reason),
        (id, true, go_status)
    );
    change_alices_password(&server).await?;
    assert_eq!(rejection(watches.1.message().await), INVALID_TOKEN);
    Ok(())
}

#[tokio::test]
async fn anonymous_streams_end_when_authentication_is_enabled() -> Result<()> {
    let mut server = Server::start_with(&CHEAP)?;
    let stranger = authorized(&server)?;
    let mut watches = Watches::open(stranger.clone()).await?;
    assert!(!watches.create("a", "").await?.canceled);
    let (_calls, sent) = unbounded();
    let calls = CallsClient::new(stranger.clone()).exchange(sent).await?;
    let (_renewals, sent) = unbounded();
    let renewals = LeaseClient::new(stranger.clone())
        .lease_keep_alive(sent)
        .await?;
    server.enable_auth().await?;
    assert_eq!(end(watches.1).await?, ANONYMOUS);
    assert_eq!(end(calls.into_inner()).await?, ANONYMOUS);
    assert_eq!(end(renewals.into_inner()).await?, ANONYMOUS);
    let rejected = Watches::open(stranger).await?.create("a", "").await?;
    assert!(rejected.cancel_reason.ends_with(ANONYMOUS));
    Ok(())
}

#[tokio::test]
async fn a_waiting_lock_an_observer_and_renewals_end_with_the_right() -> Result<()> {
    let server = start(&[]).await?;
    let (root, alice) = (authorized(&server)?, as_alice(&server).await?);
    let lock = |lease| LockRequest {
        name: "a".into(),
        lease,
    };
    LockClient::new(root.clone()).lock(lock(0)).await?;
    let request = lock(lease(alice.clone(), "", 600).await?);
    let mut locks = LockClient::new(alice.clone());
    let waiting = tokio::spawn(async move { locks.lock(request).await });
    let until_tickets = async |count| {
        eventually(async || {
            let found = KvClient::new(root.clone()).range(range("a/", "a0")).await?;
            (found.into_inner().count == count)
                .then_some(())
                .context("other tickets")
        })
        .await
    };
    until_tickets(2).await?;
    let name = LeaderRequest { name: "a".into() };
    let leaders = ElectionClient::new(alice.clone()).observe(name).await?;
    let (with_key, empty) = (
        lease(alice.clone(), "a/key", 600).await?,
        lease(alice.clone(), "", 600).await?,
    );
    let (renew, sent) = unbounded();
    let mut renewals = LeaseClient::new(alice)
        .lease_keep_alive(sent)
        .await?
        .into_inner();
    renew.unbounded_send(LeaseKeepAliveRequest { id: with_key })?;
    assert_eq!(next(&mut renewals).await?.ttl, 600);

    revoke_alices_keys(&server).await?;
    assert_eq!(
        rejection(tokio::time::timeout(PATIENCE, waiting).await??),
        DENIED
    );
    assert_eq!(end(leaders.into_inner()).await?, DENIED);
    for id in [empty, with_key] {
        renew.unbounded_send(LeaseKeepAliveRequest { id })?;
    }
    assert_eq!(next(&mut renewals).await?.id, empty);
    assert_eq!(rejection(renewals.message().await), DENIED);
    // The holder's ticket and `a/key` are left: the server has deleted the waiter's.
    until_tickets(2).await
}

#[tokio::test]
async fn a_snapshot_ends_with_the_role_root() -> Result<()> {
    let server = start(&[]).await?;
    let root = authorized(&server)?;
    // More than the connection's buffers hold.
    for number in 0..24 {
        let large = PutRequest {
            value: vec![1; 1 << 20],
            ..put(&number.to_string())
        };
        KvClient::new(root.clone()).put(large).await?;
    }
    let mut alice = MaintenanceClient::new(as_alice(&server).await?);
    assert_eq!(rejection(alice.snapshot(SnapshotRequest {}).await), DENIED);
    let (user, role) = ("alice".to_owned(), "root".to_owned());
    let mut auth = AuthClient::new(root);
    auth.user_grant_role(AuthUserGrantRoleRequest {
        user: user.clone(),
        role: role.clone(),
    })
    .await?;
    let pieces = alice.snapshot(SnapshotRequest {}).await?.into_inner();
    auth.user_revoke_role(AuthUserRevokeRoleRequest { name: user, role })
        .await?;
    assert_eq!(end(pieces).await?, DENIED);
    Ok(())
}

#[tokio::test]
async fn a_stream_outlives_its_token() -> Result<()> {
    let server = start(&["--auth-token-ttl", "2"]).await?;
    let alice = as_alice(&server).await?;
    let mut watches = Watches::open(alice.clone()).await?;
    // Asking whether it has expired would keep it valid.
    tokio::time::sleep(Duration::from_millis(2_100)).await;
    assert_eq!(
        rejection(KvClient::new(alice).put(put("a/1")).await),
        INVALID_TOKEN
    );
    assert!(!watches.create("a/1", "").await?.canceled);
    Ok(())
}
