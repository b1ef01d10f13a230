//! Fills a new or empty data directory with a restored store.
//!
//! The directory may be a mount point, so it is filled in place and never renamed. `IDENTITY` is written last: a
//! server does not start on an interrupted restore.

use std::ffi::OsString;
use std::fs::{self, DirBuilder};
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

use quorate_server_base::failure::Failure;
use quorate_store::snapshot::SnapshotSummary;

use super::lock::Lock;
use super::secure::is_freshly_restored;
use super::{Identity, STORE, entries, first_content, identity, io_failure, rejected, sync};

/// The store until it is complete.
pub(super) const UNFINISHED: &str = "store.unfinished";

/// Rejects a directory that holds anything but the remains of an interrupted start or restore.
///
/// # Errors
/// It does, or cannot be read.
pub fn require_empty(path: &Path) -> Result<(), Failure> {
    match first_content(path, &[UNFINISHED])? {
        None => Ok(()),
        Some(name) => Err(rejected(
            path,
            format!(
                "not empty (it contains '{}'); move its contents away, or choose another path with --data-dir",
                name.display()
            ),
        )),
    }
}

/// Rejects a restored directory whose store has become empty, as by a failed copy. It would open as a new store, and no
/// log would show the loss.
///
/// # Errors
/// It has.
pub fn require_whole(path: &Path) -> Result<(), Failure> {
    let is_empty = |name: &OsString| {
        fs::metadata(path.join(STORE).join(name)).is_ok_and(|file| file.len() == 0)
    };
    let has_only_empty_files =
        |names: Vec<OsString>| !names.is_empty() && names.iter().all(is_empty);
    if is_freshly_restored(path) && entries(&path.join(STORE)).is_ok_and(has_only_empty_files) {
        let why = "its restored store is an empty file; empty the directory, and run 'quorate snapshot restore' again";
        return Err(rejected(path, why));
    }
    Ok(())
}

/// Has `fill` write a store into the directory that it is given, and makes that the store of a member with the identity
/// that it returns.
///
/// # Errors
/// The directory is not empty, in use or not writable, or `fill` fails.
pub fn create(
    path: &Path,
    fill: impl FnOnce(&Path) -> Result<(Identity, SnapshotSummary), Failure>,
) -> Result<SnapshotSummary, Failure> {
    let mut lock = Lock::acquire(path)?;
    require_empty(path)?;
    let filled = fill_locked(path, fill)?;
    lock.keep_directory();
    Ok(filled)
}

/// Writes the store like [`create`], in a directory that the caller has locked and that has no store.
pub(super) fn fill_locked(
    path: &Path,
    fill: impl FnOnce(&Path) -> Result<(Identity, SnapshotSummary), Failure>,
) -> Result<SnapshotSummary, Failure> {
    let failed = |error| io_failure(path, "write the restored store", &error);
    let unfinished = path.join(UNFINISHED);
    if unfinished.exists() {
        fs::remove_dir_all(&unfinished).map_err(failed)?;
    }
    DirBuilder::new()
        .mode(0o700)
        .create(&unfinished)
        .map_err(failed)?;
    let (mut identity, filled) = fill(&unfinished).inspect_err(|_| {
        // The first error is the one to report, and the next restore removes what is left.
        let _ = fs::remove_dir_all(&unfinished);
    })?;
    identity.recovered = true;
    identity.restored_from = Some(filled.hash);
    sync(&unfinished)
        .and_then(|()| fs::rename(&unfinished, path.join(STORE)))
        .and_then(|()| sync(path))
        .and_then(|()| identity::write(path, &identity))
        .map_err(failed)?;
    Ok(filled)
}
