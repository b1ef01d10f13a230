//! The store's public face: opening, applying, reading.

use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::{Mutex, RwLock};
use quorate_disk::{Directory, Disk};
use quorate_histogram::{Distribution, Histogram, Scale};
use quorate_proto::etcdserverpb::{
    AlarmMember, RangeRequest, RangeResponse, TxnRequest, TxnResponse,
};
use quorate_proto::log::Command;
use tokio::sync::watch;

use crate::apply::{AppliedMark, ApplyBatch, Outcome};
use crate::auth_feed::AuthFeed;
use crate::catalog::Catalog;
use crate::clock::{Clock, MonotonicClock};
use crate::commit::Committer;
use crate::draft::{self, Draft};
use crate::error::{EtcdError, Stop, StoreFault, io_fault};
use crate::hash::{HashKv, fold, hash_slice, hash_state};
use crate::holds::Holds;
use crate::lease_clock::LeaseClock;
use crate::lease_table::LeaseTable;
use crate::leases::Leases;
use crate::memtable::Layers;
use crate::operations::{Counter, Operations};
use crate::recovery::{load_index, load_leases};
use crate::snapshot::{Receiver, SnapshotSource};
use crate::space::Space;
use crate::tables::{self, FILE, Standing};
use crate::validate;
use crate::view::{Reader, State, View};
use crate::watch::Hub;
use crate::writer::Writer;

/// How often a read of the newest state starts over when a compaction overtakes it.
const READ_ATTEMPTS: usize = 8;

/// How a store behaves.
#[derive(Clone)]
pub struct StoreOptions {
    /// Memory for pages of the database, in bytes.
    pub cache_bytes: usize,
    /// The bound of the memtable, in bytes: at this size [`Store::apply`] waits for a [flush](Store::flush).
    pub memtable_bytes: usize,
    /// Operations a transaction may have; nested ones share their parent's.
    pub max_txn_ops: usize,
    /// Most bytes of keys and values one read may answer. Not so of the ranges in a transaction
    /// that writes: whether that fails must not depend on the node.
    pub most_answer_bytes: usize,
    /// Shortest lease granted, in seconds. Part of the state machine: the same on every node.
    pub minimum_lease_ttl: i64,
    /// What a new leader adds to every lease: at least an election timeout.
    pub lease_extension: Duration,
    /// How often the time left of long leases is written to the log.
    pub lease_checkpoint_interval: Duration,
    /// Keeps the leases' time.
    pub clock: Arc<dyn Clock>,
}

impl Default for StoreOptions {
    fn default() -> Self {
        Self {
            cache_bytes: 32 << 20,
            memtable_bytes: 32 << 20,
            max_txn_ops: 128,
            most_answer_bytes: 256 << 20,
            minimum_lease_ttl: 2,
            lease_extension: Duration::from_secs(2),
            lease_checkpoint_interval: Duration::from_secs(300),
            clock: Arc::new(MonotonicClock::default()),
        }
    }
}

/// The consistent state machine of one node. Cheap to clone: clones are the same store.
///
/// [`Self::apply`] is for one thread. [`Self::flush`], [`Self::checkpoint`] and
/// [`Self::compaction_step`] block on the disk, and may run beside it on another. All else may be
/// called from anywhere, and waits for no disk but for pages that are not in the cache.
///
/// Dropping the last clone, watch streams included, syncs what the database has, and so
/// blocks: sync the log before, so that it is never behind the state, and drop it on a thread
/// that may block. Only what was applied before a checkpoint is certain to be there again.
#[derive(Clone)]
pub struct Store {
    pub(crate) shared: Arc<Shared>,
}

type FaultHandler = Box<dyn FnOnce(StoreFault) + Send>;

