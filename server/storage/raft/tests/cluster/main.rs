//! Three members in one process: elections, writes and reads anywhere, and what happens when lines are cut.

#[path = "../support/commands.rs"]
mod commands;
mod members;
mod membership;

use std::sync::Arc;
use std::time::Duration;

use quorate_proto::etcdserverpb::RangeRequest;
use quorate_proto::log::{Command, LeaseRevoke, command::Op};
use quorate_raft::ProposeError;
use quorate_store::EtcdError;

use crate::commands::{get, put};
use crate::members::{Cluster, PATIENCE};

fn other_than(cluster: &Cluster, leader: u64) -> u64 {
    cluster.ids().into_iter().find(|id| *id != leader).unwrap()
}

fn rest(cluster: &Cluster, without: u64) -> Vec<u64> {
    cluster
        .ids()
        .into_iter()
        .filter(|id| *id != without)
        .collect()
}

/// Whether another attempt may go better. On a busy machine, leaders come and go.
fn may_pass(error: &ProposeError) -> bool {
    matches!(
        error,
        ProposeError::NoLeader { .. }
            | ProposeError::NotProposed
            | ProposeError::LeaderChanged
            | ProposeError::Timeout
    )
}

/// Does something on a member, again and again while nobody leads.
async fn at_last<T, A: Future<Output = Result<T, ProposeError>>>(
    what: &str,
    attempt: impl Fn() -> A,
) -> T {
    let done = async {
        loop {
            match attempt().await {
                Ok(done) => return done,
                Err(error) => assert!(may_pass(&error), "{what}: {error}"),
            }
        }
    };
    let done = tokio::time::timeout(PATIENCE, done).await;
    done.unwrap_or_else(|_| panic!("{what}: no leader for {PATIENCE:?}"))
}

async fn put_at_last(cluster: &Cluster, id: u64, key: &str, value: &[u8]) -> i64 {
    let node = cluster.node(id);
    at_last("a write", || put(&node, key, value)).await
}

/// Waits until a member has all that was written before.
async fn catch_up(cluster: &Cluster, id: u64) {
    let node = cluster.node(id);
    at_last("a read", || node.read_barrier()).await;
}

/// Reads at a linearizable point.
async fn get_at_last(cluster: &Cluster, id: u64, key: &str) -> Option<Vec<u8>> {
    catch_up(cluster, id).await;
    get(&cluster.store(id), key)
}

