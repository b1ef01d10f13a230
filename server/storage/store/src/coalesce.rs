//! Write coalescing: small writes wait for the next sync, and then neighbours go to the file together.
//!
//! redb writes a commit page by page, in no order. Measured on ext4: 10 MiB take
//! 52 ms to be written and synced that way, and 19 ms in runs. A crash may keep any of the writes since the last sync,
//! so it finds nothing that it could not have found otherwise.

use std::collections::BTreeMap;
use std::io;

use parking_lot::{Mutex, MutexGuard};
use quorate_disk::DiskFile;

/// Bytes from which a write is long enough; longer ones gained nothing.
const RUN: usize = 64 << 10;
/// Most bytes that wait: more than a checkpoint usually has.
const MOST_BYTES: usize = 16 << 20;

/// Bytes that a flush writes between two syncs. The log's syncs queue behind the store's on the same disk, so one large
/// sync would delay every write.
const BYTES_PER_SYNC: usize = 1 << 20;

/// What was written to one file, and is not in it yet. Every write must lie within the file.
#[derive(Default)]
pub(crate) struct Coalescer {
    /// Held to change `waiting`, and locked first.
    writer: Mutex<()>,
    /// Never held during a system call, so that no reader waits for the disk here.
    waiting: Mutex<Waiting>,
}

#[derive(Default)]
struct Waiting {
    /// By offset. None overlaps another.
    writes: BTreeMap<u64, Box<[u8]>>,
    bytes: usize,
}

impl Waiting {
    /// The last write that touches these bytes, with its offset.
    fn last_within(&self, offset: u64, length: usize) -> Option<(u64, &[u8])> {
        let end = offset.saturating_add(length as u64);
        let (&at, data) = self.writes.range(..end).next_back()?;
        (at + data.len() as u64 > offset).then_some((at, &data[..]))
    }
}

impl Coalescer {
    pub(crate) fn write(&self, file: &dyn DiskFile, offset: u64, data: &[u8]) -> io::Result<()> {
        let _writer = self.writer.lock();
        let mut waiting = self.waiting.lock();
        if let Some(same) = isolate(&mut waiting, file, offset, data.len())? {
            same.copy_from_slice(data);
        } else if !(1..RUN).contains(&data.len()) {
            drop(waiting);
            file.write_at(offset, data)?;
        } else {
            if waiting.bytes + data.len() > MOST_BYTES {
                // Only a piece: redb holds a lock that some readers need.
                flush(&mut waiting, file, BYTES_PER_SYNC)?;
            }
            waiting.bytes += data.len();
            waiting.writes.insert(offset, data.into());
        }
        Ok(())
    }

    /// Reads a write that waits. If it returns false, the file has the newest bytes.
    pub(crate) fn read(
        &self,
        file: &dyn DiskFile,
        offset: u64,
        out: &mut [u8],
    ) -> io::Result<bool> {
        match self.waiting.lock().last_within(offset, out.len()) {
            None => return Ok(false),
            Some((at, data)) if (at, data.len()) == (offset, out.len()) => {
                out.copy_from_slice(data);
                return Ok(true);
            }
            Some(_) => {}
        }
        self.write_out(file, usize::MAX).map(|_| false)
    }

    fn write_out(&self, file: &dyn DiskFile, max_bytes: usize) -> io::Result<bool> {
        let _writer = self.writer.lock();
        flush(&mut self.waiting.lock(), file, max_bytes)
    }

    /// Writes all that waits, and syncs all but the last piece. If that fails, all of it can still be read.
    pub(crate) fn flush(&self, file: &dyn DiskFile) -> io::Result<()> {
        while self.write_out(file, BYTES_PER_SYNC)? {
            file.sync_data()?;
        }
        Ok(())
    }
}

/// The write of exactly these bytes. If there is none, none that waits touches them when this returns.
fn isolate<'a>(
    waiting: &'a mut MutexGuard<'_, Waiting>,
    file: &dyn DiskFile,
    offset: u64,
    length: usize,
) -> io::Result<Option<&'a mut [u8]>> {
    let last = waiting.last_within(offset, length);
    match last.map(|(at, data)| (at, data.len())) {
        Some(last) if last == (offset, length) => {
            Ok(waiting.writes.get_mut(&offset).map(AsMut::as_mut))
        }
        Some(_) => flush(waiting, file, usize::MAX).map(|_| None),
        None => Ok(None),
    }
}

