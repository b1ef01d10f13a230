//! The log data by which members compare their histories.

use quorate_proto::log::{LogId, Vote};
use quorate_proto::v1::AppendRequest;

use crate::testing::{TestMember, config, put};
use crate::{Fault, PeerRequest};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_power_loss_keeps_the_reported_records_and_the_committed_entries() {
    let member = TestMember::found(config()).await;
    let history = member.node.history();
    for seed in 0..20 {
        // Each write leaves an unsynced commit record behind.
        put(&member.node, "k", b"v").await.unwrap();
        let (reported, sample) = (history.durable_records(), history.sample().unwrap());
        assert!(reported > seed);
        let (disk, directory, store) = member.after_power_loss(seed);
        let after = TestMember::start(disk, directory, store, config()).await;
        let after = after.unwrap();
        let recovered = after.node.history();
        assert!(recovered.records_at_start() >= reported, "seed {seed}");
        assert!(!recovered.contradicts(&sample), "seed {seed}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn logs_with_the_same_ids_and_other_commands_contradict_each_other() {
    let one = TestMember::found(config()).await;
    let twin = TestMember::found(config()).await;
    put(&one.node, "k", b"one").await.unwrap();
    put(&twin.node, "k", b"twin").await.unwrap();
    let (ahead, behind) = (one.node.history(), twin.node.history());
    let sample = behind.sample().unwrap();
    assert_eq!(ahead.sample().unwrap().id, sample.id);
    put(&one.node, "k", b"more").await.unwrap();
    assert!(ahead.contradicts(&sample));
    assert!(!behind.contradicts(&ahead.sample().unwrap()));

    // The entry before the first write has no commands.
    let mut earlier = sample;
    earlier.id.as_mut().unwrap().index -= 1;
    assert!(ahead.contradicts(&earlier));
    earlier.batch_hash = None;
    assert!(!ahead.contradicts(&earlier));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_with_another_entry_in_a_committed_place_stops_the_member() {
    let member = TestMember::found(config()).await;
    let node = &member.node;
    put(node, "k", b"v").await.unwrap();
    let index = node.history().sample().unwrap().id.unwrap().index;
    let append = |term, leader| {
        PeerRequest::Append(AppendRequest {
            vote: Some(Vote {
                term,
                candidate: leader,
                committed: true,
            }),
            previous: Some(LogId {
                term,
                leader,
                index,
            }),
            ..AppendRequest::default()
        })
    };
    // A deposed leader may well have other entries.
    node.answer(1, append(0, 1)).await;
    put(node, "k", b"v").await.unwrap();
    node.answer(1, append(node.term() + 1, 1)).await;
    let fault = node.fatal().await;
    assert!(matches!(fault, Fault::Damaged(_)), "{fault}");
}
