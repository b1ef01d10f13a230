//! The SECURE file, which keeps a directory secure whatever the flags of a later start say.
//!
//! It is written before the credentials, and they before IDENTITY. Until IDENTITY exists, the next start replaces the
//! credentials, and a failed start removes them.

use std::path::{Path, PathBuf};
use std::{fs, io};

use quorate_server_base::authority::files;
use quorate_server_base::authority::files::{Files, PUBLIC, ROOT_FILE, TLS_DIRECTORY};
use quorate_server_base::failure::Failure;
use quorate_store::{Catalog, Store};
use serde::{Deserialize, Serialize};

use super::lock::{self, Lock};
use super::{Identity, STORE, WAL, entries, identity, io_failure, refuse_foreign, rejected};

const FILE: &str = "SECURE";

/// The settings that a member received by redeeming its join token; empty for any other member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Enrollment {
    /// A value of `--role`.
    pub role: String,
    /// Peer URLs of the members at that time.
    pub contacts: Vec<String>,
}

/// Whether the directory has been set up with `--secure`.
pub fn is_marked(path: &Path) -> bool {
    let has_credentials = || Files::in_directory(path).authority.exists();
    path.join(FILE).exists() || (path.join(identity::FILE).exists() && has_credentials())
}

/// Whether the directory holds a restored snapshot, on which no server has run yet.
pub fn is_freshly_restored(path: &Path) -> bool {
    let identity = identity::read(path).ok().flatten();
    identity.is_some_and(|identity| identity.restored_from.is_some())
        && entries(&path.join(WAL)).is_ok_and(|names| names.is_empty())
}

/// The catalog as of the store's last checkpoint.
///
/// # Errors
/// The store cannot be read.
pub fn stored_catalog(path: &Path) -> Result<Catalog, Failure> {
    let store = path.join(STORE);
    if !store.exists() {
        return Ok(Catalog::default());
    }
    Store::durable_catalog_in(&store).map_err(|fault| rejected(path, fault))
}

/// The files that an interrupted first start with `--secure` can have left behind.
pub(super) fn leftovers(path: &Path) -> &'static [&'static str] {
    if path.join(FILE).exists() {
        &[FILE, TLS_DIRECTORY, ROOT_FILE]
    } else {
        &[]
    }
}

/// A directory that is locked while its credentials are prepared, before it is opened.
pub struct Setup {
    /// `None` if the directory is new.
    pub identity: Option<Identity>,
    // Before `undo`, which locks again.
    _lock: Lock,
    undo: Undo,
}

impl Setup {
    /// # Errors
    /// The directory is foreign, in use or unreadable.
    pub fn begin(path: &Path) -> Result<Self, Failure> {
        refuse_foreign(path)?;
        let created = !path.exists();
        let mut lock = Lock::acquire(path)?;
        lock.keep_directory();
        let identity = identity::read(path).map_err(|why| rejected(path, why))?;
        if identity.is_none() {
            remove_credentials(path)
                .map_err(|error| io_failure(path, "remove unused credentials", &error))?;
        }
        let path = path.to_owned();
        Ok(Self {
            identity,
            _lock: lock,
            undo: Undo { path, created },
        })
    }

    /// A failure that names the directory.
    pub fn rejected(&self, why: impl std::fmt::Display) -> Failure {
        rejected(&self.undo.path, why)
    }

    pub fn enrollment(&self) -> Enrollment {
        let text = fs::read(self.undo.path.join(FILE)).ok();
        let text = text.filter(|_| self.identity.is_some());
        let recorded = text.and_then(|text| serde_json::from_slice(&text).ok());
        recorded.unwrap_or_default()
    }

    /// Makes the directory secure for good. The initial members of a restored cluster get `https://` URLs.
    ///
    /// # Errors
    /// The disk's.
    pub fn mark(&self, enrollment: &Enrollment) -> Result<(), Failure> {
        let path = &self.undo.path;
        let text = serde_json::to_vec_pretty(enrollment).map_err(|error| self.rejected(error))?;
        if fs::read(path.join(FILE)).is_ok_and(|old| old == text) {
            return Ok(());
        }
        if let Some(identity) = self.identity.clone().filter(|_| is_freshly_restored(path)) {
            identity::write(path, &identity.with_tls_founders())
                .map_err(|error| io_failure(path, "write the IDENTITY file", &error))?;
        }
        files::write(&path.join(FILE), &text, PUBLIC).map_err(|error| self.rejected(error))
    }

    /// Unlocks the directory.
    pub fn finish(self) -> Undo {
        self.undo
    }
}

/// When dropped, removes what a [`Setup`] has written, unless the directory has got an identity since.
pub struct Undo {
    path: PathBuf,
    created: bool,
}

impl Drop for Undo {
    fn drop(&mut self) {
        let path = &self.path;
        let is_new = || path.exists() && !path.join(identity::FILE).exists();
        let Some(_lock) = is_new().then(|| Lock::acquire(path).ok()).flatten() else {
            return;
        };
        // What cannot be removed does not stop the next start.
        if is_new() && remove_credentials(path).is_ok() {
            let _ = fs::remove_file(path.join(FILE));
            if self.created {
                let _ = fs::remove_file(path.join(lock::FILE)).and_then(|()| fs::remove_dir(path));
            }
        }
    }
}

fn remove_credentials(path: &Path) -> io::Result<()> {
    let removals = [
        fs::remove_dir_all(path.join(TLS_DIRECTORY)),
        fs::remove_file(path.join(ROOT_FILE)),
    ];
    let mut errors = removals.into_iter().filter_map(Result::err);
    let failed = errors.find(|error| error.kind() != io::ErrorKind::NotFound);
    failed.map_or(Ok(()), Err)
}
