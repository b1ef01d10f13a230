//! Members that come and go while the cluster runs.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use quorate_raft::{Member, MemberChange, Node, ProposeError, Suffrage};
use quorate_store::EtcdError;

use crate::commands::{get, put};
use crate::members::{Cluster, PATIENCE};
use crate::{at_last, catch_up, may_pass, other_than, put_at_last, rest};

/// Asks a member to add one, which is to vote once it can.
async fn add(node: &Node, id: u64, suffrage: Suffrage) -> Result<(), ProposeError> {
    let member = Member {
        suffrage,
        name: String::new(),
        ..Cluster::member(id)
    };
    node.change_members(MemberChange::Add { id, member }).await
}

/// Waits until a member sees just these voters.
async fn until_voters(node: &Node, expected: &[u64]) {
    let seen = async {
        loop {
            let status = node.status();
            let voters = status.members.iter().filter(|member| !member.is_learner);
            if voters.map(|member| member.id).eq(expected.iter().copied()) {
                return;
            }
            node.members_change(status.members_since).await;
        }
    };
    let seen = tokio::time::timeout(PATIENCE, seen).await;
    assert!(seen.is_ok(), "{:?}", node.status());
}

async fn until_removed(node: &Node) {
    let removed = tokio::time::timeout(PATIENCE, node.removed()).await;
    removed.expect("it learns that it was removed");
}

/// Whether another attempt may go better: just after an election, the leader may not have heard of all yet.
fn is_early(error: &ProposeError) -> bool {
    let early = [EtcdError::Unhealthy, EtcdError::NotEnoughStartedMembers];
    may_pass(error) || matches!(error, ProposeError::Etcd(error) if early.contains(error))
}

