//! The leases of finished claims, kept briefly for the next ones: that saves two writes for each item.

use std::collections::VecDeque;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use antidote::Mutex;

use crate::client::Inner;
use crate::driver::now;
use crate::lease::Lease;

/// An idle lease is revoked after one to two times this.
const IDLE_TIME: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct IdleLeases(Mutex<Pool>);

#[derive(Default)]
struct Pool {
    /// The idle leases, each with the time since when it is idle, oldest first.
    leases: VecDeque<(Lease, Instant)>,
    has_sweeper: bool,
}

impl IdleLeases {
    pub(super) fn take(&self) -> Option<Lease> {
        let mut pool = self.0.lock();
        let newest_first = std::iter::from_fn(|| pool.leases.pop_back());
        let mut leases = newest_first.map(|(lease, _)| lease);
        leases.find(|lease| !lease.is_lost())
    }

    /// The lease must have no keys.
    pub(super) fn keep(self: &Arc<Self>, inner: &Inner, lease: Lease) {
        let mut pool = self.0.lock();
        pool.leases.push_back((lease, now()));
        if !std::mem::replace(&mut pool.has_sweeper, true) {
            let closing = inner.closing.clone();
            let sweeper = closing.run_until_cancelled_owned(sweep(Arc::downgrade(self)));
            inner.tasks.spawn_on(sweeper, &inner.runtime);
        }
    }
}

async fn sweep(idle: Weak<IdleLeases>) {
    loop {
        let start = now();
        tokio::time::sleep(IDLE_TIME).await;
        let Some(idle) = idle.upgrade() else { return };
        let mut pool = idle.0.lock();
        pool.leases.retain(|(_, since)| *since > start);
        if pool.leases.is_empty() {
            pool.has_sweeper = false;
            return;
        }
    }
}
