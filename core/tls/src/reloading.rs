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

/// How often files are read at most, if they keep changing meanwhile.
const MAX_READS: usize = 5;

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
            value: Arc::new(read_together(&paths, &load)?),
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
        let (value, error) = match read_together(&self.paths, &self.load) {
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

/// Calls `read`, and again if one of the files has changed meanwhile. Otherwise, even an atomic renewal could pair the
/// old certificate with the new key.
pub fn read_together<T>(paths: &[impl AsRef<Path>], read: impl Fn() -> T) -> T {
    for _ in 1..MAX_READS {
        let (before, result) = (stamps(paths), read());
        if before == stamps(paths) {
            return result;
        }
    }
    read()
}

/// Symbolic links are followed: Kubernetes updates a mounted Secret by replacing one.
fn stamps(paths: &[impl AsRef<Path>]) -> Vec<Stamp> {
    let stamp = |path: &Path| {
        let file = path.metadata().ok().filter(|file| file.is_file())?;
        Some((file.ino(), file.size(), file.ctime(), file.ctime_nsec()))
    };
    paths.iter().map(|path| stamp(path.as_ref())).collect()
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

    use quorate_types::ErrorCode;

    use super::*;

    fn renew(path: &Path) {
        let new = path.with_extension("new");
        fs::write(&new, fs::read_to_string(path).unwrap_or_default() + "x").unwrap();
        fs::rename(new, path).unwrap();
    }

    /// Reads the file twice, as for a certificate and its key. In the loads that `races` selects, a renewal comes between.
    fn follow(path: &Path, races: fn(usize) -> bool) -> Result<Reloading<String>, Error> {
        renew(path);
        let (file, loads) = (path.to_owned(), AtomicUsize::new(0));
        Reloading::new(&[path], move || {
            let certificate = fs::read_to_string(&file).unwrap();
            if races(loads.fetch_add(1, Relaxed)) {
                renew(&file);
            }
            if certificate != fs::read_to_string(&file).unwrap() {
                return Err(Error::new(ErrorCode::InvalidArgument, "mismatch"));
            }
            Ok(certificate)
        })
    }

    #[test]
    fn a_renewal_during_a_load_gives_the_new_contents() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("root.pem");
        let value = follow(&path, |load| load == 0 || load == 3).unwrap();
        assert_eq!(*value.get(), "xx");
        renew(&path);
        assert_eq!(*value.get(), "xxxx");
        assert!(value.error().is_none());
    }

    #[test]
    fn a_file_that_never_stops_changing_fails_the_load() {
        let directory = tempfile::tempdir().unwrap();
        let failed = follow(&directory.path().join("root.pem"), |_| true);
        assert_eq!(failed.unwrap_err().message(), "mismatch");
    }
}
