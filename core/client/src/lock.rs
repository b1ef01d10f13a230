//! Exclusive locks, shared locks and semaphores between programs in any language.
//!
//! ```no_run
//! # async fn example(client: quorate::Client) -> Result<(), quorate::Error> {
//! let guard = client.lock("nightly-report").acquire().await?;
//! // Resources that take part compare tokens and refuse older ones.
//! println!("working with fencing token {}", guard.token());
//! guard.unlock().await?;
//! # Ok(())
//! # }
//! ```
//!
//! The keys are those of etcd's concurrency package, `<name>/<lease id>`, so programs that use it
//! contend for the same lock. As there, one lock's name must not be another's plus `/` and more.
//!
//! A lock is a lease: a process that is frozen or cut off for longer than the time to live loses it, and may not
//! know yet. What must never happen twice needs the fencing token checked where it happens. A task that hangs keeps
//! its lock, unless it has [`HoldLimits`].

use std::fmt;
use std::sync::{Arc, Weak};
use std::time::Duration;

use antidote::Mutex;
use futures::future::BoxFuture;
use quorate_types::Error;

use crate::Client;
use crate::acquiring::Wanted;
pub use crate::engine::shared_ticket::MAX_LIMIT;
pub use crate::fence::Fence;
use crate::holding::Holding;
pub use crate::holding::{DEFAULT_TTL, HoldLimits};
use crate::kv::{PutOptions, PutResult, Txn, TxnResult};
use crate::waiting::Wait;

/// A lock or a permit to be acquired; see [`Client::lock`] and [`Client::semaphore`].
#[derive(Clone)]
#[must_use = "nothing happens until acquire() or try_acquire()"]
pub struct LockRequest {
    client: Client,
    wanted: Wanted,
}

impl Client {
    /// The lock of this name.
    pub fn lock(&self, name: impl Into<String>) -> LockRequest {
        LockRequest {
            client: self.clone(),
            wanted: Wanted::new(Wait::new("lock", name.into())),
        }
    }

    /// One of the `limit` permits (1 to [`MAX_LIMIT`]) of a semaphore. Permits are granted in order of arrival.
    ///
    /// All holders and waiters must pass the same limit; an idle semaphore has none. A lock of the
    /// same name excludes all permits.
    pub fn semaphore(&self, name: impl Into<String>, limit: u32) -> LockRequest {
        let mut wanted = Wanted::new(Wait::new("semaphore", name.into()));
        wanted.limit = Some(limit);
        LockRequest {
            client: self.clone(),
            wanted,
        }
    }
}

impl LockRequest {
    /// Holds the lock together with other shared holders, but never with an exclusive one. It waits
    /// for earlier exclusive waiters, so those do not starve.
    pub fn shared(mut self) -> Self {
        self.wanted.shared = true;
        self
    }

    /// How long the lock outlives a program that vanishes. Default: 10 s; rounded up to whole
    /// seconds; the server may raise it.
    pub fn ttl(mut self, ttl: Duration) -> Self {
        self.wanted.wait.ttl = ttl;
        self
    }

    /// How long to wait in the queue. Default: as long as it takes. Zero tries once.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.wanted.wait.timeout = Some(timeout);
        self
    }

    /// A health check and a longest hold, which end the guard if the program hangs. Default: none.
    pub fn limits(mut self, limits: HoldLimits) -> Self {
        self.wanted.wait.limits = limits;
        self
    }

    /// Waits for the lock, first come, first served. Dropping the future leaves the wait queue.
    ///
    /// Once it has reached a server, the call outlasts any outage. If its lease ends meanwhile, it
    /// queues again at the end.
    ///
    /// # Errors
    /// [`ErrorCode::Timeout`](crate::ErrorCode) after [`LockRequest::timeout`], having left the wait
    /// queue; `Unavailable` or `Timeout` if it reaches no server within that timeout, or without one within
    /// the request timeout; `InvalidArgument` for an invalid name or limit, or a shared semaphore;
    /// `Conflict` if the semaphore is in use with another limit; `Closed`.
    pub async fn acquire(self) -> Result<LockGuard, Error> {
        let holding = self.wanted.acquire(&self.client.inner).await?;
        Ok(LockGuard::new(holding))
    }

    /// Takes the lock if that needs no wait.
    ///
    /// # Errors
    /// [`ErrorCode::Conflict`](crate::ErrorCode) if it would have to wait; otherwise as
    /// [`LockRequest::acquire`].
    pub async fn try_acquire(self) -> Result<LockGuard, Error> {
        let holding = self.wanted.try_acquire(&self.client.inner).await?;
        Ok(LockGuard::new(holding))
    }
}

impl fmt::Debug for LockRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("LockRequest").field(&self.wanted).finish()
    }
}

/// A recipe's own way to end a hold.
type Ending = Box<
    dyn FnOnce(Holding, Option<Duration>) -> BoxFuture<'static, Result<(), Error>> + Send + Sync,
>;

/// A held lock or permit, renewed in the background. Dropping it releases it in the background.
#[must_use = "a dropped guard releases the lock"]
pub struct LockGuard {
    fence: Fence,
    /// Empty once the guard has ended in place, as that of an abandoned job does.
    held: Arc<Mutex<Option<Held>>>,
}

struct Held {
    holding: Holding,
    on_finish: Option<Ending>,
    on_unlock: Option<Ending>,
}

/// Lets a loop end a guard that the program has. It does not keep that held.
pub(crate) struct WeakGuard {
    pub(crate) fence: Fence,
    held: Weak<Mutex<Option<Held>>>,
}

