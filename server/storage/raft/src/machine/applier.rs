//! The thread that applies: takes what is committed, changes the store, responds, and schedules the flusher's jobs.

use std::ops::Range;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use openraft::storage::ApplyResponder;
use quorate_store::{
    AppliedMark, ApplyBatch, CommandWithTime, Defragmentation, Outcome, Received, Store,
    StoreFault, changes_rights,
};
use tokio::sync::watch;
use tokio::time::Instant;

use super::flusher::{FLUSH_BYTES, Flusher, Job};
use super::queue::{ApplyQueue, Request, Taken, Waited, entry_bytes};
use crate::answering;
use crate::config::ApplyLimits;
use crate::encoding::{self, AppliedState, Unreadable};
use crate::fault::{Fault, FaultCell};
use crate::log::LogStore;
use crate::membership::Roll;
use crate::types::{EntryPayload, LogId, Outcomes, Payload, TypeConfig};

/// How long to leave compaction alone while a snapshot is made.
const HELD: Duration = Duration::from_millis(100);
/// How many checkpoints' worth of entries are applied beside one job of the flusher, before writes wait for it. Bounds
/// the memtable and the log on a slow disk.
const MAX_CHECKPOINTS_AHEAD: usize = 2;

type Responder = ApplyResponder<TypeConfig>;

/// Applies entries to the store. Owned by its thread.
pub(crate) struct Applier {
    pub(crate) store: Store,
    pub(crate) log: LogStore,
    pub(crate) queue: Arc<ApplyQueue>,
    pub(crate) limits: ApplyLimits,
    pub(crate) cluster_id: u64,
    pub(crate) fault: FaultCell,
    /// What is applied, durable or not.
    pub(crate) state: AppliedState,
    /// Tells who belongs to the cluster, as applied.
    pub(crate) rolls: watch::Sender<Arc<Roll>>,
    /// Tells the index up to which entries are applied.
    pub(crate) applied: watch::Sender<Option<u64>>,
    /// Tells what the last checkpoint has.
    pub(crate) durable: watch::Sender<AppliedState>,
    /// Since when there is something that no checkpoint has, finished or in flight, and how much.
    pub(crate) dirty: Option<Dirty>,
    /// Whether compacted rows may be left to remove: some in each job of the flusher.
    pub(crate) compacting: bool,
}

/// What the next checkpoint is for.
#[derive(Clone, Copy)]
pub(crate) struct Dirty {
    since: Instant,
    bytes: usize,
}

/// The applier's thread. Dropping it ends the thread, without a checkpoint.
pub(crate) struct ApplierThread {
    queue: Arc<ApplyQueue>,
    thread: Option<JoinHandle<()>>,
}

impl ApplierThread {
    /// Starts the thread, and the flusher's.
    pub(crate) fn start(applier: Applier) -> std::io::Result<Self> {
        let queue = Arc::clone(&applier.queue);
        // A read can find damage too, and an idle member must stop as well.
        let faults = applier.fault.clone();
        applier
            .store
            .on_fault(move |fault| faults.report(Fault::Store(fault)));
        let flusher = Flusher::start(
            applier.store.clone(),
            applier.log.clone(),
            Arc::clone(&queue),
        )?;
        let thread = thread::Builder::new()
            .name("quorate-apply".to_owned())
            .spawn(move || applier.run(flusher))?;
        Ok(Self {
            queue,
            thread: Some(thread),
        })
    }
}

impl Drop for ApplierThread {
    fn drop(&mut self) {
        self.queue.close();
        if let Some(thread) = self.thread.take()
            && thread.thread().id() != thread::current().id()
        {
            // Its panics are reported by itself.
            let _ = thread.join();
        }
    }
}

/// Closes the queue when the applier ends, however it ends.
struct Ends {
    queue: Arc<ApplyQueue>,
    fault: FaultCell,
}

impl Drop for Ends {
    fn drop(&mut self) {
        if thread::panicking() {
            self.fault
                .report(Fault::Consensus("the apply thread panicked".to_owned()));
        }
        self.queue.close();
    }
}

impl Applier {
    fn run(mut self, mut flusher: Flusher) {
        let _ends = Ends {
            queue: Arc::clone(&self.queue),
            fault: self.fault.clone(),
        };
        if let Err(fault) = self.work(&mut flusher) {
            self.fault.report(fault);
        }
    }

