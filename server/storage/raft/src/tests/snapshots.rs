//! Snapshots that must not be taken over.

use quorate_proto::v1::RefusalReason;
use quorate_store::{Received, Store};

use crate::testing::{TestMember, config, get, put, receive};
use crate::{Founding, WireVote};

async fn sent(from: &Store, to: &Store) -> Received {
    let (from, to) = (from.clone(), to.clone());
    tokio::task::spawn_blocking(move || receive(&from, &to))
        .await
        .unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_was_applied_after_the_sender_was_replaced_is_refused() {
    let from = TestMember::found(config()).await;
    put(&from.node, "k", b"v").await.unwrap();
    let mut joins = config();
    joins.member_id = 0xa2;
    joins.founding = Founding::Joins;
    let to = TestMember::found(joins).await;
    let vote = |term| WireVote {
        term,
        candidate: 0xa1,
        committed: true,
    };
    let term = from.node.term();
    let state = sent(&from.store, &to.store).await;
    let refused = to.node.install_snapshot(&vote(term - 1), state).await;
    assert_eq!(refused.unwrap_err().reason(), RefusalReason::NotLeader);
    assert_eq!(get(&to.store, "k"), None);
    let state = sent(&from.store, &to.store).await;
    let installed = to.node.install_snapshot(&vote(term), state).await;
    assert_eq!(installed.unwrap(), vote(term));
    assert_eq!(get(&to.store, "k").unwrap(), b"v");
}
