//! Adding items to a queue.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use quorate_types::{Error, ErrorCode};

use super::{Queue, check_label};
use crate::engine::queue::item;
use crate::engine::queue::keys::Keys;
use crate::engine::queue::marker::Written;
use crate::engine::queue::settings::{FIFO, KIND};

/// The size limit of an item's value, in bytes.
pub const MAX_ITEM_BYTES: usize = 1 << 20;

/// The options of [`Queue::put_with`].
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct ItemOptions {
    priority: Option<u16>,
    name: Option<String>,
    idempotency_key: Option<String>,
    delay: Duration,
}

impl ItemOptions {
    /// Priority 0, no name, no delay and no idempotency key.
    pub fn new() -> Self {
        Self::default()
    }

    /// Lower numbers are delivered first. Only for a [priority queue](Queue::priority).
    pub fn priority(mut self, priority: u16) -> Self {
        self.priority = Some(priority);
        self
    }

    /// A name for consumers and for [`Queue::opens_on_item`]. It need not be unique.
    pub fn name(mut self, name: impl Into<String>) -> Self {
        self.name = Some(name.into());
        self
    }

    /// The item is delivered only after this time, at most [`MAX_DELAY`](super::MAX_DELAY). No host's clock matters.
    pub fn delay(mut self, delay: Duration) -> Self {
        self.delay = delay;
        self
    }

    /// Further puts with this key add nothing for at least an hour, even after the item is consumed.
    pub fn idempotency_key(mut self, key: impl Into<String>) -> Self {
        self.idempotency_key = Some(key.into());
        self
    }
}

impl Queue {
    /// Adds an item. If the outcome of a request is unknown, it is repeated for up to 30 s, and adds no second item.
    ///
    /// # Errors
    /// [`ErrorCode::InvalidArgument`] for a value over [`MAX_ITEM_BYTES`]; [`ErrorCode::Conflict`] for other
    /// settings than the stored ones; [`ErrorCode::Unavailable`] or [`ErrorCode::Timeout`], after which
    /// the item may have been added if the message says so.
    pub async fn put(&self, value: impl Into<Vec<u8>>) -> Result<(), Error> {
        self.put_with(value, ItemOptions::new()).await.map(drop)
    }

    /// Adds an item with options. Returns false, and adds nothing, if the idempotency key was used before.
    ///
    /// # Errors
    /// As [`Queue::put`]; [`ErrorCode::InvalidArgument`] for a priority in a FIFO queue.
    pub async fn put_with(
        &self,
        value: impl Into<Vec<u8>>,
        options: ItemOptions,
    ) -> Result<bool, Error> {
        let value = value.into();
        let (name, idempotency_key) = (options.name.as_deref(), options.idempotency_key.as_deref());
        check_label("item name", name)?;
        check_label("idempotency key", idempotency_key)?;
        let delay = item::check_delay(options.delay)?;
        if value.len() > MAX_ITEM_BYTES {
            let bytes = value.len();
            let cause = format!("the item has {bytes} bytes; the maximum is {MAX_ITEM_BYTES}");
            return Err(self.error(ErrorCode::InvalidArgument, cause));
        }
        let mut settings = self.cached_settings().await?;
        if !settings.has_kind() || (options.priority.is_some() && !settings.is_priority()) {
            settings = self.store_settings(&self.stated).await?;
        }
        loop {
            let tag = self.client.inner.new_lease_id();
            let key = if settings.is_priority() {
                let priority = options.priority.unwrap_or(0);
                let last = self.client.range(self.keys.last_of(priority)).await?.kvs;
                self.keys.priority_item(priority, last.first(), tag, name)
            } else if options.priority.is_some() {
                let cause = "an item can have a priority only in a priority queue";
                return Err(self.error(ErrorCode::InvalidArgument, cause));
            } else if settings.has_kind() {
                let time = SystemTime::now().duration_since(UNIX_EPOCH);
                let nanos = time.unwrap_or_default().as_nanos();
                self.keys.fifo_item(nanos, tag, name)
            } else {
                // The first put makes it a FIFO queue, unless another handle states a kind first.
                settings.set(KIND, FIFO);
                self.send(settings.store(&self.keys), false).await?;
                settings = self.store_settings(&self.stated).await?;
                continue;
            };
            let written = if delay.is_zero() {
                let name_key = name.map(|name| self.keys.name_of_new(name, tag));
                let txn = item::put(&self.keys, &settings, key, &value, name_key);
                self.write_once(txn, idempotency_key).await
            } else {
                let txn = |timer, revision| {
                    let id =
                        Keys::id_of_delayed(options.priority.unwrap_or(0), revision, tag, name);
                    item::put_delayed(&self.keys, &settings, id, &value, timer)
                };
                Box::pin(self.write_delayed(delay, txn, idempotency_key)).await
            };
            match written? {
                Written::Rejected => settings = self.store_settings(&self.stated).await?,
                written => return Ok(written == Written::Applied),
            }
        }
    }
}
