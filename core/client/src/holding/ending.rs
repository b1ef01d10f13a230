//! Carries out the states of [`crate::engine::hold`]: a hold's task, and the events of a close and of the bindings.

use std::collections::HashMap;
use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use antidote::Mutex;
use futures::future::{OptionFuture, join_all};
use quorate_proto::queue::{MAX_ERROR_BYTES, check_delay};
use quorate_proto::v1::queue_finish::Verb;
use quorate_types::Error;
use tokio::time::sleep;

use super::limits::Supervision;
use super::{Hold, watch_over};
use crate::client::Inner;
use crate::driver::leases::{keep_renewing, renew, revoke_quietly};
use crate::engine::hold::{BLOCK_ENDED, CLOSED, Event, State};
use crate::fence::Fence;
use crate::notice::notice;

/// The time after a loss at which work that still runs is reported.
const LATE_WORK: Duration = Duration::from_secs(30);

/// The circumstances in which a client is closed. They decide what happens to its guards.
#[derive(Clone, Copy, Debug)]
pub enum Closing {
    /// Work may go on under its guards, so none is released unless the program has [asked for that](Fence::release_at_close).
    Running,
    /// The process is shutting down, but may finish its work first.
    Stopping,
    /// None of the program's code can run any more. All guards are released.
    Ended,
}

/// The holds of a client whose work may be running, by their address.
#[derive(Debug, Default)]
pub(crate) struct Holds(Mutex<HashMap<usize, Arc<Hold>>>);

impl Holds {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.lock().is_empty()
    }

    /// Starts the task of a new hold.
    pub(super) fn start(inner: &Arc<Inner>, hold: &Arc<Hold>, limits: Supervision) {
        hold.lease.add_guard();
        let id = Arc::as_ptr(hold).addr();
        inner.holds.0.lock().insert(id, hold.clone());
        let (inner, hold) = (inner.clone(), hold.clone());
        tokio::spawn(async move {
            let _settled = hold.settled.clone().drop_guard();
            run(&inner, &hold, limits).await;
            inner.holds.0.lock().remove(&id);
        });
    }

    /// Notifies the holds of a client that has begun to close. The future waits for the releases.
    pub(crate) fn close(&self, closing: Closing) -> impl Future<Output = ()> + use<> {
        let mut holds: Vec<_> = self.0.lock().values().cloned().collect();
        for hold in &holds {
            hold.apply(Event::Stopped(CLOSED));
            match closing {
                Closing::Stopping => {}
                _ if hold.is_remote.load(Relaxed) => hold.apply(Event::Closed),
                Closing::Running if !hold.ends_before_close.load(Relaxed) => {
                    hold.apply(Event::Closed)
                }
                Closing::Running | Closing::Ended => hold.apply(Event::WorkEnded),
            }
        }
        holds.retain(|hold| hold.state().has_ended());
        async move {
            join_all(holds.iter().map(|hold| hold.settled.cancelled())).await;
        }
    }
}

/// The task of a hold. It outlives the client's other tasks, so it renews and revokes by itself once those have ended.
async fn run(inner: &Arc<Inner>, hold: &Hold, supervision: Supervision) {
    let (calls, id, ttl) = (|| inner.calls.ungated(), hold.lease_id, hold.ttl);
    let has_own_lease = hold.group.is_none();
    let drain = async {
        // Until then, the client's renewal task has the lease.
        hold.lease.clone().lost().await;
        if !inner.closing.is_cancelled() {
            hold.apply(Event::Lost);
        }
        hold.until(|state| has_own_lease && matches!(state, State::Draining(_)))
            .await;
        let report = async {
            sleep(LATE_WORK).await;
            notice!(
                "{hold} was lost, but passes on only when its work ends; stop the work on a loss, or set a longest hold"
            );
            pending().await
        };
        tokio::select! {
            () = Box::pin(keep_renewing(inner, id, ttl)) => {}
            () = report => {}
        }
    };
    let hold_on = async {
        let watch = OptionFuture::from(has_own_lease.then(|| Box::pin(watch_over(inner, hold))));
        tokio::join!(watch, supervision.enforce(hold), drain);
        pending().await
    };
    let expire = async {
        tokio::select! {
            biased;
            () = hold.until(|state| matches!(state, State::Expiring(_))) => {}
            () = hold_on => {}
        }
        if has_own_lease {
            if !hold.is_job.load(Relaxed) {
                inner.leases.remove(id);
            }
            // The work gets a whole TTL from the signal. If this fails, it has the rest of the current one.
            if !hold.lease.remaining().is_zero() {
                let _ = Box::pin(renew(&calls(), id)).await;
            }
            inner.disconnect_if_closed();
        }
        sleep(ttl).await;
    };
    tokio::select! {
        biased;
        () = hold.until(State::has_ended) => {}
        () = Box::pin(expire) => {}
    }
    // A claim's lease may already guard the next claim, and a partition's guards others.
    if inner.closing.is_cancelled() && hold.lease.take_revocation() {
        Box::pin(revoke_quietly(&calls(), id)).await;
        inner.disconnect_if_closed();
    }
}

/// For the bindings. Not a stable API.
#[doc(hidden)]
impl Fence {
    /// The caller will release the guard when its work has ended, so the lease is renewed until then, also after a loss.
    pub fn set_scoped(&self) {
        self.hold.is_scoped.store(true, Relaxed);
    }

    /// The TTL of the guard's lease.
    #[must_use]
    pub fn ttl(&self) -> Duration {
        self.hold.ttl
    }

    /// A garbage collector may drop the guard after its loss, which then does not show that the work has ended.
    pub fn set_collectable(&self) {
        self.hold.is_collectable.store(true, Relaxed);
    }

    /// The guard is a job's, which its loop ends.
    pub(crate) fn set_job(&self) {
        self.set_scoped();
        self.hold.is_job.store(true, Relaxed);
    }

    /// The program declares that the work ends before the client is closed, which then releases the guard.
    pub fn release_at_close(&self) {
        self.hold.ends_before_close.store(true, Relaxed);
    }

    /// The work goes on in a child process, so this process's exit leaves the guard to expire.
    pub fn set_remote(&self) {
        self.set_collectable();
        self.hold.is_remote.store(true, Relaxed);
    }

    /// Names the error of the work, unless one is named. A released item keeps it; a finished run counts as failed.
    pub fn set_error(&self, error: &str) {
        let fits = |end: &usize| error.is_char_boundary(*end);
        let end = (0..=error.len().min(MAX_ERROR_BYTES)).rfind(fits);
        let mut verdict = self.hold.verdict.lock();
        (verdict.error).get_or_insert_with(|| error[..end.unwrap_or(0)].to_owned());
    }

    /// Sets how long a claim's item waits after its release.
    ///
    /// # Errors
    /// `InvalidArgument` above [`MAX_DELAY`](crate::queue::MAX_DELAY).
    pub fn set_delay(&self, delay: Duration) -> Result<(), Error> {
        check_delay(delay)?;
        self.hold.verdict.lock().delay = Some(delay);
        Ok(())
    }

    /// A claim's release sets its item aside.
    pub fn set_rejected(&self) {
        self.hold.verdict.lock().verb = Some(Verb::Reject);
    }

    /// A claim's release does not count the delivery.
    pub fn set_postponed(&self) {
        self.hold.verdict.lock().verb = Some(Verb::Postpone);
    }

    /// Signals the loss to work that has outlived its block.
    pub fn interrupt(&self) {
        self.hold.apply(Event::Stopped(BLOCK_ENDED));
    }
}