/// Asks a member to remove itself, until it is removed.
async fn remove(cluster: &Cluster, id: u64) {
    let removed = async {
        loop {
            let change = MemberChange::Remove { id };
            match cluster.node(id).change_members(change).await {
                // If an answer was lost, it hears that it is a member no longer.
                Ok(()) | Err(ProposeError::Stopped) => return,
                Err(error) => assert!(is_early(&error), "{error}"),
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    let removed = tokio::time::timeout(PATIENCE, removed).await;
    removed.expect("it is removed");
}

fn refusal(answer: Result<(), ProposeError>) -> String {
    match answer {
        Err(ProposeError::Etcd(error)) => error.message().to_owned(),
        other => panic!("{other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_becomes_three_and_five_while_writes_go_on() {
    let mut cluster = Cluster::found_with(1, |config| config.limits.log.kept_entries = 50).await;
    let first = cluster.node(1);
    let stop = Arc::new(AtomicBool::new(false));
    let writer = tokio::spawn({
        let (node, stop) = (first.clone(), Arc::clone(&stop));
        async move {
            let mut written = 0;
            while !stop.load(Ordering::Relaxed) {
                let key = format!("{written}");
                at_last("a write", || put(&node, &key, b"v")).await;
                written += 1;
            }
            written
        }
    });
    for id in 2..=5 {
        // Asked of the newest, which passes it on.
        let asked = cluster.node(id - 1);
        at_last("a new member", || add(&asked, id, Suffrage::OnceInSync)).await;
        cluster.start(id).await;
        let voters: Vec<u64> = (1..=id).collect();
        until_voters(&cluster.node(id), &voters).await;
    }
    stop.store(true, Ordering::Relaxed);
    let written = writer.await.unwrap();
    assert!(written > 0);
    // All of them together carry it now: two may go.
    let leader = cluster.leader().await;
    cluster.stop(leader).await;
    let left = rest(&cluster, leader);
    cluster.stop(left[0]).await;
    let left = &left[1..];
    cluster.leader_of(left).await;
    for &id in left {
        put_at_last(&cluster, id, "last", b"v").await;
        catch_up(&cluster, id).await;
        let newest = format!("{}", written - 1);
        assert!(get(&cluster.store(id), &newest).is_some());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_never_starts_costs_no_majority() {
    let cluster = Cluster::found(1).await;
    let node = cluster.node(1);
    add(&node, 2, Suffrage::OnceInSync).await.unwrap();
    add(&node, 3, Suffrage::OnceInSync).await.unwrap();
    put(&node, "k", b"v").await.unwrap();
    let members = node.status().members;
    assert_eq!(members.len(), 3);
    assert!(members[1].is_learner && members[2].is_learner);
    // Asked for again, they are the same; others can't take their place.
    add(&node, 2, Suffrage::OnceInSync).await.unwrap();
    let taken = MemberChange::Add {
        id: 4,
        member: Cluster::member(3),
    };
    let taken = node.change_members(taken).await;
    assert_eq!(refusal(taken), "etcdserver: Peer URLs already exists");
    let early = node.change_members(MemberChange::Promote { id: 2 }).await;
    assert_eq!(
        refusal(early),
        "etcdserver: can only promote a learner member which is in sync with leader"
    );
    node.change_members(MemberChange::Remove { id: 2 })
        .await
        .unwrap();
    assert_eq!(
        refusal(add(&node, 2, Suffrage::OnceInSync).await),
        "etcdserver: member not found",
        "an id is never used again"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_learner_waits_for_its_promotion_and_a_proxy_has_none() {
    let mut cluster = Cluster::found(1).await;
    let first = cluster.node(1);
    add(&first, 2, Suffrage::OnPromotion).await.unwrap();
    add(&first, 3, Suffrage::Never).await.unwrap();
    cluster.start(2).await;
    cluster.start(3).await;
    // They take writes and answer reads like any other.
    for id in [2, 3] {
        put_at_last(&cluster, id, &format!("from-{id}"), b"v").await;
        catch_up(&cluster, id).await;
    }
    until_voters(&cluster.node(3), &[1]).await;
    let lead = MemberChange::Lead { id: 2 };
    let lead = cluster.node(3).change_members(lead).await;
    assert_eq!(refusal(lead), "etcdserver: bad leader transferee");
    let promoted = async {
        // In sync is in sync a moment later only.
        while let Err(error) = cluster
            .node(2)
            .change_members(MemberChange::Promote { id: 2 })
            .await
        {
            assert!(error.to_string().contains("in sync"), "{error}");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(PATIENCE, promoted).await.unwrap();
    until_voters(&cluster.node(3), &[1, 2]).await;
    let proxy = first.change_members(MemberChange::Promote { id: 3 }).await;
    assert_eq!(
        refusal(proxy),
        "etcdserver: can only promote a learner member"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_learner_that_has_just_stopped_is_not_promoted() {
    let mut cluster = Cluster::found(1).await;
    let first = cluster.node(1);
    add(&first, 2, Suffrage::OnPromotion).await.unwrap();
    cluster.start(2).await;
    put_at_last(&cluster, 2, "before", b"v").await;
    catch_up(&cluster, 2).await;
    cluster.stop(2).await;
    let promoted = first.change_members(MemberChange::Promote { id: 2 }).await;
    assert!(promoted.is_err());
    put(&first, "after", b"v").await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_is_removed_learns_it_even_if_it_was_away() {
    let mut cluster = Cluster::found(3).await;
    let leader = cluster.leader().await;
    let here = other_than(&cluster, leader);
    // It may be asked to remove itself.
    remove(&cluster, here).await;
    until_removed(&cluster.node(here)).await;
    cluster.stop(here).await;
    put_at_last(&cluster, leader, "k", b"v").await;
    // Not one more: the two that are left need each other.
    let away = rest(&cluster, here).into_iter().find(|id| *id != leader);
    let away = away.unwrap();
    cluster.stop(away).await;
    cluster.start(away).await;
    cluster.leader_of(&[leader, away]).await;
    // The first one starts again on its old data, and is told again.
    cluster.start(here).await;
    until_removed(&cluster.node(here)).await;
    assert!(put(&cluster.node(here), "k", b"lost").await.is_err());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_leader_may_be_removed_and_the_last_one_may_not() {
    let cluster = Cluster::found(3).await;
    let mut left = cluster.ids();
    while left.len() > 1 {
        let leader = cluster.leader_of(&left).await;
        put_at_last(&cluster, leader, "k", b"v").await;
        remove(&cluster, leader).await;
        left.retain(|id| *id != leader);
        until_removed(&cluster.node(leader)).await;
        until_voters(&cluster.node(left[0]), &left).await;
    }
    let last = cluster.node(left[0]);
    let removed = last.change_members(MemberChange::Remove { id: left[0] });
    assert_eq!(
        refusal(removed.await),
        "etcdserver: re-configuration failed due to not enough started members"
    );
    put_at_last(&cluster, left[0], "k", b"v").await;
}

/// Has another member lead: because that one wants to, or because this one does not.
async fn move_leadership(cluster: &Cluster, is_asked_for: bool) {
    let moved = async {
        loop {
            let leader = cluster.leader().await;
            if is_asked_for {
                let id = other_than(cluster, leader);
                let change = MemberChange::Lead { id };
                match cluster.node(id).change_members(change).await {
                    Ok(()) => return,
                    Err(error) => assert!(is_early(&error), "{error}"),
                }
            } else if let Some(next) = cluster.node(leader).hand_over().await {
                assert_ne!(next, leader);
                return;
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    let moved = tokio::time::timeout(PATIENCE, moved).await;
    moved.expect("another member leads");
}

/// Moves the leadership while all members write, and returns the writes that failed.
async fn write_while_it_moves(cluster: &Cluster) -> Vec<ProposeError> {
    let stop = Arc::new(AtomicBool::new(false));
    let writers: Vec<_> = cluster
        .ids()
        .into_iter()
        .map(|id| {
            let (node, stop) = (cluster.node(id), Arc::clone(&stop));
            tokio::spawn(async move {
                let mut failures = Vec::new();
                while !stop.load(Ordering::Relaxed) {
                    failures.extend(put(&node, &format!("{id}"), b"v").await.err());
                }
                failures
            })
        })
        .collect();
    for round in 0..6 {
        move_leadership(cluster, round % 2 == 0).await;
    }
    stop.store(true, Ordering::Relaxed);
    let mut failures = Vec::new();
    for writer in writers {
        failures.extend(writer.await.unwrap());
    }
    failures
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_leadership_moves_and_no_write_fails() {
    let cluster = Cluster::found(3).await;
    let moved = async {
        loop {
            let failures = write_while_it_moves(&cluster).await;
            // On a busy machine, leaders come and go by themselves, too.
            assert!(failures.iter().all(may_pass), "{failures:?}");
            if failures.is_empty() {
                return;
            }
        }
    };
    let moved = tokio::time::timeout(PATIENCE, moved).await;
    moved.expect("no write fails");
}
