//! The limit on a listener's open connections, and their counts.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Admits connections up to a limit.
pub struct ConnectionLimit {
    permits: Arc<Semaphore>,
    limit: usize,
    accepted: AtomicU64,
    rejected: AtomicU64,
}

impl ConnectionLimit {
    pub fn new(limit: usize) -> Arc<Self> {
        let limit = limit.min(Semaphore::MAX_PERMITS);
        Arc::new(Self {
            permits: Arc::new(Semaphore::new(limit)),
            limit,
            accepted: AtomicU64::new(0),
            rejected: AtomicU64::new(0),
        })
    }

    /// The permit that a new connection holds until it closes; `None` at the limit.
    pub fn admit(&self) -> Option<OwnedSemaphorePermit> {
        let permit = Arc::clone(&self.permits).try_acquire_owned().ok();
        let outcome = match permit {
            Some(_) => &self.accepted,
            None => &self.rejected,
        };
        outcome.fetch_add(1, Relaxed);
        permit
    }

    pub fn limit(&self) -> usize {
        self.limit
    }

    pub fn open(&self) -> usize {
        self.limit - self.permits.available_permits()
    }

    pub fn accepted(&self) -> u64 {
        self.accepted.load(Relaxed)
    }

    pub fn rejected(&self) -> u64 {
        self.rejected.load(Relaxed)
    }
}
