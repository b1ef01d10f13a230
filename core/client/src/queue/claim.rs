//! A claimed item, and the ways to end its claim.

use std::fmt;
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use antidote::Mutex;
use bytes::Bytes;
use quorate_proto::queue::{NO_CONSUMER, delay_ms};
use quorate_proto::v1::queue_finish::Verb;
use quorate_proto::v1::{QueueFinish, QueueItem};
use quorate_types::Error;
use quorate_types::recipe::state_prefix;

use super::consumer::{Ticket, or_closed};
use super::{Queue, RESOLUTION_TIMEOUT};
use crate::driver::now;
use crate::engine::hold::LOST;
use crate::engine::pace::Pace;
use crate::fence::Fence;
use crate::holding::{Grant, Holding, Supervision};
use crate::lock::LockGuard;
use crate::waiting::{WITHDRAWAL, within};

/// An item of a queue.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Item {
    /// Unique in its queue.
    pub id: String,
    /// The value that was put.
    pub value: Bytes,
    /// The name that it was put with.
    pub name: Option<String>,
    /// The item's priority; lower numbers come first.
    pub priority: u16,
    /// How often it has been claimed: 1 in its first claim.
    pub deliveries: u32,
    /// Why its last delivery has failed, if its consumer has said so or died; at most 1 KiB.
    pub last_error: Option<String>,
    /// The W3C header of the trace in which it was put.
    pub traceparent: Option<String>,
    /// The time since its put; unknown for an item of etcd's Go recipes or of release 0.5.0.
    pub age: Option<Duration>,
    /// The time until its delay ends.
    pub due_in: Option<Duration>,
    /// In a list of claimed items: the host and process id of its consumer.
    pub holder: Option<String>,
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

impl From<QueueItem> for Item {
    fn from(item: QueueItem) -> Self {
        Self {
            id: item.id,
            value: item.value,
            name: item.name,
            priority: item.priority.try_into().unwrap_or(u16::MAX),
            deliveries: item.deliveries,
            last_error: item.last_error,
            traceparent: item.traceparent,
            age: item.age_ms.map(Duration::from_millis),
            due_in: item.due_in_ms.map(Duration::from_millis),
            holder: item.holder,
        }
    }
}

/// The value is left out, since it may be a secret.
impl fmt::Debug for Item {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Item")
            .field("id", &self.id)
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

/// Ends a claim on the servers.
struct Source {
    queue: Queue,
    fence: Fence,
    /// Taken at the end.
    ticket: Mutex<Option<Ticket>>,
    /// Whether the claim has a consumer to itself, which then serves the handle's next claim.
    is_bare: bool,
}

/// A claim that the program has dropped is released, once its work has ended.
impl Drop for Source {
    fn drop(&mut self) {
        let Some(mut ticket) = self.ticket.lock().take() else {
            return;
        };
        self.slow_down();
        let (hold, inner) = (self.fence.hold.clone(), &self.queue.remote.client.inner);
        // If the runtime drops the task, the end of the lease returns the item.
        ticket.is_open = false;
        inner.runtime.spawn(async move {
            hold.settled.cancelled().await;
            let release = QueueFinish {
                verb: Verb::Release.into(),
                error: Some(NO_CONSUMER.to_owned()),
                ..QueueFinish::default()
            };
            drop(ticket.finish(release, false));
        });
    }
}

impl Source {
    fn slow_down(&self) {
        self.queue.pace.send_if_modified(|pace| {
            pace.failed(now());
            false
        });
    }

