//! Snapshots in etcd's format. `tests/etcd` exchanges them with etcd itself.

use std::io::Cursor;

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use quorate_bolt::{Bucket, Reader, Writer};
use sha2::{Digest, Sha256};

use super::super::*;
use super::saved::{all, assert_same, save};
use crate::store::Store;
use crate::testing::*;

/// Calls `between` after each piece.
pub(super) fn export(store: &Store, mut between: impl FnMut()) -> Vec<u8> {
    let mut source = store.snapshot().unwrap().in_etcd_format(None);
    let (mut file, mut totals) = (Vec::new(), Vec::new());
    while let Some(piece) = source.next_piece().unwrap() {
        file.extend(piece);
        if !file.is_empty() {
            totals.push(file.len() + source.remaining() as usize);
        }
        between();
    }
    assert!(totals.iter().all(|total| *total == file.len()));
    file
}

/// The keys of `file`, with one entry in the bucket `meta`.
fn with_meta(file: &[u8], name: &str, value: &[u8]) -> Vec<u8> {
    let (mut writer, mut keys, mut meta) =
        (Writer::default(), Bucket::default(), Bucket::default());
    let copied = Reader::open(Cursor::new(file))
        .unwrap()
        .for_each(b"key", |key, value| {
            writer.put(&mut keys, key, value);
            Ok::<(), quorate_bolt::Error>(())
        });
    assert!(copied.unwrap());
    writer.put(&mut meta, name.as_bytes(), value);
    writer.close(b"key", keys);
    writer.close(b"meta", meta);
    let (mut file, pages) = writer.finish();
    file.extend(pages);
    file.extend(Sha256::digest(&file));
    file
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, rng_seed: RngSeed::Fixed(18), ..ProptestConfig::default() })]

    #[test]
    fn it_holds_what_a_native_snapshot_holds(ops in prop::collection::vec(random::op(), 0..60)) {
        let fixture = Fixture::new();
        for op in ops {
            let _ = fixture.propose(op);
        }
        let (native, file) = (save(&all(&fixture.store, |_| {})), export(&fixture.store, || {}));
        let saved = save(&file);
        let (restored, summary) = saved.restore();
        assert_same(&fixture.store, &restored);
        prop_assert_eq!(summary, SnapshotSummary { bytes: file.len() as u64, ..native.inspect().unwrap() });
        let mut converted = Vec::new();
        convert_to_etcd(&native.path, &mut converted, &mut |_| {}).unwrap();
        prop_assert!(converted == file);
    }
}

#[test]
fn writes_and_compactions_during_both_passes_change_nothing() {
    let fixture = Fixture::new();
    for number in 0..100 {
        fixture.put(&format!("k{}", number % 80), &"x".repeat(10_000));
    }
    fixture.compact(90).unwrap();
    let quiet = export(&fixture.store, || {});
    // Of many pages, which the random histories do not fill.
    let (native, mut converted) = (save(&all(&fixture.store, |_| {})), Vec::new());
    convert_to_etcd(&native.path, &mut converted, &mut |_| {}).unwrap();
    assert!(converted == quiet);
    let busy = export(&fixture.store, || {
        fixture.delete("k1", "k2");
        fixture.compact(fixture.put("k3", "new")).unwrap();
        fixture.store.compaction_step().unwrap();
    });
    assert!(quiet == busy);
}

#[test]
fn a_compaction_that_etcd_had_only_scheduled_is_finished() {
    let fixture = Fixture::new();
    for value in ["1", "2", "3"] {
        fixture.put("kept", value);
        fixture.put("deleted", value);
    }
    fixture.delete("deleted", "");
    let scheduled = [&20i64.to_be_bytes()[..], b"_", &[0; 8]].concat();
    let saved = save(&with_meta(
        &export(&fixture.store, || {}),
        "scheduledCompactRev",
        &scheduled,
    ));
    let (store, summary) = saved.restore();
    assert_eq!(
        (summary.revision, summary.compacted_revision, summary.keys),
        (20, 20, 1)
    );
    let before = store.stored_bytes();
    while store.compaction_step().unwrap() {}
    assert!(store.stored_bytes() < before / 4);
    assert_eq!(store.range(&range("kept", "")).unwrap().kvs[0].value, "3");
}

#[test]
fn a_newer_storage_version_is_refused() {
    let file = export(&Fixture::new().store, || {});
    let inspect = |version: &[u8]| save(&with_meta(&file, "storageVersion", version)).inspect();
    assert!(inspect(b"3.7.0").is_ok());
    let error = inspect(b"3.8.0").unwrap_err().to_string();
    assert!(error.contains("it is from etcd 3.8"), "{error}");
}
