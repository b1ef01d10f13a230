use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use quorate_proto::etcdserverpb::PutRequest;
use quorate_proto::log::command::Op;

use super::*;
use crate::EtcdError;
use crate::index::VISITED;
use crate::testing::*;

fn everything() -> VisibleKeys {
    VisibleKeys::new(vec![(vec![0], vec![0])])
}

fn listing(prefix: &[u8], limit: usize) -> Listing {
    Listing {
        prefix: prefix.to_vec(),
        delimiter: b"/".to_vec(),
        start: Vec::new(),
        limit,
    }
}

fn leased(key: &str, lease: i64) -> Op {
    Op::Put(PutRequest {
        lease,
        ..put_request(key, "")
    })
}

fn keys(length: std::ops::Range<usize>) -> impl Strategy<Value = Vec<u8>> {
    prop::collection::vec(prop::sample::select(&b"\x01./0\xff"[..]), length)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 60, rng_seed: RngSeed::Fixed(20), ..ProptestConfig::default() })]

    #[test]
    fn the_pages_of_a_listing_are_the_folders_of_a_full_scan(
        stored in prop::collection::btree_set(keys(1..5), 0..60),
        bounds in prop::collection::btree_set(keys(1..4), 1..7),
        (prefix, delimiter, limit) in (keys(0..2), keys(0..3), 1_usize..4),
    ) {
        let fixture = Fixture::new();
        let put = |key: &Vec<u8>| Op::Put(PutRequest { key: key.clone(), ..PutRequest::default() });
        fixture.batch(stored.iter().map(put).collect());
        let mut expected = BTreeMap::new();
        let is_visible = |key: &&Vec<u8>| bounds.iter().filter(|bound| bound <= key).count() % 2 == 1;
        for key in stored.iter().filter(is_visible).filter(|key| key.starts_with(&prefix)) {
            let mut ends = prefix.len() + delimiter.len()..=key.len();
            let end = ends.find(|&end| !delimiter.is_empty() && key[..end].ends_with(&delimiter));
            *expected.entry((key[..end.unwrap_or(key.len())].to_vec(), end.is_some())).or_insert(0) += 1;
        }
        let bounds = Vec::from_iter(bounds);
        let intervals = bounds.chunks(2).map(|pair| (pair[0].clone(), pair.get(1).cloned().unwrap_or(vec![0])));
        let visible = VisibleKeys::new(intervals.collect());

        let (mut request, mut found) = (Listing { delimiter, ..listing(&prefix, limit) }, Vec::new());
        loop {
            let page = fixture.store.list(&request, &visible).unwrap();
            prop_assert_eq!(page.total, expected.values().sum::<usize>());
            found.extend(page.entries.into_iter().map(|entry| match entry {
                Listed::Folder(name, count) => ((name, true), count),
                Listed::Key(name, _) => ((name, false), 1),
            }));
            let Some(next) = page.next else { break };
            request.start = next;
        }
        prop_assert_eq!(found, Vec::from_iter(expected));
    }
}

#[test]
fn folders_and_locks_are_found_without_visiting_other_keys() {
    let fixture = Fixture::new().reopened_with(|options| options.memtable_bytes = usize::MAX);
    let key = |number: usize| format!("{}/{number:05}", number % 3);
    fixture.batch((0..30_000).map(|number| put(&key(number), "")).collect());
    fixture.batch(vec![delete("1/", "10"), grant(10, 60), leased("2/a", 10)]);
    let before = VISITED.get();
    let page = fixture.store.list(&listing(b"", 10), &everything());
    let folder = |name: &str, count| Listed::Folder(name.into(), count);
    assert_eq!(
        page.unwrap().entries,
        [folder("0/", 10_000), folder("2/", 10_001)]
    );
    let (locks, _) = fixture.store.locks(b"", b"", 10, &everything()).unwrap();
    assert_eq!(locks[0].blocked_by.as_deref(), Some(&b"2/00002"[..]));
    assert!(VISITED.get() - before < 3_000);
}

#[test]
fn contenders_are_in_order_of_arrival_also_with_a_negative_lease() {
    let fixture = Fixture::new();
    fixture.batch(vec![grant(-10, 60), grant(1, 60), grant(2, 60)]);
    fixture.batch(vec![
        leased("q/2", 2),
        leased("q/-a", -10),
        leased("q/1", 1),
    ]);
    let (mut after, mut found) = ((0, 0), Vec::new());
    for more in [true, true, false] {
        let lock = fixture.store.lock(b"q", after, 1).unwrap().unwrap();
        assert_eq!((lock.length, lock.more, lock.blocked_by), (3, more, None));
        let Contender { kv, is_holder, .. } = &lock.contenders[0];
        after = (kv.create_revision, kv.lease);
        found.push((kv.lease, *is_holder));
    }
    assert_eq!(found, [(2, true), (-10, false), (1, false)]);
}

#[test]
fn a_history_ends_with_the_value_that_outlived_the_compaction() {
    let fixture = Fixture::new();
    let [first, second] = ["1", "22"].map(|value| fixture.put("k", value));
    let compacted = fixture.put("other", "");
    fixture.delete("k", "");
    fixture.compact(compacted).unwrap();
    for _ in 0..2 {
        let history = fixture.store.key_history(b"k", i64::MAX, 10).unwrap();
        let changes = history.changes.iter().map(|one| (one.revision, one.size));
        assert_eq!(
            BTreeSet::from_iter(changes),
            [(compacted + 1, 0), (second, 2)].into()
        );
        let kept = fixture.store.key_at(b"k", second).unwrap().unwrap();
        assert_eq!(kept.value, "22");
        assert_eq!(fixture.store.key_at(b"k", first), Err(EtcdError::Compacted));
        fixture.finish_compaction();
    }
}
