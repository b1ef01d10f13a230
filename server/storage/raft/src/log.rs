//! The Raft log on the write-ahead log: entries, vote, truncations, the committed and the purged position
//! share one stream of records, so that what was said first is on disk first.
//!
//! `append`, `truncate_after`, `purge` and `save_committed` only enqueue: openraft's core awaits them inline,
//! and the log's own thread calls back when they are durable. Only `save_vote` waits for the disk: a vote
//! given out before it is durable could be given twice. The others wait only while the queue is full.

mod history;
mod index;
mod reader;
mod recovery;

use std::io;
use std::sync::Arc;

use openraft::OptionalSend;
use openraft::storage::{IOFlushed, LogState, RaftLogStorage};
use parking_lot::Mutex;
use quorate_proto::v1::ConfirmAnswer;
use quorate_wal::{Appended, Batch, Completion, SyncTimes, Wal, WalError};
use tokio::sync::oneshot;
use tokio::time::Instant;

pub use self::history::LogHistory;
pub(crate) use self::reader::LogReader;
pub(crate) use self::recovery::{Recovered, directory, open};

use self::index::LogIndex;
use crate::config::LogLimits;
use crate::encoding::{self, Identity};
use crate::fault::{Fault, FaultCell};
use crate::leadership::Leadership;
use crate::promise;
use crate::runtime::blocking;
#[cfg(feature = "simulation")]
use crate::simulation::{self, Syncs};
use crate::trim::Receivers;
use crate::types::{Entry, EntryPayload, LeaderId, LogId, Membership, TypeConfig, Vote};

/// What a record of the stream is. On disk: numbers are never reused.
mod kind {
    pub(super) const IDENTITY: u8 = 1;
    pub(super) const ENTRY: u8 = 2;
    pub(super) const VOTE: u8 = 3;
    pub(super) const TRUNCATION: u8 = 4;
    pub(super) const COMMITTED: u8 = 5;
    pub(super) const PURGED: u8 = 6;
}

/// The log of one member. A cheap handle; openraft's core is its only writer.
#[derive(Clone)]
pub(crate) struct LogStore {
    shared: Arc<Shared>,
}

struct Shared {
    wal: Arc<Wal>,
    /// How many records the log had when it was opened.
    records_at_start: u64,
    #[cfg(feature = "simulation")]
    simulated: Option<Syncs>,
    identity: Identity,
    limits: LogLimits,
    state: Mutex<State>,
    receivers: Receivers,
    /// Told of votes and memberships before they can have an effect elsewhere.
    leadership: Arc<Leadership>,
    fault: FaultCell,
}

struct State {
    index: LogIndex,
    vote: Option<Vote>,
    promise: promise::Given,
    committed: Option<LogId>,
    /// Entries up to this one stay only for other members. To a recovery they are purged.
    retired: Option<LogId>,
    /// Whether `retired` has yet to reach the disk.
    must_release: bool,
}

impl LogStore {
    /// The log as it was recovered.
    pub(crate) fn new(
        recovered: Recovered,
        identity: Identity,
        limits: LogLimits,
        leadership: Arc<Leadership>,
        fault: FaultCell,
    ) -> Self {
        let followed = recovered
            .vote
            .is_some_and(|vote| vote.leader_id.node_id != identity.member_id);
        let state = State {
            index: recovered.index,
            vote: recovered.vote,
            promise: promise::Given::at_start(followed, Instant::now()),
            committed: recovered.committed,
            retired: None,
            must_release: false,
        };
        let shared = Shared {
            #[cfg(feature = "simulation")]
            simulated: simulation::is_on().then(|| Syncs::start(Arc::clone(&recovered.wal))),
            records_at_start: recovered.wal.flushed(),
            wal: recovered.wal,
            identity,
            receivers: Receivers::new(limits.stalled_after),
            limits,
            state: Mutex::new(state),
            leadership,
            fault,
        };
        Self {
            shared: Arc::new(shared),
        }
    }

    /// Writes the first entry of a cluster's log, durably: the membership it begins with. All founders write the same
    /// one, before there is any leader, so it is committed by its nature. Blocks.
    pub(crate) fn found(&self, membership: Membership) -> Result<(), WalError> {
        self.shared.leadership.membership_changes(&membership);
        let nobody = LeaderId {
            term: 0,
            node_id: 0,
        };
        let entry = Entry {
            log_id: LogId::new(nobody, 0),
            payload: EntryPayload::Membership(membership),
        };
        let record = Batch::one(kind::ENTRY, &encoding::encode_entry(&entry));
        let appended = self.shared.wal.append_relaxed(record)?;
        self.shared.wal.sync()?;
        let mut state = self.shared.state.lock();
        for position in appended.positions {
            state.index.push(entry.clone(), position);
        }
        Ok(())
    }

