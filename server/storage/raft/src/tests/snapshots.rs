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

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_large_catalog_is_sent_in_small_messages() {
    use futures::TryStreamExt as _;
    use quorate_proto::log::command::Op;
    use quorate_proto::log::{Amendment, Command, Document};
    use quorate_store::{AppliedMark, ApplyBatch, CommandWithTime};

    let directory = tempfile::tempdir().unwrap();
    let [from, to] =
        ["from", "to"].map(|name| crate::testing::open_store(&directory.path().join(name)));
    let (name, content) = ("gateway/large".to_owned(), vec![7; 3 << 20]);
    let amendment = Amendment {
        put: vec![Document { name, content }],
        ..Amendment::default()
    };
    let commands = vec![CommandWithTime {
        command: Command {
            op: Some(Op::Amend(amendment)),
        },
        proposed_at_ms: 0,
        entry: 1,
        is_awaited: false,
    }];
    let mark = AppliedMark::default();
    from.apply(ApplyBatch { commands, mark }).unwrap();
    let (mut pieces, mut incoming) = (crate::snapshot::pieces(from.clone()), to.receive().unwrap());
    while let Some(piece) = pieces.try_next().await.unwrap() {
        assert!(piece.len() <= 1 << 20, "{}", piece.len());
        incoming.write(&piece).unwrap();
    }
    to.install(incoming.finish().unwrap()).unwrap();
    assert!(*to.catalog().borrow() == *from.catalog().borrow());
}
