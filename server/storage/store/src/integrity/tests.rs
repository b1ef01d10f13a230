use std::sync::LazyLock;

use proptest::prelude::*;
use proptest::sample::Index;
use proptest::test_runner::RngSeed;
use quorate_disk::crash_disk::CrashDisk;
use quorate_proto::log::command::Op;
use quorate_proto::log::{Amendment, Document};
use quorate_types::ErrorCode;

use super::*;
use crate::snapshot::SnapshotSource;
use crate::store::{Store, StoreOptions};
use crate::tables::FILE;
use crate::testing::*;

const VALUE: &str = "balance=100;";
const DOCUMENT: &[u8] = b"a document";
const LEASE: i64 = 0x1122_3344_5566_7788;

/// A store's file with rows in every table, as a clean shutdown leaves it and as a kill does.
static FILES: LazyLock<[Vec<u8>; 2]> = LazyLock::new(|| {
    let disk = CrashDisk::without_garbage();
    let store = open(&disk).unwrap();
    let amendment = Amendment {
        put: vec![Document {
            name: "name".to_owned(),
            content: DOCUMENT.to_vec(),
        }],
        ..Amendment::default()
    };
    let large = "x".repeat(3 * BLOCK);
    let mut ops = vec![
        put("account", VALUE),
        put("large", &large),
        Op::Amend(amendment),
    ];
    ops.extend((0..150).map(|number| put(&format!("k{}", number % 9), "some value")));
    ops.extend([grant(LEASE, 100), delete("k1", "")]);
    apply(&store, ops);
    // Twice, so that both of redb's commit slots have this state.
    store.checkpoint().unwrap();
    store.checkpoint().unwrap();
    let killed = disk.contents(FILE).unwrap();
    drop(store);
    [disk.contents(FILE).unwrap(), killed]
});

fn disk_with(file: &[u8]) -> CrashDisk {
    let disk = CrashDisk::without_garbage();
    disk.put_contents(FILE, Some(file.to_vec()));
    disk
}

/// Without a cache, so that every read goes to the disk.
fn open(disk: &CrashDisk) -> Result<Store, StoreFault> {
    let options = StoreOptions {
        cache_bytes: 0,
        ..StoreOptions::default()
    };
    Store::open_on(Arc::new(disk.clone()), options)
}

fn drain(mut source: SnapshotSource) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    while let Some(piece) = source.next_piece().ok()? {
        bytes.extend(piece);
    }
    Some(bytes)
}

/// The whole state: every table and the log position.
fn state(store: &Store) -> Option<Vec<u8>> {
    drain(store.snapshot_for_member().ok()?)
}

type Read = fn(&Store) -> Option<Vec<u8>>;

/// Every way in which stored bytes leave the file. `None` if it fails.
const READS: [Read; 5] = [
    state,
    |store| drain(store.snapshot().ok()?),
    |store| Some(format!("{:?}", store.range(&range("\0", "\0")).ok()?).into()),
    |store| {
        let mut new = store.defragment().ok()?;
        while new.step().ok()? {}
        store.finish_defragmentation(new).ok()?;
        state(store)
    },
    // Copies pages on write, which must not give damage a valid checksum.
    |store| {
        try_apply(store, vec![put("new", "v"), grant(1, 5), compact(90)]).ok()?;
        while store.compaction_step().ok()? {}
        store.checkpoint().ok()?;
        state(store)
    },
];

/// The results of [`READS`] without damage.
static EXPECTED: LazyLock<[Option<Vec<u8>>; 5]> =
    LazyLock::new(|| READS.map(|read| Some(read(&open(&disk_with(&FILES[0])).unwrap()).unwrap())));

#[track_caller]
fn assert_corrupt(fault: Option<StoreFault>) {
    let fault = fault.expect("the damage was not reported");
    assert_eq!(fault.error_code(), ErrorCode::Corrupt, "{fault}");
    assert!(
        fault.to_string().contains("crash-disk/store.redb"),
        "{fault}"
    );
}

