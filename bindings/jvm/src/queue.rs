//! Work queues.

use quorate::queue::{Item, ItemOptions, Queue, QueueStatus};
use quorate_bridge::Optional;

use crate::RUNTIMES;
use crate::arguments::{self, Numbers, count};
use crate::client::RawClient;
use crate::error::Result;
use crate::operation::operation;
use crate::runner::RawRunner;
use crate::value::{Value, list};

#[uniffi::export]
impl RawClient {
    fn queues(&self, prefix: String) -> Result<i64> {
        let client = self.client.clone();
        operation(async move {
            let texts = client.queues(prefix).await?;
            Ok(Value::Texts { texts })
        })
    }

    fn queue(
        &self,
        name: String,
        ttl: Option<i64>,
        max_deliveries: Option<i64>,
        opens_at_size: Option<i64>,
        opens_on_item: Option<String>,
        opens_on_release: bool,
    ) -> Result<RawQueue> {
        let queue = self
            .client
            .queue(name)
            .limits(self.limits.clone())
            .with_duration("ttl", ttl, Queue::ttl)?
            .with_count("maxDeliveries", max_deliveries, Queue::max_deliveries)?
            .with_count("opensAtSize", opens_at_size, Queue::opens_at_size)?
            .with(opens_on_item, Queue::opens_on_item)
            .with_flag(opens_on_release, Queue::opens_on_release);
        Ok(RawQueue(queue))
    }
}

/// A queue with its settings.
#[derive(uniffi::Object)]
pub(crate) struct RawQueue(Queue);

#[uniffi::export]
impl RawQueue {
    /// An id is empty where an idempotency key was used before.
    fn put_all(&self, items: Vec<RawNewItem>, traceparent: String) -> Result<i64> {
        let convert = |item: RawNewItem| {
            let options = (ItemOptions::new().traceparent(&traceparent))
                .with_duration("delay", item.delay, ItemOptions::delay)?
                .with_count("priority", item.priority, ItemOptions::priority)?
                .with(item.name, ItemOptions::name)
                .with(item.idempotency_key, ItemOptions::idempotency_key);
            Ok((item.value, options))
        };
        let (queue, items) = (
            self.0.clone(),
            items.into_iter().map(convert).collect::<Result<_>>()?,
        );
        operation(async move {
            let ids = queue.put_all(items).await?.into_iter();
            let texts = ids.map(Option::unwrap_or_default).collect();
            Ok(Value::Texts { texts })
        })
    }

    /// A claim that Java does not take does not count as a delivery.
    fn claim(&self, timeout: Option<i64>) -> Result<i64> {
        let (queue, timeout) = (self.0.clone(), arguments::timeout(timeout)?);
        operation(async move {
            Ok(quorate_bridge::Granted::new(
                queue.claim(timeout).await?.undelivered(),
            ))
        })
    }

    fn runner(
        &self,
        concurrency: Option<i64>,
        retry_delay: Option<i64>,
        max_retry_delay: Option<i64>,
    ) -> Result<RawRunner> {
        let _inside = RUNTIMES.handle()?.enter();
        let queue = (self.0.clone())
            .with_count("concurrency", concurrency, Queue::concurrency)?
            .with_duration("retryDelay", retry_delay, Queue::retry_delay)?
            .with_duration("maxRetryDelay", max_retry_delay, Queue::max_retry_delay)?;
        Ok(RawRunner(queue.runner()?))
    }

    fn release(&self) -> Result<i64> {
        let queue = self.0.clone();
        operation(async move { queue.release().await })
    }

    fn status(&self) -> Result<i64> {
        let queue = self.0.clone();
        operation(async move { queue.status().await })
    }

    fn items(&self, state: String, limit: i64) -> Result<i64> {
        let (queue, limit) = (self.0.clone(), count("limit", limit)?);
        operation(async move {
            let items = list(queue.items(state.parse()?, limit).await?);
            Ok(Value::Items { items })
        })
    }

    fn retry(&self, id: String) -> Result<i64> {
        let queue = self.0.clone();
        operation(async move { queue.retry(&id).await })
    }

    fn remove(&self, id: String) -> Result<i64> {
        let queue = self.0.clone();
        operation(async move { queue.remove(&id).await })
    }

    fn pause(&self) -> Result<i64> {
        let queue = self.0.clone();
        operation(async move { queue.pause().await })
    }

    fn resume(&self) -> Result<i64> {
        let queue = self.0.clone();
        operation(async move { queue.resume().await })
    }

    fn requeue_dead_letters(&self) -> Result<i64> {
        let queue = self.0.clone();
        operation(async move { queue.requeue_dead_letters().await })
    }

    fn purge(&self) -> Result<i64> {
        let queue = self.0.clone();
        operation(async move { queue.purge().await })
    }

    fn reset(&self) -> Result<i64> {
        let queue = self.0.clone();
        operation(async move { queue.reset().await })
    }
}

#[derive(uniffi::Record)]
pub(crate) struct RawNewItem {
    value: Vec<u8>,
    priority: Option<i64>,
    name: Option<String>,
    idempotency_key: Option<String>,
    delay: Option<i64>,
}

#[derive(uniffi::Record)]
pub(crate) struct RawItem {
    value: Vec<u8>,
    name: Option<String>,
    priority: i32,
    deliveries: i64,
    last_error: Option<String>,
    id: String,
    traceparent: Option<String>,
    age_ms: Option<i64>,
    due_in_ms: Option<i64>,
    holder: Option<String>,
}

impl From<Item> for RawItem {
    fn from(item: Item) -> Self {
        Self {
            value: item.value.into(),
            name: item.name,
            priority: item.priority.into(),
            deliveries: item.deliveries.into(),
            last_error: item.last_error,
            id: item.id,
            traceparent: item.traceparent,
            age_ms: item.age.map(|age| age.as_millis() as i64),
            due_in_ms: item.due_in.map(|left| left.as_millis() as i64),
            holder: item.holder,
        }
    }
}

impl From<QueueStatus> for Value {
    fn from(status: QueueStatus) -> Self {
        Self::QueueStatus {
            ready: status.ready.cast_signed(),
            claimed: status.claimed.cast_signed(),
            delayed: status.delayed.cast_signed(),
            dead: status.dead.cast_signed(),
            waiting: status.waiting.cast_signed(),
            opened: status.open,
            paused: status.paused,
        }
    }
}
