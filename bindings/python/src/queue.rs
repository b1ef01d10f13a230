//! Work queues. A claim is a guard together with its item.

use pyo3::prelude::*;
use quorate::queue::{self, ItemOptions};
use quorate_bridge::{Granted, Optional};

use crate::arguments::{Bytes, Seconds, boolean, count, duration};
use crate::client::Core;
use crate::limits::Limits;
use crate::operation::Operation;
use crate::per_process::PerProcess;
use crate::runner::Runner;

/// A value, with its priority, name, idempotency key, delay and `traceparent`.
type NewItem<'py> = (
    Bytes,
    Option<Bound<'py, PyAny>>,
    Option<String>,
    Option<String>,
    Option<Seconds>,
    String,
);

fn new_item(
    (value, priority, name, key, delay, trace): NewItem<'_>,
) -> PyResult<(Vec<u8>, ItemOptions)> {
    let read = |priority| count("priority", priority);
    let options = ItemOptions::new()
        .traceparent(trace)
        .try_with(delay, duration, ItemOptions::delay)?
        .try_with(priority.as_ref(), read, ItemOptions::priority)?
        .with(name, ItemOptions::name)
        .with(key, ItemOptions::idempotency_key);
    Ok((value.0, options))
}

/// A queue with its settings.
#[pyclass(frozen, module = "quorate._quorate")]
pub(crate) struct Queue(PerProcess<queue::Queue>);

#[pymethods]
impl Queue {
    #[new]
    fn new(
        core: &Core,
        name: String,
        ttl: Seconds,
        max_deliveries: Option<&Bound<'_, PyAny>>,
        opens_at_size: Option<&Bound<'_, PyAny>>,
        opens_on_item: Option<String>,
        opens_on_release: &Bound<'_, PyAny>,
    ) -> PyResult<Self> {
        let ttl = duration(ttl)?;
        let max_deliveries = max_deliveries
            .map(|value| count("max_deliveries", value))
            .transpose()?;
        let opens_at_size = opens_at_size
            .map(|value| count("opens_at_size", value))
            .transpose()?;
        let opens_on_release = boolean("opens_on_release", opens_on_release)?;
        core.per_process(move |client| {
            Ok(client
                .queue(name.clone())
                .ttl(ttl)
                .with(max_deliveries, queue::Queue::max_deliveries)
                .with(opens_at_size, queue::Queue::opens_at_size)
                .with(opens_on_item.clone(), queue::Queue::opens_on_item)
                .with_flag(opens_on_release, queue::Queue::opens_on_release))
        })
        .map(Self)
    }

    fn put(&self, item: NewItem<'_>) -> PyResult<Operation> {
        let (value, options) = new_item(item)?;
        self.0
            .run(|queue| async move { queue.put_with(value, options).await })
    }

    fn put_all(&self, items: Vec<NewItem<'_>>) -> PyResult<Operation> {
        let items = items.into_iter().map(new_item).collect::<PyResult<_>>()?;
        self.0
            .run(|queue| async move { queue.put_all(items).await })
    }

    fn claim(&self, timeout: Option<Seconds>, limits: &Limits) -> PyResult<Operation> {
        let limits = limits.get();
        let timeout = timeout.map(duration).transpose()?;
        self.0.run(|queue| async move {
            let claim = queue.limits(limits).claim(timeout).await?;
            Ok(Granted::new(claim.undelivered()))
        })
    }

    fn runner(
        &self,
        concurrency: &Bound<'_, PyAny>,
        retry_delay: Option<Seconds>,
        max_retry_delay: Option<Seconds>,
        limits: &Limits,
    ) -> PyResult<Runner> {
        let queue = (self.0.cloned()?.limits(limits.get()))
            .concurrency(count("concurrency", concurrency)?)
            .retry_delay(retry_delay.map_or(Ok(queue::DEFAULT_RETRY_DELAY), duration)?)
            .max_retry_delay(max_retry_delay.map_or(Ok(queue::DEFAULT_MAX_RETRY_DELAY), duration)?);
        Runner::new(queue.runner())
    }

    fn stop(&self) -> PyResult<()> {
        self.0.get().map(queue::Queue::stop)
    }

    fn release(&self) -> PyResult<Operation> {
        self.0.run(|queue| async move { queue.release().await })
    }

    fn status(&self) -> PyResult<Operation> {
        self.0.run(|queue| async move { queue.status().await })
    }

    fn items(&self, state: String, limit: &Bound<'_, PyAny>) -> PyResult<Operation> {
        let limit = count("limit", limit)?;
        self.0
            .run(|queue| async move { queue.items(state.parse()?, limit).await })
    }

    fn retry(&self, id: String) -> PyResult<Operation> {
        self.0.run(|queue| async move { queue.retry(&id).await })
    }

    fn remove(&self, id: String) -> PyResult<Operation> {
        self.0.run(|queue| async move { queue.remove(&id).await })
    }

    fn pause(&self) -> PyResult<Operation> {
        self.0.run(|queue| async move { queue.pause().await })
    }

    fn resume(&self) -> PyResult<Operation> {
        self.0.run(|queue| async move { queue.resume().await })
    }

    fn requeue_dead_letters(&self) -> PyResult<Operation> {
        self.0
            .run(|queue| async move { queue.requeue_dead_letters().await })
    }

    fn purge(&self) -> PyResult<Operation> {
        self.0.run(|queue| async move { queue.purge().await })
    }

    fn reset(&self) -> PyResult<Operation> {
        self.0.run(|queue| async move { queue.reset().await })
    }
}
