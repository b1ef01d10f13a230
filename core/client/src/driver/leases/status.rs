//! Whether a lease still holds, by a clock that counts suspend.
//!
//! The renewal task and the lease's owner share this. The owner compares the deadline itself: after
//! a pause of the process, it may run before the renewal task does.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use antidote::Mutex;
use tokio_util::sync::CancellationToken;

use crate::engine::leases::BootTime;
use crate::metrics::{Counters, count};

/// The time since boot, including suspend, during which a server's clock goes on.
#[cfg(unix)]
pub(crate) fn boot_time() -> BootTime {
    use rustix::time::{ClockId, clock_gettime};
    #[cfg(target_os = "linux")]
    let time = clock_gettime(ClockId::Boottime);
    // On macOS this clock counts suspend, unlike `Instant`.
    #[cfg(not(target_os = "linux"))]
    let time = clock_gettime(ClockId::Monotonic);
    let time = Duration::try_from(time).unwrap_or_default();
    if cfg!(feature = "_paused-clock") {
        return time + crate::driver::now().saturating_duration_since(std::time::Instant::now());
    }
    time
}

/// The time since the first call.
#[cfg(not(unix))]
pub(crate) fn boot_time() -> BootTime {
    use std::sync::LazyLock;
    use std::time::Instant;
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    START.elapsed()
}

/// The status of one lease. Once lost, it stays lost; once released, it cannot become lost.
#[derive(Debug, Default)]
pub(crate) struct LeaseStatus {
    /// `None` before the grant and after the release.
    term: Mutex<Option<Term>>,
    lost: CancellationToken,
    counters: Arc<Counters>,
    /// The guards with this lease whose work may be running. While there is one, nothing revokes the lease.
    guards: AtomicUsize,
    has_revoker: AtomicBool,
    /// The TTL of a lease that has no deadline on this side.
    patience: OnceLock<Duration>,
}

#[derive(Debug)]
struct Term {
    deadline: BootTime,
    /// Cancelled when the cluster that granted the lease is restored or replaced.
    cluster_replaced: CancellationToken,
}

impl LeaseStatus {
    pub(crate) fn new(counters: Arc<Counters>) -> Arc<Self> {
        Arc::new(Self {
            counters,
            ..Self::default()
        })
    }

    /// From now on the lease is lost only when a server says so, and is renewed through any outage.
    pub(crate) fn outlast_outages(&self, ttl: Duration) {
        let _ = self.patience.set(ttl);
    }

    pub(super) fn patience(&self) -> Option<Duration> {
        self.patience.get().copied()
    }

    pub(crate) fn is_guarding(&self) -> bool {
        self.guards.load(Ordering::SeqCst) > 0
    }

    pub(crate) fn add_guard(&self) {
        self.guards.fetch_add(1, Ordering::SeqCst);
    }

    pub(crate) fn remove_guard(&self) {
        self.guards.fetch_sub(1, Ordering::SeqCst);
    }

    /// True for the first caller after the last guard has gone, so that many guards cause one revocation.
    pub(crate) fn take_revocation(&self) -> bool {
        !self.is_guarding() && !self.has_revoker.swap(true, Ordering::SeqCst)
    }

    pub(crate) fn granted(&self, deadline: BootTime, cluster_replaced: CancellationToken) {
        *self.term.lock() = Some(Term {
            deadline,
            cluster_replaced,
        });
    }

    pub(super) fn renewed(&self, deadline: BootTime) {
        if let Some(term) = &mut *self.term.lock() {
            term.deadline = deadline;
        }
    }

    pub(crate) fn lose(&self) {
        let term = self.term.lock();
        if let Some(term) = &*term {
            self.count_and_signal(term);
        }
    }

    /// Signals a loss that the program has caused by closing the client, and that no metric counts.
    pub(super) fn close(&self) {
        let term = self.term.lock();
        if term.is_some() {
            self.lost.cancel();
        }
    }

    /// The term's lock makes the loss count once. Whoever sees the signal also finds the loss in the metrics.
    fn count_and_signal(&self, _locked: &Term) {
        if !self.lost.is_cancelled() {
            count(&self.counters.leases_lost);
            self.lost.cancel();
        }
    }

    /// The owner releases the lease. Returns whether it was lost before.
    pub(crate) fn release(&self) -> bool {
        self.is_lost();
        *self.term.lock() = None;
        self.lost.is_cancelled()
    }

    /// Reads the clock, and signals the loss if nothing has yet.
    pub(crate) fn is_lost(&self) -> bool {
        if let Some(term) = &*self.term.lock()
            && ((self.patience().is_none() && term.deadline <= boot_time())
                || term.cluster_replaced.is_cancelled())
        {
            self.count_and_signal(term);
        }
        self.lost.is_cancelled()
    }

    /// The time until the deadline; zero once it has passed. Without a deadline, the TTL.
    pub(crate) fn remaining(&self) -> Duration {
        let deadline = self.term.lock().as_ref().map(|term| term.deadline);
        self.patience()
            .unwrap_or_else(|| deadline.unwrap_or_default().saturating_sub(boot_time()))
    }

    /// Resolves at the loss. Every poll reads the clock, so a timeout around it cannot win after a pause.
    pub(crate) async fn lost(self: Arc<Self>) {
        let mut cancelled = pin!(self.lost.cancelled());
        poll_fn(|context| {
            self.is_lost();
            cancelled.as_mut().poll(context)
        })
        .await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn granted() -> (Arc<LeaseStatus>, CancellationToken) {
        let (status, cluster) = (LeaseStatus::new(Arc::default()), CancellationToken::new());
        status.granted(Duration::MAX, cluster.clone());
        assert!(!status.is_lost());
        (status, cluster)
    }

    #[test]
    fn a_late_renewal_does_not_undo_a_reported_loss() {
        let (status, _cluster) = granted();
        status.renewed(boot_time());
        assert!(status.is_lost());
        assert_eq!(status.remaining(), Duration::ZERO);
        status.renewed(Duration::MAX);
        assert!(status.is_lost() && status.release());
    }

    #[test]
    fn a_loss_is_counted_once_and_before_its_owner_sees_it() {
        let (status, _cluster) = granted();
        status.renewed(boot_time());
        assert!(status.is_lost());
        assert_eq!(status.counters.snapshot().leases_lost, 1);
        status.lose();
        assert_eq!(status.counters.snapshot().leases_lost, 1);

        let (closed, _cluster) = granted();
        closed.close();
        assert!(closed.is_lost());
        assert_eq!(closed.counters.snapshot().leases_lost, 0);
    }

    #[test]
    fn a_lease_is_lost_with_its_cluster() {
        let (status, cluster) = granted();
        cluster.cancel();
        assert!(status.release());
    }

    #[test]
    fn a_released_lease_is_never_lost() {
        let (status, cluster) = granted();
        assert!(!status.release());
        status.renewed(Duration::ZERO);
        status.lose();
        cluster.cancel();
        assert!(!status.is_lost());
    }
}