    /// Acknowledges within `timeout`, or without one releases. The consumer goes on trying afterwards.
    async fn end(&self, holding: Holding, timeout: Option<Duration>) -> Result<(), Error> {
        let (remote, hold) = (&self.queue.remote, &self.fence.hold);
        let inner = &remote.client.inner;
        let Some(mut ticket) = self.ticket.lock().take() else {
            return Err(hold.ended_error());
        };
        if inner.closing.is_cancelled() {
            // This fails, with the error that a lock would have.
            ticket.is_open = false;
            return holding.release().await;
        }
        // The servers know whether another consumer has had the item. Only the program knows of its own limits.
        let acks = timeout.is_some() && hold.loss().is_none_or(|cause| cause == LOST);
        let (verdict, was_lost) = (holding.verdict(), holding.is_lost());
        let verb = verdict.verb.unwrap_or(Verb::Release);
        let request = QueueFinish {
            verb: if acks { Verb::Ack } else { verb }.into(),
            delay_ms: verdict.delay.map_or(0, delay_ms),
            error: verdict.error,
            ..QueueFinish::default()
        };
        if self.is_bare && acks {
            self.queue.pace.send_replace(Pace::default());
        } else if request.verb() == Verb::Release && request.delay_ms == 0 {
            self.slow_down();
        }
        holding.end_work();
        let reply = ticket.finish(request, verdict.continues);
        let reply = async { or_closed(remote, reply.await) };
        if was_lost && !acks {
            let _ = tokio::time::timeout(WITHDRAWAL, reply).await;
            return Err(holding.lost_error());
        }
        let action = if acks { "ack" } else { "release" };
        let failure = format!("queue \"{}\": the {action} was not confirmed", remote.name);
        let timeout = timeout.unwrap_or(inner.options.request_timeout);
        if !within(inner, Some(timeout), &failure, reply).await? {
            return Err(holding.lost_error());
        }
        if self.is_bare && !was_lost {
            self.queue.idle.lock().push(ticket.consumer.clone());
        }
        Ok(())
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
}

impl Drop for UndeliveredClaim {
    fn drop(&mut self) {
        if let Some(Claim { guard, source, .. }) = self.0.take() {
            drop(guard);
            drop(source.ticket.lock().take());
        }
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
        mut ticket: Ticket,
        supervision: Supervision,
        is_bare: bool,
    ) -> Result<Self, Error> {
        let (inner, name) = (&queue.remote.client.inner, queue.name());
        let item = Item::from(std::mem::take(&mut ticket.item));
        ticket.item.id.clone_from(&item.id);
        let key = format!("{}owners/{}", state_prefix("queue", name), item.id).into();
        let lease = ticket.lease.share();
        let grant = Grant { lease, supervision };
        let holding = Holding::new(inner, "claim in queue", name, grant, key, ticket.token)?;
        let source = Arc::new(Source {
            queue: queue.clone(),
            fence: holding.fence().clone(),
            ticket: Mutex::new(Some(ticket)),
            is_bare,
        });
        let (acked, released) = (source.clone(), source.clone());
        let guard = LockGuard::new(holding)
            .on_finish(move |holding, timeout| async move {
                acked
                    .end(holding, timeout.or(Some(RESOLUTION_TIMEOUT)))
                    .await
            })
            .on_unlock(move |holding| async move { released.end(holding, None).await });
        Ok(Self {
            guard,
            item,
            source,
        })
    }

    /// The item's id.
    #[must_use]
    pub fn id(&self) -> &str {
        &self.item.id
    }

    /// The W3C header of the trace in which the item was put. [`Queue::run`] continues that trace.
    #[must_use]
    pub fn traceparent(&self) -> Option<&str> {
        self.item.traceparent.as_deref()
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

    /// The item's priority; lower numbers come first.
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
    /// `LockLost` if another consumer has had the item, or the claim has exceeded a limit: this call has not
    /// deleted the item.
    /// `Timeout` or `Unavailable` if no server has confirmed it for 30 s:
    /// the item is then either deleted or delivered again.
    pub async fn ack(self) -> Result<(), Error> {
        self.guard.finish(None).await
    }

    /// Returns the item to the front of the queue, or sets it aside if this was its last delivery.
    ///
    /// # Errors
    /// `LockLost` if the claim was lost; `Timeout` if no server responds.
    /// The item returns in either case.
    pub async fn release(self) -> Result<(), Error> {
        self.guard.unlock().await
    }

    /// Releases the item with a delay or an error. The delivery counts like any other.
    ///
    /// # Errors
    /// As [`Claim::release`]; `InvalidArgument` for too long a delay. After an error, the item may return
    /// without the delay.
    pub async fn release_with(self, options: ReleaseOptions) -> Result<(), Error> {
        let fence = self.fence();
        if let Some(delay) = options.delay {
            fence.set_delay(delay)?;
        }
        options.error.inspect(|error| fence.set_error(error));
        self.release().await
    }

    /// Sets the item aside as a dead letter now, because no retry can help. This ends the claim, also under [`Queue::run`].
    ///
    /// # Errors
    /// As [`Claim::release`].
    pub async fn reject(&self, error: impl fmt::Display) -> Result<(), Error> {
        self.fence().set_rejected();
        self.fence().set_error(&error.to_string());
        self.guard.unlock_in_place().await
    }

    /// Returns the item after a delay, and does not count this delivery. This ends the claim, also under [`Queue::run`].
    ///
    /// # Errors
    /// As [`Claim::release_with`].
    pub async fn postpone(&self, delay: Duration) -> Result<(), Error> {
        self.fence().set_delay(delay)?;
        self.fence().set_postponed();
        self.guard.unlock_in_place().await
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
