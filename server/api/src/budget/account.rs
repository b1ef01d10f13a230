//! One connection's share of the budget.

use std::net::IpAddr;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::task::AbortHandle;

use super::share::Share;
use super::{Budget, Gate, StreamKind};

/// Bytes that a connection may buffer outside the server's total, so that small responses touch no shared counter.
const ALLOWANCE: usize = 16 << 10;
/// A read up to this size does not queue behind large ones, unless its connection has a backlog.
const SMALL_READ: usize = 256 << 10;

/// How often a stream that waits for a full pool checks whether its sender has headroom again.
const HEADROOM_INTERVAL: Duration = Duration::from_millis(20);

/// The unsent responses of one connection. Only that connection's thread changes the counters.
pub struct Account {
    budget: Arc<Budget>,
    /// One permit per byte. Taken before the server's, so that a connection queues there with no more than its share.
    reads: Semaphore,
    buffered: AtomicUsize,
    gate: Gate,
    /// All bytes ever handed to the transport, and those of them that it has written or discarded.
    pub(super) queued: AtomicU64,
    pub(super) sent: AtomicU64,
    task: Mutex<Option<AbortHandle>>,
    /// The client's address. Handlers find it here, because a request extension would allocate for each call.
    pub source: OnceLock<IpAddr>,
    /// The connection in its thread's scheduler, which knows its sender.
    pub client: OnceLock<quorate_scheduler::Client>,
    /// The share of the sender that the connection had when it first needed room in a pool.
    share: OnceLock<Arc<Share>>,
    /// Set before the first request, if the connection uses TLS.
    pub tls: OnceLock<quorate_server_node::tls::Session>,
}

impl Account {
    pub(super) fn new(budget: Arc<Budget>) -> Self {
        let share = budget.unit / 4;
        Self {
            budget,
            reads: Semaphore::new(share),
            buffered: AtomicUsize::new(0),
            gate: Gate::new(share),
            queued: AtomicU64::new(0),
            sent: AtomicU64::new(0),
            task: Mutex::default(),
            source: OnceLock::new(),
            client: OnceLock::new(),
            share: OnceLock::new(),
            tls: OnceLock::new(),
        }
    }

    /// Names the task that owns the socket from now on. Aborting it closes the connection.
    pub fn served_by(&self, task: AbortHandle) {
        *self.task.lock() = Some(task);
    }

    pub(super) fn close(&self) {
        if let Some(task) = self.task.lock().take() {
            task.abort();
        }
    }

    pub(super) fn has_reservations(&self) -> bool {
        self.reads.available_permits() < self.budget.unit / 4
    }

    pub(super) fn exceeds_allowance(&self) -> bool {
        self.buffered.load(SeqCst) > ALLOWANCE
    }

    pub(super) fn share(&self) -> &Share {
        self.share.get_or_init(|| {
            let sender = self.client.get().map(quorate_scheduler::Client::sender);
            self.budget.shares.lock().of(sender)
        })
    }

    pub(super) fn has_room(&self, kind: StreamKind) -> bool {
        self.gate.is_open(&self.buffered) && self.may_buffer(self.budget.gate(kind).limit)
    }

    fn may_buffer(&self, limit: usize) -> bool {
        let total = self.budget.buffered.load(SeqCst);
        total < limit || self.share().may_buffer(total, limit)
    }

    /// Waits for this connection's limit, then for the server's. The first may be reached again meanwhile.
    pub(super) async fn wait_for_room(self: Arc<Self>, kind: StreamKind) {
        self.gate.wait(&self.buffered).await;
        let gate = self.budget.gate(kind);
        if self.may_buffer(gate.limit) {
            return;
        }
        let _turn = self.share().stream_queues[kind as usize].lock().await;
        let has_headroom = async {
            while !self.may_buffer(gate.limit) {
                tokio::time::sleep(HEADROOM_INTERVAL).await;
            }
        };
        tokio::select! {
            biased;
            () = gate.wait(&self.budget.buffered) => {}
            () = has_headroom => {}
        }
    }

    pub(super) fn try_hold_read(self: &Arc<Self>, bytes: usize) -> Option<Hold> {
        if bytes <= SMALL_READ
            && (!self.exceeds_allowance() || self.has_room(StreamKind::Subscription))
        {
            return Some(self.buffer(bytes));
        }
        let (own, shared) = self.permits(bytes);
        let own = self.reads.try_acquire_many(own).ok()?;
        let pool = self.try_reserve(shared)?;
        own.forget();
        Some(self.reserved(pool, bytes))
    }

