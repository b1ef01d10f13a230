//! Reads committed entries for the log archive. It holds no purge back, and its failures do not stop the member.

use prost::Message as _;
use quorate_proto::log::LogEntry;
use xxhash_rust::xxh3::xxh3_64;

use super::{LogHistory, SAMPLE_DEPTH};
use crate::encoding::log_id_to_wire;
use crate::log::index::Located;
use crate::log::reader::read_one;
use crate::types::{Entry, EntryPayload};
use quorate_proto::log::log_entry::Payload;

/// Maximum entries read while the log's lock is held. Consensus needs the same lock.
const ENTRIES_PER_LOCK: u64 = 512;
const BYTES_PER_READ: usize = 1 << 20;

impl LogHistory {
    /// Some committed entries from `first`, up to `last` at most. Only those with commands have a payload. `None` if the
    /// log no longer has `first`, or cannot read it. May block for the disk.
    #[must_use]
    pub fn committed(&self, first: u64, last: u64) -> Option<Vec<LogEntry>> {
        let shared = &self.0.shared;
        let located = {
            let state = shared.state.lock();
            if state.index.purged().is_some_and(|id| id.index >= first) {
                return None;
            }
            let committed = state.committed_in_log().map_or(0, |id| id.index);
            let end = (last.min(committed) + 1).min(first + ENTRIES_PER_LOCK);
            state.index.locate(first..end, BYTES_PER_READ)
        };
        let entries = located.into_iter().zip(first..).map(|(located, index)| {
            let entry = match located {
                Located::Cached(entry) => entry,
                Located::OnDisk(position) => read_one(&shared.wal, position).ok()?,
            };
            (entry.log_id.index == index).then(|| with_commands(entry))
        });
        entries.collect()
    }

    /// A hash of the newest entry with commands at or before `index`. That holds the time of its proposal, so two logs
    /// with the same hash have the same history. `None` if there is no such entry nearby. May block for the disk.
    #[must_use]
    pub fn fingerprint(&self, index: u64) -> Option<u64> {
        Some(xxh3_64(&self.newest_commands(index)?.encode_to_vec()))
    }

    /// The entry that [`fingerprint`](Self::fingerprint) hashes.
    #[must_use]
    pub fn newest_commands(&self, index: u64) -> Option<LogEntry> {
        for index in (1..=index).rev().take(SAMPLE_DEPTH) {
            let entry = self.committed(index, index)?.pop()?;
            if entry.payload.is_some() {
                return Some(entry);
            }
        }
        None
    }
}

fn with_commands(entry: Entry) -> LogEntry {
    LogEntry {
        id: Some(log_id_to_wire(&entry.log_id)),
        payload: match entry.payload {
            EntryPayload::Normal(batch) => Some(Payload::Batch(batch.encoded().clone())),
            EntryPayload::Blank | EntryPayload::Membership(_) => None,
        },
    }
}
