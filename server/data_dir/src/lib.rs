//! The data directory: its member's identity, and the lock that admits one process at a time.
//!
//! ```text
//! IDENTITY   JSON: format, cluster, member, when it was made, and with whom; written first, and changed only when
//!            a lost cluster is given up for a new one, or the cluster version rises
//! NEW        there until the first start has created the log and the store
//! REMOVED    there if the member was removed from its cluster: it never runs again, but a new member may replace it
//! REJECTED   there if the member's history was lost, went backwards or differs from the majority's: it holds the reason
//! PEERS      how far the other members' logs were, to recognize an older copy of their directories
//! SECURE     there if the member runs with --secure; its credentials are in tls/ and root.pem (authority/files.rs)
//! IMPORTED   there if the store was imported from etcd's files in member/, which stay as they are
//! LOCK       held with flock(2) while a process runs; the kernel releases it at any death
//! wal/       the log (quorate-wal), or a link to it (wal_dir.rs)
//! store/     the state (quorate-store)
//! damaged/, IDENTITY.spare   with --auto-repair (repair.rs)
//! NAME/            the directory of a front end that keeps files
//! ```

#![allow(missing_docs, reason = "only the server's own crates use this one")]

pub mod etcd;
mod history;
mod identity;
mod initial_cluster;
mod lock;
mod renewal;
mod repair;
pub mod restore;
pub mod secure;
mod wal_dir;

use std::ffi::OsString;
use std::fs::{self, File};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::{fmt, io};

pub use identity::{Identity, Origin, random_id};
use quorate_server_base::failure::{Exit, Failure};

pub use self::history::{Mark, Marks, emptied_reason};
pub use self::initial_cluster::{InitialCluster, derive_member_id};
use self::lock::Lock;
pub use self::repair::Predecessor;

const WAL: &str = "wal";
const STORE: &str = "store";
const NEW: &str = "NEW";
const REMOVED: &str = "REMOVED";

/// An open data directory; the lock is held until it is dropped.
#[derive(Debug)]
pub struct DataDir {
    path: PathBuf,
    identity: Identity,
    used_before: bool,
    lock: Lock,
}

impl DataDir {
    /// Opens the directory. A missing or empty one is initialized with the identity that `found` returns.
    ///
    /// # Errors
    /// When it is not ours, newer than this program, in use, or cannot be written, or there is no
    /// identity for it. Nothing in it has been changed then.
    pub fn open(
        path: &Path,
        found: impl FnOnce() -> Result<Identity, String>,
    ) -> Result<Self, Failure> {
        refuse_foreign(path)?;
        Self::open_checked(path, found)
    }

    /// Opens the directory like [`open`](Self::open), but accepts unrelated files, as etcd does: its log file or socket
    /// may be among them.
    ///
    /// # Errors
    /// The same.
    pub fn open_beside_others(
        path: &Path,
        found: impl FnOnce() -> Result<Identity, String>,
    ) -> Result<Self, Failure> {
        let markers = [
            REMOVED,
            history::REJECTED,
            history::PEERS,
            restore::UNFINISHED,
        ];
        let mut data = [STORE, "member", "proxy", "SECURE"]
            .into_iter()
            .chain(markers);
        let has_log = entries(&path.join(WAL)).is_ok_and(|names| !names.is_empty());
        if has_log || data.any(|name| path.join(name).exists()) {
            refuse_foreign(path)?;
        }
        Self::open_checked(path, found)
    }

    fn open_checked(
        path: &Path,
        found: impl FnOnce() -> Result<Identity, String>,
    ) -> Result<Self, Failure> {
        let mut lock = Lock::acquire(path)?;
        let known = identity::read(path).map_err(|why| rejected(path, why))?;
        let used_before = known.is_some();
        let identity = match known {
            Some(identity) => {
                refuse_unusable(path, &identity)?;
                identity
            }
            None => {
                let identity = found().map_err(|why| rejected(path, why))?;
                create_marker(path, NEW)
                    .and_then(|()| identity::write(path, &identity))
                    .map_err(|error| io_failure(path, "write the IDENTITY file", &error))?;
                identity
            }
        };
        lock.keep_directory();
        Ok(Self {
            path: path.to_owned(),
            identity,
            used_before,
            lock,
        })
    }

