//! Shared locks, semaphores and fenced writes, as a user whose role has only the prefix `app/`.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use futures::FutureExt;
use futures::future::join_all;
use quorate::kv::{Compare, Op, OpResult, PutOptions, Txn};
use quorate::lock::{LockRequest, MAX_LIMIT};
use quorate::{Client, ErrorCode};

use crate::auth::{run, start};
use crate::locks::until_in_line;
use crate::server::soon;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: make test-foreign"]
async fn shared_locks_semaphores_and_fenced_writes_need_only_their_prefix() {
    let (etcd, client) = start(false, &[]).await;
    run(&etcd, "auth enable").await;
    soon(Box::pin(async {
        tokio::join!(
            readers_share_and_do_not_overtake_a_writer(&client),
            permits_are_granted_in_order(&client),
            contenders_of_every_mode_exclude_each_other(&client),
            writes_end_with_the_hold(&client),
            a_key_of_another_lease_fails_the_fence(&client),
            a_failed_write_names_its_own_key(&client),
            invalid_requests_are_rejected(&client),
        )
    }))
    .await;
}

async fn rejection(request: LockRequest) -> ErrorCode {
    request.try_acquire().await.unwrap_err().code()
}

async fn readers_share_and_do_not_overtake_a_writer(client: &Client) {
    let lock = || client.lock("app/rw");
    let first = lock().shared().acquire().await.unwrap();
    let second = lock().shared().try_acquire().await.unwrap();
    assert_eq!(rejection(lock()).await, ErrorCode::Conflict);
    let writer = tokio::spawn(lock().acquire());
    until_in_line(client, "app/rw", 3).await;
    assert_eq!(rejection(lock().shared()).await, ErrorCode::Conflict);
    let late = tokio::spawn(lock().shared().acquire());
    until_in_line(client, "app/rw", 4).await;
    second.unlock().await.unwrap();
    first.unlock().await.unwrap();
    let writer = writer.await.unwrap().unwrap();
    assert!(!late.is_finished());
    let token = writer.token();
    writer.unlock().await.unwrap();
    assert!(late.await.unwrap().unwrap().token() > token);
}

async fn permits_are_granted_in_order(client: &Client) {
    let name = "app/permits";
    let permit = || client.semaphore(name, 2);
    let first = permit().acquire().await.unwrap();
    let second = permit().try_acquire().await.unwrap();
    assert_eq!(rejection(permit()).await, ErrorCode::Conflict);
    for timeout in [Duration::ZERO, Duration::from_millis(50)] {
        let error = permit().timeout(timeout).acquire().await.unwrap_err();
        assert_eq!(error.code(), ErrorCode::Timeout);
    }
    let error = client.semaphore(name, 3).acquire().await.unwrap_err();
    assert_eq!(error.code(), ErrorCode::Conflict);
    assert!(error.message().contains("limit of 2, not 3"), "{error}");
    until_in_line(client, name, 2).await;

    let mut waiters = Vec::new();
    for count in 3..=5 {
        waiters.push(tokio::spawn(permit().acquire()));
        until_in_line(client, name, count).await;
    }
    waiters.remove(0).abort();
    until_in_line(client, name, 4).await;
    second.unlock().await.unwrap();
    let third = waiters.remove(0).await.unwrap().unwrap();
    assert!(!waiters[0].is_finished() && !third.is_lost());
    third.put("app/by-permit", "").await.unwrap();
    drop((first, third));
    drop(waiters.remove(0).await.unwrap().unwrap());
    until_in_line(client, name, 0).await;
    drop(client.semaphore(name, 3).try_acquire().await.unwrap());
}

