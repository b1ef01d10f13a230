//! A node whose store is on a disk of its own, which can be slow or damaged while the log's is healthy.

use std::sync::Arc;
use std::time::Duration;

use quorate_proto::etcdserverpb::RangeRequest;
use quorate_store::{EtcdError, Store, StoreOptions};
use quorate_types::ErrorCode;
use quorate_wal::crash_disk::CrashDisk;
use tokio::task::block_in_place;
use tokio::time::timeout;

use crate::testing::{config, get, put};
use crate::{ConsensusThread, NoPeers, Node};

const CHECKPOINT_BYTES: usize = 16 << 10;

fn start(log_disk: &CrashDisk, store_disk: &CrashDisk) -> (Node, Store) {
    let mut config = config();
    config.limits.apply.checkpoint_bytes = CHECKPOINT_BYTES;
    config.limits.log.kept_entries = 0;
    config.timing.answer = Duration::from_secs(60);
    let options = StoreOptions {
        cache_bytes: 0,
        ..StoreOptions::default()
    };
    block_in_place(|| {
        let store = Store::open_on(Arc::new(store_disk.clone()), options).unwrap();
        let (log_disk, peers) = (Arc::new(log_disk.clone()), Arc::new(NoPeers));
        let thread = ConsensusThread::start().unwrap();
        let node = Node::start_on(log_disk, config, store.clone(), peers, thread);
        (node.unwrap(), store)
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writes_complete_while_a_checkpoint_waits_for_the_disk() {
    let (log_disk, store_disk) = (CrashDisk::new(), CrashDisk::without_garbage());
    let (node, store) = start(&log_disk, &store_disk);
    let held = store_disk.hold_syncs();
    put(&node, "large", &[7; CHECKPOINT_BYTES]).await.unwrap();
    assert!(block_in_place(|| held.wait_for_one()));
    for number in 0..50 {
        put(&node, &number.to_string(), b"v").await.unwrap();
        assert!(get(&store, &number.to_string()).is_some());
    }
    assert_eq!(store.durable_applied().index, 0);
    let during = (log_disk.after_power_loss(1), store_disk.after_power_loss(1));
    drop(held);
    // The log is purged up to that checkpoint, and keeps the writes that came after it.
    node.until_purged().await;
    put(&node, "last", b"v").await.unwrap();
    let after = (log_disk.after_power_loss(2), store_disk.after_power_loss(2));
    for (log_disk, store_disk) in [during, after] {
        let (_node, store) = start(&log_disk, &store_disk);
        assert!(get(&store, "large").is_some());
        assert!((0..50).all(|number| get(&store, &number.to_string()).is_some()));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writes_wait_once_they_are_far_ahead_of_a_stalled_disk() {
    let (log_disk, store_disk) = (CrashDisk::new(), CrashDisk::without_garbage());
    let (node, _store) = start(&log_disk, &store_disk);
    let held = store_disk.hold_syncs();
    let value = [7; CHECKPOINT_BYTES];
    // One write is in the checkpoint, and two are beside it. A slow machine only ends the loop early.
    let mut completed = 0;
    while let Ok(written) = timeout(Duration::from_millis(300), put(&node, "k", &value)).await {
        written.unwrap();
        completed += 1;
        assert!(completed <= 3);
    }
    drop(held);
    put(&node, "k", &value).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_read_that_finds_damage_stops_an_idle_node() {
    let (log_disk, store_disk) = (CrashDisk::new(), CrashDisk::without_garbage());
    let (node, store) = start(&log_disk, &store_disk);
    put(&node, "account", b"balance=100;").await.unwrap();
    // An open table keeps its root page in memory, so the row must be below the root.
    put(&node, "filler", &[7; 8000]).await.unwrap();
    node.checkpoint().await.unwrap();
    let file = store_disk.contents("store.redb").unwrap();
    let offset = file.windows(4).position(|bytes| bytes == b"100;").unwrap();
    store_disk.flip("store.redb", offset, 8);
    let request = RangeRequest {
        key: b"account".to_vec(),
        ..RangeRequest::default()
    };
    assert_eq!(store.range(&request), Err(EtcdError::Corrupt));
    let fault = timeout(Duration::from_secs(60), node.fatal())
        .await
        .unwrap();
    assert_eq!(fault.code(), ErrorCode::Corrupt, "{fault}");
}
