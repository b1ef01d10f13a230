//! The handle of a work queue, and the values that it takes and returns.

use std::rc::Rc;

use napi::bindgen_prelude::{BufferSlice, PromiseRaw};
use napi::{Env, sys};
use napi_derive::napi;
use quorate::Error;
use quorate::queue::{self, ItemOptions, Queue as WorkQueue};
use quorate_bridge::Optional;

use crate::arguments::{Bytes, Text, count, milliseconds, sixteen_bits};
use crate::delivery::{Cancel, Deliveries, IntoJs, Pending, give};
use crate::errors::Result;
use crate::limits::{self, Limits};
use crate::runner::{Runner, Turn};
use crate::values::{buffer, number};

/// The settings of a queue; one that is left out follows the stored one.
#[napi(object, object_to_js = false)]
pub struct QueueSettings {
    /// The time to live of this handle's claims.
    pub ttl_ms: Option<f64>,
    /// An item is set aside after so many deliveries.
    pub max_deliveries: Option<f64>,
    /// The queue opens when it has this many items.
    pub opens_at_size: Option<f64>,
    /// The queue opens when it has an item of this name.
    #[napi(ts_type = "string")]
    pub opens_on_item: Option<Text>,
    /// The queue opens when a controller releases it.
    pub opens_on_release: Option<bool>,
}

/// An item to put.
#[napi(object, object_to_js = false)]
pub struct ItemDescription {
    /// The item's value.
    #[napi(ts_type = "string | Uint8Array")]
    pub value: Bytes,
    /// Lower numbers are claimed first.
    pub priority: Option<f64>,
    /// The item's name.
    #[napi(ts_type = "string")]
    pub name: Option<Text>,
    /// A later put with the same key adds nothing.
    #[napi(ts_type = "string")]
    pub idempotency_key: Option<Text>,
    /// The item is delivered only after this time.
    pub delay_ms: Option<f64>,
}

impl ItemDescription {
    fn into_item(self, traceparent: &str) -> Result<(Vec<u8>, ItemOptions)> {
        let priority = |priority| sixteen_bits("priority", priority);
        let options = ItemOptions::new()
            .traceparent(traceparent)
            .try_with(self.priority, priority, ItemOptions::priority)?
            .with(self.name, ItemOptions::name)
            .with(self.idempotency_key, ItemOptions::idempotency_key)
            .try_with(self.delay_ms, milliseconds, ItemOptions::delay)?;
        Ok((self.value.0, options))
    }
}

/// The options of a queue's `run`.
#[napi(object, object_to_js = false)]
pub struct RunSettings {
    /// How many items are worked on at once.
    pub concurrency: Option<f64>,
    /// The delay of an item after its first failure.
    pub retry_delay_ms: Option<f64>,
    /// The limit of that delay's doubling.
    pub max_retry_delay_ms: Option<f64>,
}

/// An item of a work queue.
#[napi(object, object_from_js = false, use_nullable = true)]
pub struct QueueItem<'env> {
    /// Unique in its queue.
    pub id: String,
    /// The item's value.
    pub value: BufferSlice<'env>,
    /// The name that it was put with.
    pub name: Option<String>,
    /// The item's priority; lower numbers come first.
    pub priority: u32,
    /// How many times it has been claimed.
    pub deliveries: u32,
    /// Why its last delivery has failed, if its consumer has said so or died.
    pub last_error: Option<String>,
    /// The W3C header of the trace in which it was put.
    pub traceparent: Option<String>,
    /// The time since its put, if that is known.
    pub age_ms: Option<f64>,
    /// The time until its delay ends.
    pub due_in_ms: Option<f64>,
    /// In a list of claimed items: the host and process id of its consumer.
    pub holder: Option<String>,
}

impl<'env> QueueItem<'env> {
    pub(crate) fn new(env: &'env Env, item: queue::Item) -> Result<Self> {
        Ok(Self {
            value: buffer(env, &item.value)?,
            name: item.name,
            priority: item.priority.into(),
            deliveries: item.deliveries,
            last_error: item.last_error,
            id: item.id,
            traceparent: item.traceparent,
            age_ms: item.age.map(|age| age.as_millis() as f64),
            due_in_ms: item.due_in.map(|left| left.as_millis() as f64),
            holder: item.holder,
        })
    }
}

impl IntoJs for Vec<queue::Item> {
    fn into_js(self, env: &Env) -> Result<sys::napi_value> {
        let items = self.into_iter().map(|item| QueueItem::new(env, item));
        give(env, items.collect::<Result<Vec<_>>>()?)
    }
}

/// The counts of a work queue.
#[napi(object, object_from_js = false)]
pub struct QueueStatus {
    /// Items that wait for a consumer.
    pub ready: f64,
    /// Items that wait for the end of their delay.
    pub delayed: f64,
    /// Items that a consumer holds.
    pub claimed: f64,
    /// Items that were set aside.
    pub dead: f64,
    /// Consumers that wait for an item.
    pub waiting: f64,
    /// False until a conditional queue has opened.
    pub open: bool,
    /// Whether it is paused.
    pub paused: bool,
}

impl IntoJs for queue::QueueStatus {
    fn into_js(self, env: &Env) -> Result<sys::napi_value> {
        let status = QueueStatus {
            ready: number(self.ready),
            delayed: number(self.delayed),
            claimed: number(self.claimed),
            dead: number(self.dead),
            waiting: number(self.waiting),
            open: self.open,
            paused: self.paused,
        };
        give(env, status)
    }
}

/// A work queue.
#[napi]
pub struct Queue {
    queue: WorkQueue,
    deliveries: Rc<Deliveries>,
}

