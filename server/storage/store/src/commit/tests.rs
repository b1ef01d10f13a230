use std::sync::atomic::AtomicBool;

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use quorate_proto::log::Command;
use quorate_proto::log::command::Op;

use super::*;
use crate::testing::*;

/// Applies the valid ones of `ops` to both stores, which must respond alike.
fn apply_to_both(one: &Fixture, other: &Fixture, ops: Vec<Op>) {
    for op in ops {
        let command = Command {
            op: Some(op.clone()),
        };
        if one.store.validate(&command).is_ok() {
            assert_eq!(one.apply(op.clone()), other.apply(op));
        }
    }
}

fn ops() -> impl Strategy<Value = Vec<Op>> {
    prop::collection::vec(random::op(), 0..20)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, rng_seed: RngSeed::Fixed(14), ..ProptestConfig::default() })]

    #[test]
    fn what_is_applied_during_a_checkpoint_goes_into_the_next_one(before in ops(), during in ops(), after in ops()) {
        let tested = Fixture::new().reopened_with(|options| options.memtable_bytes = usize::MAX);
        let plain = Fixture::new();
        apply_to_both(&tested, &plain, before);
        let (mark, hash) = (plain.store.applied(), plain.store.hash_state());
        let durable = tested.store.checkpoint_after(|flushed| {
            assert_eq!(*flushed, mark);
            apply_to_both(&tested, &plain, during);
            Ok::<_, StoreFault>(())
        })?;
        prop_assert_eq!(&durable, &mark);
        prop_assert_eq!(&tested.store.durable_applied(), &mark);
        let crashed = tested.crashed();
        prop_assert_eq!((crashed.store.applied(), crashed.store.hash_state()), (mark, hash));
        prop_assert_eq!(tested.store.hash_state(), plain.store.hash_state());
        apply_to_both(&tested, &plain, after);
        prop_assert_eq!(tested.reopened().store.hash_state(), plain.store.hash_state());
    }

    #[test]
    fn transactions_on_another_thread_change_no_result(ops in prop::collection::vec(random::op(), 60)) {
        let (tested, plain) = (Fixture::new(), Fixture::new());
        let is_done = AtomicBool::new(false);
        std::thread::scope(|scope| {
            scope.spawn(|| {
                while !is_done.load(Ordering::Acquire) {
                    tested.store.compaction_step().unwrap();
                    tested.store.flush(1).unwrap();
                    std::thread::yield_now();
                }
            });
            let applied = scope.spawn(|| apply_to_both(&tested, &plain, ops)).join();
            is_done.store(true, Ordering::Release);
            applied.unwrap();
        });
        tested.finish_compaction();
        plain.finish_compaction();
        prop_assert_eq!(tested.store.stored_bytes(), plain.store.stored_bytes());
        prop_assert_eq!(tested.store.hash_state(), plain.store.hash_state());
        prop_assert_eq!(tested.reopened().store.hash_state(), plain.store.hash_state());
    }
}

#[test]
fn nothing_becomes_durable_unless_the_log_is_flushed() {
    let fixture = Fixture::new();
    fixture.put("a", "1");
    let failed = fixture
        .store
        .checkpoint_after(|_| Err(StoreFault::damaged("the log")));
    assert!(failed.is_err());
    assert_eq!(fixture.crashed().store.applied().index, 0);
}
