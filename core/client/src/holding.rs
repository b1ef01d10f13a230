//! Holding a leased key, and noticing its loss: what every guard and leadership has inside.

mod ending;
mod limits;

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Weak};
use std::time::Duration;

use antidote::Mutex;
use quorate_proto::v1::queue_finish::Verb;
use quorate_types::{Error, ErrorCode};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

pub use self::ending::Closing;
pub(crate) use self::ending::Holds;
pub use self::limits::HoldLimits;
pub(crate) use self::limits::Supervision;
use crate::client::Inner;
use crate::driver::call::closed;
use crate::driver::leases::LeaseStatus;
use crate::engine::hold::{BLOCK_ENDED, Cause, Event, LOST, OVERDUE, State};
use crate::engine::job::Standing;
use crate::engine::ticket::single;
use crate::error::{Operation, is_denial};
use crate::fence::Fence;
use crate::lease::Lease;
use crate::waiting::{WITHDRAWAL, deletion, patient_range};

/// The time to live of a lock that names none.
pub const DEFAULT_TTL: Duration = Duration::from_secs(10);
/// Shorter holds need no watch. The watch starts in the past, so it misses nothing.
const WATCH_DELAY: Duration = Duration::from_millis(50);

/// The lease and the limits that a successful wait passes on to its guard.
pub(crate) struct Grant {
    pub(crate) lease: Lease,
    pub(crate) supervision: Supervision,
}

/// A held key with its lease. Dropping it revokes the lease in the background.
pub(crate) struct Holding {
    /// First, because it allows the revocation, and keeps that from being taken for a loss.
    work: Work,
    lease: Lease,
    inner: Arc<Inner>,
}

/// Reports the end of a hold's work when it is dropped.
struct Work(Fence);

impl Drop for Work {
    fn drop(&mut self) {
        let hold = &self.0.hold;
        hold.apply(match hold.is_collectable.load(Relaxed) && hold.is_lost() {
            true => Event::Abandoned(LOST),
            false => Event::WorkEnded,
        });
    }
}

/// The state that a [`Holding`] shares with its fences and background tasks.
#[derive(Debug)]
pub(crate) struct Hold {
    /// Weak, so that a fence that outlives its guard does not keep the client running.
    pub(crate) client: Weak<Inner>,
    pub(crate) kind: &'static str,
    pub(crate) name: String,
    /// The group of a partition. Its worker shares one lease among its holds, so it also renews that lease and watches
    /// their keys.
    group: Option<String>,
    pub(crate) key: Vec<u8>,
    /// The key's create revision: the fencing token.
    pub(crate) token: i64,
    pub(crate) lease_id: i64,
    lease: Arc<LeaseStatus>,
    ttl: Duration,
    state: watch::Sender<State>,
    /// Cancelled when the hold's task has ended, after any revocation of its own.
    pub(crate) settled: CancellationToken,
    is_scoped: AtomicBool,
    /// Whether a loop ends the guard if its work outlasts a limit. Until then, the lease is renewed.
    is_job: AtomicBool,
    /// Whether the program has declared that the work ends before the client is closed.
    ends_before_close: AtomicBool,
    is_collectable: AtomicBool,
    /// Whether its work runs in another process.
    is_remote: AtomicBool,
    /// The client's count of outages, at the grant.
    pub(crate) earlier_outages: u64,
    pub(crate) verdict: Mutex<Verdict>,
}

/// The program's statement about its work, which a claim or a run stores when it ends.
#[derive(Clone, Debug, Default)]
pub(crate) struct Verdict {
    pub(crate) error: Option<String>,
    /// How long a released item waits for its next delivery.
    pub(crate) delay: Option<Duration>,
    /// How a claim ends unless it is acknowledged; by default it is released.
    pub(crate) verb: Option<Verb>,
    /// Whether the job's lane goes on, and so wants the next item.
    pub(crate) continues: bool,
}