pub(crate) struct Shared {
    pub(crate) options: StoreOptions,
    pub(crate) directory: Arc<dyn Disk>,
    pub(crate) state: RwLock<State>,
    pub(crate) leases: RwLock<LeaseTable>,
    pub(crate) lease_clock: Mutex<LeaseClock>,
    /// The last log entry of the snapshot the state began with; 0 if it was never another member's.
    pub(crate) received: AtomicU64,
    pub(crate) writer: Mutex<Writer>,
    pub(crate) committer: Mutex<Committer>,
    pub(crate) fault: OnceLock<StoreFault>,
    on_fault: Mutex<Option<FaultHandler>>,
    pub(crate) hub: Hub,
    pub(crate) catalog: watch::Sender<Catalog>,
    pub(crate) auth: AuthFeed,
    /// Compaction has deleted the rows up to this revision.
    pub(crate) compacted_rows: watch::Sender<i64>,
    /// While there are any, it deletes none.
    pub(crate) compaction_holds: Mutex<Holds>,
    pub(crate) space: Space,
    pub(crate) commit_times: Histogram,
    pub(crate) operations: Operations,
}

impl Shared {
    /// Records the first fault, and returns it: from then on nothing is written.
    pub(crate) fn fail(&self, fault: &StoreFault) -> StoreFault {
        // After a checksum mismatch, redb fails other threads' calls with an error that does not name the cause.
        let view = self.view();
        let fault = view.layers.file.damage().unwrap_or(fault);
        let first = self.fault.get_or_init(|| {
            tracing::error!(%fault, "the store failed");
            fault.clone()
        });
        if let Some(handler) = self.on_fault.lock().take() {
            handler(first.clone());
        }
        first.clone()
    }

    /// A request's error; a fault is noted, and shows as a damaged store.
    pub(crate) fn refuse(&self, stop: Stop) -> EtcdError {
        match stop {
            Stop::Refused(error) => error,
            Stop::Fault(fault) => {
                self.fail(&fault);
                EtcdError::Corrupt
            }
        }
    }

    pub(crate) fn view(&self) -> Arc<View> {
        self.state.read().view.clone()
    }

    /// The view, and at the same moment the number of states that have been taken over.
    pub(crate) fn view_of_state(&self) -> (Arc<View>, u64) {
        let state = self.state.read();
        (Arc::clone(&state.view), state.taken_over)
    }

    pub(crate) fn written<T>(
        &self,
        write: impl FnOnce(&mut Writer) -> Result<T, StoreFault>,
    ) -> Result<T, StoreFault> {
        let mut writer = self.writer.lock();
        if let Some(fault) = self.fault.get() {
            return Err(fault.clone());
        }
        // Half a batch must never reach a commit.
        assert!(!writer.is_changing, "an earlier write panicked");
        writer.is_changing = true;
        let written = write(&mut writer);
        writer.is_changing = false;
        written.map_err(|fault| self.fail(&fault))
    }
}

/// That of an empty store, if `directory` has none.
fn durable_standing_in(directory: &Path) -> Result<Standing, StoreFault> {
    let directory = Directory::open(directory).map_err(io_fault("opening the directory"))?;
    if !draft::is_store_there(&directory)? {
        return Ok(Standing::default());
    }
    Ok(tables::open(&directory, FILE, 0)?.1)
}

impl Store {
    /// Opens the store in `directory`, or creates both. Blocks while it verifies the file and reads all
    /// rows, to rebuild the index.
    ///
    /// # Errors
    /// The file can't be used: damaged, foreign, newer, in use, or the disk fails.
    pub fn open(directory: &Path, options: StoreOptions) -> Result<Self, StoreFault> {
        let directory = Directory::open(directory).map_err(io_fault("opening the directory"))?;
        Self::open_on(Arc::new(directory), options)
    }

