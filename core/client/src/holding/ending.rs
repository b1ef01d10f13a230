//! When a guard is released. This is the rule for every recipe and every language:
//!
//! **A guard is released only when its work has ended, its owner has asked, or the process can run no more of it. In
//! doubt, the client signals the loss, stops renewing, and lets the TTL pass.**
//!
//! A binding only reports what it knows, through [`Closing`] and the methods of [`Fence`] in this file.

use std::collections::HashMap;
use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use antidote::Mutex;
use futures::future::join_all;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::limits::Supervision;
use super::{Hold, Worker, Workers, watch_over};
use crate::client::Inner;
use crate::driver::leases::{renew, revoke_quietly};
use crate::fence::Fence;
use crate::notice::notice;

const CLIENT_CLOSED: &str = "its client was closed";

/// The circumstances in which a client is closed. They decide what happens to its guards.
#[derive(Clone, Debug)]
pub enum Closing {
    /// The program closes it, from this worker if that is known. The closer's own guards are released, and the others
    /// expire unless their work ends earlier.
    By(Option<Worker>),
    /// The process is shutting down, but may finish its work first. Guards signal their loss, and stay renewed until
    /// their work ends or the client is closed again.
    Stopping,
    /// None of the program's code can run any more. All guards are released.
    Ended,
}

/// The progress of a hold towards its end. Each token is cancelled at most once.
#[derive(Debug, Default)]
pub(super) struct Ending {
    /// The lease may be revoked.
    pub(super) work_ended: CancellationToken,
    /// The lease is left to expire.
    abandoned: CancellationToken,
    /// See [`Closing::Stopping`].
    stopping: CancellationToken,
    /// The guard is gone, so nothing will report the end of its work.
    orphaned: CancellationToken,
    /// The hold's task has ended, after any revocation of its own.
    pub(super) settled: CancellationToken,
}

/// The holds of a client whose work may be running, by their address.
#[derive(Debug, Default)]
pub(crate) struct Holds(Mutex<HashMap<usize, Arc<Hold>>>);

impl Holds {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.lock().is_empty()
    }

    /// Applies the rule to the guards of a client that has begun to close. The future waits for the releases.
    pub(crate) fn close(&self, closing: &Closing) -> impl Future<Output = ()> + use<> {
        let mut holds: Vec<_> = self.0.lock().values().cloned().collect();
        for hold in &holds {
            hold.interrupt(CLIENT_CLOSED);
            match closing {
                Closing::Ended => hold.end_work(),
                Closing::Stopping => hold.ending.stopping.cancel(),
                Closing::By(closer) if hold.is_owned_by(closer.as_ref()) => hold.end_work(),
                Closing::By(_) => hold.abandon(CLIENT_CLOSED),
            }
        }
        holds.retain(|hold| hold.ending.work_ended.is_cancelled());
        async move {
            join_all(holds.iter().map(|hold| hold.ending.settled.cancelled())).await;
        }
    }
}

impl Hold {
    fn is_owned_by(&self, closer: Option<&Worker>) -> bool {
        self.is_released_at_close.load(Relaxed)
            || closer.is_some_and(|closer| self.workers.lock().are_only(closer))
    }

    /// Signals the loss, so that the work stops. The lease stays as it is.
    pub(super) fn interrupt(&self, cause: &'static str) {
        let _ = self.cause.set(cause);
        self.lose();
    }

    fn abandon(&self, cause: &'static str) {
        self.interrupt(cause);
        self.ending.abandoned.cancel();
    }

    fn end_work(&self) {
        self.lease.set_guarding(false);
        self.ending.work_ended.cancel();
    }
}

/// Reports the end of a hold's work when it is dropped.
pub(super) struct Work(Arc<Hold>);

impl Work {
    pub(super) fn begin(
        inner: &Arc<Inner>,
        hold: &Arc<Hold>,
        supervision: Supervision,
        ttl: Duration,
    ) -> Self {
        hold.lease.set_guarding(true);
        let id = Arc::as_ptr(hold).addr();
        inner.holds.0.lock().insert(id, hold.clone());
        let work = Self(hold.clone());
        let (inner, hold) = (inner.clone(), hold.clone());
        tokio::spawn(async move {
            let _settled = hold.ending.settled.clone().drop_guard();
            run(&inner, &hold, supervision, ttl).await;
            inner.holds.0.lock().remove(&id);
        });
        work
    }
}

impl Drop for Work {
    fn drop(&mut self) {
        let hold = &self.0;
        if hold.is_collectable.load(Relaxed) && !hold.released.is_cancelled() && hold.is_lost() {
            hold.ending.abandoned.cancel();
            hold.ending.orphaned.cancel();
        } else {
            hold.released.cancel();
            hold.end_work();
        }
    }
}

/// The task of a hold. It outlives the client's other tasks, so it renews and revokes by itself once those have ended.
async fn run(inner: &Arc<Inner>, hold: &Hold, supervision: Supervision, ttl: Duration) {
    let (ending, id) = (&hold.ending, hold.lease_id);
    let calls = || inner.calls.with_gate(CancellationToken::new());
    let renew_while_stopping = async {
        ending.stopping.cancelled().await;
        if !hold.lease.remaining().is_zero() {
            while Box::pin(renew(&calls(), id)).await != Ok(false) {
                sleep(ttl / 3).await;
            }
        }
    };
    let hold_on = async {
        tokio::join!(watch_over(inner, hold), renew_while_stopping);
        pending().await
    };
    let expire = async {
        tokio::select! {
            biased;
            () = ending.abandoned.cancelled() => {}
            // A claim that is being acknowledged has no more work, and its lease may serve the next one.
            Some(cause) = hold.released.run_until_cancelled(supervision.exceeded(hold)) => {
                hold.abandon(cause);
                notice!("{} {:?} was lost: {cause}", hold.kind, hold.name);
            }
            () = hold_on => {}
        }
        inner.leases.remove(id);
        // The work gets a whole TTL from the signal. If this fails, it has the rest of the current one.
        if !hold.lease.remaining().is_zero() {
            let _ = Box::pin(renew(&calls(), id)).await;
        }
        inner.disconnect_if_closed();
        ending.orphaned.cancelled().await;
        sleep(ttl).await;
    };
    tokio::select! {
        biased;
        () = ending.work_ended.cancelled() => {}
        () = Box::pin(expire) => {}
    }
    // A claim's lease may already guard the next claim.
    if inner.closing.is_cancelled() && !hold.lease.is_guarding() {
        Box::pin(revoke_quietly(&calls(), id)).await;
        inner.disconnect_if_closed();
    }
}

/// For the bindings. Not a stable API.
#[doc(hidden)]
impl Fence {
    /// Names the thread that acquired the guard, or `None` if the work can run anywhere. From then on, only
    /// [`Fence::add_worker`] adds others.
    pub fn set_worker(&self, worker: Option<Worker>) {
        *self.hold.workers.lock() = Workers::named(worker);
    }

    /// Records that the calling thread uses the guard too.
    pub fn add_worker(&self) {
        self.hold.workers.lock().add(Worker::current());
    }

    /// The guard's owner is about to close the client, which then releases it.
    pub fn release_at_close(&self) {
        self.hold.is_released_at_close.store(true, Relaxed);
    }

    /// A garbage collector may drop the guard after its loss, which then does not show that the work has ended.
    pub fn set_collectable(&self) {
        self.hold.is_collectable.store(true, Relaxed);
    }

    /// Signals the loss to work that has outlived its block, and lets the TTL pass unless the guard is released earlier.
    pub fn abandon(&self) {
        self.hold.abandon("its block has ended");
    }
}