impl Hold {
    /// The only way in which the state changes.
    pub(crate) fn apply(&self, event: Event) {
        self.state.send_if_modified(|state| {
            let next = state.after(event, self.is_scoped.load(Relaxed));
            if next.has_ended() && !state.has_ended() {
                self.lease.remove_guard();
            }
            std::mem::replace(state, next) != next
        });
    }

    fn state(&self) -> State {
        *self.state.borrow()
    }

    pub(crate) async fn until(&self, condition: impl Fn(State) -> bool) {
        let _ = self
            .state
            .subscribe()
            .wait_for(|&state| condition(state))
            .await;
    }

    /// The state of a job's guard, for [`crate::engine::job`].
    pub(crate) fn standing(&self) -> Standing {
        match self.state().loss() {
            Some(OVERDUE) => Standing::Overdue,
            None | Some(BLOCK_ENDED) if !self.lease.is_lost() => Standing::Held,
            _ => Standing::Lost,
        }
    }

    /// The cause of the loss, if one was signalled.
    pub(crate) fn loss(&self) -> Option<Cause> {
        self.state().loss()
    }

    /// The cause of the loss, if the work has not ended since.
    pub(crate) fn outlasted(&self) -> Option<Cause> {
        Some(self.state())
            .filter(|state| !state.has_ended())?
            .loss()
    }

    pub(crate) async fn lost(self: Arc<Self>) {
        tokio::select! {
            biased;
            () = self.lease.clone().lost() => {}
            () = self.until(|state| state.loss().is_some()) => {}
        }
    }

    pub(crate) fn remaining(&self) -> Duration {
        self.lease.remaining()
    }

    /// Reads the clock, since the hold's task may not have run after a pause.
    pub(crate) fn is_lost(&self) -> bool {
        self.lease.is_lost() || self.state().loss().is_some()
    }

    /// Whether it is lost or released.
    pub(crate) fn has_ended(&self) -> bool {
        self.lease.is_lost() || self.state() != State::Held
    }

    /// Resolves when it is lost or released.
    pub(crate) async fn ended(&self) {
        self.until(|state| state != State::Held).await;
    }

    pub(crate) fn lost_error(&self) -> Error {
        let cause = self.state().loss().unwrap_or(LOST);
        Error::new(
            ErrorCode::LockLost,
            format!("{self} was already lost: {cause}"),
        )
    }

    /// The error of a write that comes too late.
    pub(crate) fn ended_error(&self) -> Error {
        if self.is_lost() {
            return self.lost_error();
        }
        Error::new(ErrorCode::LockLost, format!("{self} was already released"))
    }
}

impl fmt::Display for Hold {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} \"{}\"", self.kind, self.name)?;
        (self.group.iter()).try_for_each(|group| write!(f, " of \"{group}\""))
    }
}

impl Holding {
    /// `key` is attached to `lease` and was created at `token`. `kind` precedes the name in messages.
    ///
    /// # Errors
    /// [`ErrorCode::Closed`].
    pub(crate) fn new(
        inner: &Arc<Inner>,
        kind: &'static str,
        name: &str,
        grant: Grant,
        key: Vec<u8>,
        token: i64,
    ) -> Result<Self, Error> {
        Self::in_group(inner, kind, name, None, grant, key, token)
    }

    /// The same; with a `group`, for a partition on a [shared](Lease::share) lease.
    pub(crate) fn in_group(
        inner: &Arc<Inner>,
        kind: &'static str,
        name: &str,
        group: Option<String>,
        Grant { lease, supervision }: Grant,
        key: Vec<u8>,
        token: i64,
    ) -> Result<Self, Error> {
        let hold = Arc::new(Hold {
            client: Arc::downgrade(inner),
            kind,
            name: name.to_owned(),
            group,
            key,
            token,
            lease_id: lease.id(),
            lease: lease.status().clone(),
            ttl: lease.ttl(),
            state: watch::Sender::new(State::Held),
            settled: CancellationToken::new(),
            is_job: AtomicBool::new(false),
            ends_before_close: AtomicBool::new(false),
            is_scoped: AtomicBool::new(false),
            is_collectable: AtomicBool::new(false),
            is_remote: AtomicBool::new(false),
            earlier_outages: inner.calls.outages(),
            verdict: Mutex::default(),
        });
        Holds::start(inner, &hold, supervision);
        let holding = Self {
            work: Work(Fence { hold }),
            lease,
            inner: inner.clone(),
        };
        // A close that began before the work may have revoked the lease as a waiter's.
        if inner.closing.is_cancelled() {
            return Err(closed(Operation::on(kind, name.as_bytes())));
        }
        Ok(holding)
    }

