//! The files of `--auto-repair`: a spare identity with the other members' addresses, and the data that was set aside.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::{fs, io};

use quorate_server_base::failure::Failure;
use quorate_server_base::replacement::replace;

use super::history::{Marks, REJECTED, read_marks};
use super::lock::Lock;
use super::renewal::begin_as;
use super::{
    DataDir, Identity, REMOVED, STORE, WAL, create_marker, create_private, entries, identity,
    io_failure, rejected, sync,
};

pub(super) const SPARE: &str = "IDENTITY.spare";
const DAMAGED: &str = "damaged";

fn read_spare(path: &Path) -> Option<Identity> {
    identity::parse(&fs::read_to_string(path.join(SPARE)).ok()?).ok()
}

/// The records of a directory's member that are outside the log and the store.
#[derive(Debug)]
pub struct Predecessor {
    /// The identity's contacts are the last known addresses of the other members.
    pub identity: Identity,
    pub marks: Marks,
}

impl Predecessor {
    fn new(path: &Path, identity: Identity) -> Self {
        let spare = read_spare(path).filter(|spare| spare.member_id == identity.member_id);
        let contacts = spare.as_ref().unwrap_or(&identity).contacts().to_vec();
        Self {
            identity: identity.with_contacts(contacts),
            marks: read_marks(path),
        }
    }

    /// The member of this directory, if its cluster has removed it.
    pub fn removed(path: &Path) -> Option<Self> {
        let identity = Identity::of_directory(path).filter(|_| path.join(REMOVED).exists())?;
        Some(Self::new(path, identity))
    }
}

impl DataDir {
    /// Saves a copy of the identity, with the peer URLs of the other members.
    ///
    /// # Errors
    /// The disk's.
    pub fn save_spare_identity(&self, contacts: Vec<String>) -> io::Result<()> {
        let spare = self.identity.settled().with_contacts(contacts);
        let text = serde_json::to_vec_pretty(&spare)?;
        replace(&self.path.join(SPARE), &text, 0o666, ".spare.unfinished")
    }

    /// Replaces a missing or corrupt IDENTITY file with the spare, if there is one. The log names its member too, so a
    /// wrong spare would not start.
    ///
    /// # Errors
    /// When the directory is in use or cannot be written.
    pub fn recover_identity(path: &Path) -> Result<(), Failure> {
        let Some(spare) = read_spare(path).filter(|_| identity::is_lost(path)) else {
            return Ok(());
        };
        let _lock = Lock::acquire(path)?;
        tracing::warn!("the IDENTITY file is missing or corrupt; using {SPARE}");
        identity::write(path, &spare)
            .map_err(|error| io_failure(path, "write the IDENTITY file", &error))
    }

    /// Gets an identity from `successor`, sets the old member's data aside, and opens the directory as a new one.
    ///
    /// # Errors
    /// When the directory is in use or cannot be written. If `successor` fails, nothing has changed.
    pub fn repair(
        path: &Path,
        successor: impl FnOnce(&Predecessor) -> Result<Identity, Failure>,
    ) -> Result<Self, Failure> {
        let lock = Lock::acquire(path)?;
        let old = identity::read(path).map_err(|why| rejected(path, why))?;
        let old =
            old.ok_or_else(|| rejected(path, "it was emptied during the repair; start again"))?;
        let mut new = successor(&Predecessor::new(path, old.clone()))?;
        new.recovered = old.recovered;
        new.staging = old.staging;
        // With the marker, the start after a crash repeats the repair.
        create_marker(path, REJECTED)
            .and_then(|()| set_aside(path, &old.member_id.to_string()))
            .and_then(|()| begin_as(path, &new))
            .map_err(|error| io_failure(path, "set the damaged files aside", &error))?;
        Ok(Self {
            path: path.to_owned(),
            identity: new,
            used_before: false,
            lock,
        })
    }
}

/// Moves the files of the log and the store. Their directories stay, because each may be a link or a mount point.
fn set_aside(path: &Path, member: &str) -> io::Result<()> {
    let kept = only_entry(&path.join(DAMAGED), member)?;
    fs::copy(path.join(identity::FILE), kept.join(identity::FILE))?;
    for part in [WAL, STORE] {
        let from = path.join(part);
        let names = entries(&from)?;
        if names.is_empty() {
            continue;
        }
        let to = match from.metadata()?.dev() == kept.metadata()?.dev() {
            true => kept.join(part),
            false => only_entry(&from.join(format!(".{DAMAGED}")), member)?,
        };
        fs::create_dir_all(&to)?;
        for name in names {
            fs::rename(from.join(&name), to.join(&name))?;
        }
        sync(&to).and_then(|()| sync(&from))?;
        tracing::warn!(path = %to.display(), "set the old files aside; delete them when you no longer need them");
    }
    Ok(())
}

/// Creates a private subdirectory, and deletes those of earlier repairs.
fn only_entry(parent: &Path, name: &str) -> io::Result<PathBuf> {
    for earlier in entries(parent)?.iter().filter(|entry| *entry != name) {
        let earlier = parent.join(earlier);
        if earlier.is_dir() {
            fs::remove_dir_all(earlier)?;
        }
    }
    let path = parent.join(name);
    create_private(&path)?;
    Ok(path)
}