    /// As [`open`](Self::open), on a disk of the caller's.
    ///
    /// # Errors
    /// As [`open`](Self::open).
    pub fn open_on(directory: Arc<dyn Disk>, options: StoreOptions) -> Result<Self, StoreFault> {
        draft::remove_unfinished(directory.as_ref())?;
        let (db, standing) = if draft::is_store_there(directory.as_ref())? {
            tables::open(directory.as_ref(), FILE, options.cache_bytes)?
        } else {
            // It gets its name when it is whole: a crash leaves none, or one that opens.
            let new = Draft::create(&directory, options.cache_bytes)?;
            let standing = Standing::default();
            new.finish(&standing, 0)?;
            (new.take_into_use()?, standing)
        };
        let received = tables::received(&db)?;
        let (index, row_bytes) = load_index(&db, standing.revision)?;
        let leases = load_leases(&db, &index)?;
        let layers = Layers::open(&Arc::new(db), &standing)?;
        let view = View::of(&layers, &standing);
        let mut lease_clock = LeaseClock::new(options.lease_checkpoint_interval);
        lease_clock.set_paused(standing.catalog.is_standby());
        Ok(Self {
            shared: Arc::new(Shared {
                commit_times: Histogram::new(Scale::EtcdDisk),
                operations: Operations::default(),
                directory,
                state: RwLock::new(State {
                    index,
                    view,
                    taken_over: 0,
                }),
                leases: RwLock::new(leases),
                lease_clock: Mutex::new(lease_clock),
                compacted_rows: watch::Sender::new(standing.compacted_rows),
                compaction_holds: Mutex::default(),
                space: Space::new(row_bytes),
                catalog: watch::Sender::new(standing.catalog.clone()),
                auth: AuthFeed::of(standing.catalog.auth()),
                hub: Hub::new(standing.revision),
                received: AtomicU64::new(received),
                writer: Mutex::new(Writer::new(layers, standing)),
                committer: Mutex::default(),
                fault: OnceLock::new(),
                on_fault: Mutex::default(),
                options,
            }),
        })
    }

    /// What [`durable_applied`](Self::durable_applied) would be of the store in `directory`, without opening all of it;
    /// the default if there is none.
    ///
    /// # Errors
    /// As [`open`](Self::open).
    pub fn durable_mark_in(directory: &Path) -> Result<AppliedMark, StoreFault> {
        Ok(durable_standing_in(directory)?.mark)
    }

    /// The catalog as of the last checkpoint of the store in `directory`; empty if there is no store.
    ///
    /// # Errors
    /// As [`open`](Self::open).
    pub fn durable_catalog_in(directory: &Path) -> Result<Catalog, StoreFault> {
        Ok(durable_standing_in(directory)?.catalog)
    }

    /// Applies committed commands, without sync; answers in order.
    /// When it returns, readers and watchers can see all of it.
    ///
    /// # Errors
    /// The disk failed. The store accepts nothing any more, and the node must stop; after a
    /// restart the log is applied again from the last checkpoint.
    pub fn apply(&self, batch: ApplyBatch) -> Result<Vec<Outcome>, StoreFault> {
        let shared = &self.shared;
        let outcomes = shared.written(|writer| writer.apply(shared, batch))?;
        self.flush(shared.options.memtable_bytes)?;
        Ok(outcomes)
    }

    /// Begins a snapshot of all that is applied by now, to be put away. Writes go on while it is
    /// made.
    ///
    /// # Errors
    /// The state can't be read.
    pub fn snapshot(&self) -> Result<SnapshotSource, EtcdError> {
        self.begin_snapshot(Receiver::File)
    }

    /// As [`snapshot`](Self::snapshot), for another member to [take over](Self::receive).
    ///
    /// # Errors
    /// The state can't be read.
    pub fn snapshot_for_member(&self) -> Result<SnapshotSource, EtcdError> {
        self.begin_snapshot(Receiver::Member)
    }

    fn begin_snapshot(&self, receiver: Receiver) -> Result<SnapshotSource, EtcdError> {
        self.retried(READ_ATTEMPTS, || SnapshotSource::begin(self, receiver))
    }

    /// Reads up to `attempts` times, as long as a compaction overtakes the read.
    fn retried<R>(
        &self,
        attempts: usize,
        read: impl Fn() -> Result<R, Stop>,
    ) -> Result<R, EtcdError> {
        let mut result = Err(EtcdError::Compacted);
        for _ in 0..attempts {
            result = read().map_err(|stop| self.shared.refuse(stop));
            if !matches!(result, Err(EtcdError::Compacted)) {
                break;
            }
        }
        result
    }