    /// Records that the log and the store exist. From now on, the directory does not open without them.
    ///
    /// # Errors
    /// The disk's.
    pub fn mark_started(&self) -> Result<(), Failure> {
        self.remove_marker(NEW)
    }

    /// Durably removes a marker file, if it is there.
    fn remove_marker(&self, name: &str) -> Result<(), Failure> {
        let removed = match fs::remove_file(self.path.join(name)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            removed => removed,
        };
        removed
            .and_then(|()| sync(&self.path))
            .map_err(|error| io_failure(&self.path, &format!("remove the {name} file"), &error))
    }

    /// Checks that a running member's files are still those at its path. Blocks for the disk.
    ///
    /// # Errors
    /// The directory, its log or its store was deleted, moved or replaced.
    pub fn require_present(&self) -> Result<(), Failure> {
        let is_empty = |part: PathBuf| entries(&part).is_ok_and(|names| names.is_empty());
        if !(self.lock.is_detached(&self.path) || is_empty(self.wal()) || is_empty(self.store())) {
            return Ok(());
        }
        let message = format!(
            "data directory {}: its files were deleted or moved while the server ran, so it stops \
             acknowledging writes. Put the files back, replace this member, or restore a backup; a single server that \
             starts on an empty directory is a new cluster",
            self.path.display()
        );
        Err(Failure::new(Exit::Storage, message).caused_by_damage())
    }

    /// Rejects a directory that has had a log, and has none. Only a store without a checkpoint needs this check: any other
    /// names its place in the log.
    ///
    /// # Errors
    /// The log is gone.
    pub fn require_log(&self) -> Result<(), Failure> {
        let is_new = self.path.join(NEW).exists() || self.identity.recovered;
        if is_new || !entries(&self.wal()).is_ok_and(|names| names.is_empty()) {
            return Ok(());
        }
        let why = format!(
            "{WAL}/ is missing or empty; mount its volume, replace this member, or restore a backup"
        );
        Err(self.rejected(why).caused_by_damage())
    }

    /// A failure that names this directory.
    pub fn rejected(&self, why: impl fmt::Display) -> Failure {
        rejected(&self.path, why)
    }

    /// Replaces the directory's identity.
    ///
    /// # Errors
    /// It can't be written.
    pub fn become_member(&mut self, identity: Identity) -> Result<(), Failure> {
        self.write(&identity)?;
        self.identity = identity;
        Ok(())
    }

    /// Records that the data now belongs to this member, and no longer to a [lost](Identity::lost) cluster.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn settle(&self) -> Result<(), Failure> {
        self.write(&self.identity.settled())
    }

    /// Records the cluster version, for the next start.
    ///
    /// # Errors
    /// The disk's.
    pub fn record_cluster_version(&self, version: u32) -> Result<(), Failure> {
        self.write(&self.identity.settled().at_cluster_version(version))
    }

    fn write(&self, identity: &Identity) -> Result<(), Failure> {
        identity::write(&self.path, identity)
            .map_err(|error| io_failure(&self.path, "write the IDENTITY file", &error))
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    pub fn identity(&self) -> &Identity {
        &self.identity
    }

    /// Notes that the member was removed from its cluster: the directory is of no more use.
    ///
    /// # Errors
    /// The disk's. The next start learns it from the others then.
    pub fn mark_removed(&self) -> io::Result<()> {
        create_marker(&self.path, REMOVED)
    }

    /// Whether a server has run on the directory before, so that returning clients may know more than this one.
    pub fn used_before(&self) -> bool {
        self.used_before
    }

    /// Creates the directories of the log and the store for their owner only, and closes them if everyone may enter.
    /// They hold password hashes and keys, and the data directory itself may be a volume that is open to all.
    ///
    /// # Errors
    /// The disk's.
    pub fn create_private_parts(&self) -> io::Result<()> {
        for part in [self.wal(), self.store()] {
            create_private(&part)?;
            if part.metadata()?.mode() & 0o007 != 0 {
                fs::set_permissions(&part, fs::Permissions::from_mode(0o700)).map_err(|error| {
                    let why = format!(
                        "every user can enter {}; run 'chmod o-rwx' on it ({error})",
                        part.display()
                    );
                    io::Error::new(error.kind(), why)
                })?;
            }
        }
        sync(&self.path)
    }

    /// The directory of the write-ahead log.
    pub fn wal(&self) -> PathBuf {
        self.path.join(WAL)
    }

    /// The directory of the store.
    pub fn store(&self) -> PathBuf {
        self.path.join(STORE)
    }
}

