//! Faults in a stopped member's data directory: an old copy put back, a deletion, or a flipped bit.

use std::fs;
use std::path::Path;

use anyhow::{Result, ensure};
use tempfile::TempDir;

use crate::server::Server;

/// A copy of a member's data directory.
#[derive(Debug)]
pub struct DirectoryCopy(TempDir);

impl DirectoryCopy {
    /// Kills the member, and copies its directory.
    ///
    /// # Errors
    /// The disk's.
    pub fn take(member: &mut Server) -> Result<Self> {
        member.kill();
        let copy = tempfile::tempdir()?;
        copy_tree(&member.data_directory(), copy.path())?;
        Ok(Self(copy))
    }

    /// Kills the member, and replaces its directory with the copy.
    ///
    /// # Errors
    /// The disk's.
    pub fn put_back(&self, member: &mut Server) -> Result<()> {
        wipe(member)?;
        copy_tree(self.0.path(), &member.data_directory())
    }
}

/// Kills the member, and deletes its directory.
///
/// # Errors
/// The disk's.
pub fn wipe(member: &mut Server) -> Result<()> {
    member.kill();
    let data = member.data_directory();
    if data.exists() {
        fs::remove_dir_all(data)?;
    }
    Ok(())
}

/// Stops the member, and flips one bit of `value` wherever its store file holds that.
///
/// # Errors
/// The member does not stop, or the file does not hold the value.
pub fn flip_bit(member: &mut Server, value: &[u8]) -> Result<()> {
    // The final checkpoint writes the value to the file.
    member.terminate()?;
    let path = member.data_directory().join("store/store.redb");
    let mut content = fs::read(&path)?;
    let windows = content.windows(value.len()).enumerate();
    let places = windows.filter(|(_, window)| *window == value);
    let places: Vec<usize> = places.map(|(place, _)| place).collect();
    ensure!(!places.is_empty(), "{} lacks the value", path.display());
    for place in places {
        content[place] ^= 1;
    }
    Ok(fs::write(path, content)?)
}

fn copy_tree(from: &Path, to: &Path) -> Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy_tree(&entry.path(), &target)?;
        } else {
            fs::copy(entry.path(), target)?;
        }
    }
    Ok(())
}
