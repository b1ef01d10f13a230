//! A claimed item, and the two ways to end its claim.

use std::fmt;
use std::ops::Deref;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use quorate_types::{Error, ErrorCode};
use tokio::task::JoinHandle;

use super::Queue;
use super::run::Seat;
use super::write_once::RESOLUTION_TIMEOUT;
use crate::driver::call::closed;
use crate::driver::now;
use crate::engine::backoff::Backoff;
use crate::engine::hold::Event;
use crate::engine::queue::item::Record;
use crate::engine::queue::keys::OWNERS;
use crate::engine::queue::marker::Written;
use crate::engine::queue::pace::Pace;
use crate::engine::queue::settings::Settings;
use crate::error::{CallError, Operation, Reach};
use crate::holding::{Grant, Holding};
use crate::lock::LockGuard;
use crate::waiting::{WITHDRAWAL, pause, within};

/// An item of a queue.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Item {
    /// The value that was put.
    pub value: Bytes,
    /// The name that it was put with.
    pub name: Option<String>,
    /// The item's priority; 0 in a FIFO queue.
    pub priority: u16,
    /// How often it has been claimed: 1 in its first claim.
    pub deliveries: u32,
    /// Why its last delivery has failed, if its consumer has said so or died; at most 1 KiB.
    pub last_error: Option<String>,
}

/// The options of [`Claim::release_with`].
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct ReleaseOptions {
    delay: Option<Duration>,
    error: Option<String>,
}

impl ReleaseOptions {
    /// No delay and no error.
    pub fn new() -> Self {
        Self::default()
    }

    /// The item is delivered again only after this time, at most [`MAX_DELAY`](super::MAX_DELAY).
    pub fn delay(mut self, delay: Duration) -> Self {
        self.delay = Some(delay);
        self
    }

    /// Becomes the item's [`Item::last_error`].
    pub fn error(mut self, error: impl fmt::Display) -> Self {
        self.error = Some(error.to_string());
        self
    }
}

impl From<Record> for Item {
    fn from(record: Record) -> Self {
        Self {
            name: record.id.name(),
            priority: record.id.priority(),
            deliveries: record.header.deliveries,
            last_error: record.header.error,
            value: record.value,
        }
    }
}

/// The value is left out, since it may be a secret.
impl fmt::Debug for Item {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Item")
            .field("name", &self.name)
            .field("priority", &self.priority)
            .field("deliveries", &self.deliveries)
            .finish_non_exhaustive()
    }
}

/// An item that no other consumer gets while this is held. As a [`LockGuard`], it has a fencing token,
/// reports its loss and offers fenced writes. Dropping it releases the item in the background.
#[derive(Debug)]
#[must_use = "a dropped claim returns its item to the queue"]
pub struct Claim {
    guard: LockGuard,
    item: Item,
    source: Arc<Source>,
}

/// The queue, settings and item record from which a claim's final transaction is built.
struct Source {
    queue: Queue,
    settings: Settings,
    record: Record,
    /// Whether the claim's end slows the handle's next claims.
    is_failure: AtomicBool,
    /// Under `run`, it lasts until the claim's end is written.
    seat: OnceLock<Seat>,
}

impl Drop for Source {
    fn drop(&mut self) {
        if *self.is_failure.get_mut() {
            self.queue.pace.send_if_modified(|pace| {
                pace.failed(now());
                false
            });
        }
    }
}

impl Source {
    async fn ack(&self, holding: Holding, timeout: Duration) -> Result<(), Error> {
        let Self { queue, record, .. } = self;
        self.is_failure.store(false, Relaxed);
        queue.pace.send_replace(Pace::default());
        let txn = record.ack(&queue.keys, holding.token(), holding.lease());
        let write = || queue.write_once(txn.clone(), None);
        queue.end_claim(holding, write, "ack", timeout).await
    }

