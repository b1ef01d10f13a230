//! Clusters that begin with a state.

use std::sync::Arc;

use quorate_proto::log::{LogId, Vote};
use quorate_proto::v1::AppendRequest;
use quorate_store::Store;

use crate::testing::{config, get, open_store, put};
use crate::{Fault, Identity, NoPeers, Node, NodeConfig, PeerRequest, rebuild_alone};

async fn start(config: NodeConfig, store: &Store) -> Node {
    let store = store.clone();
    let started = tokio::task::spawn_blocking(move || {
        Node::start(
            config,
            store,
            Arc::new(NoPeers),
            crate::ConsensusThread::start().expect("a thread starts"),
        )
        .unwrap()
    });
    started.await.unwrap()
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    tokio::task::spawn_blocking(work).await.unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_log_of_a_restored_state_begins_behind_it() {
    let directory = tempfile::tempdir().unwrap();
    let (saved, path) = (directory.path().join("saved"), directory.path().join("new"));
    let mut config = config();
    config.wal_dir = directory.path().join("wal");
    // A saved state has no place in a log.
    let store = blocking({
        let path = path.clone();
        move || {
            let other = open_store(&saved.with_extension("other"));
            crate::testing::fill(&other, &["a", "b"]);
            let mut source = other.snapshot().unwrap();
            let mut bytes = Vec::new();
            while let Some(piece) = source.next_piece().unwrap() {
                bytes.extend_from_slice(&piece);
            }
            std::fs::write(&saved, bytes).unwrap();
            quorate_store::snapshot::restore_snapshot(
                &saved,
                &path,
                Default::default(),
                quorate_store::snapshot::HashCheck::Require,
                &mut |_| {},
            )
            .unwrap();
            open_store(&path)
        }
    })
    .await;
    let node = start(config.clone(), &store).await;
    assert_eq!(get(&store, "a").unwrap(), b"v");
    put(&node, "c", b"v").await.unwrap();
    // Whoever joins can't have it from the log, and so gets a snapshot.
    assert!(node.status().first_log > 1);
    blocking(move || drop((node, store))).await;
    let store = blocking(move || open_store(&path)).await;
    let node = start(config, &store).await;
    for key in ["a", "b", "c"] {
        assert_eq!(get(&store, key).unwrap(), b"v");
    }
    // Others may have founded the cluster without that state.
    let (term, leader) = (node.term() + 1, 0xa9);
    let append = AppendRequest {
        vote: Some(Vote {
            term,
            candidate: leader,
            committed: true,
        }),
        previous: Some(LogId {
            term,
            leader,
            index: node.status().first_log - 1,
        }),
        ..AppendRequest::default()
    };
    node.answer(leader, PeerRequest::Append(append)).await;
    let fault = node.fatal().await;
    assert!(matches!(fault, Fault::Damaged(_)), "{fault}");
    blocking(move || drop((node, store))).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_clusters_member_becomes_a_cluster_of_one_with_all_it_had() {
    rebuilt(true).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn so_does_one_that_made_no_checkpoint() {
    rebuilt(false).await;
}

async fn rebuilt(with_checkpoint: bool) {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("store");
    let mut old = config();
    old.wal_dir = directory.path().join("wal");
    let store = blocking({
        let path = path.clone();
        move || open_store(&path)
    })
    .await;
    let node = start(old.clone(), &store).await;
    for key in ["a", "b"] {
        put(&node, key, b"v").await.unwrap();
    }
    if with_checkpoint {
        node.checkpoint().await.unwrap();
    }
    // Only in the log.
    put(&node, "c", b"v").await.unwrap();
    let hash = store.hash_kv(0).unwrap();
    let crashed = directory.path().join("crashed");
    crate::testing::copy_store(&path, &crashed);
    blocking(move || drop((node, store))).await;

    let mut new = old.clone();
    new.cluster_id = 0xc2;
    new.member_id = 0xa2;
    let lost = Identity {
        cluster_id: old.cluster_id,
        member_id: old.member_id,
    };
    let rebuild = |config: &NodeConfig| {
        let (config, crashed) = (config.clone(), crashed.clone());
        blocking(move || {
            let store = open_store(&crashed);
            rebuild_alone(&config, lost, &store).unwrap();
            store
        })
    };
    let store = rebuild(&new).await;
    assert_eq!(store.hash_kv(0).unwrap(), hash);
    // Interrupted, it is made again; done, it does nothing.
    blocking(move || drop(store)).await;
    let store = rebuild(&new).await;
    let node = start(new.clone(), &store).await;
    let status = node.status();
    assert_eq!((status.cluster_id, status.members.len()), (0xc2, 1));
    assert_eq!(status.members[0].id, 0xa2);
    put(&node, "d", b"v").await.unwrap();
    blocking(move || drop((node, store))).await;
    let store = rebuild(&new).await;
    let node = start(new, &store).await;
    for key in ["a", "b", "c", "d"] {
        assert_eq!(get(&store, key).unwrap(), b"v", "{key}");
    }
    blocking(move || drop((node, store))).await;
}
