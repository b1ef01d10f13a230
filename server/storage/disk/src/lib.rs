//! The narrow door to files: two traits, the real directory behind them, and, for tests, one that crashes.

#![forbid(unsafe_code)]

#[cfg(feature = "crash-disk")]
pub mod crash_disk;
mod timed;

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub use self::timed::{DiskTimer, DiskTimes};

/// A directory. Names are plain file names.
pub trait Disk: Send + Sync {
    /// Where it is, for messages.
    fn directory(&self) -> &Path;
    /// The names in it, in any order.
    ///
    /// # Errors
    /// As the operating system says.
    fn list(&self) -> io::Result<Vec<String>>;
    /// Creates an empty file for reading and writing; fails if the name exists.
    ///
    /// # Errors
    /// As the operating system says.
    fn create(&self, name: &str) -> io::Result<Arc<dyn DiskFile>>;
    /// Opens a file for reading and writing.
    ///
    /// # Errors
    /// As the operating system says.
    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>>;
    /// Gives a file another name, in one step; a file that had that name is gone.
    ///
    /// # Errors
    /// As the operating system says.
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;
    /// Removes a file.
    ///
    /// # Errors
    /// As the operating system says.
    fn remove(&self, name: &str) -> io::Result<()>;
    /// Makes creations, renames and removals durable.
    ///
    /// # Errors
    /// As the operating system says; what was to be made durable may or may not be.
    fn sync_dir(&self) -> io::Result<()>;
}

/// One open file.
pub trait DiskFile: Send + Sync {
    /// Size in bytes.
    ///
    /// # Errors
    /// As the operating system says.
    fn size(&self) -> io::Result<u64>;
    /// Bytes that the file takes on the disk: fewer than its size if it is sparse.
    ///
    /// # Errors
    /// As the operating system says.
    fn allocated(&self) -> io::Result<u64> {
        self.size()
    }
    /// Grows the file to this size and takes the space for it.
    ///
    /// # Errors
    /// `StorageFull` if there is not enough space, else as the operating system says.
    fn allocate(&self, bytes: u64) -> io::Result<()>;
    /// Cuts the file to this size, or grows it with zeros, which may take no space yet.
    ///
    /// # Errors
    /// As the operating system says.
    fn resize(&self, bytes: u64) -> io::Result<()>;
    /// Keeps the file from others, until it is [unlocked](Self::unlock) or closed; false if somebody else has it.
    ///
    /// # Errors
    /// As the operating system says.
    fn try_lock(&self) -> io::Result<bool>;
    /// Leaves it to others.
    ///
    /// # Errors
    /// As the operating system says.
    fn unlock(&self) -> io::Result<()>;
    /// Fills the whole buffer from this offset.
    ///
    /// # Errors
    /// `UnexpectedEof` if the file ends before, else as the operating system says.
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()>;
    /// Fills the whole buffer from the page cache, without waiting for the disk.
    fn read_cached(&self, _offset: u64, _buffer: &mut [u8]) -> Cached {
        Cached::Unknown
    }
    /// Starts to read these bytes into the page cache. A hint: it may do nothing, or wait for room in the disk's queue.
    fn prefetch(&self, _offset: u64, _bytes: u64) {}
    /// Writes the whole buffer at this offset.
    ///
    /// # Errors
    /// As the operating system says; any part may be written.
    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()>;
    /// Makes all that was written, and the size, durable.
    ///
    /// # Errors
    /// As the operating system says; any part of what was written may be lost, also if a later sync succeeds.
    fn sync_data(&self) -> io::Result<()>;
    /// Has what is synced read from the disk from now on, and not from memory.
    ///
    /// # Errors
    /// As the operating system says.
    fn drop_cache(&self) -> io::Result<()>;
}

/// The result of [`DiskFile::read_cached`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cached {
    /// The buffer is filled.
    Hit,
    /// Some of the bytes are not in the page cache, or not in the file.
    Miss,
    /// Nothing was read: the system or the file system has no such read, or the read failed.
    Unknown,
}

/// A directory of the file system.
#[derive(Debug)]
pub struct Directory {
    path: PathBuf,
}

