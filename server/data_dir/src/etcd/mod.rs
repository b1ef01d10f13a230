//! Data directories of etcd. One that `etcdutl snapshot restore` has just made is imported; any other is explained.
//!
//! etcd's files, in `member/`, are only read. The import writes `IMPORTED` first and `IDENTITY` last, and one that was
//! interrupted in between starts over. `IMPORTED` describes the database that was imported, so that a later start
//! notices when etcd has run on the directory, or another snapshot was put into it.

mod wal;

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use quorate_server_base::failure::Failure;
use quorate_store::snapshot::SnapshotSummary;

pub(crate) use self::wal::Restored;
use super::lock::Lock;
use super::{Identity, STORE, WAL, entries, identity, io_failure, rejected, restore, sync};

const IMPORTED: &str = "IMPORTED";
const DATABASE: &str = "member/snap/db";
const ETCD_WAL: &str = "member/wal";
const PROXY: &str = "proxy/cluster";

/// Describes a directory without an identity and how to import it, if it belongs to etcd.
pub(super) fn explain(path: &Path) -> Option<String> {
    if path.join(PROXY).exists() {
        return Some(
            "it belongs to an etcd v2 proxy and holds no data; choose a new or empty directory with --data-dir"
                .to_owned(),
        );
    }
    let database = path.join(DATABASE);
    if !database.exists() {
        return None;
    }
    let restore = format!(
        "'quorate snapshot restore {} --skip-hash-check --data-dir NEW'",
        database.display()
    );
    Some(match wal::read(&path.join(ETCD_WAL)) {
        Ok(Some(_)) => format!(
            "it holds a snapshot that was restored for etcd; start 'quorate etcd' on it, or import it with {restore}"
        ),
        _ => format!(
            "it is a data directory of etcd, whose log Quorate cannot replay. To import it, run 'etcdctl snapshot \
             save FILE' against that etcd, then 'quorate snapshot restore FILE --data-dir NEW'. If etcd cannot run \
             any more, {restore} imports the database, which may lack the last writes"
        ),
    })
}

/// The new cluster, if the directory is a fresh restore of etcd's that is not imported yet. `wal_dir` is etcd's
/// `--wal-dir`.
///
/// # Errors
/// etcd's log cannot be read, or etcd's files are newer than the import.
pub fn find(path: &Path, wal_dir: Option<&Path>) -> Result<Option<Restored>, Failure> {
    if !path.join(DATABASE).exists() {
        return Ok(None);
    }
    if let Some(identity) = identity::read(path).map_err(|why| rejected(path, why))? {
        return refuse_changed(path, &identity).map(|()| None);
    }
    if has_own_data(path) {
        return Ok(None);
    }
    let default = path.join(ETCD_WAL);
    match wal::read(wal_dir.unwrap_or(&default)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        read => read.map_err(|error| io_failure(path, "read etcd's log", &error)),
    }
}

/// Whether there is more than an interrupted import can have left: data that has lost its `IDENTITY`.
fn has_own_data(path: &Path) -> bool {
    let is_used = |part| !entries(&path.join(part)).is_ok_and(|names| names.is_empty());
    is_used(WAL) || (is_used(STORE) && !path.join(IMPORTED).exists())
}

/// Has `fill` make a store of etcd's database, in the directory that it is given, and makes that the store of a member
/// with this identity.
///
/// # Errors
/// The directory is in use or not writable, or `fill` fails.
pub fn import(
    path: &Path,
    identity: Identity,
    fill: impl FnOnce(&Path, &Path) -> Result<SnapshotSummary, Failure>,
) -> Result<SnapshotSummary, Failure> {
    let _lock = Lock::acquire(path)?;
    if path.join(identity::FILE).exists() || has_own_data(path) {
        return Err(rejected(
            path,
            "another process has imported it meanwhile; start again",
        ));
    }
    let begin = || {
        if path.join(STORE).exists() {
            fs::remove_dir_all(path.join(STORE))?;
        }
        let mut marker = File::create(path.join(IMPORTED))?;
        let (size, modified) = stamp(path)?;
        writeln!(marker, "{size} {modified}")?;
        marker.sync_all()?;
        sync(path)
    };
    begin().map_err(|error| io_failure(path, "begin the import", &error))?;
    restore::fill_locked(path, |store| {
        Ok((identity, fill(&path.join(DATABASE), store)?))
    })
}

/// The size, and the modification time in milliseconds. The content would not tell a second restore of one snapshot
/// from the first.
fn stamp(path: &Path) -> io::Result<(u64, i64)> {
    let file = path.join(DATABASE).metadata()?;
    let modified = file.mtime().saturating_mul(1_000);
    Ok((
        file.len(),
        modified.saturating_add(file.mtime_nsec() / 1_000_000),
    ))
}

/// Refuses to choose between Quorate's data and newer data of etcd.
fn refuse_changed(path: &Path, identity: &Identity) -> Result<(), Failure> {
    let (size, modified) =
        stamp(path).map_err(|error| io_failure(path, "read etcd's database", &error))?;
    // An archive of the directory may have rounded the time.
    let tolerance = if modified % 1_000 == 0 { 1_000 } else { 1 };
    let is_imported = |marker: &str| {
        let recorded = marker.trim_end().strip_prefix(&format!("{size} "));
        let recorded = recorded.and_then(|time| time.parse::<i64>().ok());
        recorded.is_some_and(|time| time.abs_diff(modified) <= tolerance)
    };
    match fs::read_to_string(path.join(IMPORTED)) {
        Ok(marker) if is_imported(&marker) => Ok(()),
        // Older releases started beside etcd's files.
        Err(_) if !identity.knows_etcd_imports() => {
            tracing::warn!("ignoring etcd's data in {}", path.join("member").display());
            Ok(())
        }
        _ => Err(rejected(
            path,
            "it holds Quorate's data, and in member/ data of etcd that was not imported: etcd has run on it, or \
             another snapshot was restored into it. To keep Quorate's data, move member/ away. To use etcd's, move \
             everything else away",
        )),
    }
}