impl Queue {
    pub(crate) fn new(
        deliveries: &Rc<Deliveries>,
        queue: WorkQueue,
        settings: QueueSettings,
    ) -> Result<Self> {
        let max = |max| count("maxDeliveries", max);
        let size = |size| count("opensAtSize", size);
        let opens_on_release = settings.opens_on_release == Some(true);
        let queue = queue
            .try_with(settings.ttl_ms, milliseconds, WorkQueue::ttl)?
            .try_with(settings.max_deliveries, max, WorkQueue::max_deliveries)?
            .try_with(settings.opens_at_size, size, WorkQueue::opens_at_size)?
            .with(settings.opens_on_item, WorkQueue::opens_on_item)
            .with_flag(opens_on_release, WorkQueue::opens_on_release);
        Ok(Self {
            queue,
            deliveries: Rc::clone(deliveries),
        })
    }

    fn run<'env, T, V, F>(
        &self,
        env: &'env Env,
        cancel: Option<&Cancel>,
        call: impl FnOnce(WorkQueue) -> F,
    ) -> Result<PromiseRaw<'env, V>>
    where
        T: IntoJs,
        F: Future<Output = std::result::Result<T, Error>> + Send + 'static,
    {
        self.deliveries
            .start(env, Pending::KeepsAlive, cancel, call(self.queue.clone()))
    }
}

#[napi]
impl Queue {
    /// Adds items; gives their ids, or `null` where an idempotency key was used before.
    #[napi]
    pub fn put_all<'env>(
        &self,
        env: &'env Env,
        items: Vec<ItemDescription>,
        traceparent: String,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, Vec<Option<String>>>> {
        let items = items.into_iter().map(|item| item.into_item(&traceparent));
        let items = items.collect::<Result<_>>()?;
        self.run(
            env,
            cancel,
            |queue| async move { queue.put_all(items).await },
        )
    }

    /// Waits for the next item and claims it.
    #[napi]
    pub fn claim<'env>(
        &self,
        env: &'env Env,
        timeout_ms: Option<f64>,
        limits: Option<&mut Limits>,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, Turn<'env>>> {
        let limits = limits::take(limits);
        let timeout = timeout_ms.map(milliseconds).transpose()?;
        self.run(env, cancel, |queue| async move {
            // An abort can still drop the result, which must not count as a delivery.
            let claim = queue.limits(limits).claim(timeout).await?;
            Ok(quorate_bridge::Granted::new(claim.undelivered()))
        })
    }

    /// The loop of one call of `run`.
    #[napi]
    pub fn runner(&self, settings: RunSettings, limits: Option<&mut Limits>) -> Result<Runner> {
        let items = |items| count("concurrency", items);
        let queue = (self.queue.clone().limits(limits::take(limits)))
            .try_with(settings.concurrency, items, WorkQueue::concurrency)?
            .try_with(
                settings.retry_delay_ms,
                milliseconds,
                WorkQueue::retry_delay,
            )?
            .try_with(
                settings.max_retry_delay_ms,
                milliseconds,
                WorkQueue::max_retry_delay,
            )?;
        Runner::new(queue.runner())
    }

    /// Opens a conditional queue.
    #[napi]
    pub fn release<'env>(
        &self,
        env: &'env Env,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, ()>> {
        self.run(env, cancel, |queue| async move { queue.release().await })
    }

    /// Counts the items and the waiting consumers.
    #[napi]
    pub fn status<'env>(
        &self,
        env: &'env Env,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, QueueStatus>> {
        self.run(env, cancel, |queue| async move { queue.status().await })
    }

    /// The first items in a state.
    #[napi]
    pub fn items<'env>(
        &self,
        env: &'env Env,
        #[napi(ts_arg_type = "string")] state: Text,
        limit: f64,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, Vec<QueueItem<'env>>>> {
        let limit = count("limit", limit)?;
        self.run(env, cancel, |queue| async move {
            queue.items(state.0.parse()?, limit).await
        })
    }

    /// Makes an item ready now; gives whether the queue has it.
    #[napi]
    pub fn retry<'env>(
        &self,
        env: &'env Env,
        #[napi(ts_arg_type = "string")] id: Text,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, bool>> {
        self.run(env, cancel, |queue| async move { queue.retry(&id.0).await })
    }

    /// Deletes an item; gives whether the queue had it.
    #[napi]
    pub fn remove<'env>(
        &self,
        env: &'env Env,
        #[napi(ts_arg_type = "string")] id: Text,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, bool>> {
        self.run(
            env,
            cancel,
            |queue| async move { queue.remove(&id.0).await },
        )
    }

    /// Stops the deliveries.
    #[napi]
    pub fn pause<'env>(
        &self,
        env: &'env Env,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, ()>> {
        self.run(env, cancel, |queue| async move { queue.pause().await })
    }

    /// Ends a pause.
    #[napi]
    pub fn resume<'env>(
        &self,
        env: &'env Env,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, ()>> {
        self.run(env, cancel, |queue| async move { queue.resume().await })
    }

    /// Returns the dead letters to the queue; gives how many.
    #[napi]
    pub fn requeue_dead_letters<'env>(
        &self,
        env: &'env Env,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, f64>> {
        self.run(env, cancel, |queue| async move {
            queue.requeue_dead_letters().await
        })
    }

    /// Deletes every item that is not claimed; gives how many.
    #[napi]
    pub fn purge<'env>(
        &self,
        env: &'env Env,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, f64>> {
        self.run(env, cancel, |queue| async move { queue.purge().await })
    }

    /// Forgets the stored settings, and that the queue was opened.
    #[napi]
    pub fn reset<'env>(
        &self,
        env: &'env Env,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, ()>> {
        self.run(env, cancel, |queue| async move { queue.reset().await })
    }
}
