//! Watches, observers and waiting locks of a client whose certificate is no longer accepted.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures::StreamExt;
use quorate::watch::WatchOptions;
use quorate::{Client, ErrorCode};
use quorate_tests::cluster::{PATIENCE, eventually};
use quorate_tests::pki::{Leaf, Pki, Tls};
use quorate_tests::server::Server;
use tokio::time::{sleep, timeout};

const LONG: Duration = Duration::from_secs(3600);

/// Moves the client's clock on, and waits until the client has failed to connect once more.
async fn skip(client: &Client, time: Duration) {
    let failures = client.metrics().server_failures;
    tokio::time::pause();
    tokio::time::advance(time).await;
    tokio::time::resume();
    // After the last attempt there is no further failure.
    let deadline = Instant::now() + Duration::from_secs(1);
    while client.metrics().server_failures < failures + 2 && Instant::now() < deadline {
        sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test]
async fn streams_outlast_a_late_renewal_and_end_with_the_cause_if_none_comes() -> Result<()> {
    let pki = Pki::new()?;
    let mut server = Server::start_tls(&pki, Tls::Mutual, &[])?;
    let identity = pki.ca.issue(&Leaf::client("app"))?;
    // The client does not load a file that has expired already, so this stands in for one that expires in use.
    let stranger = Pki::new()?;
    let credentials = server.credentials().with_identity(&identity);
    let builder = credentials.client(server.address());
    let client = builder.request_timeout(LONG).build()?;
    let builder = server.credentials().client(server.address());
    let other = builder.request_timeout(LONG).build()?;

    let _leader = other.election("election").ttl(LONG).campaign("one").await?;
    let _holder = other.lock("lock").ttl(LONG).acquire().await?;
    let waiter = tokio::spawn(client.lock("lock").ttl(LONG).acquire());
    let mut leaders = client.election("election").observe();
    leaders.next().await.context("no leader")??;
    let observer = tokio::spawn(async move { leaders.next().await });
    let mut watch = client.watch("key", WatchOptions::new()).await?;
    watch.started().await?;
    eventually(async || {
        let queue = other
            .range(quorate::kv::RangeOptions::prefix("lock/"))
            .await?;
        ensure!(queue.kvs.len() == 2, "not waiting yet");
        Ok(())
    })
    .await?;

    identity.replace_with(&stranger.root)?;
    server.restart()?;
    eventually(async || {
        let result = client.get("key").await;
        ensure!(result.is_err_and(|error| error.code() == ErrorCode::Unauthenticated));
        Ok(())
    })
    .await?;
    skip(&client, Duration::from_secs(20)).await;
    skip(&client, Duration::from_secs(20)).await;
    identity.replace_with(&pki.ca.issue(&Leaf::client("app"))?)?;
    other.get("key").await?;
    other.put("key", "value").await?;
    timeout(PATIENCE, watch.next()).await?.context("ended")??;
    ensure!(!waiter.is_finished(), "{:?}", waiter.await);
    ensure!(!observer.is_finished(), "{:?}", observer.await);

    identity.replace_with(&stranger.root)?;
    server.restart()?;
    let deadline = Instant::now() + PATIENCE;
    while !(waiter.is_finished() && observer.is_finished()) {
        ensure!(Instant::now() < deadline, "they retry for ever");
        skip(&client, Duration::from_secs(15)).await;
    }
    let mut watch = watch.filter(|batch| std::future::ready(batch.is_err()));
    let errors = [
        waiter.await?.err(),
        observer.await?.and_then(Result::err),
        timeout(PATIENCE, watch.next()).await?.and_then(Result::err),
    ];
    for error in errors {
        let error = error.context("no error")?;
        ensure!(error.code() == ErrorCode::Unauthenticated, "{error}");
        ensure!(error.message().contains("client certificate"), "{error}");
    }
    Ok(())
}
