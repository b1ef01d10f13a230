//! Reads that miss the page cache.

use std::collections::BTreeSet;
use std::pin::{Pin, pin};
use std::task::{Context, Waker};

use parking_lot::Mutex;
use quorate_disk::Cached;
use quorate_disk::crash_disk::CrashDisk;
use quorate_proto::etcdserverpb::{PutRequest, TxnRequest};

use super::*;
use crate::operations::Counter;
use crate::store::{Store, StoreOptions};
use crate::testing::*;

/// A store with the keys `k0` to `k49`, which reads every page from its disk.
pub(crate) fn uncached_store() -> (CrashDisk, Store) {
    let disk = CrashDisk::without_garbage();
    let options = StoreOptions {
        cache_bytes: 0,
        ..StoreOptions::default()
    };
    let store = Store::open_on(Arc::new(disk.clone()), options).unwrap();
    let puts = (0..50).map(|number| put(&format!("k{number}"), &"v".repeat(3000)));
    apply(&store, puts.collect());
    store.checkpoint().unwrap();
    (disk, store)
}

fn waits(future: Pin<&mut impl Future>) -> bool {
    future
        .poll(&mut Context::from_waker(Waker::noop()))
        .is_pending()
}

#[tokio::test]
async fn a_cold_read_holds_up_neither_its_thread_nor_writes_and_counts_once() {
    let (disk, store) = uncached_store();
    let (old, new) = (range("k7", ""), range("new", ""));
    assert!(!waits(pin!(
        store.read_small(&range("k30", ""), Store::range)
    )));
    let held = disk.hold_reads();
    let mut cold = pin!(store.read_small(&old, Store::range));
    assert!(waits(cold.as_mut()) && held.wait_for(1));
    apply(&store, vec![put("new", "v")]);
    assert!(!waits(pin!(store.read_small(&new, Store::range))));
    drop(held);
    assert_eq!(cold.await.unwrap().kvs[0].value.len(), 3000);
    assert_eq!(store.operations().get(Counter::Ranges), 3);
    store.checkpoint().unwrap();
}

#[test]
fn a_write_preloads_only_rows_that_it_will_read() {
    let (disk, store) = uncached_store();
    let _held = disk.hold_reads();
    for reads in [false, true] {
        let put = PutRequest {
            prev_kv: reads,
            ..put_request("k7", "")
        };
        assert_eq!(store.preload_put(&put).is_some(), reads);
        let mut delete = delete_request("k7", "");
        delete.prev_kv = reads;
        assert_eq!(store.preload_delete(&delete).is_some(), reads);
        let mut txn = TxnRequest::default();
        let branch = if reads {
            &mut txn.success
        } else {
            &mut txn.failure
        };
        branch.push(op_range("k7", ""));
        assert_eq!(store.preload_txn(&txn).is_some(), reads);
    }
}

/// A file that can only be read, and caches only the blocks that were prefetched.
#[derive(Default)]
struct Uncached {
    bytes: Vec<u8>,
    unread: Mutex<BTreeSet<u64>>,
    misses: Mutex<usize>,
}

impl DiskFile for Uncached {
    fn size(&self) -> io::Result<u64> {
        Ok(self.bytes.len() as u64)
    }
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        *self.misses.lock() += 1;
        buffer.copy_from_slice(&self.bytes[offset as usize..][..buffer.len()]);
        Ok(())
    }
    fn read_cached(&self, offset: u64, buffer: &mut [u8]) -> Cached {
        let mut blocks = (offset..offset + buffer.len() as u64).step_by(4096);
        if !blocks.all(|block| self.unread.lock().remove(&block)) {
            return Cached::Miss;
        }
        buffer.copy_from_slice(&self.bytes[offset as usize..][..buffer.len()]);
        Cached::Hit
    }
    fn prefetch(&self, offset: u64, bytes: u64) {
        self.unread
            .lock()
            .extend((offset..offset + bytes).step_by(4096));
    }
    fn allocate(&self, _: u64) -> io::Result<()> {
        unreachable!()
    }
    fn resize(&self, _: u64) -> io::Result<()> {
        unreachable!()
    }
    fn try_lock(&self) -> io::Result<bool> {
        unreachable!()
    }
    fn unlock(&self) -> io::Result<()> {
        unreachable!()
    }
    fn write_at(&self, _: u64, _: &[u8]) -> io::Result<()> {
        unreachable!()
    }
    fn sync_data(&self) -> io::Result<()> {
        unreachable!()
    }
    fn drop_cache(&self) -> io::Result<()> {
        unreachable!()
    }
}

#[test]
fn a_scan_of_scattered_pages_prefetches_nearly_all_and_no_others() {
    let directory = temporary();
    let path = directory.path().join("db");
    let db = Database::create(&path).unwrap();
    let txn = db.begin_write().unwrap();
    let mut table = txn
        .open_table(redb::TableDefinition::<u64, &[u8]>::new("t"))
        .unwrap();
    for number in 0..1000_u64 {
        let value = vec![0; 3000 << (number % 3)];
        table.insert(number * 377 % 1000, &value[..]).unwrap();
    }
    drop(table);
    txn.commit().unwrap();
    drop(db);
    let file = Arc::new(Uncached {
        bytes: std::fs::read(&path).unwrap(),
        ..Uncached::default()
    });
    // The page size, a region's header pages and its data pages, as `read_ahead` assumes them beyond 4 GiB.
    assert_eq!(
        file.bytes[12..24],
        [4096, 0, 1 << 20].map(u32::to_le_bytes).concat()
    );
    integrity::verify(
        &(file.clone() as Arc<dyn DiskFile>),
        &Arc::new(Checksums::new(path)),
    )
    .unwrap();
    let misses = *file.misses.lock();
    assert!((20..80).contains(&misses), "{misses}");
    assert!(file.unread.lock().is_empty());
}