    /// Blocks until the entry at this index, and all before it, are durable.
    pub(crate) fn wait_flushed(&self, index: u64) -> Result<(), WalError> {
        let position = self.shared.state.lock().index.position(index);
        match position {
            Some(position) => self.shared.wal.wait_flushed(position.sequence),
            // Purged, so it was durable long ago.
            None => Ok(()),
        }
    }

    /// Blocks until everything appended so far is durable.
    pub(crate) fn sync(&self) -> Result<(), WalError> {
        self.shared.wal.sync()
    }

    pub(crate) fn sync_times(&self) -> &SyncTimes {
        self.shared.wal.sync_times()
    }

    /// Up to where the log may be purged if `durable` is applied for good, so that what is kept behind it for
    /// slower members stays within the limits. `None` if nothing has to go.
    pub(crate) fn purge_point(&self, durable: u64) -> Option<u64> {
        let limits = &self.shared.limits;
        let state = self.shared.state.lock();
        state
            .index
            .purge_point(durable, limits.kept_bytes, limits.kept_entries)
    }

    /// The members for which this log may keep more.
    pub(crate) fn receivers(&self) -> Receivers {
        self.shared.receivers.clone()
    }

    /// The disk space of the entries from this index on, exact to one segment, and at least the usual tail's limit.
    pub(crate) fn tail_bytes(&self, index: u64) -> u64 {
        let position = self.shared.state.lock().index.position(index);
        let bytes = position.map_or(0, |at| self.shared.wal.bytes_after(at.sequence));
        bytes.max(self.shared.limits.kept_bytes as u64)
    }

    /// Lets the next start skip the entries up to this index, which a checkpoint must have. They stay readable until then.
    ///
    /// The records are written with the next commit, by the log's only writer: from here, an old vote could follow a new one.
    pub(crate) fn retire(&self, upto: u64) {
        let mut state = self.shared.state.lock();
        let id = state.index.id(upto);
        if id > state.retired {
            state.retired = id;
            state.must_release = true;
        }
    }

    /// The last entry; the purged position if there is none.
    pub(crate) fn last_log_id(&self) -> Option<LogId> {
        self.shared.state.lock().index.last_log_id()
    }

    /// Up to where entries are purged.
    pub(crate) fn purged(&self) -> Option<LogId> {
        self.shared.state.lock().index.purged()
    }

    /// The newest vote it has saved. None that is newer was given to anyone.
    pub(crate) fn newest_vote(&self) -> Option<quorate_proto::log::Vote> {
        let vote = self.shared.state.lock().vote;
        vote.as_ref().map(encoding::vote_to_wire)
    }

    /// Tells a leader the [newest vote](Self::newest_vote); if that is for it, with a [promise] when it wants one.
    pub(crate) fn confirm(&self, leader: u64, wants_promise: bool) -> ConfirmAnswer {
        let mut state = self.shared.state.lock();
        let follows = state
            .vote
            .is_some_and(|vote| vote.leader_id.node_id == leader);
        let promised = (wants_promise && follows).then(|| state.promise.give(Instant::now()));
        ConfirmAnswer {
            vote: state.vote.as_ref().map(encoding::vote_to_wire),
            promised_ms: promised.unwrap_or_default().as_millis() as u32,
        }
    }

    /// Whether nothing was ever written: no entry, no vote.
    pub(crate) fn is_pristine(&self) -> bool {
        let state = self.shared.state.lock();
        state.index.last_log_id().is_none() && state.vote.is_none()
    }
}

impl Shared {
    /// Waits until appending this does not block the thread: members talk on it, also when a disk hangs.
    async fn until_room(&self, batch: &Batch) -> Result<(), WalError> {
        if self.wal.has_room(batch) {
            return Ok(());
        }
        let wal = Arc::clone(&self.wal);
        blocking(move || wal.sync())
            .await
            .unwrap_or(Err(WalError::Closed))
    }

    /// Appends records that nobody waits for.
    async fn append_relaxed(&self, batch: Batch) -> Result<Appended, WalError> {
        self.until_room(&batch).await?;
        self.wal.append_relaxed(batch)
    }

    /// Appends records, and calls back when they are durable.
    async fn append(&self, batch: Batch, completion: Completion) -> Result<Appended, WalError> {
        self.until_room(&batch).await?;
        #[cfg(feature = "simulation")]
        if let Some(syncs) = &self.simulated {
            return syncs.append(&self.wal, batch, completion);
        }
        self.wal.append(batch, completion)
    }

