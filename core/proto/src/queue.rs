//! The limits of `quorate.v1.Queues`, and the check of a request that the SDK and the server share.

use std::time::Duration;

use quorate_types::recipe::check_name;
use quorate_types::{Error, ErrorCode};

use crate::v1::queue_change::Action;
use crate::v1::queue_refusal::Reason;
use crate::v1::{NewQueueItem, QueueChange, QueueRefusal, QueueRound, QueueSettings};

/// The number of deliveries after which an item is set aside, in a queue that states none.
pub const DEFAULT_MAX_DELIVERIES: u32 = 10;
/// The size limit of an item's value, in bytes.
pub const MAX_ITEM_BYTES: usize = 1 << 20;
/// The longest delay of an item: 366 days.
pub const MAX_DELAY: Duration = Duration::from_secs(366 * 86_400);
/// The most items in one put request, or in one list.
pub const MAX_ITEMS: usize = 1000;
/// The most items that one worker has at once.
pub const MAX_CONCURRENCY: u32 = 1024;
/// The size limit of an item's name, idempotency key and trace header.
pub const MAX_LABEL_BYTES: usize = 256;
/// The most bytes of a job's error that are stored.
pub const MAX_ERROR_BYTES: usize = 1024;
/// The longest time for which a server holds back its response to `AwaitQueueTurn`.
pub const TURN_WAIT: Duration = Duration::from_secs(2);
/// The last error of an item whose consumer has not ended its claim.
pub const NO_CONSUMER: &str = "its consumer died, or lost or dropped the claim";
/// In the error of a cluster that has no queues yet.
pub const NEEDS_VERSION: &str = "queues need a Quorate cluster at version 9";

const MAX_OPENING_SIZE: u64 = 100_000;

fn require(holds: bool, cause: impl FnOnce() -> String) -> Result<(), Error> {
    match holds {
        true => Ok(()),
        false => Err(Error::invalid(cause())),
    }
}

fn check_label(what: &str, label: Option<&str>) -> Result<(), Error> {
    let bytes = label.map_or(1, str::len);
    require((1..=MAX_LABEL_BYTES).contains(&bytes), || {
        format!("the {what} has {bytes} bytes; it must have 1 to {MAX_LABEL_BYTES}")
    })
}

/// Rounds up to milliseconds.
#[must_use]
pub fn delay_ms(delay: Duration) -> u64 {
    u64::try_from(delay.as_nanos().div_ceil(1_000_000)).unwrap_or(u64::MAX)
}

/// # Errors
/// `InvalidArgument` above [`MAX_DELAY`].
pub fn check_delay(delay: Duration) -> Result<(), Error> {
    require(delay <= MAX_DELAY, || {
        let seconds = delay.as_secs();
        format!("a delay of {seconds} s is too long; the maximum is 366 days")
    })
}

/// # Errors
/// `InvalidArgument` unless a list may have this length.
pub fn check_limit(limit: usize) -> Result<(), Error> {
    require((1..=MAX_ITEMS).contains(&limit), || {
        format!("the limit must be from 1 to {MAX_ITEMS}, not {limit}")
    })
}

impl QueueSettings {
    /// # Errors
    /// `InvalidArgument`.
    pub fn check(&self) -> Result<(), Error> {
        check_label("item name", self.opens_on_item.as_deref())?;
        require(self.max_deliveries != Some(0), || {
            "max_deliveries must be at least 1".to_owned()
        })?;
        let size = self.opens_at_size.unwrap_or(1);
        require((1..=MAX_OPENING_SIZE).contains(&size), || {
            format!("opens_at_size must be from 1 to {MAX_OPENING_SIZE}, not {size}")
        })
    }
}

impl NewQueueItem {
    /// # Errors
    /// `InvalidArgument`.
    pub fn check(&self) -> Result<(), Error> {
        check_label("item name", self.name.as_deref())?;
        check_label("idempotency key", self.idempotency_key.as_deref())?;
        check_label("traceparent", self.traceparent.as_deref())?;
        check_delay(Duration::from_millis(self.delay_ms))?;
        require(self.priority <= u16::MAX.into(), || {
            format!(
                "the priority must be from 0 to 65535, not {}",
                self.priority
            )
        })?;
        let bytes = self.value.len();
        require(bytes <= MAX_ITEM_BYTES, || {
            format!("the item has {bytes} bytes; the maximum is {MAX_ITEM_BYTES}")
        })
    }
}

impl QueueRound {
    fn check(&self) -> Result<(), Error> {
        let most = self.finishes.len().max(self.wanted as usize);
        require(most <= MAX_CONCURRENCY as usize, || {
            format!("a round finishes and claims at most {MAX_CONCURRENCY} items, not {most}")
        })?;
        require(self.holder.len() <= MAX_LABEL_BYTES, || {
            format!("the holder has more than {MAX_LABEL_BYTES} bytes")
        })?;
        self.finishes.iter().try_for_each(|finish| {
            check_delay(Duration::from_millis(finish.delay_ms))?;
            require(finish.error().len() <= MAX_ERROR_BYTES, || {
                format!("the error has more than {MAX_ERROR_BYTES} bytes; shorten it")
            })
        })
    }
}

impl QueueChange {
    /// # Errors
    /// `InvalidArgument`.
    pub fn check(&self) -> Result<(), Error> {
        check_name("queue", &self.queue)?;
        self.stated.iter().try_for_each(QueueSettings::check)?;
        match &self.action {
            Some(Action::Put(put)) => {
                let count = put.items.len();
                require(count <= MAX_ITEMS, || {
                    format!("one request adds at most {MAX_ITEMS} items, not {count}")
                })?;
                put.items.iter().try_for_each(NewQueueItem::check)
            }
            Some(Action::Round(round)) => round.check(),
            action => require(action.is_some(), || "the request has no action".to_owned()),
        }
    }
}

impl QueueRefusal {
    /// The error of a change of this queue.
    #[must_use]
    pub fn to_error(&self, queue: &str) -> Error {
        let code = match self.reason() {
            Reason::FailedPrecondition => ErrorCode::FailedPrecondition,
            Reason::Conflict => ErrorCode::Conflict,
        };
        Error::new(code, format!("queue \"{queue}\": {}", self.message))
    }
}
