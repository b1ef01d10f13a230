//! Reuses the directory of a removed member for a new member.

use std::path::Path;
use std::{fs, io};

use quorate_server_base::failure::Failure;

use super::history::{PEERS, REJECTED};
use super::lock::Lock;
use super::repair::SPARE;
use super::{
    DataDir, Identity, NEW, REMOVED, STORE, WAL, create_marker, identity, io_failure, rejected,
    sync,
};

impl DataDir {
    /// If the directory belongs to a removed member, gets an identity from `successor`, deletes the old member's
    /// data, and opens the directory as a new one. Any other directory stays closed and unchanged.
    /// `front_ends` names their subdirectories.
    ///
    /// # Errors
    /// When the directory is in use or cannot be written, or `successor` fails.
    pub fn renew_if_removed(
        path: &Path,
        front_ends: &[&str],
        successor: impl FnOnce(&Identity) -> Result<Identity, String>,
    ) -> Result<Option<Self>, Failure> {
        if !path.join(REMOVED).exists() {
            return Ok(None);
        }
        let lock = Lock::acquire(path)?;
        let old = identity::read(path).map_err(|why| rejected(path, why))?;
        // Another process may have renewed it before the lock was free.
        let Some(old) = old.filter(|_| path.join(REMOVED).exists()) else {
            return Ok(None);
        };
        let new = successor(&old).map_err(|why| rejected(path, why))?;
        tracing::info!(removed = %old.member_id, "deleting the removed member's data, to join as a new member");
        replace(path, front_ends, &new)
            .map_err(|error| io_failure(path, "delete the removed member's data", &error))?;
        Ok(Some(Self {
            path: path.to_owned(),
            identity: new,
            used_before: false,
            lock,
        }))
    }
}

fn replace(path: &Path, front_ends: &[&str], new: &Identity) -> io::Result<()> {
    for name in [WAL, STORE].iter().chain(front_ends) {
        if_present(fs::remove_dir_all(path.join(name)))?;
    }
    begin_as(path, new)
}

/// Gives a directory without a log and a store to a new member. The markers go last, so the start after a crash
/// replaces the member again.
pub(super) fn begin_as(path: &Path, new: &Identity) -> io::Result<()> {
    let remove = |name| if_present(fs::remove_file(path.join(name)));
    [PEERS, SPARE].into_iter().try_for_each(remove)?;
    create_marker(path, NEW)?;
    identity::write(path, new)?;
    [REJECTED, REMOVED].into_iter().try_for_each(remove)?;
    sync(path)
}

fn if_present(removal: io::Result<()>) -> io::Result<()> {
    match removal {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removal => removal,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_removed_member_with_a_successor_loses_its_data() {
        let root = tempfile::tempdir().unwrap();
        let path = root.path();
        let data_dir = DataDir::open(path, || Ok(Identity::random())).unwrap();
        fs::create_dir(data_dir.wal()).unwrap();
        let segment = data_dir.wal().join("segment");
        fs::write(&segment, "log").unwrap();
        let new = Identity::joined(7, None);
        let renew = || DataDir::renew_if_removed(path, &[], |_| Ok(new.clone()));

        assert!(renew().unwrap().is_none());
        data_dir.mark_removed().unwrap();
        assert!(renew().unwrap_err().to_string().contains("in use"));
        drop(data_dir);
        assert!(DataDir::renew_if_removed(path, &[], |_| Err("no".to_owned())).is_err());
        assert!(segment.exists());

        assert!(!renew().unwrap().unwrap().used_before());
        assert!(!segment.exists());
        let reopened = DataDir::open(path, || unreachable!()).unwrap();
        assert_eq!(*reopened.identity(), new);
    }
}