    /// Takes the server's permits, or else headroom.
    fn try_reserve(&self, permits: u32) -> Option<Pool> {
        if let Ok(taken) = self.budget.reads.try_acquire_many(permits) {
            taken.forget();
            return Some(Pool::Reads);
        }
        let (bytes, limit) = (permits as usize, self.budget.unit + self.budget.unit / 4);
        let mut used = self.budget.reads_in_headroom.lock();
        let has_headroom = self.share().may_reserve(bytes, limit + *used, limit);
        has_headroom.then(|| {
            *used += bytes;
            Pool::ReadHeadroom
        })
    }

    /// Reserves room for a read. Senders take turns, and one sender's reads keep their order.
    pub(super) async fn reserve(self: &Arc<Self>, bytes: usize) -> Hold {
        const OPEN: &str = "the semaphores are never closed";
        let (own, shared) = self.permits(bytes);
        let own = self.reads.acquire_many(own).await.expect(OPEN);
        let _turn = self.share().read_queue.lock().await;
        let pool = match self.try_reserve(shared) {
            Some(pool) => pool,
            None => {
                let taken = self.budget.reads.acquire_many(shared).await;
                taken.expect(OPEN).forget();
                Pool::Reads
            }
        };
        own.forget();
        self.reserved(pool, bytes)
    }

    fn reserved(self: &Arc<Self>, pool: Pool, bytes: usize) -> Hold {
        self.share().reserved.fetch_add(bytes, SeqCst);
        self.hold(pool, bytes)
    }

    pub(super) fn try_hold_write(self: &Arc<Self>, bytes: usize) -> Option<Hold> {
        let unit = self.budget.unit;
        let has_room =
            bytes <= ALLOWANCE || (self.buffered.load(SeqCst) < unit && self.may_buffer(2 * unit));
        has_room.then(|| self.buffer(bytes))
    }

    /// Counts bytes that are in memory already.
    pub(super) fn buffer(self: &Arc<Self>, bytes: usize) -> Hold {
        let before = self.buffered.fetch_add(bytes, SeqCst);
        let shared = beyond_allowance(before + bytes, bytes);
        if shared > 0 {
            self.share().buffered.fetch_add(shared, SeqCst);
            self.budget.buffered.fetch_add(shared, SeqCst);
        }
        self.hold(Pool::Buffered, bytes)
    }

    pub(super) fn count_sent(&self, bytes: usize) {
        self.sent.fetch_add(bytes as u64, Relaxed);
    }

    fn hold(self: &Arc<Self>, pool: Pool, bytes: usize) -> Hold {
        Hold(Some((Arc::clone(self), pool, bytes)))
    }

    /// The permits of this connection and of the server that a read takes. Any read fits into an empty pool.
    fn permits(&self, bytes: usize) -> (u32, u32) {
        let at_most = |limit: usize| u32::try_from(bytes.min(limit)).unwrap_or(u32::MAX);
        (at_most(self.budget.unit / 4), at_most(self.budget.unit))
    }

    fn release(&self, pool: Pool, bytes: usize) {
        match pool {
            Pool::Reads | Pool::ReadHeadroom => {
                let (own, shared) = self.permits(bytes);
                self.share().reserved.fetch_sub(bytes, SeqCst);
                match pool {
                    Pool::Reads => self.budget.reads.add_permits(shared as usize),
                    _ => *self.budget.reads_in_headroom.lock() -= shared as usize,
                }
                self.reads.add_permits(own as usize);
            }
            Pool::Buffered => {
                let before = self.buffered.fetch_sub(bytes, SeqCst);
                self.gate.released(before, bytes);
                let shared = beyond_allowance(before, bytes);
                if shared > 0 {
                    self.share().buffered.fetch_sub(shared, SeqCst);
                    let before = self.budget.buffered.fetch_sub(shared, SeqCst);
                    self.budget.sessions.released(before, shared);
                    self.budget.subscriptions.released(before, shared);
                }
            }
        }
    }
}

/// How many of the last `bytes` of a connection's `total` exceed its allowance.
fn beyond_allowance(total: usize, bytes: usize) -> usize {
    total.saturating_sub(ALLOWANCE).min(bytes)
}

#[derive(Clone, Copy)]
enum Pool {
    Reads,
    ReadHeadroom,
    Buffered,
}

/// Room in the budget, released on drop. The default holds none.
#[derive(Default)]
pub struct Hold(Option<(Arc<Account>, Pool, usize)>);

impl Hold {
    pub(super) fn bytes(&self) -> usize {
        self.0.as_ref().map_or(0, |(_, _, bytes)| *bytes)
    }

    pub(super) fn account(&self) -> Option<&Account> {
        self.0.as_ref().map(|(account, ..)| &**account)
    }
}

impl Drop for Hold {
    fn drop(&mut self) {
        if let Some((account, pool, bytes)) = &self.0 {
            account.release(*pool, *bytes);
        }
    }
}
