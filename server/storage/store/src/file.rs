//! The database's file: redb on a [`Disk`].

pub(crate) mod cold;
pub(crate) mod pages;
pub(crate) mod pool;
mod preload;
pub(crate) mod progress;
#[cfg(test)]
pub(crate) mod tests;

use std::fmt;
use std::io;
use std::ops::Deref;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use quorate_disk::{Disk, DiskFile};
use redb::{Database, StorageBackend};
use tokio::sync::watch;

use self::pages::Pages;
use crate::coalesce::Coalescer;
use crate::error::{StoreFault, io_fault};
use crate::integrity::{self, Checksums};

/// A database that is open.
pub(crate) struct OpenFile(Option<Parts>);

struct Parts {
    // Closed before anything else goes.
    db: Database,
    file: Arc<File>,
}

struct File {
    file: Arc<dyn DiskFile>,
    writes: Coalescer,
    pages: Pages,
    checksums: Arc<Checksums>,
    /// Its content counts no more.
    abandoned: AtomicBool,
    /// It is being closed without a word.
    closing: AtomicBool,
    /// The last field, so that it is dropped after the file is closed.
    open: watch::Sender<()>,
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
            pages: Pages::of(&file),
            file,
            writes: Coalescer::default(),
            checksums: Arc::new(Checksums::new(path.clone())),
            abandoned: AtomicBool::new(false),
            closing: AtomicBool::new(false),
            open: watch::Sender::new(()),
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
        Ok(Self(Some(Parts { db, file })))
    }

    fn parts(&self) -> &Parts {
        self.0.as_ref().expect("only dropping takes them")
    }

    /// The file itself, to sync it from another thread.
    pub(crate) fn handle(&self) -> Arc<dyn DiskFile> {
        Arc::clone(&self.parts().file.file)
    }

    /// Resolves when the file is closed.
    pub(crate) fn closed(&self) -> impl Future<Output = ()> + use<> {
        let mut open = self.parts().file.open.subscribe();
        async move { while open.changed().await.is_ok() {} }
    }

    /// The checksum mismatch that a read has found, if any.
    pub(crate) fn damage(&self) -> Option<&StoreFault> {
        self.parts().file.checksums.damage()
    }

    /// Its size in bytes; 0 if the system does not say.
    pub(crate) fn size(&self) -> u64 {
        self.parts().file.file.size().unwrap_or(0)
    }

    /// The bytes that it takes on the disk; its size if the system does not say.
    pub(crate) fn allocated(&self) -> u64 {
        self.parts()
            .file
            .file
            .allocated()
            .unwrap_or_else(|_| self.size())
    }

    /// Its content counts no more: when it is closed, nothing is written, and so that does not block.
    pub(crate) fn abandon(&self) {
        self.parts().file.abandoned.store(true, Ordering::Release);
    }
}

impl Drop for OpenFile {
    fn drop(&mut self) {
        if let Some(parts) = self
            .0
            .take_if(|parts| parts.file.abandoned.load(Ordering::Acquire))
        {
            parts.file.closing.store(true, Ordering::Release);
            close_in_background(parts);
        }
    }
}

/// The last close of a removed file frees its blocks and its cached pages, which takes seconds for a large one.
fn close_in_background(file: impl Send + 'static) {
    let thread = std::thread::Builder::new().name("store-close".to_owned());
    // Without a thread, it is closed here.
    cold::may_block(|| drop(thread.spawn(move || drop(file))));
}

impl Deref for OpenFile {
    type Target = Database;

    fn deref(&self) -> &Database {
        &self.parts().db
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
        let Some(name) = &self.name else { return };
        let last_handle = self.directory.open(name);
        if let Err(error) = self.directory.remove(name) {
            let path: PathBuf = self.directory.directory().join(name);
            tracing::warn!(path = %path.display(), %error, "cannot remove an unused store file");
        }
        close_in_background(last_handle);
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
        if !self.0.writes.read(self.0.file.as_ref(), offset, out)? {
            self.0.pages.read(offset, out)?;
        }
        self.0.checksums.check(offset, out)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.flushed()?.resize(len)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.flushed()?.sync_data()
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        // A reader writes only to make room in redb's cache. If that fails, redb keeps the page and carries on.
        if cold::must_not_block() {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        self.0.writes.write(self.to_write()?, offset, data)?;
        self.0.checksums.record(offset, data);
        Ok(())
    }

    /// What was not synced is lost, as it may be anyway.
    fn close(&self) -> io::Result<()> {
        self.0.file.unlock()
    }
}
