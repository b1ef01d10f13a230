//! Work queues.

use quorate::queue::{Item, ItemOptions, Queue, QueueStatus};

use crate::RUNTIMES;
use crate::arguments::{self, Optional, count};
use crate::client::RawClient;
use crate::error::Result;
use crate::operation::operation;
use crate::runner::RawRunner;
use crate::value::{Value, list};

#[uniffi::export]
impl RawClient {
    #[allow(
        clippy::too_many_arguments,
        reason = "a record would generate more Kotlin"
    )]
    fn queue(
        &self,
        name: String,
        priority: bool,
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
            .with_flag(priority, Queue::priority)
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
    fn put(
        &self,
        value: Vec<u8>,
        priority: Option<i64>,
        name: Option<String>,
        idempotency_key: Option<String>,
    ) -> Result<i64> {
        self.put_delayed(value, priority, name, idempotency_key, 0)
    }

    fn put_delayed(
        &self,
        value: Vec<u8>,
        priority: Option<i64>,
        name: Option<String>,
        idempotency_key: Option<String>,
        delay: i64,
    ) -> Result<i64> {
        let options = ItemOptions::new()
            .delay(arguments::duration("delay", delay)?)
            .with_count("priority", priority, ItemOptions::priority)?
            .with(name, ItemOptions::name)
            .with(idempotency_key, ItemOptions::idempotency_key);
        let queue = self.0.clone();
        operation(async move { queue.put_with(value, options).await })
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

    fn dead_letters(&self, limit: i64) -> Result<i64> {
        let (queue, limit) = (self.0.clone(), count("limit", limit)?);
        operation(async move {
            let items = list(queue.dead_letters(limit).await?);
            Ok(Value::Items { items })
        })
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
pub(crate) struct RawItem {
    value: Vec<u8>,
    name: Option<String>,
    priority: i32,
    deliveries: i64,
    last_error: Option<String>,
}

impl From<Item> for RawItem {
    fn from(item: Item) -> Self {
        Self {
            value: item.value.into(),
            name: item.name,
            priority: item.priority.into(),
            deliveries: item.deliveries.into(),
            last_error: item.last_error,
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
        }
    }
}
