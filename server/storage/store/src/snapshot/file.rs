//! Saved snapshots, native or etcd's: checking one, converting it, and making a new store of it.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use quorate_disk::{Directory, Disk};
use quorate_proto::log::Document;
use quorate_proto::snapshot::part::Part as Kind;
use sha2::{Digest, Sha256};

use super::etcd::{self, Export};
use super::filling::Filling;
use super::parser::{Parser, Problem};
use super::{BLOCK, CHECKSUM, FORMAT, MAGIC, PIECE, SnapshotError, SnapshotSummary};
use crate::draft::Draft;
use crate::error::io_fault;

/// Memory for pages of the database while it is filled.
const CACHE_BYTES: usize = 64 << 20;

/// How far a long reading is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Progress {
    /// Bytes done.
    pub done: u64,
    /// Bytes there are.
    pub total: u64,
}

/// How far a restored store's revision is ahead of its snapshot's, so that it passes every revision that clients of
/// the old cluster have seen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RevisionBump {
    /// Added to the revision. Keys keep their own revisions.
    pub amount: i64,
    /// Compacts the history up to the new revision, so that a watch from an earlier one fails.
    pub mark_compacted: bool,
}

/// Whether an etcd database must end with its SHA-256. A native snapshot is always checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HashCheck {
    /// As in a saved snapshot.
    Require,
    /// For the database in etcd's data directory, which has none.
    Skip,
}

/// Whether the file is in etcd's format, by its first bytes.
#[must_use]
pub fn is_etcd_snapshot(path: &Path) -> bool {
    Input::open(path).is_ok_and(|input| input.is_etcd())
}

/// Checks a snapshot from its first byte to its last, and tells what it holds.
///
/// Calls `progress` now and then with how much of it is done.
///
/// # Errors
/// It can't be read, or is not what was saved.
pub fn inspect_snapshot(
    path: &Path,
    check: HashCheck,
    progress: &mut dyn FnMut(Progress),
) -> Result<SnapshotSummary, SnapshotError> {
    read(Input::open(path)?, check, progress, &mut |_| Ok(()))
}

/// Writes the native snapshot at `path` to `out` in etcd's format.
///
/// # Errors
/// The snapshot can't be used, or `out` fails.
pub fn convert_to_etcd(
    path: &Path,
    out: &mut dyn Write,
    progress: &mut dyn FnMut(Progress),
) -> Result<(), SnapshotError> {
    let mut export = Export::new(None);
    for pass in 0..2 {
        let mut progress = |Progress { done, total }| {
            let done = (pass * total + done) / 2;
            progress(Progress { done, total });
        };
        read_native(Input::open(path)?, &mut progress, &mut |part| {
            let written = out.write_all(&export.take(part)?);
            written.map_err(SnapshotError::Write)
        })?;
    }
    Ok(())
}

/// Makes a store in `directory`, which must hold none, of the snapshot at `path`. It has the
/// snapshot's keys, revisions and leases, these with all of their time, and no place in a log.
///
/// The snapshot is checked as [`inspect_snapshot`] does. If it fails there is no store. The summary has the
/// store's revisions, after `bump`.
///
/// # Errors
/// The snapshot can't be used, or the disk fails.
pub fn restore_snapshot(
    path: &Path,
    directory: &Path,
    bump: RevisionBump,
    check: HashCheck,
    progress: &mut dyn FnMut(Progress),
) -> Result<SnapshotSummary, SnapshotError> {
    restore_edited_snapshot(path, directory, bump, check, progress, &mut |_| {})
}

/// As [`restore_snapshot`]. `edit` changes the catalog's documents before any of them is written.
///
/// # Errors
/// The snapshot can't be used, or the disk fails.
pub fn restore_edited_snapshot(
    path: &Path,
    directory: &Path,
    bump: RevisionBump,
    check: HashCheck,
    progress: &mut dyn FnMut(Progress),
    edit: &mut dyn FnMut(&mut Vec<Document>),
) -> Result<SnapshotSummary, SnapshotError> {
    let directory = Directory::open(directory).map_err(io_fault("opening the directory"))?;
    let directory: Arc<dyn Disk> = Arc::new(directory);
    let mut filling = Filling::new(Draft::create(&directory, CACHE_BYTES)?);
    let input = Input::open(path)?;
    // etcd may have been in the middle of a compaction.
    filling.has_superseded_rows = input.is_etcd();
    let summary = read(input, check, progress, &mut |mut part| {
        if let Kind::Head(head) = &mut part {
            edit(&mut head.catalog);
        }
        Ok(filling.take(part)?)
    })?;
    let filled = filling.finish(bump)?;
    filled.draft.take_into_use()?;
    Ok(SnapshotSummary {
        revision: filled.standing.revision,
        compacted_revision: filled.standing.compacted,
        ..summary
    })
}

