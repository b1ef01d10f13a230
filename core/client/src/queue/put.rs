//! Adding items to a queue.

use std::time::Duration;

use antidote::Mutex;
use prost::Message as _;
use quorate_proto::queue::{MAX_ITEM_BYTES, MAX_ITEMS, MAX_LABEL_BYTES, delay_ms};
use quorate_proto::v1::queue_change::Action;
use quorate_proto::v1::{NewQueueItem, QueueOutcome, QueuePut};
use quorate_types::{Error, ErrorCode};

use super::{Queue, RESOLUTION_TIMEOUT};
use crate::driver::call::Repeat;
use crate::error::{CallError, Reach, UNKNOWN_OUTCOME};
use crate::waiting::{retry_if, within};

/// A client's senders that have no put in flight: the id of each, and the number of its puts. A queue remembers a
/// sender's last put, so that a repeat adds nothing.
#[derive(Default)]
pub(crate) struct Senders(Mutex<Vec<(u64, u64)>>);

/// The options of [`Queue::put_with`].
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct ItemOptions(NewQueueItem);

impl ItemOptions {
    /// Priority 0, no name, no delay and no idempotency key.
    pub fn new() -> Self {
        Self::default()
    }

    /// Lower numbers are delivered first.
    pub fn priority(mut self, priority: u16) -> Self {
        self.0.priority = priority.into();
        self
    }

    /// A name for consumers and for [`Queue::opens_on_item`]. It need not be unique.
    pub fn name(mut self, name: impl Into<String>) -> Self {
        self.0.name = Some(name.into());
        self
    }

    /// The item is delivered only after this time, at most [`MAX_DELAY`](super::MAX_DELAY). The leader's clock
    /// measures it.
    pub fn delay(mut self, delay: Duration) -> Self {
        self.0.delay_ms = delay_ms(delay);
        self
    }

    /// Further puts with this key add nothing for at least an hour, even after the item is consumed.
    pub fn idempotency_key(mut self, key: impl Into<String>) -> Self {
        self.0.idempotency_key = Some(key.into());
        self
    }

    /// The W3C header of the trace that the item's job continues. Default: the current trace, with an adapter's feature.
    /// A header that is empty or too long is left out.
    pub fn traceparent(mut self, header: impl Into<String>) -> Self {
        let is_valid = |header: &String| (1..=MAX_LABEL_BYTES).contains(&header.len());
        self.0.traceparent = Some(header.into()).filter(is_valid);
        self
    }
}

impl Queue {
    /// Adds an item, and returns its id. If the outcome of a request is unknown, it is repeated for up to 30 s, and adds
    /// no second item.
    ///
    /// # Errors
    /// [`ErrorCode::InvalidArgument`] for a value over [`MAX_ITEM_BYTES`]; [`ErrorCode::Conflict`] for other
    /// conditions than the stored ones; [`ErrorCode::Unavailable`] or [`ErrorCode::Timeout`], after which
    /// the item may have been added if the message says so.
    pub async fn put(&self, value: impl Into<Vec<u8>>) -> Result<String, Error> {
        let id = self.put_with(value, ItemOptions::new()).await?;
        Ok(id.unwrap_or_default())
    }

    /// Adds an item with options. Returns `None`, and adds nothing, if the idempotency key was used before.
    ///
    /// # Errors
    /// As [`Queue::put`].
    pub async fn put_with(
        &self,
        value: impl Into<Vec<u8>>,
        options: ItemOptions,
    ) -> Result<Option<String>, Error> {
        let mut ids = self.put_all(vec![(value.into(), options)]).await?;
        Ok(ids.pop().flatten())
    }

    /// Adds items in order, up to 1,000 or 1 MiB in each request. Returns for each what [`Queue::put_with`] would.
    ///
    /// # Errors
    /// As [`Queue::put`]. If one item is invalid, none is added. Any other error says how many were.
    pub async fn put_all(
        &self,
        items: Vec<(Vec<u8>, ItemOptions)>,
    ) -> Result<Vec<Option<String>>, Error> {
        self.check()?;
        let (mut batches, mut bytes, total) = (Vec::<Vec<_>>::new(), 0, items.len());
        let trace = ItemOptions::new().traceparent(crate::trace::current()).0;
        for (index, (value, ItemOptions(mut item))) in items.into_iter().enumerate() {
            item.value = value;
            item.traceparent = item.traceparent.or_else(|| trace.traceparent.clone());
            item.check().map_err(|error| match total {
                1 => self.remote.error(error.code(), error.message()),
                _ => {
                    (self.remote).error(error.code(), format!("item {index}: {}", error.message()))
                }
            })?;
            let size = item.encoded_len();
            bytes += size;
            match batches.last_mut() {
                Some(batch) if batch.len() < MAX_ITEMS && bytes <= MAX_ITEM_BYTES => {
                    batch.push(item)
                }
                _ => {
                    batches.push(vec![item]);
                    bytes = size;
                }
            }
        }
        let mut ids = Vec::with_capacity(total);
        for batch in batches {
            let outcome = self
                .put_once(batch)
                .await
                .map_err(|error| match ids.len() {
                    0 => error,
                    done => Error::new(
                        error.code(),
                        format!("after {done} of {total} items: {}", error.message()),
                    ),
                })?;
            let receipts = outcome.receipts.into_iter();
            ids.extend(receipts.map(|receipt| receipt.is_added.then_some(receipt.id)));
        }
        Ok(ids)
    }

    async fn put_once(&self, items: Vec<NewQueueItem>) -> Result<QueueOutcome, Error> {
        let (remote, inner) = (&self.remote, &self.remote.client.inner);
        let idle = inner.senders.0.lock().pop();
        let (sender, earlier) = idle.unwrap_or_else(|| (inner.new_lease_id().cast_unsigned(), 0));
        let sequence = earlier + 1;
        let change = remote.change(Action::Put(QueuePut {
            sender,
            sequence,
            items,
        }));
        let send = |repeat| remote.send(repeat, &change);
        let result = match send(Repeat::IfNotTaken).await {
            Err(CallError {
                error,
                reach: Reach::Unknown,
            }) => {
                let again = || async { Ok(send(Repeat::Safe).await?) };
                let repeated = retry_if(true, true, inner, again);
                let resolved = within(inner, Some(RESOLUTION_TIMEOUT), "no response", repeated);
                Box::pin(resolved).await.map_err(|cause| {
                    let code = match cause.code() {
                        ErrorCode::Closed => ErrorCode::Closed,
                        _ => error.code(),
                    };
                    remote.error(code, format_args!("{}{UNKNOWN_OUTCOME}", cause.message()))
                })
            }
            result => result.map_err(Error::from),
        };
        inner.senders.0.lock().push((sender, sequence));
        remote.accepted(result?)
    }
}
