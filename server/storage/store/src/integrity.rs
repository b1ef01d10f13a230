//! Detects damage to the database file, without a format of its own.
//!
//! redb stores a checksum for every page, but reads it only during a repair. So [`verify`] has redb check all live
//! pages before the file is opened. From then on, [`Checksums`] checks every read against what was verified or written.
//!
//! One bit of redb's header selects the last commit or the one before, and has no checksum. If it flips, the store
//! opens at the earlier checkpoint, as after a crash. The start fails if the log no longer reaches back that far, or
//! if a clean stop has since shrunk the file.

use std::fmt;
use std::io;
use std::num::NonZeroU32;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use quorate_disk::DiskFile;
use redb::{DatabaseError, StorageBackend, StorageError};
use xxhash_rust::xxh3::xxh3_64;

use crate::error::{StoreFault, io_fault};
use crate::file::pages::Pages;
use crate::file::progress::Progress;

/// redb's pages are aligned multiples of this size. Block 0 is its header, which is read only at open.
const BLOCK: usize = 4096;

// The header of redb's file format 3, from `tree_store/page_store/header.rs`.
const MAGIC: &[u8; 9] = b"redb\x1a\x0a\xa9\x0d\x0a";
const FLAGS: usize = 9;
const FLAG_PRIMARY_SLOT: u8 = 1;
const FLAG_TWO_PHASE: u8 = 4;
/// The size of a page, and the header pages and data pages of a region. They have no checksum, and never differ.
const GEOMETRY: (usize, [u32; 3]) = (12, [BLOCK as u32, 0, 1 << 20]);
const SLOTS: [usize; 2] = [64, 192];
const SLOT_BYTES: usize = 128;
const HEADER_BYTES: usize = 320;

/// A checksum per block of one file, in memory: 1 MiB per GiB of file.
pub(crate) struct Checksums {
    path: PathBuf,
    /// `None` for a block that was neither read nor written yet.
    blocks: Mutex<Vec<Option<NonZeroU32>>>,
    damage: OnceLock<StoreFault>,
}

impl Checksums {
    pub(crate) fn new(path: PathBuf) -> Self {
        Self {
            path,
            blocks: Mutex::default(),
            damage: OnceLock::new(),
        }
    }

    /// Records the checksums of written pages.
    pub(crate) fn record(&self, offset: u64, data: &[u8]) {
        for (block, checksum) in checksums(offset, data) {
            *entry(&mut self.blocks.lock(), block) = Some(checksum);
        }
    }

    /// Checks pages that were read. A block's first read sets its checksum: that is the read that redb verifies at open.
    pub(crate) fn check(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        for (block, checksum) in checksums(offset, data) {
            if *entry(&mut self.blocks.lock(), block).get_or_insert(checksum) != checksum {
                let what = format!("checksum mismatch at offset {}", block * BLOCK);
                let fault = StoreFault::damaged_file(&self.path, &what);
                return Err(io::Error::other(self.damage.get_or_init(|| fault).clone()));
            }
        }
        Ok(())
    }

    /// The first mismatch, if there was one.
    pub(crate) fn damage(&self) -> Option<&StoreFault> {
        self.damage.get()
    }
}

/// The number and checksum of each block of `data`.
fn checksums(offset: u64, data: &[u8]) -> impl Iterator<Item = (usize, NonZeroU32)> {
    let first = (offset / BLOCK as u64) as usize;
    let blocks = (first..).zip(data.chunks(BLOCK));
    blocks.filter(|(block, _)| *block > 0).map(|(block, data)| {
        let checksum = NonZeroU32::new(xxh3_64(data) as u32);
        (block, checksum.unwrap_or(NonZeroU32::MAX))
    })
}

fn entry(blocks: &mut Vec<Option<NonZeroU32>>, block: usize) -> &mut Option<NonZeroU32> {
    if blocks.len() <= block {
        blocks.resize(block + 1, None);
    }
    &mut blocks[block]
}