/// Reads a snapshot, and hands over its parts. What it has handed over counts only if it succeeds.
fn read(
    input: Input,
    check: HashCheck,
    progress: &mut dyn FnMut(Progress),
    take: &mut dyn FnMut(Kind) -> Result<(), SnapshotError>,
) -> Result<SnapshotSummary, SnapshotError> {
    if input.is_etcd() {
        return etcd::read(&input.path, input.file.get_ref(), check, progress, take);
    }
    read_native(input, progress, take)
}

fn read_native(
    mut input: Input,
    progress: &mut dyn FnMut(Progress),
    take: &mut dyn FnMut(Kind) -> Result<(), SnapshotError>,
) -> Result<SnapshotSummary, SnapshotError> {
    let mut parser = Parser::default();
    let mut buffer = vec![0; PIECE];
    let mut done = 0;
    loop {
        let read = input.file.read(&mut buffer);
        let read = read.map_err(|cause| input.failed(cause))?;
        if read == 0 {
            break;
        }
        parser.push(&buffer[..read]);
        loop {
            match parser.next_part() {
                Ok(Some(part)) => take(part)?,
                Ok(None) => break,
                Err(problem) => return Err(input.refuse(problem)),
            }
        }
        done += read as u64;
        let total = input.bytes.max(done);
        progress(Progress { done, total });
    }
    parser.finish().map_err(|problem| input.refuse(problem))
}

struct Input {
    path: PathBuf,
    file: BufReader<File>,
    /// All of it.
    bytes: u64,
}

impl Input {
    fn open(path: &Path) -> Result<Self, SnapshotError> {
        let opened = File::open(path).and_then(|file| Ok((file.metadata()?.len(), file)));
        let (bytes, file) = opened.map_err(|cause| SnapshotError::Read {
            path: path.to_owned(),
            cause,
        })?;
        Ok(Self {
            path: path.to_owned(),
            file: BufReader::with_capacity(PIECE, file),
            bytes,
        })
    }

    fn is_etcd(&self) -> bool {
        let mut start = [0; 20];
        let read = self.file.get_ref().read_exact_at(&mut start, 0);
        read.is_ok() && !start.starts_with(MAGIC) && quorate_bolt::has_magic(&start)
    }

    fn failed(&self, cause: io::Error) -> SnapshotError {
        SnapshotError::Read {
            path: self.path.clone(),
            cause,
        }
    }

    /// Why it can't be used. A problem inside is its own only if all of it is as it was saved.
    fn refuse(&mut self, problem: Problem) -> SnapshotError {
        let path = self.path.clone();
        let what = match self.look_over() {
            Err(cause) => return SnapshotError::Read { path, cause },
            Ok(Some(Seal::Foreign)) => return SnapshotError::Foreign { path },
            Ok(Some(Seal::Cut)) => "the file is truncated".to_owned(),
            Ok(Some(Seal::Broken)) => "checksum mismatch".to_owned(),
            Ok(None) => match problem {
                Problem::Newer(found) => {
                    return SnapshotError::Newer {
                        path,
                        found,
                        known: FORMAT,
                    };
                }
                Problem::Foreign => return SnapshotError::Foreign { path },
                Problem::Damage(what) => what,
            },
        };
        SnapshotError::Damaged { path, what }
    }

    /// Reads all of it again: whether it is what was saved, whatever that is.
    fn look_over(&mut self) -> io::Result<Option<Seal>> {
        self.file.seek(SeekFrom::Start(0))?;
        let mut magic = Vec::new();
        let mut begin = Read::by_ref(&mut self.file).take(MAGIC.len() as u64);
        begin.read_to_end(&mut magic)?;
        if magic != MAGIC {
            return Ok(Some(Seal::Foreign));
        }
        if self.bytes % BLOCK as u64 != CHECKSUM as u64 {
            return Ok(Some(Seal::Cut));
        }
        let mut checksum = Sha256::new();
        checksum.update(&magic);
        let mut left = self.bytes - (MAGIC.len() + CHECKSUM) as u64;
        while left > 0 {
            let buffer = self.file.fill_buf()?;
            let read = buffer
                .len()
                .min(usize::try_from(left).unwrap_or(usize::MAX));
            if read == 0 {
                return Ok(Some(Seal::Cut));
            }
            checksum.update(&buffer[..read]);
            self.file.consume(read);
            left -= read as u64;
        }
        let mut expected = Vec::new();
        self.file.read_to_end(&mut expected)?;
        Ok((checksum.finalize()[..] != expected[..]).then_some(Seal::Broken))
    }
}

/// How a file shows that it is not what was saved.
enum Seal {
    Foreign,
    Cut,
    Broken,
}
