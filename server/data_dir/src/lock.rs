//! The lock that lets one process at a time use a data directory.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt};
use std::path::{Path, PathBuf};

use quorate_server_base::failure::Failure;
use rustix::fs::{FlockOperation, flock};

use super::{create_private, io_failure, rejected};

pub(super) const FILE: &str = "LOCK";

/// Held until it is dropped.
#[derive(Debug)]
pub(super) struct Lock {
    file: File,
    /// The directory, if it was created for this lock and is to go with it.
    created: Option<PathBuf>,
}

impl Lock {
    /// Locks a directory, and creates it if necessary: for its owner only, since it holds everyone's values.
    pub(super) fn acquire(path: &Path) -> Result<Self, Failure> {
        let created = (!path.exists()).then(|| path.to_owned());
        create_private(path).map_err(|error| io_failure(path, "create the directory", &error))?;
        let file = lock(path)?;
        Ok(Self { file, created })
    }

    /// Whether the directory no longer has the file that is locked.
    pub(super) fn is_detached(&self, path: &Path) -> bool {
        match (self.file.metadata(), fs::metadata(path.join(FILE))) {
            (Ok(held), Ok(found)) => (held.dev(), held.ino()) != (found.dev(), found.ino()),
            (_, found) => found.is_err_and(|error| error.kind() == io::ErrorKind::NotFound),
        }
    }

    /// Call it once the directory has an identity. Until then, a failure leaves no new directory behind.
    pub(super) fn keep_directory(&mut self) {
        self.created = None;
    }
}

impl Drop for Lock {
    fn drop(&mut self) {
        if let Some(path) = &self.created {
            // What cannot be removed does not stop the next attempt.
            let _ = fs::remove_file(path.join(FILE)).and_then(|()| fs::remove_dir(path));
        }
    }
}

fn lock(path: &Path) -> Result<File, Failure> {
    let failed = |error| io_failure(path, "lock the directory", &error);
    let mut file = OpenOptions::new()
        .read(true)
        .write(true)
        .create(true)
        .truncate(false)
        .mode(0o600)
        .open(path.join(FILE))
        .map_err(failed)?;
    match flock(&file, FlockOperation::NonBlockingLockExclusive) {
        Ok(()) => {}
        Err(rustix::io::Errno::WOULDBLOCK) => {
            let mut holder = String::new();
            let read = Read::by_ref(&mut file).take(32).read_to_string(&mut holder);
            let holder = match (read, holder.trim()) {
                (Ok(_), pid) if !pid.is_empty() => format!("process {pid}"),
                _ => "another process".to_owned(),
            };
            let why = format!(
                "in use by {holder}; stop that process, or choose another directory with --data-dir"
            );
            return Err(rejected(path, why));
        }
        Err(error) => return Err(failed(error.into())),
    }
    // For the message above only: the lock itself is the kernel's.
    let noted = file
        .set_len(0)
        .and_then(|()| writeln!(file, "{}", std::process::id()));
    noted.map_err(failed)?;
    Ok(file)
}