fn offsets_of(file: &[u8], bytes: &[u8]) -> Vec<usize> {
    let windows = file.windows(bytes.len()).enumerate();
    let found = windows.filter(|(_, window)| *window == bytes);
    found.map(|(offset, _)| offset).collect()
}

/// An offset in the header, at the start of a used block, where redb has its lengths and pointers, or anywhere in one.
fn offset(file: &[u8], (kind, block, within): (u8, Index, Index)) -> usize {
    let used = file.chunks(BLOCK).enumerate();
    let used = used.filter(|(_, data)| **data != [0; BLOCK]);
    let used: Vec<_> = used.map(|(block, _)| block * BLOCK).collect();
    match kind {
        0 => within.index(HEADER_BYTES),
        1 | 2 => block.get(&used) + within.index(128),
        _ => block.get(&used) + within.index(BLOCK),
    }
}

fn flip_while_closed(file: &[u8], offset: usize, bit: u8) {
    let disk = disk_with(file);
    disk.flip(FILE, offset, 1 << bit);
    match open(&disk) {
        Ok(store) => assert!(state(&store) == EXPECTED[0], "bit {bit} at {offset}"),
        Err(fault) => {
            // A clean close shrinks the file. If the commit before it had allocated the end, redb asserts on that.
            let selects_earlier_commit =
                (offset, 1 << bit) == (FLAGS, FLAG_PRIMARY_SLOT) && file == FILES[0];
            assert!(
                selects_earlier_commit || !fault.to_string().contains("redb cannot read"),
                "redb panicked: bit {bit} at {offset}"
            );
            assert_corrupt(Some(fault));
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 160, rng_seed: RngSeed::Fixed(14), ..ProptestConfig::default() })]

    #[test]
    fn a_bit_flipped_while_closed_fails_the_open_or_changes_nothing(
        file in 0..2_usize, place in (0..5_u8, any::<Index>(), any::<Index>()), bit in 0..8_u8,
    ) {
        flip_while_closed(&FILES[file], offset(&FILES[file], place), bit);
    }

    #[test]
    fn a_bit_flipped_while_open_fails_the_store_or_changes_nothing(
        read in 0..READS.len(), place in (0..5_u8, any::<Index>(), any::<Index>()), bit in 0..8_u8,
    ) {
        let disk = disk_with(&FILES[0]);
        let store = open(&disk)?;
        disk.flip(FILE, offset(&FILES[0], place), 1 << bit);
        match READS[read](&store) {
            None => assert_corrupt(store.fault()),
            result => prop_assert!(result == EXPECTED[read]),
        }
    }
}

#[test]
fn the_header_bytes_without_a_checksum_are_covered_too() {
    for file in &*FILES {
        for offset in 0..32 {
            flip_while_closed(file, offset, offset as u8 % 8);
        }
        for bit in 0..3 {
            flip_while_closed(file, FLAGS, bit);
        }
    }
}

#[test]
fn damage_in_any_table_fails_the_open_and_leaves_the_file_alone() {
    for file in &*FILES {
        for bytes in [VALUE.as_bytes(), DOCUMENT, &LEASE.to_le_bytes()] {
            let disk = disk_with(file);
            for offset in offsets_of(file, bytes) {
                disk.flip(FILE, offset, 8);
            }
            assert_corrupt(open(&disk).err());
            assert_eq!(disk.operations(), 0);
        }
    }
}

#[test]
fn every_kind_of_read_finds_damage_to_old_pages_and_to_new_ones() {
    for read in READS {
        for value in [VALUE, "written since the open"] {
            let disk = disk_with(&FILES[0]);
            let store = open(&disk).unwrap();
            apply(&store, vec![put("recent", "written since the open")]);
            store.checkpoint().unwrap();
            for offset in offsets_of(&disk.contents(FILE).unwrap(), value.as_bytes()) {
                disk.flip(FILE, offset, 8);
            }
            assert!(read(&store).is_none());
            assert_corrupt(store.fault());
            drop(store);
            assert_corrupt(open(&disk).err());
        }
    }
}