/// Waits until all members have all that was written, and compares their histories.
async fn assert_same_history(cluster: &Cluster) {
    let mut hashes = Vec::new();
    for id in cluster.ids() {
        catch_up(cluster, id).await;
        hashes.push(cluster.store(id).hash_kv(0).unwrap());
    }
    assert!(hashes.iter().all(|hash| *hash == hashes[0]), "{hashes:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_elect_a_leader_and_each_takes_writes_and_answers_reads() {
    let cluster = Cluster::found(3).await;
    cluster.leader().await;
    let mut revision = 1;
    for id in cluster.ids() {
        let key = format!("from-{id}");
        let written = put_at_last(&cluster, id, &key, b"v").await;
        assert!(written > revision);
        revision = written;
        // Whoever wrote it here finds it here without asking anyone.
        assert_eq!(get(&cluster.store(id), &key).unwrap(), b"v");
        for reader in cluster.ids() {
            assert_eq!(get_at_last(&cluster, reader, &key).await.unwrap(), b"v");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_member_becomes_known_to_all() {
    let cluster = Cluster::found(3).await;
    cluster.leader().await;
    let known = async {
        for id in cluster.ids() {
            loop {
                let members = cluster.node(id).status().members;
                let all = members.iter().all(|known| {
                    known.member.client_urls == [format!("client://{}", known.id)]
                        && known.member.peer_urls == [format!("test://{}", known.id)]
                });
                if all && members.len() == 3 {
                    break;
                }
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        }
    };
    tokio::time::timeout(PATIENCE, known).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn many_writers_on_all_members_get_a_revision_each() {
    let cluster = Arc::new(Cluster::found(3).await);
    cluster.leader().await;
    let mut writers = Vec::new();
    for writer in 0..30_u64 {
        let cluster = Arc::clone(&cluster);
        writers.push(tokio::spawn(async move {
            let mut revisions = Vec::new();
            for number in 0..20 {
                let key = format!("{writer}/{number}");
                revisions.push(put_at_last(&cluster, writer % 3 + 1, &key, b"v").await);
            }
            assert!(revisions.is_sorted(), "{revisions:?}");
            revisions
        }));
    }
    let mut all = Vec::new();
    for writer in writers {
        all.extend(writer.await.unwrap());
    }
    all.sort_unstable();
    all.dedup();
    assert_eq!(all.len(), 600);
    assert_same_history(&cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_a_follower_passes_on_together_is_one_entry() {
    let cluster = Cluster::found(3).await;
    let shared = async {
        loop {
            let leader = cluster.leader().await;
            let node = cluster.node(other_than(&cluster, leader));
            let before = cluster.node(leader).status().last_log;
            // The first goes alone, and the rest when it is answered.
            let keys: Vec<String> = (0..20).map(|number| format!("{number}")).collect();
            let writes = keys.iter().map(|key| put(&node, key, b"v"));
            let written = futures::future::try_join_all(writes).await;
            let entries = cluster.node(leader).status().last_log - before;
            // Members that make themselves known, or another leader, add entries of their own.
            if written.is_ok() && entries == 2 {
                return;
            }
        }
    };
    let shared = tokio::time::timeout(PATIENCE, shared).await;
    shared.expect("each batch is one entry");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_refusal_on_a_follower_is_the_leaders() {
    let cluster = Cluster::found(3).await;
    let leader = cluster.leader().await;
    let follower = cluster.node(other_than(&cluster, leader));
    let op = Some(Op::LeaseRevoke(LeaseRevoke { id: 7 }));
    let refused = at_last("a refusal", || async {
        match follower.propose(Command { op: op.clone() }).await {
            Err(ProposeError::Etcd(refused)) => Ok(refused),
            Err(error) => Err(error),
            Ok(reply) => panic!("{reply:?}"),
        }
    });
    let refused = refused.await;
    assert_eq!(refused.to_string(), "etcdserver: requested lease not found");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_leader_is_replaced_and_nothing_acknowledged_is_lost() {
    let mut cluster = Cluster::found(3).await;
    let first = cluster.leader().await;
    put_at_last(&cluster, first, "before", b"1").await;
    cluster.stop(first).await;
    let left = rest(&cluster, first);
    let second = cluster.leader_of(&left).await;
    assert_ne!(first, second);
    for &id in &left {
        put_at_last(&cluster, id, &format!("after-{id}"), b"2").await;
        assert_eq!(get_at_last(&cluster, id, "before").await.unwrap(), b"1");
    }
    cluster.start(first).await;
    for &id in &left {
        let key = format!("after-{id}");
        assert_eq!(get_at_last(&cluster, first, &key).await.unwrap(), b"2");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_cut_off_acknowledges_and_confirms_nothing() {
    let cluster = Cluster::found(3).await;
    let old = cluster.leader().await;
    put_at_last(&cluster, old, "k", b"1").await;
    cluster.cut_off(old);
    let left = rest(&cluster, old);
    let lost = tokio::spawn({
        let node = cluster.node(old);
        async move { put(&node, "k", b"lost").await }
    });
    let stale = tokio::spawn({
        let node = cluster.node(old);
        async move { node.read_barrier().await }
    });
    cluster.leader_of(&left).await;
    put_at_last(&cluster, left[0], "k", b"2").await;
    assert!(stale.await.unwrap().is_err(), "a read of the past");
    let lost = lost.await.unwrap().unwrap_err();
    assert!(may_pass(&lost), "{lost}");
    cluster.heal();
    for id in cluster.ids() {
        assert_eq!(get_at_last(&cluster, id, "k").await.unwrap(), b"2");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_whose_answer_is_lost_is_made_once_at_most() {
    let cluster = Cluster::found(3).await;
    let leader = cluster.leader().await;
    let follower = other_than(&cluster, leader);
    // The leader hears the follower; what it says does not arrive.
    cluster.cut(leader, follower);
    let answer = put(&cluster.node(follower), "once", b"1").await;
    // If another has come to lead meanwhile, it may have taken it.
    if let Err(error) = &answer {
        assert!(may_pass(error), "{error}");
    }
    cluster.heal();
    put_at_last(&cluster, follower, "after", b"1").await;
    let request = RangeRequest {
        key: b"once".to_vec(),
        ..RangeRequest::default()
    };
    let found = cluster.store(follower).range(&request).unwrap();
    assert!(
        found.kvs.iter().all(|kv| kv.version == 1),
        "made more than once"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_that_was_lost_with_the_old_leader_holds_up_no_other() {
    let cluster = Cluster::found(3).await;
    // The lost one fails half a second after the change, which a busy machine may need for the other.
    for _ in 0..10 {
        let leader = cluster.leader().await;
        let follower = other_than(&cluster, leader);
        let node = cluster.node(follower);
        cluster.lose_batch_of(follower);
        let mut lost = Box::pin(put(&node, "lost", b"1"));
        assert!(futures::poll!(&mut lost).is_pending());
        cluster.node(leader).start_transfer(follower).await;
        let next = put(&node, "next", b"1").await;
        if next.is_ok() && futures::poll!(&mut lost).is_pending() {
            return assert!(matches!(lost.await, Err(ProposeError::LeaderChanged)));
        }
    }
    panic!("each write has waited for the lost one");
}

/// A question that gets lost is asked again, and who comes meanwhile does not wait for it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_question_holds_up_no_read() {
    // So that nothing but another attempt helps.
    let cluster = Cluster::found_with(3, |config| config.timing.answer = 10 * PATIENCE).await;
    let leader = cluster.leader().await;
    let follower = other_than(&cluster, leader);
    cluster.lose_reads_of(follower);
    let read = || {
        let node = cluster.node(follower);
        tokio::spawn(async move { node.read_barrier().await.unwrap() })
    };
    let first = read();
    let asked = async {
        // It may have come to lead meanwhile, and needs to ask nobody.
        while cluster.lost_reads_of(follower) == 0 && !first.is_finished() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    };
    tokio::time::timeout(PATIENCE, asked).await.unwrap();
    let second = read();
    cluster.heal();
    for read in [first, second] {
        tokio::time::timeout(PATIENCE, read).await.unwrap().unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_majority_writes_and_reads_end_in_time() {
    let mut cluster = Cluster::found(3).await;
    let leader = cluster.leader().await;
    for id in rest(&cluster, leader) {
        cluster.stop(id).await;
    }
    let node = cluster.node(leader);
    let (written, read) = tokio::join!(put(&node, "k", b"v"), node.read_barrier());
    for error in [written.unwrap_err(), read.unwrap_err()] {
        assert!(may_pass(&error), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_the_leader_of_a_term_decides_in_it() {
    let cluster = Cluster::found(3).await;
    // Nobody has this lease: whoever may decide says so.
    let revoke = || {
        let op = Some(Op::LeaseRevoke(LeaseRevoke { id: 7 }));
        vec![Command { op }]
    };
    let decided = async {
        loop {
            let leader = cluster.leader().await;
            let node = cluster.node(leader);
            let Some(term) = node.leads_in() else {
                continue;
            };
            let early = node.propose_in_term(term - 1, revoke()).await;
            assert!(matches!(early[..], [Err(ProposeError::NoLeader { .. })]));
            let follower = cluster.node(other_than(&cluster, leader));
            assert_ne!(follower.leads_in(), Some(term));
            let foreign = follower.propose_in_term(term, revoke()).await;
            assert!(matches!(foreign[..], [Err(ProposeError::NoLeader { .. })]));
            match &node.propose_in_term(term, revoke()).await[..] {
                [Err(ProposeError::Etcd(EtcdError::LeaseNotFound))] => return,
                // Another leads by now.
                [Err(error)] => assert!(may_pass(error), "{error}"),
                other => panic!("{other:?}"),
            }
        }
    };
    tokio::time::timeout(PATIENCE, decided).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_members_restart() {
    let mut cluster = Cluster::found(3).await;
    cluster.leader().await;
    put_at_last(&cluster, 1, "k", b"v").await;
    for id in cluster.ids() {
        cluster.stop(id).await;
    }
    for id in cluster.ids() {
        cluster.start(id).await;
    }
    for id in cluster.ids() {
        assert_eq!(get_at_last(&cluster, id, "k").await.unwrap(), b"v");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_was_away_for_long_gets_a_snapshot_while_writes_go_on() {
    let mut cluster = Cluster::found_with(3, |config| config.limits.log.kept_entries = 20).await;
    let leader = cluster.leader().await;
    let away = other_than(&cluster, leader);
    put_at_last(&cluster, away, "k", b"before").await;
    cluster.stop(away).await;
    let left = rest(&cluster, away);
    for number in 0..300 {
        put_at_last(&cluster, left[number % 2], &format!("{number}"), b"v").await;
    }
    let purged = async {
        // A checkpoint is made every 200 ms, and lets go of what is behind it.
        while left
            .iter()
            .any(|id| cluster.node(*id).status().first_log < 100)
        {
            put_at_last(&cluster, left[0], "k", b"more").await;
        }
    };
    tokio::time::timeout(PATIENCE, purged).await.unwrap();
    let writer = tokio::spawn({
        let node = cluster.node(left[0]);
        async move {
            for number in 0..100 {
                // While the leadership changes, some fail.
                let _ = put(&node, &format!("during/{number}"), b"v").await;
            }
        }
    });
    cluster.start(away).await;
    get_at_last(&cluster, away, "k").await;
    writer.await.unwrap();
    assert!(cluster.store(away).received_up_to() > 100);
    put_at_last(&cluster, away, "k", b"after").await;
    for id in cluster.ids() {
        assert_eq!(get_at_last(&cluster, id, "k").await.unwrap(), b"after");
    }
    assert_same_history(&cluster).await;
    // And it is a member like any other: it restarts, and leads if it has to.
    cluster.stop(away).await;
    cluster.start(away).await;
    assert_eq!(get_at_last(&cluster, away, "299").await.unwrap(), b"v");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_snapshot_is_enough_however_long_it_takes() {
    let mut cluster = Cluster::found_with(3, |config| {
        config.limits.log.kept_entries = 20;
        // The transfer is held for all writes below, which can take over a minute on a busy machine.
        config.limits.log.stalled_after = Duration::MAX;
    })
    .await;
    let leader = cluster.leader().await;
    let away = other_than(&cluster, leader);
    cluster.stop(away).await;
    let left = rest(&cluster, away);
    let purged = async {
        while left
            .iter()
            .any(|id| cluster.node(*id).status().first_log < 10)
        {
            put_at_last(&cluster, left[0], "k", b"before").await;
        }
    };
    tokio::time::timeout(PATIENCE, purged).await.unwrap();
    let held = cluster.hold_snapshots().await;
    cluster.start(away).await;
    let begun = async {
        while cluster.snapshots().is_empty() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(PATIENCE, begun).await.unwrap();
    // Meanwhile there is more than usually stays in the log, and checkpoints that would let go of it.
    for _ in 0..4 {
        for _ in 0..120 {
            put_at_last(&cluster, left[0], "k", b"meanwhile").await;
        }
        let written = cluster.store(left[0]).applied().index;
        let durable = async {
            while cluster.store(left[0]).durable_applied().index < written {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        tokio::time::timeout(PATIENCE, durable).await.unwrap();
    }
    drop(held);
    assert_eq!(
        get_at_last(&cluster, away, "k").await.unwrap(),
        b"meanwhile"
    );
    // Another leader may have had to send one of its own.
    let terms = cluster.snapshots();
    assert!(terms.is_sorted_by(|a, b| a < b), "{terms:?}");
}