impl Directory {
    /// Opens the directory and creates it, durably, if it is missing. Its parent must exist.
    ///
    /// # Errors
    /// As the operating system says.
    pub fn open(path: &Path) -> io::Result<Self> {
        match fs::create_dir(path) {
            Ok(()) => {
                let parent = path
                    .parent()
                    .filter(|parent| !parent.as_os_str().is_empty());
                File::open(parent.unwrap_or(Path::new(".")))?.sync_all()?;
            }
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            Err(error) => return Err(error),
        }
        Ok(Self {
            path: path.to_owned(),
        })
    }
}

impl Disk for Directory {
    fn directory(&self) -> &Path {
        &self.path
    }

    fn list(&self) -> io::Result<Vec<String>> {
        // Names that are not UTF-8 are none of ours.
        fs::read_dir(&self.path)?
            .filter_map(|entry| {
                entry
                    .map(|entry| entry.file_name().into_string().ok())
                    .transpose()
            })
            .collect()
    }

    fn create(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .create_new(true)
            .open(self.path.join(name))?;
        Ok(Arc::new(file))
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .open(self.path.join(name))?;
        Ok(Arc::new(file))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        fs::rename(self.path.join(from), self.path.join(to))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        fs::remove_file(self.path.join(name))
    }

    fn sync_dir(&self) -> io::Result<()> {
        File::open(&self.path)?.sync_all()
    }
}

impl DiskFile for File {
    fn size(&self) -> io::Result<u64> {
        Ok(self.metadata()?.len())
    }

    fn allocated(&self) -> io::Result<u64> {
        Ok(self.metadata()?.blocks() * 512)
    }

    fn allocate(&self, bytes: u64) -> io::Result<()> {
        use rustix::io::Errno;
        match rustix::fs::fallocate(self, rustix::fs::FallocateFlags::empty(), 0, bytes) {
            // Some file systems cannot; filling with zeros, which follows anyway, takes the space there.
            // The first two are one number on Linux, but not on macOS.
            Err(error) if [Errno::OPNOTSUPP, Errno::NOTSUP, Errno::NOSYS].contains(&error) => {
                self.set_len(bytes)
            }
            result => Ok(result?),
        }
    }

    fn resize(&self, bytes: u64) -> io::Result<()> {
        self.set_len(bytes)
    }

    fn try_lock(&self) -> io::Result<bool> {
        match File::try_lock(self) {
            Ok(()) => Ok(true),
            Err(TryLockError::WouldBlock) => Ok(false),
            Err(TryLockError::Error(error)) => Err(error),
        }
    }

    fn unlock(&self) -> io::Result<()> {
        File::unlock(self)
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.read_exact_at(buffer, offset)
    }

    #[cfg(target_os = "linux")]
    fn read_cached(&self, offset: u64, buffer: &mut [u8]) -> Cached {
        use rustix::io::{Errno, ReadWriteFlags, preadv2};
        let wanted = buffer.len();
        let buffers = &mut [io::IoSliceMut::new(buffer)];
        match preadv2(self, buffers, offset, ReadWriteFlags::NOWAIT) {
            Ok(read) if read == wanted => Cached::Hit,
            Ok(_) | Err(Errno::AGAIN | Errno::INTR) => Cached::Miss,
            Err(_) => Cached::Unknown,
        }
    }

    #[cfg(target_os = "linux")]
    fn prefetch(&self, offset: u64, bytes: u64) {
        // Linux cuts each request to the device's read-ahead limit, which is this by default.
        const STEP: u64 = 128 << 10;
        let end = offset.saturating_add(bytes);
        for start in (offset..end).step_by(STEP as usize) {
            let length = std::num::NonZeroU64::new(STEP.min(end - start));
            if rustix::fs::fadvise(self, start, length, rustix::fs::Advice::WillNeed).is_err() {
                return;
            }
        }
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.write_all_at(bytes, offset)
    }

    fn sync_data(&self) -> io::Result<()> {
        // On macOS the standard library uses F_FULLFSYNC, which also flushes the drive's cache.
        File::sync_data(self)
    }

    /// macOS has no `posix_fadvise`, so reads may still come from its cache.
    #[cfg(target_vendor = "apple")]
    fn drop_cache(&self) -> io::Result<()> {
        Ok(())
    }

    #[cfg(not(target_vendor = "apple"))]
    fn drop_cache(&self) -> io::Result<()> {
        Ok(rustix::fs::fadvise(
            self,
            0,
            None,
            rustix::fs::Advice::DontNeed,
        )?)
    }
}
