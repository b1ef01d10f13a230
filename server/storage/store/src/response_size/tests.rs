use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use quorate_proto::etcdserverpb::response_op::Response;
use quorate_proto::etcdserverpb::{RequestOp, TxnResponse};
use quorate_proto::log::bounded_write::Write;
use quorate_proto::log::command::Op;
use quorate_proto::log::{BoundedWrite, Command};
use quorate_proto::mvccpb::KeyValue;

use super::*;
use crate::apply::{AppliedMark, ApplyBatch, CommandWithTime, Outcome, Reply};
use crate::testing::{self, Fixture, op_delete, op_put, op_range, operation, random};

fn bounded(op: Op, limit: usize) -> Op {
    let write = match op {
        Op::Txn(request) => Write::Txn(request),
        Op::DeleteRange(request) => Write::DeleteRange(request),
        other => return other,
    };
    Op::Bounded(BoundedWrite {
        max_response_bytes: limit as u64,
        write: Some(write),
    })
}

fn txn(success: Vec<RequestOp>) -> Op {
    Op::Txn(TxnRequest {
        success,
        ..TxnRequest::default()
    })
}

fn size(kvs: &[KeyValue]) -> usize {
    let sizes = kvs.iter().map(|kv| kv.key.len() + kv.value.len());
    sizes.sum::<usize>() + NUMBERS_BYTES * kvs.len()
}

fn txn_size(response: &TxnResponse) -> usize {
    let responses = response.responses.iter();
    let sizes = responses.map(|one| match one.response.as_ref().unwrap() {
        Response::ResponseRange(range) => size(&range.kvs),
        Response::ResponsePut(put) => size(put.prev_kv.as_slice()),
        Response::ResponseDeleteRange(delete) => size(&delete.prev_kvs),
        Response::ResponseTxn(nested) => txn_size(nested),
    });
    sizes.sum()
}

fn reply_size(outcome: &Outcome) -> usize {
    match outcome {
        Ok(Reply::Txn(response)) => txn_size(response),
        Ok(Reply::DeleteRange(response)) => size(&response.prev_kvs),
        _ => 0,
    }
}

/// Applies an entry as a follower does.
fn apply_unawaited(fixture: &Fixture, op: Op) -> Outcome {
    let index = fixture.store.applied().index + 1;
    let commands = vec![CommandWithTime {
        command: Command { op: Some(op) },
        proposed_at_ms: index,
        entry: index,
        is_awaited: false,
    }];
    let mark = AppliedMark {
        index,
        raft_state: Vec::new(),
    };
    let outcomes = fixture.store.apply(ApplyBatch { commands, mark });
    outcomes.unwrap().remove(0)
}

#[test]
fn a_write_is_rejected_whole_one_byte_past_the_limit() {
    let fixture = Fixture::new();
    let revision = fixture.put("a", &"x".repeat(967));
    let write = || txn(vec![op_put("z", ""), op_range("a", "b"), op_range("a", "")]);
    let rejected = fixture.propose(bounded(write(), 1999));
    assert_eq!(rejected, Err(EtcdError::AnswerTooLarge));
    assert_eq!(fixture.store.revision(), revision);
    assert_eq!(reply_size(&fixture.propose(bounded(write(), 2000))), 2000);
}

#[test]
fn a_value_that_the_write_replaces_or_deletes_does_not_count() {
    for change in [op_put("a", "small"), op_delete("a", "")] {
        let fixture = Fixture::new();
        fixture.put("a", &"x".repeat(2000));
        let write = txn(vec![change, op_range("a", "b"), op_range("a", "")]);
        assert!(fixture.propose(bounded(write, 1000)).is_ok());
    }
}

#[test]
fn a_page_counts_the_keys_that_earlier_writes_move_into_it() {
    let fixture = Fixture::new();
    fixture.put("a", "small");
    fixture.put("b", &"x".repeat(2000));
    let first_by = |target: SortTarget| {
        operation(Request::RequestRange(RangeRequest {
            limit: 1,
            sort_target: target.into(),
            ..testing::range("a", "c")
        }))
    };
    for operations in [
        vec![op_delete("a", ""), first_by(SortTarget::Key)],
        vec![op_put("a", ""), first_by(SortTarget::Mod)],
    ] {
        let outcome = fixture.propose(bounded(txn(operations), 1000));
        assert_eq!(outcome, Err(EtcdError::AnswerTooLarge));
    }
    let elsewhere = txn(vec![op_delete("c", "z"), first_by(SortTarget::Key)]);
    assert!(fixture.propose(bounded(elsewhere, 1000)).is_ok());
}

#[test]
fn the_large_responses_of_one_entry_share_the_limit() {
    let fixture = Fixture::new();
    fixture.put("large", &"x".repeat(2 * SMALL_RESPONSE));
    fixture.put("small", "x");
    let read = |key| {
        bounded(
            txn(vec![op_put("z", ""), op_range(key, "")]),
            3 * SMALL_RESPONSE,
        )
    };
    let outcomes = fixture.batch(vec![
        read("small"),
        read("large"),
        read("large"),
        read("small"),
    ]);
    let errors: Vec<_> = outcomes.into_iter().map(Result::err).collect();
    assert_eq!(errors, [None, None, Some(EtcdError::EntryFull), None]);
    assert!(fixture.apply(read("large")).is_ok(), "in the next entry");
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, rng_seed: RngSeed::Fixed(14), ..ProptestConfig::default() })]

    #[test]
    fn leader_and_follower_agree_and_no_response_exceeds_its_limit(
        ops in prop::collection::vec((random::op(), 0_usize..200), 1..40),
    ) {
        let (leader, follower, unbounded) = (Fixture::new(), Fixture::new(), Fixture::new());
        for (op, limit) in ops {
            if leader.store.validate(&Command { op: Some(op.clone()) }).is_err() {
                continue;
            }
            let outcome = leader.apply(bounded(op.clone(), limit));
            let followed = apply_unawaited(&follower, bounded(op.clone(), limit));
            prop_assert!(reply_size(&outcome) <= limit);
            prop_assert_eq!(reply_size(&followed), 0);
            prop_assert_eq!(outcome.as_ref().err(), followed.as_ref().err());
            if outcome != Err(EtcdError::AnswerTooLarge) {
                prop_assert_eq!(outcome, unbounded.apply(op));
            }
        }
        let hash = |fixture: &Fixture| fixture.store.hash_kv(0).map(|hashed| hashed.hash);
        prop_assert_eq!(hash(&leader), hash(&follower));
        prop_assert_eq!(hash(&leader), hash(&unbounded));
    }
}
