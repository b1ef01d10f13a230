//! The data by which members compare their logs: how much was written, and which entries are committed.

mod archive;

use quorate_proto::v1::CommittedEntry;
use xxhash_rust::xxh3::xxh3_64;

use super::{LogStore, State};
use crate::encoding::{log_id_from_wire, log_id_to_wire};
use crate::types::{LogId, Payload};

/// How far back a sample looks for an entry with commands. Elections and membership changes lie in between.
const SAMPLE_DEPTH: usize = 64;

/// A view of a member's log, for comparing it with other members' logs. Reads only memory. A cheap handle.
#[derive(Clone)]
pub struct LogHistory(pub(crate) LogStore);

impl LogHistory {
    /// How many records the write-ahead log has made durable since it was created. Entries, votes and truncations all
    /// count, so neither a crash nor anything that Raft does lowers the number.
    #[must_use]
    pub fn durable_records(&self) -> u64 {
        self.0.shared.wal.flushed()
    }

    /// [`durable_records`](Self::durable_records) when the log was opened.
    #[must_use]
    pub fn records_at_start(&self) -> u64 {
        self.0.shared.records_at_start
    }

    /// A recent committed entry, which every member with the same history has too. One with commands is preferred:
    /// it holds the time of its proposal, so it differs even between clusters that had the same leaders.
    #[must_use]
    pub fn sample(&self) -> Option<CommittedEntry> {
        let (id, batch) = {
            let state = self.0.shared.state.lock();
            let committed = state.committed_in_log()?;
            let mut recent = (0..=committed.index).rev().take(SAMPLE_DEPTH);
            recent
                .find_map(|index| Some((state.index.id(index)?, Some(state.index.batch(index)??))))
                .unwrap_or((committed, None))
        };
        Some(CommittedEntry {
            id: Some(log_id_to_wire(&id)),
            batch_hash: batch.as_ref().map(hash),
        })
    }

    /// Whether this member has committed another entry in the place of that [sample](Self::sample). False if it
    /// cannot tell, because it is behind or has purged the entry.
    #[must_use]
    pub fn contradicts(&self, sample: &CommittedEntry) -> bool {
        let Some(theirs) = sample.id.as_ref().map(log_id_from_wire) else {
            return false;
        };
        let (ours, batch) = {
            let state = self.0.shared.state.lock();
            let ours = state.committed_at(theirs.index);
            (ours, state.index.batch(theirs.index))
        };
        // An entry without commands differs from one with commands, even under the same id.
        let commands_differ = batch
            .zip(sample.batch_hash)
            .is_some_and(|(ours, theirs)| ours.as_ref().map(hash) != Some(theirs));
        ours.is_some_and(|ours| ours != theirs || commands_differ)
    }
}

impl std::fmt::Debug for LogHistory {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LogHistory").finish_non_exhaustive()
    }
}

fn hash(batch: &Payload) -> u64 {
    xxh3_64(batch.encoded())
}

impl LogStore {
    /// The first of these consecutive entries in whose place this member has committed another, and that other one.
    pub(crate) fn first_conflict(
        &self,
        ids: impl Iterator<Item = LogId>,
    ) -> Option<(LogId, LogId)> {
        let state = self.shared.state.lock();
        let committed = state.committed_in_log()?;
        ids.take_while(|id| id.index <= committed.index)
            .filter_map(|theirs| Some((theirs, state.index.id(theirs.index)?)))
            .find(|(theirs, ours)| theirs != ours)
    }
}

impl State {
    /// An entry up to which the log holds only committed entries. While a snapshot is installed, the committed
    /// position can be ahead of a log that still ends in a deposed leader's entries.
    fn committed_in_log(&self) -> Option<LogId> {
        let committed = self.committed;
        let in_log = committed.filter(|id| self.index.id(id.index) == Some(*id));
        in_log.or(self.index.purged())
    }

    fn committed_at(&self, index: u64) -> Option<LogId> {
        let is_committed = index <= self.committed_in_log()?.index;
        self.index.id(index).filter(|_| is_committed)
    }
}