    /// Resolves when the rows compacted at `revision` are deleted. Safe to drop.
    pub async fn compaction_finished(&self, revision: i64) {
        let mut done = self.shared.compacted_rows.subscribe();
        // The sender lives in this very store, so it can't be gone.
        let _ = done.wait_for(|done| *done >= revision).await;
    }

    /// The last entry applied.
    #[must_use]
    pub fn applied(&self) -> AppliedMark {
        self.shared.state.read().view.standing.mark.clone()
    }

    /// The last entry that survives a crash; waits while a batch is applied.
    #[must_use]
    pub fn durable_applied(&self) -> AppliedMark {
        self.shared.writer.lock().durable.clone()
    }

    /// The last log entry of the snapshot this state began with; 0 if it was never another member's. The log may
    /// end before it: what a snapshot has need not be in it.
    #[must_use]
    pub fn received_up_to(&self) -> u64 {
        self.shared.received.load(Ordering::Acquire)
    }

    /// Whether nothing was ever written: no revision, no lease, no document.
    #[must_use]
    pub fn is_pristine(&self) -> bool {
        self.revision() == 1
            && self.leases().ids().is_empty()
            && self.shared.catalog.borrow().under("").next().is_none()
    }

    /// The newest wall clock a proposer put into the log, Unix ms; never goes back.
    #[must_use]
    pub fn proposed_at_ms(&self) -> u64 {
        self.shared.writer.lock().standing.proposed_at_ms
    }

    /// What made the store stop, if something did.
    #[must_use]
    pub fn fault(&self) -> Option<StoreFault> {
        self.shared.fault.get().cloned()
    }

    /// Calls `handler` when the store fails from now on, also in a read, on the thread that meets the fault. It replaces
    /// an earlier handler, and must not call the store.
    pub fn on_fault(&self, handler: impl FnOnce(StoreFault) + Send + 'static) {
        *self.shared.on_fault.lock() = Some(Box::new(handler));
    }

    /// Checks a command as far as that needs no state; call it before proposing.
    ///
    /// # Errors
    /// The command can never be applied.
    pub fn validate(&self, command: &Command) -> Result<(), EtcdError> {
        validate::command(command, self.shared.options.max_txn_ops)
    }

    /// As [`validate`](Self::validate), for a command that another member has admitted by its own `max_txn_ops`.
    ///
    /// # Errors
    /// The command can never be applied.
    pub fn validate_forwarded(&self, command: &Command) -> Result<(), EtcdError> {
        validate::command(command, usize::MAX)
    }

    /// Reads from the local state, which may be behind the leader's.
    ///
    /// # Errors
    /// The request is invalid, its revision is not kept or not there yet, or its answer too large; or a
    /// standby's copy is incomplete.
    pub fn range(&self, request: &RangeRequest) -> Result<RangeResponse, EtcdError> {
        validate::range(request)?;
        let response = self.read(request.revision > 0, |reader| {
            reader.if_complete()?.page(request)
        });
        // Afterwards, because a cold read is cut off and repeated.
        self.operations().add(Counter::Ranges, 1);
        response
    }

    /// As [`range`](Self::range), but also of an incomplete copy.
    ///
    /// # Errors
    /// As [`range`](Self::range).
    pub fn range_of_copy(&self, request: &RangeRequest) -> Result<RangeResponse, EtcdError> {
        validate::range(request)?;
        self.operations().add(Counter::Ranges, 1);
        self.read(request.revision > 0, |reader| reader.page(request))
    }

    /// Reads the start of a range: at least one key, and otherwise at most `max_bytes`. `count` is not valid.
    ///
    /// # Errors
    /// The request is invalid, or its revision is not kept or not there yet.
    pub fn range_chunk(
        &self,
        request: &RangeRequest,
        max_bytes: usize,
    ) -> Result<RangeResponse, EtcdError> {
        validate::range(request)?;
        self.operations().add(Counter::Ranges, 1);
        self.read(request.revision > 0, |reader| {
            reader.room.set(max_bytes);
            reader.chunk(request)
        })
    }