async fn contenders_of_every_mode_exclude_each_other(client: &Client) {
    let inside: Arc<[AtomicU32; 3]> = Arc::default();
    let tasks = (0..12).map(|number| {
        let (mode, lock) = ([0, 1, 1, 2, 2, 2][number % 6], client.lock("app/mixed"));
        let (request, limit) = match mode {
            0 => (lock, 1),
            1 => (lock.shared(), u32::MAX),
            _ => (client.semaphore("app/mixed", 2), 2),
        };
        let inside = Arc::clone(&inside);
        tokio::spawn(async move {
            for _ in 0..3 {
                let guard = request.clone().acquire().await.unwrap();
                assert!(inside[mode].fetch_add(1, Ordering::SeqCst) < limit);
                guard.txn(Txn::new()).await.unwrap();
                let others = (0..3).filter(|&other| other != mode);
                assert_eq!(
                    others
                        .map(|other| inside[other].load(Ordering::SeqCst))
                        .max(),
                    Some(0)
                );
                inside[mode].fetch_sub(1, Ordering::SeqCst);
                guard.unlock().await.unwrap();
            }
        })
    });
    for result in join_all(tasks).await {
        result.unwrap();
    }
}

async fn writes_end_with_the_hold(client: &Client) {
    let guard = client.lock("app/fenced").acquire().await.unwrap();
    let first = guard.put("app/k", "1").await.unwrap();
    let second = guard.put_with("app/k", "2", PutOptions::new().previous());
    assert_eq!(
        second.await.unwrap().previous.unwrap().mod_revision,
        first.revision
    );
    let txn = Txn::new().when([Compare::missing("app/k")]);
    let txn = txn.otherwise([Op::put("app/k", "3"), Op::get("app/k")]);
    let result = guard.txn(txn.clone()).await.unwrap();
    let [OpResult::Put(put), OpResult::Range(read)] = &result.responses[..] else {
        panic!("{result:?}");
    };
    assert!(!result.succeeded);
    assert_eq!(
        [put.revision, read.kvs[0].mod_revision],
        [result.revision; 2]
    );

    // The guard itself deletes its key, so the next write is sent before the watch reports that.
    let delete = Txn::new().then([Op::delete(guard.key()), Op::put("app/k", "last")]);
    guard.txn(delete).await.unwrap();
    assert_eq!(
        guard.txn(txn).await.unwrap_err().code(),
        ErrorCode::LockLost
    );
    assert!(guard.is_lost());

    let leadership = client.election("app/e").campaign("").await.unwrap();
    leadership.put("app/other", "").await.unwrap();
    let (fence, lost) = (leadership.fence(), leadership.lost());
    leadership.resign().await.unwrap();
    let error = fence.put("app/k", "late").await.unwrap_err();
    assert_eq!(error.code(), ErrorCode::LockLost);
    assert!(lost.now_or_never().is_none());
    assert_eq!(client.get("app/k").await.unwrap().unwrap().value, "last");
}

/// After a restore, a successor's key can have the same name and create revision.
async fn a_key_of_another_lease_fails_the_fence(client: &Client) {
    let guard = client.lock("app/restored").acquire().await.unwrap();
    let lease = client.lease(Duration::from_secs(600)).await.unwrap();
    let leased = PutOptions::new().lease(lease.id());
    client.put_with(guard.key(), "", leased).await.unwrap();
    let error = guard.put("app/stale", "").await.unwrap_err();
    assert_eq!(error.code(), ErrorCode::LockLost);
    assert!(guard.is_lost());
    assert!(client.get("app/stale").await.unwrap().is_none());
}

async fn a_failed_write_names_its_own_key(client: &Client) {
    let guard = client.lock("app/named").acquire().await.unwrap();
    let unknown = PutOptions::new().lease(123);
    let error = guard.put_with("app/x", "", unknown).await.unwrap_err();
    assert!(error.message().contains(r#"put "app/x""#), "{error}");
    assert!(!guard.is_lost());
}

async fn invalid_requests_are_rejected(client: &Client) {
    for request in [
        client.semaphore("app/s", 0),
        client.semaphore("app/s", MAX_LIMIT + 1),
        client.semaphore("app/s", 2).shared(),
        client.semaphore("", 2),
    ] {
        assert_eq!(rejection(request).await, ErrorCode::InvalidArgument);
    }
    let denied = client.lock("other").shared().acquire().await.unwrap_err();
    assert_eq!(denied.code(), ErrorCode::PermissionDenied);
}
