//! Counts the items of work queues, and lists their dead letters. docs/reference/recipes.md describes their keys.

use quorate_auth::Rights;
use quorate_proto::etcdserverpb::RangeRequest;
use quorate_server_base::bytes_json::{AnyBytes, to_hex};
use quorate_server_base::service_error::ServiceError;
use quorate_store::{EtcdError, Listed, Listing, Store, VisibleKeys};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::search::{MAX_RECORD_BYTES, Recipe, Search, count, may_read_all, under};
use crate::{Caller, Service};

/// A page of work queues.
#[derive(Serialize, ToSchema)]
pub struct QueuePage {
    /// The queues, sorted by name.
    queues: Vec<Queue>,
    /// Pass it as `after` for the next page; null on the last.
    #[schema(required)]
    next: Option<String>,
    /// Whether there were too many keys to search them all. A longer prefix can find more queues.
    incomplete: bool,
    /// Whether this is the member's own copy, which no quorum has confirmed.
    stale: bool,
}

/// A work queue, with the counts of `quorate queue status`.
#[derive(Serialize, ToSchema)]
struct Queue {
    name: String,
    /// The start of the keys with its settings, claims and dead letters.
    state_prefix: String,
    /// Items that wait for a consumer. Any key that continues `NAME/` with a digit counts as one.
    ready: i64,
    /// Items that a consumer holds.
    claimed: i64,
    /// Items that wait for the end of a delay.
    delayed: i64,
    /// Items that were set aside after their last delivery.
    dead: i64,
    /// Consumers that wait for an item.
    waiting: i64,
}

/// A page of a queue's dead letters.
#[derive(Serialize, ToSchema)]
pub struct DeadLetterPage {
    /// In the queue's order.
    dead_letters: Vec<DeadLetter>,
    /// Pass it as `after` for the next page; null on the last.
    #[schema(required)]
    next: Option<String>,
    /// The number of dead letters on all pages.
    total: usize,
    /// Whether this is the member's own copy, which no quorum has confirmed.
    stale: bool,
}

/// An item that was set aside after its last delivery.
#[derive(Serialize, ToSchema)]
struct DeadLetter {
    /// The key of its record: a line of JSON, followed by the item's value.
    key: AnyBytes,
    /// The length of the item's value in bytes.
    size: usize,
    /// How often it was claimed.
    deliveries: u32,
    /// Why its last delivery has failed; null if its consumer has not said so.
    #[schema(required)]
    last_error: Option<String>,
}

/// The fields of a record's first line that are shown.
#[derive(Default, Deserialize)]
struct Header {
    deliveries: u32,
    error: Option<String>,
}

impl DeadLetter {
    /// A record without a valid first line counts as the item's value, as in the SDKs.
    fn new(key: &[u8], record: &[u8]) -> Self {
        let end = record
            .iter()
            .take(MAX_RECORD_BYTES)
            .position(|byte| *byte == b'\n');
        let decode = |end: usize| Some((serde_json::from_slice(&record[..end]).ok()?, end + 1));
        let (header, start): (Header, usize) = end.and_then(decode).unwrap_or_default();
        Self {
            key: key.into(),
            size: record.len() - start,
            deliveries: header.deliveries,
            last_error: header.error,
        }
    }
}

impl Service {
    /// For a user who may read any key; shows the queues whose keys are all readable.
    pub async fn list_queues(
        &self,
        caller: &Caller,
        search: Search,
    ) -> Result<QueuePage, ServiceError> {
        let describe = |store: &Store, name: &str| Ok((describe(store, name)?, 0));
        let found = self.search(caller, Recipe::Queue, search, describe).await?;
        Ok(QueuePage {
            queues: found.entries,
            next: found.next,
            incomplete: found.incomplete,
            stale: found.stale,
        })
    }

    /// For a user who may read the keys of all the queue's dead letters.
    pub async fn list_dead_letters(
        &self,
        caller: &Caller,
        queue: &str,
        start: Vec<u8>,
        limit: usize,
    ) -> Result<DeadLetterPage, ServiceError> {
        let prefix = Recipe::Queue.state_prefix(queue) + "dead/";
        let listing = Listing {
            prefix: prefix.clone().into(),
            delimiter: Vec::new(),
            start,
            limit,
        };
        let read = move |store: &Store, visible: &VisibleKeys| {
            let (page, mut dead_letters) = (store.list(&listing, visible)?, Vec::new());
            for entry in page.entries {
                if let Listed::Key(key, _) = entry
                    && let Some(record) = store.key_at(&key, 0)?
                {
                    dead_letters.push(DeadLetter::new(&key, &record.value));
                }
            }
            Ok((dead_letters, page.next, page.total))
        };
        let is_allowed = |rights: &Rights<'_>| may_read_all(rights, &prefix);
        let ((dead_letters, next, total), reading) = self.browse(caller, is_allowed, read).await?;
        Ok(DeadLetterPage {
            dead_letters,
            next: next.as_deref().map(to_hex),
            total,
            stale: reading.stale,
        })
    }
}

fn describe(store: &Store, name: &str) -> Result<Queue, EtcdError> {
    let state_prefix = Recipe::Queue.state_prefix(name);
    let keys_in = |part: &str| count(store, under(format!("{state_prefix}{part}/")));
    let new = RangeRequest {
        key: format!("{name}/0").into(),
        range_end: format!("{name}/:").into(),
        ..Default::default()
    };
    // A delayed item has an owner too: its timer.
    let (owned, delayed) = (keys_in("owners")?, keys_in("delays")?);
    let abandoned = (keys_in("claimed")? - owned).max(0);
    Ok(Queue {
        name: name.to_owned(),
        ready: count(store, new)? + keys_in("returned")? + abandoned,
        claimed: (owned - delayed).max(0),
        delayed,
        dead: keys_in("dead")?,
        waiting: keys_in("waiters")?,
        state_prefix,
    })
}
