use std::collections::BTreeMap;
use std::ops::Bound;

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use redb::backends::InMemoryBackend;
use redb::{Database, ReadableDatabase, ReadableTableMetadata, WriteTransaction};

use super::*;
use crate::space;

fn database() -> Database {
    Database::builder()
        .create_with_backend(InMemoryBackend::new())
        .unwrap()
}

/// Appends single rows, as store formats 1 to 4 have them.
fn append_single(
    txn: &WriteTransaction,
    write: impl FnOnce(&mut PushRow<'_>) -> Result<(), StoreFault>,
) -> Result<(), StoreFault> {
    let mut rows = txn.open_table(ROWS).unwrap();
    write(&mut |at, row| {
        rows.insert(&at.row_key(), row)
            .map(drop)
            .map_err(disk("test"))
    })
}

/// Lengths around those of whole blocks, too.
fn length() -> impl Strategy<Value = usize> {
    prop_oneof![4 => 1_usize..300, 3 => 1_usize..9_000, 1 => 8_150_usize..8_200, 1 => 1_usize..80_000]
}

/// Whether rows may be packed, the new rows' distances and lengths, which rows to delete, and the bound of that.
fn round() -> impl Strategy<Value = (bool, Vec<(i64, usize)>, u64, usize)> {
    let rows = prop::collection::vec((prop_oneof![0_i64..2, 0_i64..1 << 40], length()), 0..25);
    (any::<bool>(), rows, any::<u64>(), 1_usize..200_000)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 96, rng_seed: RngSeed::Fixed(64), ..ProptestConfig::default() })]

    #[test]
    fn both_tables_together_behave_as_a_map(rounds in prop::collection::vec(round(), 1..8)) {
        let (db, mut model, mut at) = (database(), BTreeMap::new(), Revision::new(1, 0));
        let pattern = Vec::from_iter((0..81_000).map(|number| (number % 251) as u8));
        let mut is_packed = false;
        for (may_pack, added, mask, max_bytes) in rounds {
            let txn = db.begin_write()?;
            let write = |push: &mut PushRow<'_>| {
                added.iter().try_for_each(|&(distance, length)| {
                    at = Revision::new(at.main + distance, if distance == 0 { at.sub + 1 } else { 0 });
                    let row = &pattern[model.len()..][..length];
                    model.insert(at, row);
                    push(at, row)
                })
            };
            is_packed |= may_pack;
            if is_packed { append(&txn, write)? } else { append_single(&txn, write)? }
            let chosen = (0..).zip(model.keys()).filter(|(place, _)| mask.rotate_right(*place) & 1 == 1);
            let chosen = Vec::from_iter(chosen.map(|(_, revision)| *revision));
            let removed = remove(&txn, &chosen, max_bytes)?;
            txn.commit()?;
            prop_assert!(removed.count == chosen.len() || removed.replaced >= max_bytes);
            prop_assert!(removed.replaced < max_bytes + 100_000);

            let (rows, mut bytes) = (Rows::open(&db.begin_read()?)?, 0);
            for revision in &chosen[..removed.count] {
                bytes += space::row_bytes(model.remove(revision).unwrap().len());
                prop_assert!(rows.get(*revision, &mut Cursor::default())?.is_none());
            }
            prop_assert_eq!(removed.bytes, bytes);
            let (mut cursor, mut all) = (Cursor::default(), rows.scan(Bound::Unbounded, i64::MAX)?);
            let mut after = Bound::Unbounded;
            for (&revision, &row) in &model {
                prop_assert!(rows.get(revision, &mut Cursor::default())?.as_deref() == Some(row));
                prop_assert!(rows.get(revision, &mut cursor)?.as_deref() == Some(row));
                prop_assert!(rows.scan(after, revision.main - 1)?.next().is_none());
                for scanned in [all.next(), rows.scan(after, revision.main)?.next()] {
                    let (found, content) = scanned.unwrap()?;
                    prop_assert!((found, &*content) == (revision, row));
                }
                after = Bound::Excluded(revision);
            }
            prop_assert!(all.next().is_none());
        }
    }
}

/// This also fails if a new version of redb lays its pages out differently.
#[test]
fn rows_of_every_size_take_what_is_counted() {
    for length in [200, 1_400, 2_100, 4_200, 6_000, 17_000, 66_000] {
        let (db, row, mut counted) = (database(), vec![7; length], 0);
        let txn = db.begin_write().unwrap();
        let revisions = Vec::from_iter(1..(2 << 20) / length as i64);
        for some in revisions.chunks(revisions.len() / 5) {
            let written = append(&txn, |push| {
                some.iter().try_for_each(|main| {
                    counted += space::row_bytes(length);
                    push(Revision::new(*main, 0), &row)
                })
            });
            written.unwrap();
        }
        let stats = txn.open_table(BLOCKS).unwrap().stats().unwrap();
        let taken = stats.stored_bytes() + stats.metadata_bytes() + stats.fragmented_bytes();
        assert!(
            taken.abs_diff(counted) < counted / 50,
            "{length}: {taken} for {counted}"
        );
    }
}

#[test]
fn a_missing_block_is_damage_and_no_shorter_row() {
    let (db, revision) = (database(), Revision::new(2, 0));
    let txn = db.begin_write().unwrap();
    append(&txn, |push| push(revision, &vec![7; 50_000])).unwrap();
    for missing in [Revision::new(1, 0), Revision::new(3, 0)] {
        assert!(matches!(
            remove(&txn, &[missing], 1),
            Err(StoreFault::Damaged { .. })
        ));
    }
    txn.open_table(BLOCKS).unwrap().pop_last().unwrap();
    txn.commit().unwrap();
    let rows = Rows::open(&db.begin_read().unwrap()).unwrap();
    assert!(matches!(
        rows.get(revision, &mut Cursor::default()),
        Err(StoreFault::Damaged { .. })
    ));
}