fn create_marker(path: &Path, name: &str) -> io::Result<()> {
    File::create(path.join(name))?.sync_all()?;
    sync(path)
}

/// Creates a directory and its missing parents, for their owner alone.
fn create_private(path: &Path) -> io::Result<()> {
    let mut builder = fs::DirBuilder::new();
    builder.recursive(true).mode(0o700).create(path)
}

fn sync(directory: &Path) -> io::Result<()> {
    File::open(directory)?.sync_all()
}

fn rejected(path: &Path, why: impl fmt::Display) -> Failure {
    Failure::new(
        Exit::DataDirectory,
        format!("data directory {}: {why}", path.display()),
    )
}

fn io_failure(path: &Path, step: &str, error: &io::Error) -> Failure {
    rejected(
        path,
        format!(
            "cannot {step}: {error}; check the path, its owner and its permissions, or choose another directory with \
         --data-dir"
        ),
    )
}

/// The names in a directory, without those that a volume brings along: `lost+found` and dot files. None if it does
/// not exist.
fn entries(path: &Path) -> io::Result<Vec<OsString>> {
    let entries = match fs::read_dir(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    let mut names: Vec<_> = entries
        .map(|entry| Ok(entry?.file_name()))
        .collect::<io::Result<_>>()?;
    names.retain(|name| name != "lost+found" && !name.as_encoded_bytes().starts_with(b"."));
    Ok(names)
}

/// The first entry that an interrupted first start cannot have left behind, and that is not in `allowed`.
fn first_content(path: &Path, allowed: &[&str]) -> Result<Option<OsString>, Failure> {
    let names = entries(path).map_err(|error| io_failure(path, "read the directory", &error))?;
    let leftovers = [lock::FILE, NEW, identity::UNFINISHED];
    let is_content = |name: &OsString| leftovers.iter().chain(allowed).all(|known| name != *known);
    Ok(names.into_iter().find(is_content))
}

/// Refuses a directory with somebody else's files before anything in it is touched.
fn refuse_foreign(path: &Path) -> Result<(), Failure> {
    if path.join(identity::FILE).exists() {
        return Ok(());
    }
    if let Some(explanation) = etcd::explain(path) {
        return Err(rejected(path, explanation));
    }
    match first_content(path, secure::leftovers(path))? {
        None => Ok(()),
        Some(_) if path.join(restore::UNFINISHED).exists() => Err(rejected(
            path,
            "a restore into it is running or was interrupted; wait for it, or run 'quorate snapshot restore' again",
        )),
        Some(stranger) => Err(rejected(
            path,
            format!(
                "not a Quorate data directory: it contains '{}' but no {} file; choose a new or empty directory with \
             --data-dir",
                stranger.display(),
                identity::FILE
            ),
        )),
    }
}

/// Refuses to start a member that was removed, or that has lost all its data: under its old id, it would vote without
/// the writes that it has acknowledged.
fn refuse_unusable(path: &Path, identity: &Identity) -> Result<(), Failure> {
    let (member, cluster) = (identity.member_id, identity.cluster_id);
    if path.join(REMOVED).exists() {
        return Err(rejected(
            path,
            format!(
                "member {member} was removed from cluster {cluster}; to rejoin as a new member, delete the directory and \
             start with --join"
            ),
        ));
    }
    let is_empty = |part| entries(&path.join(part)).is_ok_and(|names| names.is_empty());
    if is_empty(WAL) && is_empty(STORE) && !path.join(NEW).exists() {
        return Err(rejected(
            path,
            format!(
                "member {member} of cluster {cluster} has run here, but {WAL}/ and {STORE}/ are missing or empty; check \
             that their volumes are mounted. If the data is lost, empty the directory, then run 'quorate member \
             remove {member}' and start with --join or, for a single server, restore a snapshot, which loses all later writes"
            ),
        ).caused_by_damage());
    }
    Ok(())
}

#[cfg(test)]
mod tests;