/// Verifies every page of the file's last commit, and fills `checksums` from those reads. Writes nothing.
///
/// `Database::check_integrity` comes too late: opening already follows unverified pointers, and panics on some. So redb
/// is shown a header that asks for a repair. A repair first verifies the pages, each before it follows its pointers, and
/// is aborted after that step.
pub(crate) fn verify(
    file: &Arc<dyn DiskFile>,
    checksums: &Arc<Checksums>,
) -> Result<(), StoreFault> {
    let path = &checksums.path;
    let Some(header) = header_for_repair(file.as_ref(), path)? else {
        return Ok(());
    };
    let backend = RepairBackend {
        file: Arc::clone(file),
        checksums: Arc::clone(checksums),
        pages: Pages::of(file),
        progress: Mutex::new(Progress::new(
            "verifying the store",
            file.allocated().unwrap_or(0),
        )),
        header,
    };
    let repaired = redb::Builder::new()
        .set_cache_size(0)
        // Progress is 0.0 at the start, 0.3 if the primary slot failed, and 0.6 once a slot is verified.
        .set_repair_callback(|repair| {
            if repair.progress() > 0.5 {
                repair.abort();
            }
        })
        .create_with_backend(backend);
    match repaired {
        // It opens only if nothing was ever committed.
        Ok(_) | Err(DatabaseError::RepairAborted) => Ok(()),
        Err(DatabaseError::Storage(StorageError::Corrupted(_))) => Err(StoreFault::damaged_file(
            path,
            "its header or one of its pages fails verification",
        )),
        Err(error) => Err(StoreFault::opening(path, error)),
    }
}

/// The header, changed so that redb verifies the last commit and cannot fall back to the one before. `None` if redb's
/// own open does the job: it creates an empty file, rejects a foreign one, and repairs after a one-phase commit.
fn header_for_repair(
    file: &dyn DiskFile,
    path: &Path,
) -> Result<Option<[u8; HEADER_BYTES]>, StoreFault> {
    let mut header = [0; HEADER_BYTES];
    match file.read_at(0, &mut header) {
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(None),
        read => read.map_err(io_fault("opening the database"))?,
    }
    let wrong_bytes = MAGIC.iter().zip(&header).filter(|(a, b)| a != b).count();
    if wrong_bytes == 1 {
        return Err(StoreFault::damaged_file(path, "its magic number is wrong"));
    }
    if wrong_bytes > 1 || header[FLAGS] & FLAG_TWO_PHASE == 0 {
        return Ok(None);
    }
    if !header[GEOMETRY.0..].starts_with(GEOMETRY.1.map(u32::to_le_bytes).as_flattened()) {
        return Err(StoreFault::damaged_file(path, "its header is wrong"));
    }
    header[FLAGS] &= !FLAG_TWO_PHASE;
    let primary = usize::from(header[FLAGS] & FLAG_PRIMARY_SLOT);
    let start = SLOTS[primary];
    header.copy_within(start..start + SLOT_BYTES, SLOTS[1 - primary]);
    Ok(Some(header))
}

/// The file with another header. Writes are discarded.
struct RepairBackend {
    file: Arc<dyn DiskFile>,
    checksums: Arc<Checksums>,
    pages: Pages,
    progress: Mutex<Progress>,
    header: [u8; HEADER_BYTES],
}

impl fmt::Debug for RepairBackend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RepairBackend")
    }
}

impl StorageBackend for RepairBackend {
    fn len(&self) -> io::Result<u64> {
        self.file.size()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        if offset == 0 && out.len() <= HEADER_BYTES {
            out.copy_from_slice(&self.header[..out.len()]);
            return Ok(());
        }
        self.pages.read(offset, out)?;
        self.progress.lock().add(out.len());
        self.checksums.check(offset, out)
    }

    fn set_len(&self, _len: u64) -> io::Result<()> {
        Ok(())
    }

    fn sync_data(&self) -> io::Result<()> {
        Ok(())
    }

    fn write(&self, _offset: u64, _data: &[u8]) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests;
