//! Ranges do work in proportion to what they return, not to what the index holds. Work is counted, not timed.

use quorate_proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use quorate_proto::etcdserverpb::{PutRequest, RangeRequest};
use quorate_proto::log::command::Op;

use crate::index::VISITED;
use crate::testing::*;

const KEYS: usize = 30_000;

/// Key names in an order unrelated to their creation, as with random lease ids.
fn key(number: usize) -> String {
    format!("k/{:05}", number * 7919 % KEYS)
}

fn filled() -> Fixture {
    // The memtable is never written: these tests are about the index.
    let fixture = Fixture::new().reopened_with(|options| options.memtable_bytes = usize::MAX);
    fixture.batch((0..KEYS).map(|number| put(&key(number), "")).collect());
    fixture
}

/// The nodes and entries of the index that `action` visits.
fn work<R>(action: impl FnOnce() -> R) -> (R, usize) {
    let before = VISITED.get();
    (action(), VISITED.get() - before)
}

/// Pages through all keys at `revision`, writing between the pages; returns the visits per key.
fn page_through(fixture: &Fixture, revision: i64, order: SortOrder) -> usize {
    let mut request = RangeRequest {
        limit: 250,
        revision,
        sort_order: order.into(),
        ..range("k/", "k0")
    };
    let (mut left, mut visits) = (KEYS, 0);
    while left > 0 {
        let (page, visited) = work(|| fixture.range(&request).unwrap());
        assert_eq!((page.count, page.kvs.len()), (left as i64, 250));
        (left, visits) = (left - 250, visits + visited);
        assert_eq!(page.more, left > 0);
        let last = &page.kvs[249].key[..];
        match order {
            SortOrder::Descend => request.range_end = last.to_vec(),
            _ => request.key = [last, b"\0"].concat(),
        }
        let scattered = (left..left + 250).step_by(10).map(key);
        let writes = scattered.flat_map(|key| [put(&format!("{key}+"), ""), delete(&key, "")]);
        fixture.batch(writes.collect());
    }
    visits / KEYS
}

#[test]
fn paging_at_a_past_revision_is_linear_and_counts_exactly_while_keys_come_and_go() {
    let fixture = filled();
    let revision = fixture.store.revision();
    // Counting the remaining keys for each page takes 60 visits per key. The second pass starts with a change in
    // nearly every leaf.
    for order in [SortOrder::Ascend, SortOrder::Descend] {
        let visits = page_through(&fixture, revision, order);
        assert!(visits < 10, "{order:?}: {visits} visits per key");
    }
}

#[test]
fn the_ends_of_a_queue_are_found_without_visiting_its_keys_or_the_deleted_ones() {
    let fixture = filled();
    let first = |target: SortTarget, order: SortOrder, max_create_revision| RangeRequest {
        limit: 1,
        sort_target: target.into(),
        sort_order: order.into(),
        max_create_revision,
        ..range("k/", "k0")
    };
    let mut deleted = 0;
    for waiting in [KEYS, KEYS / 2, 2] {
        let served = deleted..KEYS - waiting;
        fixture.batch(served.map(|number| delete(&key(number), "")).collect());
        deleted = KEYS - waiting;
        // The key with number n has revision n + 2.
        for (request, expected) in [
            (first(SortTarget::Create, SortOrder::Ascend, 0), deleted),
            (first(SortTarget::Mod, SortOrder::Ascend, 0), deleted),
            (first(SortTarget::Mod, SortOrder::Descend, 0), KEYS - 1),
            (
                first(SortTarget::Create, SortOrder::Descend, KEYS as i64),
                KEYS - 2,
            ),
        ] {
            let (response, visited) = work(|| fixture.range(&request).unwrap());
            assert_eq!(response.kvs[0].key, key(expected));
            assert_eq!(response.count, waiting as i64);
            assert!(visited < 1000, "{visited} visits for {request:?}");
        }
    }
    let (response, visited) = work(|| fixture.range(&range("k/", "k0")).unwrap());
    assert!(response.count == 2 && visited < 1000, "{visited} visits");
    let (response, visited) = work(|| fixture.delete("k/", "k0"));
    assert!(response.deleted == 2 && visited < 1000, "{visited} visits");
}

#[test]
fn a_predecessor_in_the_middle_of_a_queue_is_found_without_visiting_its_keys() {
    let fixture = Fixture::new().reopened_with(|options| options.memtable_bytes = usize::MAX);
    let leases = (1..=5000).map(|number| number * 7919 % 5003);
    let key = |lease: i64| format!("q/{lease:x}");
    fixture.batch(leases.clone().map(|lease| grant(lease, 600)).collect());
    let joins = leases.map(|lease| {
        Op::Put(PutRequest {
            lease,
            ..put_request(&key(lease), "")
        })
    });
    fixture.batch(joins.collect());
    let request = RangeRequest {
        limit: 1,
        sort_target: SortTarget::Create.into(),
        sort_order: SortOrder::Descend.into(),
        max_create_revision: 2501,
        ..range("q/", "q0")
    };
    let (response, visited) = work(|| fixture.range(&request).unwrap());
    assert_eq!(response.kvs[0].key, key(2500 * 7919 % 5003));
    assert_eq!((response.count, response.more), (5000, true));
    assert!(visited < 500, "{visited} visits");
}

#[test]
fn a_sorted_range_that_is_too_long_for_a_search_is_sorted_whole() {
    let fixture = filled();
    let request = RangeRequest {
        limit: 2000,
        sort_target: SortTarget::Create.into(),
        sort_order: SortOrder::Descend.into(),
        ..range("k/", "k0")
    };
    let response = fixture.range(&request).unwrap();
    assert_eq!((response.count, response.more), (KEYS as i64, true));
    let keys = response.kvs.into_iter().map(|kv| kv.key);
    assert!(keys.eq((KEYS - 2000..KEYS).rev().map(key)));
}
