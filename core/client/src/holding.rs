//! Holding a leased key, and noticing its loss: what every guard and leadership has inside.

mod ending;
mod limits;
mod workers;

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use antidote::Mutex;
use quorate_proto::etcdserverpb::RangeRequest;
use quorate_types::{Error, ErrorCode};
use tokio_util::sync::CancellationToken;

pub use self::ending::Closing;
pub(crate) use self::ending::Holds;
use self::ending::{Ending, Work};
pub use self::limits::HoldLimits;
pub(crate) use self::limits::Supervision;
pub use self::workers::Worker;
use self::workers::Workers;
use crate::client::Inner;
use crate::driver::call::closed;
use crate::driver::leases::LeaseStatus;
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
    _work: Work,
    lease: Lease,
    fence: Fence,
    inner: Arc<Inner>,
}

/// The state that a [`Holding`] shares with its fences and background tasks.
#[derive(Debug)]
pub(crate) struct Hold {
    /// Weak, so that a fence that outlives its guard does not keep the client running.
    pub(crate) client: Weak<Inner>,
    pub(crate) kind: &'static str,
    pub(crate) name: String,
    pub(crate) key: Vec<u8>,
    /// The key's create revision: the fencing token.
    pub(crate) token: i64,
    pub(crate) lease_id: i64,
    lease: Arc<LeaseStatus>,
    /// Cancelled with the lease's loss, or when the key is gone.
    lost: CancellationToken,
    /// Set if this client has caused the loss.
    cause: OnceLock<&'static str>,
    released: CancellationToken,
    ending: Ending,
    workers: Mutex<Workers>,
    is_released_at_close: AtomicBool,
    is_collectable: AtomicBool,
    /// The client's count of requests that met an outage, at the grant.
    pub(crate) earlier_outages: u64,
}

impl Hold {
    /// Records that the calling thread or task works under the guard.
    pub(crate) fn observe_worker(&self) {
        self.workers.lock().observe();
    }

    fn is_lost(&self) -> bool {
        self.lease.is_lost() || self.lost.is_cancelled()
    }

    /// Whether it is lost or released.
    pub(crate) fn has_ended(&self) -> bool {
        self.released.is_cancelled() || self.is_lost()
    }

    /// Resolves when it is lost or released.
    pub(crate) async fn ended(&self) {
        let lost = self.lease.clone().lost(self.lost.clone());
        self.released.run_until_cancelled(lost).await;
    }

    /// Records that a server no longer has the key.
    pub(crate) fn lose(&self) {
        if !self.released.is_cancelled() {
            self.lost.cancel();
        }
    }

    pub(crate) fn lost_error(&self) -> Error {
        let other = "its lease ended, its key was deleted or its permission was revoked";
        self.error(&format!("lost: {}", self.cause.get().unwrap_or(&other)))
    }

    /// The error of a write that comes too late.
    pub(crate) fn ended_error(&self) -> Error {
        if self.released.is_cancelled() && !self.lost.is_cancelled() {
            return self.error("released");
        }
        self.lost_error()
    }

    fn error(&self, state: &str) -> Error {
        let message = format!("{} \"{}\" was already {state}", self.kind, self.name);
        Error::new(ErrorCode::LockLost, message)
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
        Grant { lease, supervision }: Grant,
        key: Vec<u8>,
        token: i64,
    ) -> Result<Self, Error> {
        let hold = Arc::new(Hold {
            client: Arc::downgrade(inner),
            kind,
            name: name.to_owned(),
            key,
            token,
            lease_id: lease.id(),
            lease: lease.status().clone(),
            lost: lease.status().child_token(),
            cause: OnceLock::new(),
            released: CancellationToken::new(),
            ending: Ending::default(),
            workers: Mutex::new(Workers::observed()),
            is_released_at_close: AtomicBool::new(false),
            is_collectable: AtomicBool::new(false),
            earlier_outages: inner.calls.outages(),
        });
        let holding = Self {
            _work: Work::begin(inner, &hold, supervision, lease.ttl()),
            lease,
            fence: Fence { hold },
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
        &self.fence
    }

    pub(crate) fn name(&self) -> &str {
        &self.fence.hold.name
    }

    pub(crate) fn key(&self) -> &[u8] {
        &self.fence.hold.key
    }

    pub(crate) fn token(&self) -> i64 {
        self.fence.hold.token
    }

    pub(crate) fn lease(&self) -> i64 {
        self.lease.id()
    }

    pub(crate) fn is_lost(&self) -> bool {
        self.fence.hold.observe_worker();
        self.fence.hold.is_lost()
    }

    pub(crate) fn lost(&self) -> impl Future<Output = ()> + Send + use<> {
        let hold = self.fence.hold.clone();
        async move {
            hold.observe_worker();
            hold.lease.clone().lost(hold.lost.clone()).await;
        }
    }

    pub(crate) fn lost_error(&self) -> Error {
        self.fence.hold.lost_error()
    }

    pub(crate) fn remaining(&self) -> Duration {
        self.lease.status().remaining()
    }

    /// From now on the key's deletion is no loss, and fenced writes fail.
    pub(crate) fn stop_watching(&self) {
        self.fence.hold.released.cancel();
    }

    /// Stops watching the key, and leaves its lease to the caller.
    pub(crate) fn into_lease(self) -> Lease {
        self.stop_watching();
        self.lease
    }

    /// Revokes the lease now.
    ///
    /// # Errors
    /// [`ErrorCode::LockLost`] if it was lost before; [`ErrorCode::Unavailable`] or
    /// [`ErrorCode::Timeout`] if no server answers: it then ends by its time to live at the latest.
    /// [`ErrorCode::Closed`] if its owner has released it by closing the client.
    pub(crate) async fn release(self) -> Result<(), Error> {
        let hold = self.fence.hold.clone();
        let was_lost = hold.is_lost();
        let was_released = hold.ending.work_ended.is_cancelled();
        let result = self.into_lease().revoke().await;
        if result
            .as_ref()
            .is_err_and(|error| error.code() == ErrorCode::Closed)
        {
            // The hold's task revokes the lease.
            let _ = tokio::time::timeout(WITHDRAWAL, hold.ending.settled.cancelled()).await;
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

impl std::fmt::Debug for Holding {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.fence.fmt(f)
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
            let request = RangeRequest {
                key: key.clone(),
                ..RangeRequest::default()
            };
            match patient_range(inner, &request).await {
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
        () = hold.released.cancelled() => {}
        () = hold.lost.cancelled() => {}
        () = inner.closing.cancelled() => {}
        cause = gone => {
            tracing::warn!(key = %key.escape_ascii(), cause, "a held lock was lost");
            hold.lost.cancel();
        }
    }
}
