//! A file of the log archive: the magic, the format as 4 bytes in little-endian order, an [`ArchiveFile`], and the SHA-256 of
//! all that.

use anyhow::{Context as _, bail, ensure};
use prost::Message as _;
use quorate_proto::log::log_entry::Payload;
use quorate_proto::log::{CommandBatch, LogEntry};
use quorate_proto::snapshot::ArchiveFile;
use ring::digest::{SHA256, SHA256_OUTPUT_LEN, digest};

use crate::LogName;

const MAGIC: &[u8; 8] = b"quorarch";
const FORMAT: u32 = 1;
/// The size from which a log file takes no further entry.
const FULL_BYTES: usize = 8 << 20;
/// The number of entries at which a log file is full: far fewer than Raft's log keeps.
const FULL_ENTRIES: u64 = 20_000;
/// A time that goes back by more is a step of the clock. Less is normal between threads, and between leaders.
pub(crate) const CLOCK_TOLERANCE_MS: u64 = 1_000;

pub(crate) fn encode(file: &ArchiveFile) -> Vec<u8> {
    let mut bytes = [&MAGIC[..], &FORMAT.to_le_bytes(), &file.encode_to_vec()].concat();
    bytes.extend(digest(&SHA256, &bytes).as_ref());
    bytes
}

pub(crate) fn decode(path: &str, bytes: &[u8]) -> anyhow::Result<ArchiveFile> {
    let content = match bytes.split_last_chunk::<SHA256_OUTPUT_LEN>() {
        Some((content, sum)) if digest(&SHA256, content).as_ref() == sum => content,
        _ => bail!("it is damaged (checksum mismatch)"),
    };
    let header = content
        .strip_prefix(MAGIC)
        .and_then(<[u8]>::split_first_chunk);
    let (format, body) = header.context("it is not a file of a log archive")?;
    let format = u32::from_le_bytes(*format);
    ensure!(
        format <= FORMAT,
        "it has format {format}, but this version supports up to {FORMAT}; use the newer version"
    );
    let file = ArchiveFile::decode(body)?;
    ensure!(file.name == path, "it has the content of another file");
    Ok(file)
}

/// An entry's index and commands.
///
/// # Errors
/// The commands cannot be read in full.
pub fn batch_of(entry: LogEntry) -> anyhow::Result<(u64, CommandBatch)> {
    let (Some(id), Some(Payload::Batch(encoded))) = (entry.id, entry.payload) else {
        bail!("an entry has no commands");
    };
    let batch = CommandBatch::decode(encoded.clone())?;
    // prost drops unknown fields, and every release encodes canonically.
    ensure!(
        batch.encoded_len() == encoded.len(),
        "entry {} has a command that this version does not know; use the newer version",
        id.index
    );
    Ok((id.index, batch))
}

/// A [`CommandBatch`] without its commands.
#[derive(prost::Message)]
struct Stamp {
    #[prost(uint64, tag = "2")]
    proposed_at_ms: u64,
}

/// When an entry was proposed; `None` if it has no commands.
pub(crate) fn time_of(entry: &LogEntry) -> Option<u64> {
    let Some(Payload::Batch(batch)) = &entry.payload else {
        return None;
    };
    Some(
        Stamp::decode(batch.clone())
            .unwrap_or_default()
            .proposed_at_ms,
    )
}

/// A log file that is being filled.
pub struct LogFile {
    name: LogName,
    entries: Vec<LogEntry>,
    bytes: usize,
    is_revision_exact: bool,
    is_full: bool,
}

impl LogFile {
    /// An empty file for the entries after `index`, at which the revision is at least `revision`.
    pub fn after(cluster_id: u64, history: u64, index: u64, revision: i64) -> Self {
        Self {
            name: LogName {
                cluster_id,
                history,
                first: index + 1,
                last: index,
                revision,
                from_ms: 0,
                until_ms: 0,
            },
            entries: Vec::new(),
            bytes: 0,
            is_revision_exact: false,
            is_full: false,
        }
    }

    /// The empty file that follows this one.
    #[must_use]
    pub fn next(&self) -> Self {
        let LogName {
            cluster_id,
            history,
            last,
            revision,
            ..
        } = self.name;
        Self::after(cluster_id, history, last, revision)
    }

    pub fn last(&self) -> u64 {
        self.name.last
    }

    pub fn is_empty(&self) -> bool {
        self.name.last < self.name.first
    }

    pub fn is_full(&self) -> bool {
        self.is_full
    }

    /// Takes the next entry, unless the file is full. It is also full where the clock steps back, so that the names show
    /// every time at which a restore can stop.
    pub fn push(&mut self, entry: LogEntry) {
        let stamp = time_of(&entry);
        self.is_full |=
            stamp.is_some_and(|ms| ms.saturating_add(CLOCK_TOLERANCE_MS) < self.name.until_ms);
        if self.is_full {
            return;
        }
        if let Some(ms) = stamp {
            if self.entries.is_empty() {
                self.name.from_ms = ms;
            }
            self.name.until_ms = self.name.until_ms.max(ms);
            self.bytes += entry.encoded_len();
            self.entries.push(entry);
        }
        self.name.last += 1;
        self.is_revision_exact = false;
        self.is_full =
            self.bytes >= FULL_BYTES || self.name.last + 1 - self.name.first >= FULL_ENTRIES;
    }

    /// Records the revision after its last entry.
    pub fn set_revision(&mut self, revision: i64) {
        (self.name.revision, self.is_revision_exact) = (revision, true);
    }

    /// The file as it is stored. `now_ms` is the time of one that has no commands.
    pub fn content(&self, fingerprint: u64, now_ms: u64) -> ArchiveFile {
        let mut name = self.name;
        if self.entries.is_empty() {
            (name.from_ms, name.until_ms) = (now_ms, now_ms);
        }
        ArchiveFile {
            name: name.to_string(),
            fingerprint,
            revision: if self.is_revision_exact {
                name.revision
            } else {
                0
            },
            entries: self.entries.clone(),
            start: None,
        }
    }
}
