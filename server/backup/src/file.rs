//! Saves a member's snapshot in a temporary file, and verifies that.

use std::fs::{self, OpenOptions};
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use quorate_server_base::quota::DISK_RESERVE;
use quorate_server_node::member::Member;
use quorate_store::snapshot::{HashCheck, inspect_snapshot};

/// A snapshot on disk. The file is removed when this is dropped.
pub(crate) struct Saved {
    pub(crate) path: PathBuf,
    pub(crate) revision: i64,
}

impl Saved {
    /// Blocks for the disk. The file of a member that has crashed is replaced by that member's next one.
    pub(crate) fn new(member: &Member, directory: &Path) -> anyhow::Result<Self> {
        let path = directory.join(format!("backup-{:x}.partial", member.options().member_id));
        let mut source = member.store().snapshot()?;
        let saved = Self {
            path,
            revision: source.revision(),
        };
        let mut write = || {
            let mut options = OpenOptions::new();
            let mut file = options
                .write(true)
                .create(true)
                .truncate(true)
                .mode(0o600)
                .open(&saved.path)?;
            // It may be the disk of the data directory, which a backup must not fill.
            let disk = rustix::fs::fstatvfs(&file)?;
            let free = disk.f_bavail.saturating_mul(disk.f_frsize);
            let needed = source.remaining().saturating_add(DISK_RESERVE);
            ensure!(
                free >= needed,
                "the disk has {free} bytes free, and {needed} are needed"
            );
            let stopping = member.stopping();
            while let Some(piece) = source.next_piece()? {
                ensure!(!stopping.is_cancelled(), "the server is stopping");
                file.write_all(&piece)?;
            }
            Ok(file.sync_all()?)
        };
        write().with_context(|| format!("cannot write {}", saved.path.display()))?;
        // It holds compaction back.
        drop(source);
        inspect_snapshot(&saved.path, HashCheck::Require, &mut |_| {})
            .context("the snapshot fails verification")?;
        Ok(saved)
    }
}

impl Drop for Saved {
    fn drop(&mut self) {
        // It is gone if it has got its final name.
        let _ = fs::remove_file(&self.path);
    }
}
