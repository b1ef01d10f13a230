//! Login against etcd, which checks a stream's token again for every watch and renewal.

use std::time::Duration;

use quorate::kv::PutOptions;
use quorate::watch::WatchOptions;
use quorate::{Client, ErrorCode};

use crate::server::{Etcd, soon};

const ROOT: &str = "--user=root:root";

/// An etcd with the user `app`, which may use `app/` and `kept/` once authentication is on.
pub(crate) async fn start(tls: bool, flags: &[&str]) -> (Etcd, Client) {
    let etcd = Etcd::start_with(tls, &[&["--bcrypt-cost=4"], flags].concat()).await;
    for line in [
        "user add root:root",
        "user grant-role root root",
        "user add app:app",
        "role add app",
        "user grant-role app app",
        "role grant-permission app readwrite app/ --prefix",
        "role grant-permission app readwrite kept/ --prefix",
    ] {
        run(&etcd, line).await;
    }
    let client = log_in(&etcd, "app");
    (etcd, client)
}

fn log_in(etcd: &Etcd, password: &str) -> Client {
    etcd.builder()
        .user("app")
        .password(password)
        .build()
        .unwrap()
}

pub(crate) async fn run(etcd: &Etcd, line: &str) {
    etcd.run_etcdctl(&line.split(' ').collect::<Vec<_>>()).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: make test-foreign"]
async fn everything_survives_switching_auth_on_and_outdated_tokens() {
    // With TLS, etcd serves gRPC through another HTTP/2 server, which frames errors differently.
    tokio::join!(Box::pin(survive(false)), Box::pin(survive(true)));
}

async fn survive(tls: bool) {
    let key = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&key, "a key for signing test tokens").unwrap();
    let jwt = format!(
        "--auth-token=jwt,priv-key={},sign-method=HS256,ttl=2s",
        key.path().display()
    );
    let (etcd, client) = start(tls, &[&jwt]).await;
    let ttl = Duration::from_secs(3);
    let lock = client.lock("app/lock").ttl(ttl).acquire().await.unwrap();
    let mut old = client.start_watch("app/k", WatchOptions::new()).unwrap();
    soon(old.started()).await.unwrap();

    // Each change makes every token one of an old revision: first for a call, then for a new watch.
    for change in ["auth enable", &format!("{ROOT} role add another")] {
        run(&etcd, change).await;
        client.get("app/k").await.unwrap();
        run(
            &etcd,
            &format!("{ROOT} role grant-permission app read {}", change.len()),
        )
        .await;
        let mut new = client.start_watch("app/k", WatchOptions::new()).unwrap();
        client.put("app/k", change).await.unwrap();
        for watch in [&mut old, &mut new] {
            let batch = soon(watch.next()).await.unwrap().unwrap();
            assert_eq!(batch.events.len(), 1);
        }
    }
    let lost = tokio::time::timeout(ttl * 2, lock.lost()).await;
    assert!(lost.is_err(), "the lock must outlive its tokens");
    lock.unlock().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: make test-foreign"]
async fn a_watch_resumes_although_its_token_is_no_longer_valid() {
    let (etcd, client) = start(false, &[]).await;
    run(&etcd, "auth enable").await;
    let revision = client.put("app/k", "v").await.unwrap().revision;
    // Deleting a user deletes its tokens. No call follows that would replace the client's.
    for line in ["delete app", "add app:app", "grant-role app app"] {
        run(&etcd, &format!("{ROOT} user {line}")).await;
    }
    let options = WatchOptions::new().start_revision(revision);
    let mut denied = client.start_watch("other", WatchOptions::new()).unwrap();
    let mut allowed = client.start_watch("app/k", options).unwrap();
    let batch = soon(allowed.next()).await.unwrap().unwrap();
    assert_eq!(batch.revision, revision);
    let error = soon(denied.next()).await.unwrap().unwrap_err();
    assert_eq!(error.code(), ErrorCode::PermissionDenied);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: make test-foreign"]
async fn rejections_and_denials_have_their_codes() {
    let (etcd, client) = start(true, &[]).await;
    run(&etcd, "auth enable").await;
    let (denied, rejected) = (ErrorCode::PermissionDenied, ErrorCode::Unauthenticated);
    let anonymous = if etcd.denies_watches_for_their_token() {
        denied
    } else {
        rejected
    };
    for (client, key, code, watch_code) in [
        (client, "other", denied, denied),
        (log_in(&etcd, "wrong"), "app/k", rejected, rejected),
        (etcd.client(), "app/k", rejected, anonymous),
    ] {
        assert_eq!(client.put(key, "v").await.unwrap_err().code(), code);
        let mut watch = client.start_watch(key, WatchOptions::new()).unwrap();
        assert_eq!(
            soon(watch.next()).await.unwrap().unwrap_err().code(),
            watch_code
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: make test-foreign"]
async fn a_denied_renewal_costs_only_its_own_lease() {
    let (etcd, client) = start(true, &[]).await;
    run(&etcd, "auth enable").await;
    let ttl = Duration::from_secs(4);
    let mut leases = Vec::new();
    for key in ["app/k", "kept/1", "kept/2"] {
        let lease = client.lease(ttl).await.unwrap();
        let options = PutOptions::new().lease(lease.id());
        client.put_with(key, "v", options).await.unwrap();
        leases.push(lease);
    }
    run(
        &etcd,
        &format!("{ROOT} role revoke-permission app app/ --prefix"),
    )
    .await;
    let kept = futures::future::select(Box::pin(leases[1].lost()), Box::pin(leases[2].lost()));
    assert!(tokio::time::timeout(ttl * 2, kept).await.is_err());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: make test-foreign"]
async fn a_write_behind_a_slow_watch_needs_no_right_on_other_keys() {
    let (etcd, client) = start(false, &[]).await;
    run(&etcd, "auth enable").await;
    client.put("app/k", "before").await.unwrap();
    // The write reads the revision only while the watch is unconfirmed, and that read does not always win the race.
    for _ in 0..10 {
        etcd.process.pause().unwrap();
        let mut watch = client.start_watch("app/k", WatchOptions::new()).unwrap();
        let resume = async {
            tokio::time::sleep(Duration::from_millis(100)).await;
            etcd.process.resume().unwrap();
        };
        let (put, ()) = tokio::join!(client.put("app/k", "after"), resume);
        let batch = soon(watch.next()).await.unwrap().unwrap();
        assert_eq!(batch.revision, put.unwrap().revision);
    }
}