/// Writes until nothing waits or `max_bytes` are written. Returns whether more waits.
fn flush(
    waiting: &mut MutexGuard<'_, Waiting>,
    file: &dyn DiskFile,
    max_bytes: usize,
) -> io::Result<bool> {
    let mut run = Vec::new();
    let mut written = 0;
    while let Some(&start) = waiting.writes.keys().next() {
        if written >= max_bytes {
            return Ok(true);
        }
        // Runs end at multiples of their length, so that the system can cache each in one piece.
        let limit = (start + 1).next_multiple_of(RUN as u64);
        run.clear();
        for (&at, data) in waiting.writes.range(..limit) {
            if at != start + run.len() as u64 {
                break;
            }
            run.extend_from_slice(data);
        }
        MutexGuard::unlocked(waiting, || file.write_at(start, &run))?;
        waiting.writes = waiting.writes.split_off(&(start + run.len() as u64));
        waiting.bytes -= run.len();
        written += run.len();
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use proptest::prelude::*;
    use quorate_disk::Disk as _;
    use quorate_disk::crash_disk::{CrashDisk, Operation};

    use super::*;

    const PAGE: usize = RUN / 4;

    fn file_of(bytes: usize) -> (CrashDisk, Arc<dyn DiskFile>, Coalescer) {
        let disk = CrashDisk::without_garbage();
        let file = disk.create("f").unwrap();
        file.resize(bytes as u64).unwrap();
        (disk, file, Coalescer::default())
    }

    #[test]
    fn neighbours_go_together_and_no_more_than_the_limit_waits() {
        let (disk, file, writes) = file_of(MOST_BYTES + PAGE);
        for offset in (0..MOST_BYTES).step_by(PAGE).rev() {
            writes.write(&*file, offset as u64, &[1; PAGE]).unwrap();
        }
        assert_eq!(disk.count(Operation::Write), 0);
        writes.write(&*file, MOST_BYTES as u64, &[1]).unwrap();
        assert_eq!(disk.count(Operation::Write), BYTES_PER_SYNC / RUN);
    }

    #[test]
    fn a_large_flush_is_synced_in_pieces() {
        let (disk, file, writes) = file_of(4 * BYTES_PER_SYNC);
        for offset in (0..4 * BYTES_PER_SYNC).step_by(PAGE) {
            writes.write(&*file, offset as u64, &[1; PAGE]).unwrap();
        }
        writes.flush(&*file).unwrap();
        assert_eq!(disk.count(Operation::SyncData), 3);
    }

    #[test]
    fn what_the_disk_refuses_is_an_error_and_can_still_be_read() {
        let (disk, file, writes) = file_of(PAGE);
        writes.write(&*file, 0, b"new").unwrap();
        disk.fail(Operation::Write, 0, io::ErrorKind::StorageFull);
        writes.flush(&*file).unwrap_err();
        let mut read = [0; 3];
        writes.read(&*file, 0, &mut read).unwrap();
        assert_eq!(&read, b"new");
    }

    proptest! {
        #[test]
        fn it_reads_and_ends_as_the_file_would(
            steps in prop::collection::vec((0_usize..12, 0_usize..6, any::<Option<u8>>()), 0..40),
        ) {
            let mut model = vec![0; 18 * PAGE];
            let (disk, file, writes) = file_of(model.len());
            for (page, pages, written) in steps {
                let offset = (page * PAGE) as u64;
                let part = &mut model[page * PAGE..][..pages * PAGE];
                let mut bytes = vec![written.unwrap_or(0); part.len()];
                if written.is_some() {
                    part.copy_from_slice(&bytes);
                    writes.write(&*file, offset, part)?;
                } else {
                    if !writes.read(&*file, offset, &mut bytes)? {
                        file.read_at(offset, &mut bytes)?;
                    }
                    prop_assert!(bytes == part);
                }
            }
            writes.flush(&*file)?;
            prop_assert!(disk.contents("f") == Some(model));
        }
    }
}