impl WeakGuard {
    /// Takes the guard from the program, unless that has ended it.
    pub(crate) fn take(self) -> Option<LockGuard> {
        let held = self.held.upgrade()?.lock().take()?;
        let (fence, held) = (self.fence, Arc::new(Mutex::new(Some(held))));
        Some(LockGuard { fence, held })
    }
}

impl LockGuard {
    pub(crate) fn new(holding: Holding) -> Self {
        let fence = holding.fence().clone();
        let held = Held {
            holding,
            on_finish: None,
            on_unlock: None,
        };
        let held = Arc::new(Mutex::new(Some(held)));
        Self { fence, held }
    }

    pub(crate) fn downgrade(&self) -> WeakGuard {
        let (fence, held) = (self.fence(), Arc::downgrade(&self.held));
        WeakGuard { fence, held }
    }

    fn take(&self) -> Result<Held, Error> {
        let held = self.held.lock().take();
        held.ok_or_else(|| self.fence.hold.lost_error())
    }

    /// Sets what [`LockGuard::finish`] does.
    pub(crate) fn on_finish<F>(
        self,
        finish: impl FnOnce(Holding, Option<Duration>) -> F + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output = Result<(), Error>> + Send + 'static,
    {
        if let Some(held) = &mut *self.held.lock() {
            held.on_finish = Some(Box::new(|holding, timeout| {
                Box::pin(finish(holding, timeout))
            }));
        }
        self
    }

    /// Sets what [`LockGuard::unlock`] does.
    pub(crate) fn on_unlock<F>(
        self,
        unlock: impl FnOnce(Holding) -> F + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output = Result<(), Error>> + Send + 'static,
    {
        if let Some(held) = &mut *self.held.lock() {
            held.on_unlock = Some(Box::new(|holding, _| Box::pin(unlock(holding))));
        }
        self
    }

    /// The lock's name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.fence.hold.name
    }

    /// The key that stands for this holder.
    #[must_use]
    pub fn key(&self) -> &[u8] {
        &self.fence.hold.key
    }

    /// The fencing token: the revision at which the key was created. It is greater than that of
    /// every earlier holder that this one had to wait for.
    #[must_use]
    pub fn token(&self) -> i64 {
        self.fence.hold.token
    }

    /// Whether the lock is lost, by a clock that counts suspend. `false` is a snapshot, not a
    /// promise: see [`LockGuard::token`].
    #[must_use]
    pub fn is_lost(&self) -> bool {
        self.fence.hold.is_lost()
    }

    /// The time until the lease's deadline, unless it is renewed before. For the command line.
    #[doc(hidden)]
    #[must_use]
    pub fn remaining(&self) -> Duration {
        self.fence.hold.remaining()
    }

    /// Resolves when the lock is lost: it could not be renewed in time, its lease was revoked or its
    /// key deleted by somebody else, the cluster was restored or replaced, it exceeded a limit, or the client was closed.
    /// It never resolves after a release.
    pub fn lost(&self) -> impl Future<Output = ()> + Send + 'static {
        self.fence.hold.clone().lost()
    }

    /// Writes a key only if the lock is still held; see [`Fence::put`].
    ///
    /// # Errors
    /// As [`Fence::txn`].
    pub async fn put(
        &self,
        key: impl Into<Vec<u8>>,
        value: impl Into<Vec<u8>>,
    ) -> Result<PutResult, Error> {
        self.fence.put(key, value).await
    }

    /// The same with options.
    ///
    /// # Errors
    /// As [`Fence::txn`].
    pub async fn put_with(
        &self,
        key: impl Into<Vec<u8>>,
        value: impl Into<Vec<u8>>,
        options: PutOptions,
    ) -> Result<PutResult, Error> {
        self.fence.put_with(key, value, options).await
    }

    /// Runs a transaction only if the lock is still held.
    ///
    /// # Errors
    /// As [`Fence::txn`].
    pub async fn txn(&self, txn: Txn) -> Result<TxnResult, Error> {
        self.fence.txn(txn).await
    }

    /// A cloneable handle for the same writes, to pass to other tasks.
    #[must_use]
    pub fn fence(&self) -> Fence {
        self.fence.clone()
    }

    /// Releases the lock; the next waiter can have it when this returns. If the future is dropped, the
    /// lock is released in the background.
    ///
    /// # Errors
    /// [`ErrorCode::LockLost`](crate::ErrorCode) if it was lost before; `Unavailable` or `Timeout`
    /// if no server answers: it is then released in the background, by its time to live at the latest.
    pub async fn unlock(self) -> Result<(), Error> {
        self.unlock_in_place().await
    }

    /// Whether nothing has ended the guard yet.
    pub(crate) fn is_open(&self) -> bool {
        self.held.lock().is_some()
    }

    pub(crate) async fn unlock_in_place(&self) -> Result<(), Error> {
        let held = self.take()?;
        match held.on_unlock {
            Some(unlock) => unlock(held.holding, None).await,
            None => held.holding.release().await,
        }
    }

    /// Completes the recipe that made this guard, such as by acknowledging a claim. Unlocks a lock. For the bindings.
    ///
    /// # Errors
    /// Those of the recipe's own method.
    #[doc(hidden)]
    pub async fn finish(self, timeout: Option<Duration>) -> Result<(), Error> {
        let held = self.take()?;
        match held.on_finish.or(held.on_unlock) {
            Some(finish) => finish(held.holding, timeout).await,
            None => held.holding.release().await,
        }
    }
}

impl fmt::Debug for LockGuard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LockGuard")
            .field("name", &self.name())
            .field("token", &self.token())
            .field("lost", &self.is_lost())
            .finish()
    }
}
