//! The data directory: whose it is, and that one process at a time uses it.
//!
//! ```text
//! IDENTITY   JSON: format, cluster, member, when it was made, and with whom; written first, and changed only when
//!            a lost cluster is given up for a new one
//! REMOVED    there if the member was removed from its cluster: it never runs again
//! LOCK       held with flock(2) while a process runs; the kernel releases it at any death
//! wal/       the log (quorate-wal)
//! store/     the state (quorate-store)
//! ```

mod identity;

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use rustix::fs::{FlockOperation, flock};

pub(crate) use identity::{Identity, Origin, random_id};

use crate::failure::{Exit, Failure};

const LOCK: &str = "LOCK";
const REMOVED: &str = "REMOVED";

/// An open data directory; the lock is held until it is dropped.
#[derive(Debug)]
pub(crate) struct DataDir {
    path: PathBuf,
    identity: Identity,
    used_before: bool,
    // Held for its lock.
    _lock: File,
}

impl DataDir {
    /// Opens the directory; makes it, and gives it this identity, if there is nothing yet.
    ///
    /// # Errors
    /// When it is not ours, newer than this program, in use, or cannot be written, or there is no
    /// identity for it. Nothing in it has been changed then.
    pub(crate) fn open(
        path: &Path,
        found: impl FnOnce() -> Result<Identity, String>,
    ) -> Result<Self, Failure> {
        let refuse = |message: String| {
            Failure::new(
                Exit::DataDirectory,
                format!("data directory {}: {message}", path.display()),
            )
        };
        let attempt = |step: &str, error: &io::Error| {
            refuse(format!(
                "cannot {step}: {error}; check the path, its owner and its permissions, or choose another \
                 directory with --data-dir"
            ))
        };
        create(path).map_err(|error| attempt("create the directory", &error))?;
        refuse_foreign(path).map_err(&refuse)?;
        let lock = lock(path).map_err(|error| match error {
            Locked::By(holder) => refuse(format!(
                "in use by {holder}; stop that process, or choose another directory with --data-dir"
            )),
            Locked::Failed(error) => attempt("lock the directory", &error),
        })?;
        let known = identity::read(path).map_err(&refuse)?;
        let used_before = known.is_some();
        if let Some(identity) = &known
            && path.join(REMOVED).exists()
        {
            return Err(refuse(format!(
                "member {} was removed from cluster {}; to rejoin as a new member, delete the directory and start \
                 with --join",
                identity.member_id, identity.cluster_id
            )));
        }
        let identity = match known {
            Some(identity) => identity,
            None => {
                let identity = found().map_err(&refuse)?;
                identity::write(path, &identity)
                    .map_err(|error| attempt("write the IDENTITY file", &error))?;
                identity
            }
        };
        Ok(Self {
            path: path.to_owned(),
            identity,
            used_before,
            _lock: lock,
        })
    }

    /// Gives it another identity.
    ///
    /// # Errors
    /// It can't be written.
    pub(crate) fn become_member(&mut self, identity: Identity) -> Result<(), Failure> {
        self.write(&identity)?;
        self.identity = identity;
        Ok(())
    }

    /// What it holds is this member's by now, and no longer that of a [lost](Identity::lost) cluster.
    ///
    /// # Errors
    /// That can't be written.
    pub(crate) fn settle(&self) -> Result<(), Failure> {
        self.write(&self.identity.settled())
    }

    fn write(&self, identity: &Identity) -> Result<(), Failure> {
        identity::write(&self.path, identity).map_err(|error| {
            let path = self.path.display();
            let message = format!("data directory {path}: cannot write the IDENTITY file: {error}");
            Failure::new(Exit::DataDirectory, message)
        })
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    pub(crate) fn identity(&self) -> &Identity {
        &self.identity
    }

    /// Notes that the member was removed from its cluster: the directory is of no more use.
    ///
    /// # Errors
    /// The disk's. The next start learns it from the others then.
    pub(crate) fn mark_removed(&self) -> io::Result<()> {
        File::create(self.path.join(REMOVED))?.sync_all()?;
        File::open(&self.path)?.sync_all()
    }

    /// Whether a server ran on it before: clients may come back that know more than we do.
    pub(crate) fn used_before(&self) -> bool {
        self.used_before
    }

    /// Where the log lives.
    pub(crate) fn wal(&self) -> PathBuf {
        self.path.join("wal")
    }

    /// Where the state lives.
    pub(crate) fn store(&self) -> PathBuf {
        self.path.join("store")
    }
}

/// Makes the directory for its owner only, since it holds everyone's values.
fn create(path: &Path) -> io::Result<()> {
    fs::DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(path)
}

/// Refuses a directory with somebody else's files before anything in it is touched.
fn refuse_foreign(path: &Path) -> Result<(), String> {
    let entries = fs::read_dir(path)
        .and_then(Iterator::collect::<io::Result<Vec<_>>>)
        .map_err(|error| format!("cannot read the directory: {error}"))?;
    let names: Vec<_> = entries.iter().map(fs::DirEntry::file_name).collect();
    if names.iter().any(|name| name == identity::FILE) {
        return Ok(());
    }
    // What a start that was killed early leaves behind is ours.
    let ours = [LOCK, identity::UNFINISHED];
    match names
        .iter()
        .find(|name| !ours.iter().any(|known| *name == known))
    {
        None => Ok(()),
        Some(stranger) => Err(format!(
            "not a Quorate data directory: it contains '{}' but no {} file; choose a new or empty directory with \
             --data-dir",
            stranger.display(),
            identity::FILE
        )),
    }
}

enum Locked {
    /// By another process, said for a person.
    By(String),
    Failed(io::Error),
}

fn lock(path: &Path) -> Result<File, Locked> {
    let mut file = OpenOptions::new()
        .read(true)
        .write(true)
        .create(true)
        .truncate(false)
        .mode(0o600)
        .open(path.join(LOCK))
        .map_err(Locked::Failed)?;
    match flock(&file, FlockOperation::NonBlockingLockExclusive) {
        Ok(()) => {}
        Err(rustix::io::Errno::WOULDBLOCK) => {
            let mut holder = String::new();
            let read = Read::by_ref(&mut file).take(32).read_to_string(&mut holder);
            return Err(Locked::By(match (read, holder.trim()) {
                (Ok(_), pid) if !pid.is_empty() => format!("process {pid}"),
                _ => "another process".to_owned(),
            }));
        }
        Err(error) => return Err(Locked::Failed(error.into())),
    }
    // For the message above only: the lock itself is the kernel's.
    let noted = file
        .set_len(0)
        .and_then(|()| writeln!(file, "{}", std::process::id()));
    noted.map_err(Locked::Failed)?;
    Ok(file)
}

#[cfg(test)]
mod tests;