    fn work(&mut self, flusher: &mut Flusher) -> Result<(), Fault> {
        let mut entries: Vec<Waited> = Vec::new();
        loop {
            // A busy flusher wakes the queue when it is done.
            let until = self.next_duty().filter(|_| !flusher.is_busy());
            let taken = self.queue.take(&mut entries, until.map(Instant::into_std));
            // A request makes a checkpoint or replaces the file, so it must not overtake a job.
            let must_wait = matches!(taken, Taken::Request(_)) || self.is_too_far_ahead();
            self.publish_checkpoint(flusher.collect(must_wait)?)?;
            if !self.handle(taken, &mut entries)? {
                return Ok(());
            }
            if !flusher.is_busy()
                && let Some(job) = self.next_job()
            {
                flusher.submit(job);
            }
        }
    }

    /// Does what is next, the flusher's job included, and waits for it until then; false when the queue is closed.
    /// `entries` is a buffer.
    #[cfg(feature = "simulation")]
    pub(crate) fn turn(
        &mut self,
        entries: &mut Vec<Waited>,
        until: Option<Instant>,
    ) -> Result<bool, Fault> {
        let taken = self.queue.take(entries, until.map(Instant::into_std));
        let is_open = self.handle(taken, entries)?;
        if is_open && let Some(job) = self.next_job() {
            self.publish_checkpoint(job.run(&self.store, &self.log)?)?;
        }
        Ok(is_open)
    }

    /// Returns false when the queue is closed.
    fn handle(&mut self, taken: Taken, entries: &mut Vec<Waited>) -> Result<bool, Fault> {
        match taken {
            Taken::Entries => self.apply(entries)?,
            Taken::Request(request) => self.answer(request)?,
            Taken::Nothing => {}
            Taken::Closed => return Ok(false),
        }
        Ok(true)
    }

    /// The job that is due, which the caller must run.
    fn next_job(&mut self) -> Option<Job> {
        self.compacting = self.store.is_compacting();
        if self.checkpoint_is_due() {
            self.dirty = None;
            return Some(Job::Checkpoint);
        }
        let compacts = self.compacting && !self.store.compaction_is_held();
        (compacts || self.store.memtable_bytes() >= FLUSH_BYTES).then_some(Job::Flush)
    }

    fn is_too_far_ahead(&self) -> bool {
        let limit = self
            .limits
            .checkpoint_bytes
            .saturating_mul(MAX_CHECKPOINTS_AHEAD);
        self.dirty.is_some_and(|dirty| dirty.bytes >= limit)
    }

    /// Announces a finished checkpoint, if there is one, which lets the log be purged up to it.
    fn publish_checkpoint(&self, mark: Option<AppliedMark>) -> Result<(), Fault> {
        if let Some(mark) = mark {
            let (_, state) = encoding::decode_applied(&mark.raft_state)
                .map_err(|error| Fault::Damaged(error.to_string()))?;
            self.durable.send_replace(state);
        }
        Ok(())
    }

    /// When there is something to do even if nothing is committed.
    fn next_duty(&self) -> Option<Instant> {
        if self.compacting {
            let held = self.store.compaction_is_held();
            return Some(Instant::now() + if held { HELD } else { Duration::ZERO });
        }
        self.dirty
            .map(|dirty| dirty.since + self.limits.checkpoint_interval)
    }

    fn checkpoint_is_due(&self) -> bool {
        self.dirty.is_some_and(|dirty| {
            dirty.bytes >= self.limits.checkpoint_bytes
                || dirty.since.elapsed() >= self.limits.checkpoint_interval
        })
    }

    fn answer(&mut self, request: Request) -> Result<(), Fault> {
        match request {
            Request::Applied(answer) => {
                // Who asked may be gone; so for the other.
                let _ = answer.send(self.state.clone());
            }
            Request::Checkpoint(answer) => {
                self.checkpoint()?;
                let _ = answer.send(());
            }
            Request::Install(received, state, answer) => {
                self.install(*received, state)?;
                let _ = answer.send(());
            }
            Request::ChangeFile(new, answer) => {
                let changed = self.change_file(*new)?;
                let _ = answer.send(changed);
            }
        }
        Ok(())
    }

    /// Goes on with a new file, which makes durable what is applied. The inner error leaves the old one in use.
    fn change_file(&mut self, new: Defragmentation) -> Result<Result<(), StoreFault>, Fault> {
        self.flush_log()?;
        match self.store.finish_defragmentation(new) {
            Ok(Some(_)) => {
                self.dirty = None;
                self.durable.send_replace(self.state.clone());
                Ok(Ok(()))
            }
            Ok(None) => Ok(Ok(())),
            Err(fault) if self.store.fault().is_some() => Err(Fault::Store(fault)),
            Err(fault) => Ok(Err(fault)),
        }
    }