    /// Records what is purged or retired, and lets go of its segments.
    async fn release(&self) -> Result<(), WalError> {
        let (batch, replayed, oldest) = {
            let mut state = self.state.lock();
            state.must_release = false;
            let Some(upto) = state.index.purged().max(state.retired) else {
                return Ok(());
            };
            // The segments to go may hold the newest of these.
            let mut batch = Batch::one(kind::IDENTITY, &encoding::encode_identity(self.identity));
            if let Some(vote) = &state.vote {
                batch.push(kind::VOTE, &encoding::encode_vote(vote));
            }
            if let Some(committed) = &state.committed {
                batch.push(kind::COMMITTED, &encoding::encode_log_id(committed));
            }
            batch.push(kind::PURGED, &encoding::encode_log_id(&upto));
            let replayed = state.index.position(upto.index + 1);
            (batch, replayed, state.index.oldest())
        };
        // The log lets go only once what was appended before is durable.
        let kept = self.append_relaxed(batch).await?;
        let [replay_from, read_from] =
            [replayed, oldest].map(|at| at.map_or(kept.first, |at| at.sequence));
        self.until_room(&Batch::new()).await?;
        self.wal.retire_before(replay_from, read_from)?;
        #[cfg(feature = "simulation")]
        if self.simulated.is_some() {
            return self.wal.sync();
        }
        Ok(())
    }

    /// Remembers the failure before openraft hears of it, so that callers learn the cause.
    fn checked<T>(&self, result: Result<T, WalError>) -> io::Result<T> {
        reported(&self.fault, result)
    }
}

/// A failure of the log stops the member.
fn reported<T>(fault: &FaultCell, result: Result<T, WalError>) -> io::Result<T> {
    result.map_err(|error| {
        fault.report(Fault::Log(error.clone()));
        io::Error::other(error)
    })
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = LogReader;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, io::Error> {
        let state = self.shared.state.lock();
        Ok(LogState {
            last_purged_log_id: state.index.purged(),
            last_log_id: state.index.last_log_id(),
        })
    }

    async fn get_log_reader(&mut self) -> LogReader {
        LogReader::new(Arc::clone(&self.shared))
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), io::Error> {
        let shared = &self.shared;
        // Before it can be known to anyone: whoever is voted for may lead from then on.
        shared.leadership.vote_changes();
        let promised = shared.state.lock().promise.end(Instant::now());
        if let Some(until) = promised {
            tokio::time::sleep_until(until).await;
        }
        let (flushed, is_flushed) = oneshot::channel();
        let record = Batch::one(kind::VOTE, &encoding::encode_vote(vote));
        let completion = Box::new(move |result| {
            // The core waits for it, unless it was stopped.
            let _ = flushed.send(result);
        });
        shared.checked(shared.append(record, completion).await)?;
        shared.checked(is_flushed.await.unwrap_or(Err(WalError::Closed)))?;
        let mut state = shared.state.lock();
        state.vote = Some(*vote);
        state.promise.voted();
        drop(state);
        shared.leadership.vote_saved(vote);
        Ok(())
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), io::Error> {
        let Some(committed) = committed else {
            return Ok(());
        };
        let record = Batch::one(kind::COMMITTED, &encoding::encode_log_id(&committed));
        let shared = &self.shared;
        // Before the state machine is told.
        shared.leadership.commits(committed.index);
        shared.checked(shared.append_relaxed(record).await)?;
        let must_release = {
            let mut state = shared.state.lock();
            state.committed = Some(committed);
            state.must_release
        };
        if must_release {
            shared.checked(shared.release().await)?;
        }
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, io::Error> {
        Ok(self.shared.state.lock().committed)
    }

    async fn append<I>(
        &mut self,
        entries: I,
        callback: IOFlushed<TypeConfig>,
    ) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let shared = &self.shared;
        let entries: Vec<Entry> = entries.into_iter().collect();
        let mut batch = Batch::new();
        for entry in &entries {
            if let EntryPayload::Membership(membership) = &entry.payload {
                shared.leadership.membership_changes(membership);
            }
            batch.push(kind::ENTRY, &encoding::encode_entry(entry));
        }
        let fault = shared.fault.clone();
        let completion = Box::new(move |result| callback.io_completed(reported(&fault, result)));
        let appended = shared.checked(shared.append(batch, completion).await)?;
        let flushed = shared.wal.flushed();
        let mut state = shared.state.lock();
        for (entry, position) in entries.into_iter().zip(appended.positions) {
            state.index.push(entry, position);
        }
        state.index.evict(flushed, shared.limits.cache_bytes);
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> Result<(), io::Error> {
        let shared = &self.shared;
        let truncation = encoding::encode_truncation(last.as_ref());
        let record = Batch::one(kind::TRUNCATION, &truncation);
        shared.checked(shared.append_relaxed(record).await)?;
        // What is cut off may hold a membership; which one counts now is for openraft to say.
        shared.leadership.membership_unknown();
        shared
            .state
            .lock()
            .index
            .truncate_after(last.map(|id| id.index));
        Ok(())
    }

    async fn purge(&mut self, upto: LogId) -> Result<(), io::Error> {
        let shared = &self.shared;
        shared.state.lock().index.purge(upto);
        shared.checked(shared.release().await)
    }
}

#[cfg(test)]
mod tests;
