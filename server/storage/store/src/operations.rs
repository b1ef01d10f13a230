//! Counts the operations that this member's store has run since it was opened, for etcd's metrics.
//!
//! Each thread adds to counters on cache lines of its own, and a scrape sums them. So counting takes no lock, and readers
//! do not slow the writer or each other.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};

use quorate_proto::etcdserverpb::TxnResponse;
use quorate_proto::etcdserverpb::response_op::Response;
use quorate_proto::mvccpb::event::EventType;

use crate::apply::Reply;
use crate::key_range::KeyRange;
use crate::store::Store;
use crate::watch::Change;

/// Threads beyond this number share stripes, which is slower but still exact.
const STRIPES: usize = 64;

/// A kind of counted operation.
#[derive(Clone, Copy, Debug)]
pub enum Counter {
    /// Range reads, also those in a transaction.
    Ranges,
    /// Keys written.
    Puts,
    /// The keys and values of the puts.
    PutBytes,
    /// Range deletes, whatever they find, and keys deleted in another way, such as with their lease.
    Deletes,
    /// Transactions that have run more than one operation, as in etcd.
    Txns,
    /// Leases granted.
    LeaseGrants,
    /// Leases renewed. Only the leader renews.
    LeaseRenewals,
    /// Leases revoked, by a client or on expiry.
    LeaseRevocations,
    /// Leases whose expiry this member has committed as the leader.
    LeaseExpiries,
    /// Events sent to clients' watchers.
    WatchEvents,
}

const COUNTERS: usize = Counter::WatchEvents as usize + 1;

/// Two cache lines, because processors fetch them in pairs.
#[derive(Default)]
#[repr(align(128))]
struct Stripe([AtomicU64; COUNTERS]);

/// A store's counters; from [`Store::operations`].
pub struct Operations(Box<[Stripe]>);

impl Default for Operations {
    fn default() -> Self {
        Self((0..STRIPES).map(|_| Stripe::default()).collect())
    }
}

impl Operations {
    /// Adds to a counter.
    pub fn add(&self, counter: Counter, amount: usize) {
        static THREADS: AtomicUsize = AtomicUsize::new(0);
        thread_local! {
            static STRIPE: usize = THREADS.fetch_add(1, Relaxed) % STRIPES;
        }
        // The pool only repeats reads that their own threads count.
        if amount > 0 && !crate::file::pool::is_worker() {
            let stripe = &self.0[STRIPE.with(|stripe| *stripe)];
            stripe.0[counter as usize].fetch_add(amount as u64, Relaxed);
        }
    }

    /// The sum over all threads.
    #[must_use]
    pub fn get(&self, counter: Counter) -> u64 {
        let stripes = self.0.iter();
        stripes
            .map(|stripe| stripe.0[counter as usize].load(Relaxed))
            .sum()
    }

    /// Counts a revision of a command that takes several, before its last.
    pub(crate) fn count_changes(&self, changes: &[Change]) {
        self.add(Counter::Deletes, changes.len() - self.count_puts(changes));
    }

    /// Returns their number.
    fn count_puts(&self, changes: &[Change]) -> usize {
        let puts = changes
            .iter()
            .filter(|change| change.event.r#type() == EventType::Put)
            .filter_map(|change| change.event.kv.as_ref());
        let (puts, bytes) = puts.fold((0, 0), |(puts, bytes), kv| {
            (puts + 1, bytes + kv.key.len() + kv.value.len())
        });
        self.add(Counter::Puts, puts);
        self.add(Counter::PutBytes, bytes);
        puts
    }

    /// Counts a command that was applied with these changes.
    pub(crate) fn count_command(&self, reply: &Reply, changes: &[Change]) {
        let puts = self.count_puts(changes);
        match reply {
            Reply::Txn(response) => self.count_txn(response),
            Reply::DeleteRange(_) => self.add(Counter::Deletes, 1),
            _ => self.add(Counter::Deletes, changes.len() - puts),
        }
        match reply {
            Reply::LeaseGrant(_) => self.add(Counter::LeaseGrants, 1),
            Reply::LeaseRevoke(_) => self.add(Counter::LeaseRevocations, 1),
            _ => {}
        }
    }

    /// Counts a transaction with its ranges and deletes. Its puts are among its command's changes.
    pub(crate) fn count_txn(&self, response: &TxnResponse) {
        self.add(Counter::Txns, usize::from(self.count_branch(response) > 1));
    }

    /// Returns the number of operations, nested ones included.
    fn count_branch(&self, response: &TxnResponse) -> usize {
        let mut operations = 0;
        for operation in &response.responses {
            match &operation.response {
                Some(Response::ResponseTxn(nested)) => {
                    operations += self.count_branch(nested);
                    continue;
                }
                Some(Response::ResponseRange(_)) => self.add(Counter::Ranges, 1),
                Some(Response::ResponseDeleteRange(_)) => self.add(Counter::Deletes, 1),
                Some(Response::ResponsePut(_)) | None => {}
            }
            operations += 1;
        }
        operations
    }
}

/// The watch streams that are open, those of locks and elections included.
#[derive(Clone, Copy, Debug)]
pub struct WatchCounts {
    /// The streams.
    pub streams: usize,
    /// The watchers on those streams.
    pub watchers: usize,
    /// The watchers that are catching up from the history.
    pub lagging: usize,
}

impl Store {
    /// The operations since the store was opened, with those that were applied again from the log.
    #[must_use]
    pub fn operations(&self) -> &Operations {
        &self.shared.operations
    }

    /// Counts the watch streams and their watchers.
    #[must_use]
    pub fn watch_counts(&self) -> WatchCounts {
        self.shared.hub.counts()
    }

    /// The number of keys that exist at the newest revision; `None` if compactions keep overtaking the count.
    #[must_use]
    pub fn live_keys(&self) -> Option<usize> {
        let all = KeyRange::borrowed(b"\0", b"\0");
        let count = self.read(false, |reader| Ok(reader.count(&all, reader.revision)?));
        count.ok()
    }
}