    async fn release(&self, holding: Holding) -> Result<(), Error> {
        let (queue, settings, verdict) = (&self.queue, &self.settings, holding.verdict());
        let (keys, token, lease) = (&queue.keys, holding.token(), holding.lease());
        let mut record = self.record.clone();
        let has_verdict = verdict.error.is_some() || verdict.delay.is_some();
        record.header.error = verdict.error;
        let delay = verdict
            .delay
            .filter(|delay| !delay.is_zero() && !record.is_spent(settings));
        self.is_failure.store(delay.is_none(), Relaxed);
        let postpone = |timer, _| record.postpone(keys, token, lease, timer);
        let write = || async {
            match delay {
                Some(delay) => Box::pin(queue.write_delayed(delay, postpone, None)).await,
                None => {
                    queue
                        .write_once(record.release(keys, settings, token, lease), None)
                        .await
                }
            }
        };
        // Work that was told to stop, as by its longest hold, still has its lease. Its item needs the delay too.
        if has_verdict && holding.is_lost() && !holding.remaining().is_zero() {
            let _ = tokio::time::timeout(WITHDRAWAL, write()).await;
        }
        let timeout = queue.client.inner.options.request_timeout;
        queue.end_claim(holding, write, "release", timeout).await
    }
}

impl fmt::Debug for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.queue.fmt(f)
    }
}

/// For bindings: a claim on its way to the program. If it is dropped, it does not count as a delivery.
#[doc(hidden)]
#[derive(Debug)]
pub struct UndeliveredClaim(Option<Claim>);

impl UndeliveredClaim {
    /// Delivers the claim as its guard and its item; see [`Claim::into_parts`].
    #[doc(hidden)]
    pub fn into_parts(self) -> (LockGuard, Item) {
        self.deliver().into_parts()
    }

    pub(super) fn deliver(mut self) -> Claim {
        self.0.take().expect("only methods that consume it take it")
    }

    pub(super) fn claim(&self) -> &Claim {
        self.0
            .as_ref()
            .expect("only methods that consume it take it")
    }

    /// Takes the claim back in the background, as a drop does.
    pub(super) fn undo(&mut self) -> Option<JoinHandle<()>> {
        let Claim { guard, source, .. } = self.0.take()?;
        let hold = guard.fence().hold;
        hold.apply(Event::WorkEnded);
        source.is_failure.store(false, Relaxed);
        let inner = source.queue.client.inner.clone();
        let undo = async move {
            let Source { queue, record, .. } = &*source;
            // If this fails, dropping the guard still releases the item.
            let txn = record.undo(&queue.keys, guard.token(), hold.lease_id);
            let _ = queue.send(txn, false).await;
        };
        Some(inner.tasks.spawn_on(undo, &inner.runtime))
    }
}

impl Drop for UndeliveredClaim {
    fn drop(&mut self) {
        self.undo();
    }
}

#[doc(hidden)]
impl AsRef<LockGuard> for UndeliveredClaim {
    fn as_ref(&self) -> &LockGuard {
        self.claim()
    }
}

impl Claim {
    pub(super) fn new(
        queue: &Queue,
        settings: Settings,
        grant: Grant,
        record: Record,
        token: i64,
    ) -> Result<Self, Error> {
        let key = record.key(&queue.keys, OWNERS);
        let inner = &queue.client.inner;
        let holding = Holding::new(inner, "claim in queue", &queue.name, grant, key, token)?;
        let source = Arc::new(Source {
            queue: queue.clone(),
            settings,
            record: record.clone(),
            is_failure: AtomicBool::new(true),
            seat: OnceLock::new(),
        });
        let (acked, released) = (source.clone(), source.clone());
        let guard = LockGuard::new(holding)
            .on_finish(move |holding, timeout| async move {
                acked
                    .ack(holding, timeout.unwrap_or(RESOLUTION_TIMEOUT))
                    .await
            })
            .on_unlock(move |holding| async move { released.release(holding).await });
        Ok(Self {
            guard,
            item: record.into(),
            source,
        })
    }

    /// Whether its consumer may work on other items meanwhile.
    pub(super) fn is_shared(&self) -> bool {
        self.source.record.header.shared
    }

    pub(super) fn take_seat(&self, seat: Seat) {
        let _ = self.source.seat.set(seat);
    }

    /// The item's value.
    #[must_use]
    pub fn value(&self) -> &[u8] {
        &self.item.value
    }

