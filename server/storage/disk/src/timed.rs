//! Times a disk's reads, writes and syncs, including those that do not return.

use std::collections::VecDeque;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::{Cached, Disk, DiskFile};

/// How many of the latest syncs are kept.
const MAX_SYNCS: usize = 16;
/// Older syncs say nothing about the disk's present state.
const MAX_AGE: Duration = Duration::from_secs(60);

/// A disk's timing at one moment.
#[derive(Clone, Debug, Default)]
pub struct DiskTimes {
    /// The age of the oldest operation in flight; zero if there is none.
    pub pending: Duration,
    /// The durations of up to 16 syncs of the last minute, newest first.
    pub syncs: Vec<Duration>,
}

/// Collects [`DiskTimes`]; clones share them. It holds no lock during an operation.
#[derive(Clone, Debug, Default)]
pub struct DiskTimer(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    /// When the operations in flight began: at most one for each thread.
    in_flight: Vec<Instant>,
    /// When each ended and how long it took, newest first.
    syncs: VecDeque<(Instant, Duration)>,
}

impl DiskTimer {
    /// The same disk, with its operations timed.
    #[must_use]
    pub fn attach(&self, disk: Arc<dyn Disk>) -> Arc<dyn Disk> {
        Arc::new(Timed {
            inner: disk,
            timer: self.clone(),
        })
    }

    /// The times now.
    #[must_use]
    pub fn read(&self) -> DiskTimes {
        let state = self.0.lock();
        let oldest = state.in_flight.iter().min();
        let syncs = state.syncs.iter();
        let recent = syncs.take_while(|(ended, _)| ended.elapsed() < MAX_AGE);
        DiskTimes {
            pending: oldest.map(Instant::elapsed).unwrap_or_default(),
            syncs: recent.map(|(_, took)| *took).collect(),
        }
    }

    /// Counts an operation as in flight while it runs.
    pub fn during<T>(&self, operation: impl FnOnce() -> T) -> T {
        let began = Instant::now();
        self.0.lock().in_flight.push(began);
        let result = operation();
        let in_flight = &mut self.0.lock().in_flight;
        if let Some(own) = in_flight.iter().position(|one| *one == began) {
            in_flight.swap_remove(own);
        }
        result
    }

    fn sync(&self, operation: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        let began = Instant::now();
        self.during(|| {
            let result = operation();
            let ended = Instant::now();
            let syncs = &mut self.0.lock().syncs;
            syncs.truncate(MAX_SYNCS - 1);
            syncs.push_front((ended, ended - began));
            result
        })
    }
}

/// Allocating and removing are not timed: for a large file they take long on a healthy disk too.
struct Timed<T: ?Sized> {
    inner: Arc<T>,
    timer: DiskTimer,
}

impl Timed<dyn Disk> {
    fn file(&self, inner: Arc<dyn DiskFile>) -> Arc<dyn DiskFile> {
        let timer = self.timer.clone();
        Arc::new(Timed { inner, timer })
    }
}

impl Disk for Timed<dyn Disk> {
    fn directory(&self) -> &Path {
        self.inner.directory()
    }

    fn list(&self) -> io::Result<Vec<String>> {
        self.inner.list()
    }

    fn create(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        Ok(self.file(self.timer.during(|| self.inner.create(name))?))
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        Ok(self.file(self.inner.open(name)?))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.inner.rename(from, to)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.inner.remove(name)
    }

    fn sync_dir(&self) -> io::Result<()> {
        self.timer.sync(|| self.inner.sync_dir())
    }
}

impl DiskFile for Timed<dyn DiskFile> {
    fn size(&self) -> io::Result<u64> {
        self.inner.size()
    }

    fn allocated(&self) -> io::Result<u64> {
        self.inner.allocated()
    }

    fn allocate(&self, bytes: u64) -> io::Result<()> {
        self.inner.allocate(bytes)
    }

    fn resize(&self, bytes: u64) -> io::Result<()> {
        self.inner.resize(bytes)
    }

    fn try_lock(&self) -> io::Result<bool> {
        self.inner.try_lock()
    }

    fn unlock(&self) -> io::Result<()> {
        self.inner.unlock()
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.timer.during(|| self.inner.read_at(offset, buffer))
    }

    fn read_cached(&self, offset: u64, buffer: &mut [u8]) -> Cached {
        self.inner.read_cached(offset, buffer)
    }

    fn prefetch(&self, offset: u64, bytes: u64) {
        self.inner.prefetch(offset, bytes);
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.timer.during(|| self.inner.write_at(offset, bytes))
    }

    fn sync_data(&self) -> io::Result<()> {
        self.timer.sync(|| self.inner.sync_data())
    }

    fn drop_cache(&self) -> io::Result<()> {
        self.inner.drop_cache()
    }
}
