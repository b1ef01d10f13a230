//! Opening: replays the records of the stream into what the log holds.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use quorate_wal::{Directory, Disk, Record, Wal, WalError};

use super::index::{Located, LogIndex};
use super::kind;
use super::reader::read_one;
use crate::config::NodeConfig;
use crate::encoding::{self, Identity, Unreadable};
use crate::error::RaftFault;
use crate::fault::Fault;
use crate::founding::failed;
use crate::types::{Entry, LogId, Vote};

/// No log gets this far, and counting on from here cannot overflow.
const MAX_INDEX: u64 = 1 << 62;
/// Most recovered entries are never read again. The newest stay in memory for the comparison of histories.
const MAX_RECOVERED_CACHE_BYTES: usize = 4 << 20;

/// The log as it was found.
pub(crate) struct Recovered {
    pub(super) wal: Arc<Wal>,
    pub(super) index: LogIndex,
    pub(super) vote: Option<Vote>,
    pub(super) committed: Option<LogId>,
}

impl Recovered {
    /// Up to where entries were let go of, or never were.
    pub(crate) fn first(&self) -> u64 {
        self.index.first().unwrap_or(0)
    }

    /// The last entry; the purged position if there is none.
    pub(crate) fn last_log_id(&self) -> Option<LogId> {
        self.index.last_log_id()
    }

    /// Reads an entry, if it is there. Blocks for the disk.
    pub(crate) fn read(&self, index: u64) -> Result<Option<Entry>, Fault> {
        match self.index.locate(index..index + 1, usize::MAX).pop() {
            None => Ok(None),
            Some(Located::Cached(entry)) => Ok(Some(entry)),
            Some(Located::OnDisk(position)) => read_one(&self.wal, position).map(Some),
        }
    }
}

/// Opens the directory of a log, and creates it if it is missing.
pub(crate) fn directory(path: &Path) -> Result<Arc<dyn Disk>, RaftFault> {
    let directory = Directory::open(path).map_err(|error| failed("open", path, error))?;
    Ok(Arc::new(directory))
}

/// Opens the log of this member, or begins it.
///
/// # Errors
/// The log's own; and if it is another member's.
pub(crate) fn open(disk: Arc<dyn Disk>, config: &NodeConfig) -> Result<Recovered, RaftFault> {
    let mut replay = Replay {
        cache_bytes: config.limits.log.cache_bytes.min(MAX_RECOVERED_CACHE_BYTES),
        ..Replay::default()
    };
    let (wal, report) = Wal::open_on(disk, config.wal.clone(), |record| {
        replay.visit(record).map_err(|error| WalError::Rejected {
            sequence: record.sequence,
            reason: error.to_string(),
        })
    })?;
    if let Some(torn) = &report.torn {
        tracing::info!(
            segment = %torn.path.display(),
            bytes = torn.bytes,
            "discarded the unacknowledged tail of an interrupted write"
        );
    }
    replay.finish(wal, config)
}

fn in_range(id: LogId) -> Result<LogId, Unreadable> {
    if id.index > MAX_INDEX {
        let why = format_args!("index {} is out of range", id.index);
        return Err(Unreadable::new("the log", why));
    }
    Ok(id)
}

/// Takes the records in order.
#[derive(Default)]
struct Replay {
    identity: Option<Identity>,
    index: LogIndex,
    vote: Option<Vote>,
    committed: Option<LogId>,
    cache_bytes: usize,
}

impl Replay {
    fn visit(&mut self, record: Record<'_>) -> Result<(), Unreadable> {
        match record.kind {
            kind::IDENTITY => {
                let identity = encoding::decode_identity(record.payload)?;
                if self.identity.is_some_and(|known| known != identity) {
                    return Err(Unreadable::new("the log", "it has two identity records"));
                }
                self.identity = Some(identity);
            }
            kind::ENTRY => self.visit_entry(record)?,
            kind::VOTE => self.vote = Some(encoding::decode_vote(record.payload)?),
            kind::TRUNCATION => {
                let after = encoding::decode_truncation(record.payload)?;
                let after = after.map(in_range).transpose()?;
                self.index.truncate_after(after.map(|id| id.index));
            }
            kind::COMMITTED => {
                self.committed = Some(in_range(encoding::decode_log_id(record.payload)?)?)
            }
            kind::PURGED => self
                .index
                .purge(in_range(encoding::decode_log_id(record.payload)?)?),
            unknown => {
                let why = format_args!("record kind {unknown} is unknown to this version");
                return Err(Unreadable::new("the log", why));
            }
        }
        Ok(())
    }

    fn visit_entry(&mut self, record: Record<'_>) -> Result<(), Unreadable> {
        let entry = encoding::decode_entry(Bytes::copy_from_slice(record.payload))?;
        let index = in_range(entry.log_id)?.index;
        // Segments go as a whole, so the oldest may begin with entries that were purged later.
        if self
            .index
            .purged()
            .is_some_and(|purged| index <= purged.index)
        {
            return Ok(());
        }
        if let Some(expected) = self.index.expected()
            && index != expected
        {
            let why = format_args!("found entry {index}, expected entry {expected}");
            return Err(Unreadable::new("the log", why));
        }
        self.index.push(entry, record.position);
        // All that is replayed is durable.
        self.index.evict(u64::MAX, self.cache_bytes);
        Ok(())
    }

    fn finish(self, wal: Wal, config: &NodeConfig) -> Result<Recovered, RaftFault> {
        let owner = config.identity();
        match self.identity {
            Some(found) if found != owner => {
                return Err(RaftFault::Foreign {
                    directory: config.wal_dir.clone(),
                    found,
                    expected: owner,
                });
            }
            Some(_) => {}
            None if wal.last_sequence() == 0 => {
                let record =
                    quorate_wal::Batch::one(kind::IDENTITY, &encoding::encode_identity(owner));
                wal.append_relaxed(record)?;
                wal.sync()?;
            }
            None => return Err(config.damaged_log("it has no identity record")),
        }
        let begin = self.index.purged().map_or(0, |purged| purged.index + 1);
        if let Some(first) = self.index.first()
            && first != begin
        {
            return Err(config.damaged_log(&format!(
                "it starts at entry {first}, expected entry {begin}"
            )));
        }
        Ok(Recovered {
            wal: Arc::new(wal),
            index: self.index,
            vote: self.vote,
            committed: self.committed,
        })
    }
}
