//! The database's file: redb on a [`Disk`].

use std::fmt;
use std::io;
use std::ops::Deref;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use quorate_disk::{Disk, DiskFile};
use redb::{Database, StorageBackend};

use crate::coalesce::Coalescer;
use crate::error::{StoreFault, io_fault};
use crate::integrity::{self, Checksums};
use crate::read_ahead::ReadAhead;

/// A database that is open.
pub(crate) struct OpenFile {
    // Closed before anything else goes.
    db: Database,
    file: Arc<File>,
}

struct File {
    file: Arc<dyn DiskFile>,
    writes: Coalescer,
    read_ahead: ReadAhead,
    checksums: Arc<Checksums>,
    /// Its content counts no more.
    abandoned: AtomicBool,
    /// It is being closed without a word.
    closing: AtomicBool,
}

impl OpenFile {
    /// Verifies and opens the database of this name, or creates it.
    pub(crate) fn open(
        directory: &dyn Disk,
        name: &str,
        cache_bytes: usize,
    ) -> Result<Self, StoreFault> {
        let path = directory.directory().join(name);
        let opened = match directory.open(name) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => directory.create(name),
            opened => opened,
        };
        let file = opened.map_err(io_fault("opening the database"))?;
        if !file.try_lock().map_err(io_fault("locking the database"))? {
            return Err(StoreFault::InUse { path });
        }
        let file = Arc::new(File {
            file,
            writes: Coalescer::default(),
            read_ahead: ReadAhead::default(),
            checksums: Arc::new(Checksums::new(path.clone())),
            abandoned: AtomicBool::new(false),
            closing: AtomicBool::new(false),
        });
        let backend = Backend(Arc::clone(&file));
        // redb asserts on some damaged files where it could answer with an error. What it was making is
        // dropped with the panic, so nothing half-made is seen.
        let made = catch_unwind(AssertUnwindSafe(|| {
            integrity::verify(&file.file, &file.checksums)?;
            redb::Builder::new()
                .set_cache_size(cache_bytes)
                .create_with_backend(backend)
                .map_err(|error| StoreFault::opening(&path, error))
        }));
        let db = made.map_err(|_| StoreFault::damaged_file(&path, "redb cannot read it"))??;
        Ok(Self { db, file })
    }

    /// The checksum mismatch that a read has found, if any.
    pub(crate) fn damage(&self) -> Option<&StoreFault> {
        self.file.checksums.damage()
    }

    /// Its size in bytes; 0 if the system does not say.
    pub(crate) fn size(&self) -> u64 {
        self.file.file.size().unwrap_or(0)
    }

    /// Its content counts no more: when it is closed, nothing is written, and so that does not block.
    pub(crate) fn abandon(&self) {
        self.file.abandoned.store(true, Ordering::Release);
    }
}

impl Drop for OpenFile {
    fn drop(&mut self) {
        let abandoned = self.file.abandoned.load(Ordering::Acquire);
        self.file.closing.store(abandoned, Ordering::Release);
    }
}

impl Deref for OpenFile {
    type Target = Database;

    fn deref(&self) -> &Database {
        &self.db
    }
}

/// A file that goes unless it is [kept](Self::keep).
pub(crate) struct Unfinished {
    directory: Arc<dyn Disk>,
    name: Option<String>,
}

impl Unfinished {
    pub(crate) fn new(directory: Arc<dyn Disk>, name: String) -> Self {
        let name = Some(name);
        Self { directory, name }
    }

    /// Gives it its lasting name, durably and in one step: whatever had that is gone.
    pub(crate) fn keep_as(mut self, lasting: &str) -> io::Result<()> {
        if let Some(name) = &self.name {
            self.directory.rename(name, lasting)?;
        }
        self.name = None;
        self.directory.sync_dir()
    }
}

impl Drop for Unfinished {
    fn drop(&mut self) {
        if let Some(name) = &self.name
            && let Err(error) = self.directory.remove(name)
        {
            let path: PathBuf = self.directory.directory().join(name);
            tracing::warn!(path = %path.display(), %error, "cannot remove an unused store file");
        }
    }
}

struct Backend(Arc<File>);

impl fmt::Debug for Backend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Backend")
    }
}

impl Backend {
    fn to_write(&self) -> io::Result<&dyn DiskFile> {
        if self.0.closing.load(Ordering::Acquire) {
            return Err(io::Error::other("the store file is being closed"));
        }
        Ok(self.0.file.as_ref())
    }

    /// The file, with all that was written in it.
    fn flushed(&self) -> io::Result<&dyn DiskFile> {
        let file = self.to_write()?;
        self.0.writes.flush(file).map(|()| file)
    }
}

impl StorageBackend for Backend {
    fn len(&self) -> io::Result<u64> {
        self.0.file.size()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        let read = |offset, out: &mut [u8]| self.0.writes.read(self.0.file.as_ref(), offset, out);
        self.0.read_ahead.read(offset, out, read)?;
        self.0.checksums.check(offset, out)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.flushed()?.resize(len)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.flushed()?.sync_data()
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.0.writes.write(self.to_write()?, offset, data)?;
        self.0.read_ahead.invalidate();
        self.0.checksums.record(offset, data);
        Ok(())
    }

    /// What was not synced is lost, as it may be anyway.
    fn close(&self) -> io::Result<()> {
        self.0.file.unlock()
    }
}
