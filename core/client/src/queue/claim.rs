//! A claimed item, and the two ways to end its claim.

use std::fmt;
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_types::{Error, ErrorCode};

use super::Queue;
use super::write_once::RESOLUTION_TIMEOUT;
use crate::driver::call::closed;
use crate::engine::backoff::Backoff;
use crate::engine::queue::item::Record;
use crate::engine::queue::keys::OWNERS;
use crate::engine::queue::marker::Written;
use crate::engine::queue::settings::Settings;
use crate::error::{CallError, Operation, Reach};
use crate::holding::{Grant, Holding};
use crate::kv::Txn;
use crate::lock::LockGuard;
use crate::waiting::{pause, within};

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
}

impl From<Record> for Item {
    fn from(record: Record) -> Self {
        Self {
            name: record.id.name(),
            priority: record.id.priority(),
            deliveries: record.deliveries,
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
    pub fn into_parts(mut self) -> (LockGuard, Item) {
        let claim = self.0.take().expect("only this and `drop` take it");
        claim.into_parts()
    }
}

impl Drop for UndeliveredClaim {
    fn drop(&mut self) {
        let Some(Claim { guard, source, .. }) = self.0.take() else {
            return;
        };
        guard.holding().end_work();
        let inner = source.queue.client.inner.clone();
        let undo = async move {
            let Source { queue, record, .. } = &*source;
            // If this fails, dropping the guard still releases the item.
            let txn = record.undo(&queue.keys, guard.token(), guard.holding().lease());
            queue.run(txn, false).await
        };
        inner.tasks.spawn_on(undo, &inner.runtime);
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
        });
        let (acked, released) = (source.clone(), source.clone());
        let guard = LockGuard::new(holding)
            .on_finish(move |holding, timeout| async move {
                let Source { queue, record, .. } = &*acked;
                let timeout = timeout.unwrap_or(RESOLUTION_TIMEOUT);
                let txn = record.ack(&queue.keys, token, holding.lease());
                queue.end_claim(holding, txn, "ack", timeout).await
            })
            .on_unlock(move |holding| async move {
                let Source { queue, record, .. } = &*released;
                let timeout = queue.client.inner.options.request_timeout;
                let txn = record.release(&queue.keys, &released.settings, token, holding.lease());
                queue.end_claim(holding, txn, "release", timeout).await
            });
        Ok(Self {
            guard,
            item: record.into(),
            source,
        })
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

impl Deref for Claim {
    type Target = LockGuard;

    fn deref(&self) -> &LockGuard {
        &self.guard
    }
}

impl Queue {
    /// Runs `txn`, which deletes the claim's key. After any failure the lease is revoked, which releases the item.
    async fn end_claim(
        &self,
        holding: Holding,
        txn: Txn,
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
                match self.write_once(txn.clone(), None).await {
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