    /// Answers a transaction that only reads (see [`crate::is_read_only`]) from the local state.
    ///
    /// # Errors
    /// As [`Self::range`]; a transaction that writes is refused.
    pub fn read_txn(&self, request: &TxnRequest) -> Result<TxnResponse, EtcdError> {
        validate::txn(request, self.shared.options.max_txn_ops)?;
        self.read(true, |reader| reader.if_complete()?.read_txn(request))
            .inspect(|response| self.operations().count_txn(response))
    }

    /// Reads the v2 tree in the local state, at one revision.
    ///
    /// # Errors
    /// A listing is too large.
    pub fn read_v2<R>(
        &self,
        read: impl Fn(&crate::V2Keys<'_>) -> Result<R, crate::V2ReadError>,
    ) -> Result<R, EtcdError> {
        self.read(false, |reader| {
            read(&crate::V2Keys(reader.if_complete()?)).map_err(|error| error.0)
        })
    }

    pub(crate) fn read<R>(
        &self,
        only_once: bool,
        read: impl Fn(&Reader<'_>) -> Result<R, Stop>,
    ) -> Result<R, EtcdError> {
        self.read_with_catalog(only_once, |reader, _| read(reader))
    }

    pub(crate) fn read_with_catalog<R>(
        &self,
        only_once: bool,
        read: impl Fn(&Reader<'_>, &Catalog) -> Result<R, Stop>,
    ) -> Result<R, EtcdError> {
        let attempts = if only_once { 1 } else { READ_ATTEMPTS };
        self.retried(attempts, || {
            let view = self.shared.view();
            let reader = view.reader(&self.shared.state);
            reader.room.set(self.shared.options.most_answer_bytes);
            read(&reader, &view.standing.catalog)
        })
    }

    /// The newest revision that can be read.
    #[must_use]
    pub fn revision(&self) -> i64 {
        self.shared.state.read().view.standing.revision
    }

    /// How many keys a range over all of them looks at: also those deleted since the last
    /// compaction.
    #[must_use]
    pub fn indexed_keys(&self) -> usize {
        self.shared.state.read().index.len()
    }

    /// The oldest revision that can be read; 0 if nothing was compacted yet.
    #[must_use]
    pub fn compacted_revision(&self) -> i64 {
        self.shared.state.read().view.standing.compacted
    }

    /// The catalog as it is applied here, now and from now on. Clone it rather than borrow it for long: the writer waits.
    #[must_use]
    pub fn catalog(&self) -> watch::Receiver<Catalog> {
        self.shared.catalog.subscribe()
    }

    /// The users and roles as they are applied here.
    #[must_use]
    pub fn auth(&self) -> &AuthFeed {
        &self.shared.auth
    }

    /// The alarms that are on, by member and kind.
    #[must_use]
    pub fn alarms(&self) -> Vec<AlarmMember> {
        self.shared.state.read().view.standing.alarms.list()
    }

    /// The durations of the database's commits: memtable flushes, checkpoints and compaction steps.
    #[must_use]
    pub fn commit_times(&self) -> Distribution {
        self.shared.commit_times.read()
    }

    /// Hashes the history up to `revision`; 0 is the newest. Reads all of it, so call it where
    /// that may take long. Replicas that agree have the same hash.
    ///
    /// # Errors
    /// The revision is not kept or not there yet.
    pub fn hash_kv(&self, revision: i64) -> Result<HashKv, EtcdError> {
        self.read(false, |reader| {
            let at = reader.at(revision)?;
            hash_slice(&self.shared, reader, 0..=at, usize::MAX)
        })
    }

    /// Hashes the whole state: history, revisions, leases. Replicas that have applied the same
    /// commands have the same hash, whatever they look like on the disk. Reads all of it, so call
    /// it where that may take long.
    ///
    /// # Errors
    /// Compactions overtook it again and again, or the state can't be read.
    pub fn hash_state(&self) -> Result<u32, EtcdError> {
        let hash = || hash_state(&self.shared, &self.shared.view());
        self.retried(READ_ATTEMPTS, hash).map(fold)
    }

    /// The leases.
    #[must_use]
    pub fn leases(&self) -> Leases<'_> {
        Leases {
            shared: &self.shared,
        }
    }
}

#[cfg(test)]
mod tests;
