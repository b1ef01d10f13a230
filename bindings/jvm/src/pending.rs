//! Picks and admissions that Java holds as tickets until it reports or releases them.

use std::sync::atomic::{AtomicU64, Ordering};

use antidote::Mutex;
use quorate_bridge::Tickets;

/// Threads are spread over this many tables, each with its own lock and bound.
const SHARDS: u64 = 16;

/// Values by ticket. Tickets are positive and never reused, and any thread can redeem them.
pub(crate) struct Pending<T>([Shard<T>; SHARDS as usize]);

/// Aligned so that shards share no cache line.
#[repr(align(128))]
struct Shard<T>(Mutex<Tickets<T>>);

impl<T> Pending<T> {
    pub(crate) fn new() -> Self {
        Self(std::array::from_fn(|_| Shard(Mutex::default())))
    }

    pub(crate) fn insert(&self, value: T) -> i64 {
        static THREADS: AtomicU64 = AtomicU64::new(0);
        thread_local! {
            static SHARD: u64 = THREADS.fetch_add(1, Ordering::Relaxed) % SHARDS;
        }
        let shard = SHARD.with(|shard| *shard);
        let inner = self.0[shard as usize].0.lock().insert(value);
        (inner * SHARDS + shard).cast_signed()
    }

    pub(crate) fn with<R>(&self, ticket: i64, read: impl FnOnce(&T) -> R) -> Option<R> {
        let (shard, inner) = self.locate(ticket);
        shard.lock().get(inner).map(read)
    }

    pub(crate) fn remove(&self, ticket: i64) -> Option<T> {
        let (shard, inner) = self.locate(ticket);
        shard.lock().remove(inner)
    }

    fn locate(&self, ticket: i64) -> (&Mutex<Tickets<T>>, u64) {
        let ticket = ticket.cast_unsigned();
        (&self.0[(ticket % SHARDS) as usize].0, ticket / SHARDS)
    }
}
