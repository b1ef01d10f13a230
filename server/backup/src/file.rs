//! Saves a member's snapshot in a temporary file, verifies that, and encrypts it.

use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use quorate_proto::log::LogEntry;
use quorate_proto::snapshot::{ArchiveFile, ReplayStart};
use quorate_server_archive::{Name, Recipients, create_private};
use quorate_server_base::clock::now_ms;
use quorate_server_base::quota::DISK_RESERVE;
use quorate_server_node::member::Member;
use quorate_store::snapshot::{HashCheck, inspect_snapshot};

/// A snapshot on disk. The file is removed when this is dropped.
pub(crate) struct Saved {
    pub(crate) path: PathBuf,
    pub(crate) name: Name,
    fingerprint: u64,
    /// Lets a restore find the backup in the log that another member has archived.
    last_entry: Option<LogEntry>,
    start: ReplayStart,
}

impl Saved {
    /// Blocks for the disk. The file of a member that has crashed is replaced by that member's next one.
    pub(crate) fn new(
        member: &Member,
        directory: &Path,
        recipients: Option<&Recipients>,
        number: u64,
        history: u64,
    ) -> anyhow::Result<Self> {
        let options = member.options();
        let (mut source, start) = member.store().snapshot_for_replay()?;
        let index = start.place.as_ref().map_or(0, |place| place.index);
        // The unencrypted file never reaches the destination.
        let first_directory = recipients.map_or(directory, |_| &options.data_dir);
        let saved = Self {
            path: first_directory.join(format!("backup-{:x}.partial", options.member_id)),
            name: Name {
                cluster_id: options.cluster_id,
                number,
                unix_ms: now_ms(),
                history,
                index,
                revision: source.revision(),
            },
            fingerprint: crate::archiver::fingerprint(member, recipients, index).unwrap_or(0),
            last_entry: member.node().history().newest_commands(index),
            start,
        };
        let mut write = || {
            let mut file =
                create_private(&saved.path, source.remaining().saturating_add(DISK_RESERVE))?;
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
        let Some(recipients) = recipients else {
            return Ok(saved);
        };
        let encrypted = Self {
            path: directory.join(format!("encrypted-{:x}.partial", options.member_id)),
            start: saved.start.clone(),
            last_entry: saved.last_entry.clone(),
            ..saved
        };
        let encrypt = || {
            let mut from = fs::File::open(&saved.path)?;
            let mut to = create_private(&encrypted.path, from.metadata()?.len() + DISK_RESERVE)?;
            recipients.encrypt(None, &mut from, &mut to)?;
            anyhow::Ok(to.sync_all()?)
        };
        encrypt().with_context(|| format!("cannot write {}", encrypted.path.display()))?;
        Ok(encrypted)
    }

    pub(crate) fn start_file(&self) -> ArchiveFile {
        ArchiveFile {
            name: self.name.start(),
            fingerprint: self.fingerprint,
            revision: self.name.revision,
            entries: Vec::from_iter(self.last_entry.clone()),
            start: Some(self.start.clone()),
        }
    }
}

impl Drop for Saved {
    fn drop(&mut self) {
        // It is gone if it has got its final name.
        let _ = fs::remove_file(&self.path);
    }
}
