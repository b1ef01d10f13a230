//! Waiting until a counter is below a limit.

use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::sync::{Mutex, Notify};

/// A limit with a queue. Waiters pass one at a time, so that each sees what the one before has added.
pub(super) struct Gate {
    pub(super) limit: usize,
    queue: Mutex<()>,
    opened: Notify,
}

impl Gate {
    pub(super) fn new(limit: usize) -> Self {
        Self {
            limit,
            queue: Mutex::new(()),
            opened: Notify::new(),
        }
    }

    pub(super) fn is_open(&self, used: &AtomicUsize) -> bool {
        used.load(Ordering::SeqCst) < self.limit
    }

    /// The future must be polled whenever it is woken, or dropped: it holds up the queue.
    pub(super) async fn wait(&self, used: &AtomicUsize) {
        if self.is_open(used) {
            return;
        }
        let _turn = self.queue.lock().await;
        loop {
            let opened = self.opened.notified();
            if self.is_open(used) {
                return;
            }
            opened.await;
        }
    }

    /// To be called after the counter went down by `amount` from `before`.
    pub(super) fn released(&self, before: usize, amount: usize) {
        if before >= self.limit && before.saturating_sub(amount) < self.limit {
            self.opened.notify_waiters();
        }
    }
}
