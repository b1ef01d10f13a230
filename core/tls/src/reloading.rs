//! A value that is loaded from files, and loaded again when they change.

use std::fmt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use arc_swap::ArcSwap;
use quorate_types::Error;

/// How soon files that did not load are tried again without a change: the cause may be a passing one.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The inode, size and change time of a file; `None` if it is missing, or a pipe that cannot be read twice.
type Stamp = Option<(u64, u64, i64, i64)>;

/// The newest valid contents of some files.
pub struct Reloading<T> {
    paths: Vec<PathBuf>,
    load: Box<dyn Fn() -> Result<T, Error> + Send + Sync>,
    state: ArcSwap<State<T>>,
}

struct State<T> {
    /// Taken before `value` was loaded, so that a change during the load is noticed.
    stamps: Vec<Stamp>,
    value: Arc<T>,
    /// Why the files cannot replace `value`.
    error: Option<Error>,
    tried: Instant,
}

impl<T> Reloading<T> {
    /// Loads the value from `paths`.
    ///
    /// # Errors
    /// Those of `load`.
    pub fn new(
        paths: &[&Path],
        load: impl Fn() -> Result<T, Error> + Send + Sync + 'static,
    ) -> Result<Self, Error> {
        let paths: Vec<PathBuf> = paths.iter().map(|path| path.to_path_buf()).collect();
        let state = State {
            stamps: stamps(&paths),
            value: Arc::new(load()?),
            error: None,
            tried: Instant::now(),
        };
        Ok(Self {
            paths,
            load: Box::new(load),
            state: ArcSwap::from_pointee(state),
        })
    }

    /// The current value, at the cost of one `stat` per file. Files that do not load leave the previous value in use.
    pub fn get(&self) -> Arc<T> {
        let (old, stamps) = (self.state.load_full(), stamps(&self.paths));
        if old.stamps == stamps && (old.error.is_none() || old.tried.elapsed() < RETRY_INTERVAL) {
            return Arc::clone(&old.value);
        }
        let file = self.paths.first().map(|path| path.display().to_string());
        let (value, error) = match (self.load)() {
            Ok(value) => {
                tracing::info!(file, "reloaded a TLS file");
                (Arc::new(value), None)
            }
            Err(error) => {
                if old.stamps != stamps {
                    tracing::warn!(file, %error, "cannot reload a TLS file; its previous contents stay in use");
                }
                (Arc::clone(&old.value), Some(error))
            }
        };
        let new = State {
            stamps,
            value: Arc::clone(&value),
            error,
            tried: Instant::now(),
        };
        // If another thread was faster, its result stands until the next call compares the stamps.
        self.state.compare_and_swap(&old, Arc::new(new));
        value
    }

    /// Replaces a value that has no files.
    pub fn set(&self, value: T) {
        self.state.store(Arc::new(State {
            stamps: Vec::new(),
            value: Arc::new(value),
            error: None,
            tried: Instant::now(),
        }));
    }

    /// Why the last [`get`](Self::get) returned an outdated value, if it did.
    pub fn error(&self) -> Option<Error> {
        self.state.load().error.clone()
    }

    /// The files.
    pub fn paths(&self) -> &[PathBuf] {
        &self.paths
    }
}

impl<T> fmt::Debug for Reloading<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Reloading").field(&self.paths).finish()
    }
}

/// Symbolic links are followed: Kubernetes updates a mounted Secret by replacing one.
fn stamps(paths: &[PathBuf]) -> Vec<Stamp> {
    let stamp = |path: &PathBuf| {
        let file = path.metadata().ok().filter(|file| file.is_file())?;
        Some((file.ino(), file.size(), file.ctime(), file.ctime_nsec()))
    };
    paths.iter().map(stamp).collect()
}
