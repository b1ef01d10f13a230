use std::sync::Arc;

use quorate_disk::Disk;
use quorate_disk::crash_disk::CrashDisk;
use quorate_proto::log::command::Op;

use super::*;
use crate::store::StoreOptions;
use crate::testing::*;

/// A file that is mostly holes.
fn holey() -> Fixture {
    let fixture = Fixture::new();
    fixture.grant(7, 100).unwrap();
    let value = "x".repeat(100_000);
    for number in 0..100 {
        fixture.put(&format!("k{}", number % 5), &value);
    }
    fixture.compact(fixture.store.revision()).unwrap();
    fixture.finish_compaction();
    fixture.store.checkpoint().unwrap();
    fixture
}

fn defragment(store: &Store) {
    let mut new = store.defragment().unwrap();
    while new.step().unwrap() {}
    assert!(store.finish_defragmentation(new).unwrap().is_some());
}

fn hashes(store: &Store) -> (u64, u32) {
    (store.hash_kv(0).unwrap().hash, store.hash_state().unwrap())
}

#[test]
fn the_file_shrinks_and_what_it_holds_is_the_same_also_after_a_crash() {
    let fixture = holey();
    let (size, before) = (fixture.store.size_bytes(), hashes(&fixture.store));
    let stored = fixture.store.stored_bytes();
    defragment(&fixture.store);
    let now = fixture.store.size_bytes();
    assert!(now < size / 3 && now >= stored, "{size} to {now}, {stored}");
    assert_eq!(hashes(&fixture.store), before);
    assert_eq!(fixture.store.stored_bytes(), stored);
    let files = std::fs::read_dir(fixture.directory.path()).unwrap().count();
    assert_eq!(files, 1);
    // It is a checkpoint, too.
    assert_eq!(fixture.store.durable_applied(), fixture.store.applied());
    let crashed = fixture.crashed();
    assert_eq!(hashes(&crashed.store), before);
    assert_eq!(crashed.store.stored_bytes(), stored);
    // And it goes on, and can be done again.
    fixture.put("next", "v");
    defragment(&fixture.store);
    let next = fixture.reopened();
    assert_eq!(next.get("next").unwrap().value, "v");
}

#[test]
fn what_is_written_meanwhile_is_in_it_and_who_reads_the_old_file_reads_on() {
    let fixture = holey();
    let old = fixture.store.shared.view();
    let mut new = fixture.store.defragment().unwrap();
    let mut written = 0;
    while new.step().unwrap() {
        fixture.put(&format!("new/{written}"), "v");
        fixture.delete("k1", "");
        fixture.compact(fixture.store.revision()).unwrap();
        assert!(fixture.store.compaction_step().unwrap(), "it waits");
        written += 1;
    }
    fixture.put("last", "v");
    fixture.grant(8, 50).unwrap();
    let before = hashes(&fixture.store);
    fixture.store.finish_defragmentation(new).unwrap().unwrap();
    assert_eq!(hashes(&fixture.store), before);
    let rows = old
        .layers
        .scan(Bound::Unbounded, old.standing.revision)
        .unwrap();
    let read = rows.map(|row| row.unwrap().1.len()).sum::<usize>();
    assert!(read > 500_000, "{read}");
    drop(old);
    fixture.finish_compaction();
    assert_eq!(hashes(&fixture.store), before);
    let again = fixture.reopened();
    assert_eq!(hashes(&again.store), before);
    assert_eq!(again.store.leases().ids(), [7, 8]);
}

#[test]
fn giving_it_up_leaves_everything_as_it_was() {
    let fixture = holey();
    let before = hashes(&fixture.store);
    let mut new = fixture.store.defragment().unwrap();
    new.step().unwrap();
    drop(new);
    assert!(!fixture.store.compaction_is_held());
    let files = std::fs::read_dir(fixture.directory.path()).unwrap().count();
    assert_eq!(files, 1);
    assert_eq!(hashes(&fixture.store), before);
    fixture.put("next", "v");
}

/// Opens a store on a disk that crashes.
fn open_on(disk: &CrashDisk) -> Result<Store, StoreFault> {
    let options = StoreOptions {
        cache_bytes: 1 << 20,
        ..StoreOptions::default()
    };
    Store::open_on(Arc::new(disk.clone()) as Arc<dyn Disk>, options)
}

/// Writes, defragments and writes on, until the disk crashes; up to where it was told that things are durable.
fn work(disk: &CrashDisk) -> u64 {
    let mut durable = 0;
    // Whatever the disk refuses ends it.
    let mut run = || -> Result<(), StoreFault> {
        let store = open_on(disk)?;
        let apply = |ops: Vec<Op>| try_apply(&store, ops).map(drop);
        for number in 0..6 {
            apply(vec![put(&format!("k{}", number % 3), &"x".repeat(3000))])?;
        }
        durable = store.checkpoint()?.index;
        let mut new = store.defragment()?;
        while new.step()? {
            apply(vec![put("meanwhile", "v")])?;
        }
        if let Some(mark) = store.finish_defragmentation(new)? {
            durable = mark.index;
        }
        apply(vec![put("k1", "after")])?;
        durable = store.checkpoint()?.index;
        Ok(())
    };
    let _ = run();
    durable
}

#[test]
fn a_power_loss_at_any_moment_loses_nothing_that_was_durable() {
    let whole = CrashDisk::without_garbage();
    let last = work(&whole);
    let operations = whole.operations();
    // What the state is after each entry.
    let states: Vec<_> = {
        let fixture = Fixture::new();
        let mut states = vec![hashes(&fixture.store)];
        for number in 0..6 {
            fixture.put(&format!("k{}", number % 3), &"x".repeat(3000));
            states.push(hashes(&fixture.store));
        }
        while (states.len() as u64) < last {
            fixture.put("meanwhile", "v");
            states.push(hashes(&fixture.store));
        }
        fixture.put("k1", "after");
        states.push(hashes(&fixture.store));
        states
    };
    assert_eq!(states.len() as u64, last + 1);
    for crash in 0..operations {
        let disk = CrashDisk::without_garbage();
        disk.crash_after(crash);
        let durable = work(&disk);
        let after = disk.after_power_loss(crash as u64);
        let store = open_on(&after);
        let store = store.unwrap_or_else(|error| panic!("operation {crash}: {error}"));
        let applied = store.applied().index;
        assert!(
            applied >= durable,
            "operation {crash}: {applied} < {durable}"
        );
        assert_eq!(
            hashes(&store),
            states[applied as usize],
            "operation {crash}"
        );
        assert_eq!(after.names().len(), 1, "operation {crash}");
    }
}