    /// What is applied is durable in the log when this returns: the state is never ahead of it.
    fn flush_log(&self) -> Result<(), Fault> {
        let last = self.state.last_applied;
        last.map_or(Ok(()), |last| self.log.wait_flushed(last.index))
            .map_err(Fault::Log)
    }

    /// Takes another member's state over. It is durable, so there is nothing left for a checkpoint.
    fn install(&mut self, received: Received, state: AppliedState) -> Result<(), Fault> {
        if state.last_applied <= self.state.last_applied {
            // Applied meanwhile.
            return Ok(());
        }
        // What consensus has cut off the log before it came to this must not come back after a crash: it may conflict
        // with the new state.
        self.log.sync().map_err(Fault::Log)?;
        let mark = self.store.install(received).map_err(Fault::Store)?;
        tracing::info!(entry = mark.index, "installed a snapshot");
        self.state = state;
        self.dirty = None;
        self.durable.send_replace(self.state.clone());
        self.tell(mark.index);
        Ok(())
    }

    /// Tells how far it has come. Who waits for an entry finds the membership of it.
    fn tell(&self, index: u64) {
        let roll = &self.state.roll;
        self.rolls.send_if_modified(|known| {
            let is_new = !Arc::ptr_eq(known, roll);
            if is_new {
                *known = Arc::clone(roll);
            }
            is_new
        });
        self.applied.send_replace(Some(index));
    }

    /// Applies entries in one go, then answers those who wait for them.
    fn apply(&mut self, entries: &mut Vec<Waited>) -> Result<(), Fault> {
        let mut commands = Vec::new();
        let mut waiting = Vec::with_capacity(entries.len());
        let mut bytes = 0;
        for (entry, responder) in entries.drain(..) {
            bytes += entry_bytes(&entry);
            let id = entry.log_id;
            let before = commands.len();
            match entry.payload {
                EntryPayload::Blank => {}
                EntryPayload::Membership(membership) => {
                    let roll = Arc::new(self.state.roll.after(id, membership));
                    self.state.roll = roll;
                }
                EntryPayload::Normal(payload) => {
                    commands.extend(commands_of(id, payload, responder.is_some())?);
                }
            }
            self.state.last_applied = Some(id);
            if let Some(responder) = responder {
                waiting.push((responder, before..commands.len()));
            }
        }
        let Some(last) = self.state.last_applied else {
            return Ok(());
        };
        let mark = AppliedMark {
            index: last.index,
            raft_state: encoding::encode_applied(self.cluster_id, &self.state),
        };
        if commands.iter().any(|one| changes_rights(&one.command)) {
            // The commit position is in the log, but not synced. Without it, a restart without a quorum would bring a
            // revoked right back.
            self.log.sync().map_err(Fault::Log)?;
        }
        let outcomes = self
            .store
            .apply(ApplyBatch { commands, mark })
            .map_err(Fault::Store)?;
        self.tell(last.index);
        answering::together(|| answer(waiting, outcomes));
        let dirty = self.dirty.get_or_insert_with(|| Dirty {
            since: Instant::now(),
            bytes: 0,
        });
        dirty.bytes += bytes;
        Ok(())
    }

    /// Makes durable what is applied, on this thread.
    fn checkpoint(&mut self) -> Result<(), Fault> {
        if self.dirty.take().is_none() {
            return Ok(());
        }
        self.publish_checkpoint(Job::Checkpoint.run(&self.store, &self.log)?)
    }
}

/// The commands of an entry, in order.
pub(crate) fn commands_of(
    id: LogId,
    payload: Payload,
    is_awaited: bool,
) -> Result<Vec<CommandWithTime>, Fault> {
    let batch = payload.into_batch().map_err(|error| match error {
        Unreadable::Unknown(_) => Fault::Unsupported(format!("log entry {id}: {error}")),
        Unreadable::Malformed(_) => Fault::Damaged(format!("log entry {id}: {error}")),
    })?;
    let proposed_at_ms = batch.proposed_at_ms;
    let commands = batch.commands.into_iter();
    let commands = commands.map(|command| CommandWithTime {
        command,
        proposed_at_ms,
        entry: id.index,
        is_awaited,
    });
    Ok(commands.collect())
}

/// Gives each who waits the outcomes of their entry's commands.
fn answer(waiting: Vec<(Responder, Range<usize>)>, outcomes: Vec<Outcome>) {
    let mut outcomes = outcomes.into_iter();
    let mut next = 0;
    for (responder, range) in waiting {
        // Entries in between are of other leaders: nobody here waits for them.
        let skipped = range.start - next;
        next = range.end;
        let own = outcomes.by_ref().skip(skipped).take(range.len());
        responder.send(Outcomes(own.collect()));
    }
}
