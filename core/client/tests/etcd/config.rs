//! Live configuration: transactions, bad values, the disk cache, outages and revoked permissions.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::{Duration, SystemTime};

use quorate::config::{Config, ConfigSnapshot, MAX_KEYS};
use quorate::kv::{Op, Txn};
use quorate::{CacheState, Client, ErrorCode};
use quorate_tests::cluster::until;

use crate::server::{Etcd, soon};

fn text(config: &Config, key: &str) -> Option<String> {
    Some(config.get(key)?.text()?.to_owned())
}

fn file_modes(directory: &Path) -> Vec<u32> {
    let entries = std::fs::read_dir(directory).unwrap().flatten();
    let modes = entries.filter_map(|entry| Some(entry.metadata().ok()?.permissions().mode()));
    modes.map(|mode| mode & 0o777).collect()
}

async fn put_all(client: &Client, keys: impl Iterator<Item = String>, value: &str) -> i64 {
    let txn = Txn::new().then(keys.map(|key| Op::put(key, value)));
    client.txn(txn).await.unwrap().revision
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: make test-foreign"]
async fn snapshots_have_whole_transactions_and_only_their_own_directory() {
    let etcd = Etcd::start_with(false, &["--max-txn-ops=1000"]).await;
    let client = etcd.client();
    // More than one page.
    let keys = || (0..300).map(|n| format!("app/{n}"));
    put_all(&client, keys(), "0").await;
    let neighbours = || ["app", "app0", "app2/x"].map(String::from).into_iter();
    put_all(&client, neighbours(), "x").await;
    let config = client.config("app").open().await.unwrap();
    let first = config.snapshot();
    assert_eq!(config.freshness().state, CacheState::Live);

    let mut changes = config.changes();
    let read = async {
        while let Some(snapshot) = changes.next().await {
            let value = snapshot.get("0").unwrap().bytes();
            assert_eq!(snapshot.len(), 300);
            assert!(snapshot.iter().all(|other| other.bytes() == value));
            if value == b"last" {
                return;
            }
        }
        panic!("the stream ended");
    };
    let write = async {
        for round in 1..10 {
            put_all(&client, keys(), &round.to_string().repeat(round * 300)).await;
            put_all(&client, neighbours(), "y").await;
        }
        put_all(&client, keys(), "last").await;
    };
    soon(async { tokio::join!(read, write) }).await;
    assert_eq!(first.get("0").unwrap().text(), Some("0"));

    let before = config.snapshot();
    let txn = Txn::new().then([
        Op::delete("app/1"),
        Op::put("app/2", "last"),
        Op::put("app/new", ""),
    ]);
    client.txn(txn).await.unwrap();
    let after = soon(changes.next()).await.unwrap();
    assert_eq!(after.changed_keys(&before), ["1", "new"]);

    // Beyond the maximum size, the last values stay.
    for start in (0..MAX_KEYS).step_by(1000) {
        let keys = (start..start + 1000).map(|n| format!("app/many/{n}"));
        put_all(&client, keys, "").await;
    }
    until("an error", async || config.freshness().error.is_some()).await;
    assert!(config.snapshot().len() <= MAX_KEYS);
    let error = client.config("app").open().await.unwrap_err();
    assert_eq!(error.code(), ErrorCode::ResourceExhausted);

    client.close().await;
    assert!(soon(changes.next()).await.is_none());
    assert_eq!(text(&config, "0").as_deref(), Some("last"));
    let error = client.config("app").open().await.unwrap_err();
    assert_eq!(error.code(), ErrorCode::Closed);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: make test-foreign"]
async fn the_last_good_values_survive_bad_ones_outages_and_a_lost_cluster() {
    let mut etcd = Etcd::start().await;
    let cache = tempfile::tempdir().unwrap();
    let (plain, builder) = (etcd.client(), etcd.builder().cache_dir(cache.path()));
    let validator = |snapshot: &ConfigSnapshot| match snapshot.get("n").and_then(|n| n.text()) {
        Some("-1") => Err("negative".into()),
        Some("-2") => panic!("a bug in the validator"),
        _ => Ok(()),
    };
    let open = |client: &Client| client.config("app").json().validator(validator).open();
    let client = builder.clone().build().unwrap();
    let config = open(&client).await.unwrap();
    for (good, bad, reason) in [
        ("1", "-2", "panicked"),
        ("2", "{", "JSON"),
        ("3", "-1", "negative"),
    ] {
        plain.put("app/n", good).await.unwrap();
        let revision = plain.put("app/n", bad).await.unwrap().revision;
        until("the rejection", async || {
            config.rejection().is_some_and(|r| r.revision == revision)
        })
        .await;
        assert!(config.rejection().unwrap().message.contains(reason));
        assert_eq!(text(&config, "n").as_deref(), Some(good));
    }
    let error = open(&plain).await.unwrap_err();
    assert_eq!(error.code(), ErrorCode::FailedPrecondition);
    client.close().await;
    assert_eq!(file_modes(cache.path()), [0o600]);

    // A restart during the bad value, and then one during an outage.
    let config = open(&builder.clone().build().unwrap()).await.unwrap();
    assert_eq!(text(&config, "n").as_deref(), Some("3"));
    let running = plain.config("app").open().await.unwrap();
    drop(config);
    etcd.kill().await;
    until("stale", async || {
        running.freshness().state == CacheState::Stale
    })
    .await;
    let patient = builder.request_timeout(Duration::from_secs(600));
    let config = soon(open(&patient.build().unwrap())).await.unwrap();
    assert_eq!(config.freshness().state, CacheState::Snapshot);
    assert_eq!(text(&config, "n").as_deref(), Some("3"));
    let uncached = plain.config("app").timeout(Duration::from_millis(50));
    assert_eq!(
        uncached.open().await.unwrap_err().code(),
        ErrorCode::Timeout
    );

    etcd.process.wipe().unwrap();
    etcd.run().await;
    until("a rejection", async || running.rejection().is_some()).await;
    assert_eq!(text(&running, "n").as_deref(), Some("-1"));
    plain.put("app/n", "4").await.unwrap();
    until("live", async || {
        running.freshness().state == CacheState::Live
    })
    .await;
    assert_eq!(text(&running, "n").as_deref(), Some("4"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: make test-foreign"]
async fn checks_confirm_idle_values_and_find_a_revoked_permission() {
    let etcd = Etcd::start_with(false, &["--bcrypt-cost=4"]).await;
    etcd.client().put("kept/a", "1").await.unwrap();
    etcd.client().put("app/secret", "1").await.unwrap();
    let run = async |line: &str| etcd.run_etcdctl(&Vec::from_iter(line.split(' '))).await;
    for line in [
        "user add root:root",
        "user grant-role root root",
        "user add app:app",
        "role add app",
        "user grant-role app app",
        "role grant-permission app read app/ --prefix",
        "role grant-permission app read kept/ --prefix",
        "auth enable",
    ] {
        run(line).await;
    }
    let cache = tempfile::tempdir().unwrap();
    let user = || etcd.builder().user("app").password("app");
    let client = user().cache_dir(cache.path()).build().unwrap();
    let config = client.config("app").open().await.unwrap();
    let kept = user().build().unwrap().config("kept").open().await.unwrap();
    let opened = SystemTime::now();
    assert_eq!(file_modes(cache.path()).len(), 1);
    let wrong = user().password("wrong").cache_dir(cache.path()).build();
    let error = wrong.unwrap().config("app").open().await.unwrap_err();
    assert_eq!(error.code(), ErrorCode::Unauthenticated);

    run("--user=root:root role revoke-permission app app/ --prefix").await;
    until("no cache file", async || {
        file_modes(cache.path()).is_empty()
    })
    .await;
    let freshness = config.freshness();
    assert_eq!(freshness.state, CacheState::Stale);
    assert_eq!(freshness.error.unwrap().code(), ErrorCode::PermissionDenied);
    assert_eq!(text(&config, "secret").as_deref(), Some("1"));
    until("a renewed age", async || {
        opened.elapsed().unwrap() > kept.freshness().age + Duration::from_secs(1)
    })
    .await;

    run("--user=root:root role grant-permission app read app/ --prefix").await;
    until("live", async || {
        config.freshness().state == CacheState::Live
    })
    .await;
    until("a cache file", async || file_modes(cache.path()) == [0o600]).await;
}
