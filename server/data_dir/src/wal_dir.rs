//! etcd's `--wal-dir`: `wal` in the data directory becomes a link to a subdirectory of it.
//!
//! The link records where the log is, so a start without the flag cannot lose it. The subdirectory leaves etcd's own
//! files, and those of other members, alone.

use std::os::unix::fs::symlink;
use std::path::Path;
use std::{fs, io};

use quorate_server_base::failure::Failure;

use super::{DataDir, create_private, entries, sync};

/// Begins the name of a member's subdirectory.
const PREFIX: &str = "quorate-";

impl DataDir {
    /// Puts the log under `wanted`, unless the member already has one elsewhere.
    ///
    /// # Errors
    /// When the log is not where the link or `wanted` says, or `wanted` has the log of a lost data directory.
    pub fn place_wal(&self, wanted: Option<&Path>) -> Result<(), Failure> {
        let link = self.wal();
        if let (Some(wanted), Ok(old)) = (wanted, link.read_link())
            && let Some(name) = old.file_name()
            && name.as_encoded_bytes().starts_with(PREFIX.as_bytes())
        {
            return self.follow_wal(&old, &wanted.join(name));
        }
        if let (Ok(target), false) = (link.read_link(), link.is_dir()) {
            return Err(self.rejected(format!(
                "the write-ahead log {} is missing; mount its volume or, if it has moved, point the link {} at it",
                target.display(),
                link.display()
            )));
        }
        let Some(wanted) = wanted else { return Ok(()) };
        let has_files = |path: &Path| entries(path).is_ok_and(|names| !names.is_empty());
        if link.is_symlink() || has_files(&link) {
            let [actual, wanted] = [&*link, wanted]
                .map(|path| fs::canonicalize(path).unwrap_or_else(|_| path.to_owned()));
            if !actual.starts_with(&wanted) {
                tracing::warn!(
                    "ignoring --wal-dir, because this member's write-ahead log is already in {}; to move it, stop \
                     the member, move that directory into {}, and make {} a symbolic link to it",
                    actual.display(),
                    wanted.display(),
                    link.display()
                );
            }
            return Ok(());
        }
        let target = wanted.join(format!("{PREFIX}{}", self.identity.member_id));
        if has_files(&target) {
            return Err(self.rejected(format!(
                "it has no write-ahead log, but {} holds an earlier one of this member; check --data-dir and \
                 --wal-dir, or delete that directory if the member is to start without its data",
                target.display()
            )));
        }
        if let Err(error) = self.link_wal(wanted, &target) {
            tracing::warn!(%error, path = %wanted.display(), "cannot use --wal-dir; keeping the write-ahead log in the data directory");
        }
        Ok(())
    }

    /// Points the link at a log that was moved or copied. A copy of a data directory must not write the original's log.
    fn follow_wal(&self, old: &Path, new: &Path) -> Result<(), Failure> {
        let follow = || {
            let new = fs::canonicalize(new)?;
            if new == old {
                return Ok(());
            }
            let unfinished = self.path.join(".wal");
            // From an interrupted start. If it stays, the next step fails.
            drop(fs::remove_file(&unfinished));
            symlink(new, &unfinished)?;
            fs::rename(unfinished, self.wal())?;
            sync(&self.path)
        };
        follow().map_err(|error: io::Error| {
            self.rejected(format!(
                "cannot use the write-ahead log {}: {error}; it was last in {}, so mount its volume or check --wal-dir",
                new.display(),
                old.display()
            ))
        })
    }

    fn link_wal(&self, wanted: &Path, target: &Path) -> io::Result<()> {
        create_private(wanted)?;
        let link = self.wal();
        if link.exists() && fs::canonicalize(wanted)?.starts_with(fs::canonicalize(&link)?) {
            return Ok(());
        }
        create_private(target)?;
        let target = fs::canonicalize(target)?;
        // Each directory that may be new.
        target.ancestors().take(3).try_for_each(sync)?;
        if link.exists() {
            fs::remove_dir(&link)?;
        }
        symlink(target, link)?;
        sync(&self.path)
    }
}