    /// The item's name.
    #[must_use]
    pub fn name(&self) -> Option<&str> {
        self.item.name.as_deref()
    }

    /// The item's priority; 0 in a FIFO queue.
    #[must_use]
    pub fn priority(&self) -> u16 {
        self.item.priority
    }

    /// How often the item has been claimed, including this time.
    #[must_use]
    pub fn deliveries(&self) -> u32 {
        self.item.deliveries
    }

    /// Why the item's last delivery has failed; see [`Item::last_error`].
    #[must_use]
    pub fn last_error(&self) -> Option<&str> {
        self.item.last_error.as_deref()
    }

    /// Deletes the item. Of all claims of an item, at most one succeeds in this.
    ///
    /// # Errors
    /// [`ErrorCode::LockLost`] if the claim was lost: this call has not deleted the item.
    /// [`ErrorCode::Timeout`] or [`ErrorCode::Unavailable`] if no server has confirmed it for 30 s:
    /// the item is then either deleted or delivered again.
    pub async fn ack(self) -> Result<(), Error> {
        self.guard.finish(None).await
    }

    /// Returns the item to the front of the queue, or sets it aside if this was its last delivery.
    ///
    /// # Errors
    /// [`ErrorCode::LockLost`] if the claim was lost; [`ErrorCode::Timeout`] if no server responds.
    /// The item returns in either case, by the claim's TTL at the latest.
    pub async fn release(self) -> Result<(), Error> {
        self.guard.unlock().await
    }

    /// Releases the item with a delay or an error. The delivery counts like any other.
    ///
    /// # Errors
    /// As [`Claim::release`]; [`ErrorCode::InvalidArgument`] for too long a delay. After an error, the item may return
    /// without the delay.
    pub async fn release_with(self, options: ReleaseOptions) -> Result<(), Error> {
        let fence = self.fence();
        options
            .delay
            .map(|delay| fence.set_delay(delay))
            .transpose()?;
        options.error.inspect(|error| fence.set_error(error));
        self.release().await
    }

    /// For bindings whose program may cancel the call before it receives the claim.
    #[doc(hidden)]
    #[must_use]
    pub fn undelivered(self) -> UndeliveredClaim {
        UndeliveredClaim(Some(self))
    }

    /// For bindings: the guard's `finish` acknowledges, and its `unlock` releases.
    #[doc(hidden)]
    pub fn into_parts(self) -> (LockGuard, Item) {
        (self.guard, self.item)
    }
}

#[doc(hidden)]
impl From<Claim> for LockGuard {
    fn from(claim: Claim) -> Self {
        claim.guard
    }
}

impl Deref for Claim {
    type Target = LockGuard;

    fn deref(&self) -> &LockGuard {
        &self.guard
    }
}

impl Queue {
    /// Runs `write`, which takes the claim's key from its lease. After any failure the lease is revoked, which releases the item.
    async fn end_claim<F: Future<Output = Result<Written, CallError>>>(
        &self,
        holding: Holding,
        write: impl Fn() -> F,
        action: &'static str,
        timeout: Duration,
    ) -> Result<(), Error> {
        let inner = &self.client.inner;
        if inner.closing.is_cancelled() {
            // This fails, with the error that a lock would have.
            return holding.release().await;
        }
        holding.end_work();
        let attempts = async {
            let mut backoff = Backoff::default();
            loop {
                if inner.closing.is_cancelled() {
                    return Err(closed(Operation::on(action, self.name.as_bytes())));
                }
                if holding.is_lost() {
                    return Ok(Written::Rejected);
                }
                match write().await {
                    Err(CallError { error, reach })
                        if matches!(error.code(), ErrorCode::Unavailable | ErrorCode::Timeout)
                            && reach != Reach::Unknown => {}
                    result => return result.map_err(Error::from),
                }
                pause(inner, &mut backoff).await;
            }
        };
        let failure = format!("queue \"{}\": the {action} was not confirmed", self.name);
        if within(inner, Some(timeout), &failure, Box::pin(attempts)).await? != Written::Applied {
            return Err(holding.lost_error());
        }
        self.idle_leases.keep(inner, holding.into_lease());
        Ok(())
    }
}