    pub(crate) fn inner(&self) -> &Arc<Inner> {
        &self.inner
    }

    pub(crate) fn fence(&self) -> &Fence {
        &self.work.0
    }

    pub(crate) fn verdict(&self) -> Verdict {
        self.fence().hold.verdict.lock().clone()
    }

    pub(crate) fn token(&self) -> i64 {
        self.fence().hold.token
    }

    pub(crate) fn is_lost(&self) -> bool {
        self.fence().hold.is_lost()
    }

    pub(crate) fn lost_error(&self) -> Error {
        self.fence().hold.lost_error()
    }

    /// From now on the key's deletion is no loss, and fenced writes fail.
    pub(crate) fn end_work(&self) {
        self.fence().hold.apply(Event::WorkEnded);
    }

    /// Ends the work, and leaves the lease to the caller.
    pub(crate) fn into_lease(self) -> Lease {
        self.end_work();
        self.lease
    }

    /// Revokes the lease now.
    ///
    /// # Errors
    /// [`ErrorCode::LockLost`] if it was lost before; [`ErrorCode::Unavailable`] or
    /// [`ErrorCode::Timeout`] if no server answers: it then ends by its time to live at the latest.
    /// [`ErrorCode::Closed`] if closing the client has released it.
    pub(crate) async fn release(self) -> Result<(), Error> {
        let hold = self.fence().hold.clone();
        let was_lost = hold.is_lost();
        let was_released = hold.state().has_ended();
        let result = self.into_lease().revoke().await;
        if result
            .as_ref()
            .is_err_and(|error| error.code() == ErrorCode::Closed)
        {
            // The hold's task revokes the lease.
            let _ = tokio::time::timeout(WITHDRAWAL, hold.settled.cancelled()).await;
        }
        match result {
            Ok(()) if !was_lost => Ok(()),
            Err(error)
                if error.code() != ErrorCode::SessionExpired && (was_released || !was_lost) =>
            {
                Err(error)
            }
            _ => Err(hold.lost_error()),
        }
    }
}

impl fmt::Debug for Holding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.fence().fmt(f)
    }
}

/// Signals the loss when the key is deleted although its lease lives, since the next waiter then
/// holds. The lock also counts as lost if the user may no longer watch the key.
async fn watch_over(inner: &Arc<Inner>, hold: &Hold) {
    let (key, token) = (&hold.key, hold.token);
    let gone = async {
        tokio::time::sleep(WATCH_DELAY).await;
        let mut from = token + 1;
        loop {
            match deletion(inner, key.clone(), from).await {
                Ok(()) => {}
                Err(error) if is_denial(&error) => return error.to_string(),
                Err(error) => {
                    tracing::debug!(%error, "cannot watch the key of a held lock");
                    return std::future::pending().await;
                }
            }
            // Deleted, or the history is gone: the key itself decides.
            match patient_range(inner, &single(key)).await {
                Ok(result) if result.kvs.iter().any(|kv| kv.create_revision == token) => {
                    from = result.revision + 1;
                }
                Ok(_) => return "its key was deleted".to_owned(),
                Err(error) if is_denial(&error) => return error.to_string(),
                Err(_) => return std::future::pending().await,
            }
        }
    };
    tokio::select! {
        biased;
        () = hold.ended() => {}
        () = inner.closing.cancelled() => {}
        cause = gone => {
            tracing::warn!(key = %key.escape_ascii(), cause, "a held lock was lost");
            hold.apply(Event::Lost);
        }
    }
}
