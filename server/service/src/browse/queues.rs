//! Counts the items of work queues, and lists their dead letters. docs/reference/recipes.md describes their keys.

use bytes::Bytes;
use quorate_alert::Problem;
use quorate_auth::Rights;
use quorate_proto::queue::MAX_ITEMS;
use quorate_proto::v1;
use quorate_queue::Record;
use quorate_server_base::bytes_json::{AnyBytes, to_hex};
use quorate_server_base::clock::now_ms;
use quorate_server_base::service_error::ServiceError;
use quorate_server_diagnosis::queue_problems;
use quorate_store::{EtcdError, Listed, Listing, QueueKeys, Store, VisibleKeys};
use serde::Serialize;
use utoipa::ToSchema;

use super::search::{Recipe, Search, may_read_all};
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
pub struct Queue {
    pub name: String,
    /// The start of the keys with its settings, claims and dead letters.
    state_prefix: String,
    /// Items that wait for a consumer.
    pub ready: u64,
    /// Items that a consumer holds.
    pub claimed: u64,
    /// Items that wait for the end of a delay.
    pub delayed: u64,
    /// Items that were set aside after their last delivery.
    pub dead: u64,
    /// Consumers that wait for an item.
    pub waiting: u64,
    /// Whether an operator has paused its deliveries.
    paused: bool,
    /// The longest wait of a ready item, since its put or its return; 0 without one.
    pub oldest_ready_ms: u64,
    /// The age of the oldest claim; 0 without one.
    pub oldest_claim_ms: u64,
    pub problems: Vec<Problem>,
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

impl DeadLetter {
    fn new(key: &[u8], record: &Bytes) -> Self {
        let item = Record::decode(&[], record).into_item(0);
        Self {
            key: key.into(),
            size: item.value.len(),
            deliveries: item.deliveries,
            last_error: item.last_error,
        }
    }
}

impl Service {
    /// For a user who may read any key; shows the queues whose keys are all readable.
    pub async fn list_queues(
        &self,
        caller: &Caller,
        request: v1::ListQueuesRequest,
    ) -> Result<v1::QueueSummaries, ServiceError> {
        let search = Search {
            prefix: request.prefix,
            after: request.after,
            limit: MAX_ITEMS,
        };
        let summarize = |store: &Store, name: &str| {
            let read = |queue: &quorate_queue::Queue<QueueKeys<'_>>| {
                queue.summary(name, v1::QueueSettings::default())
            };
            Ok((store.read_queue(name, now_ms(), read)?.0, 0))
        };
        let found = self
            .search(caller, Recipe::Queue, search, summarize)
            .await?;
        Ok(v1::QueueSummaries {
            queues: found.entries,
            next: found.next,
            is_incomplete: found.incomplete,
        })
    }

    pub async fn queue_page(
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

pub(super) fn describe(store: &Store, name: &str) -> Result<Queue, EtcdError> {
    let read = |queue: &quorate_queue::Queue<QueueKeys<'_>>| {
        Ok((
            queue.summary(name, v1::QueueSettings::default())?,
            queue.ages()?,
        ))
    };
    let ((summary, (waited, worked)), _) = store.read_queue(name, now_ms(), read)?;
    Ok(Queue {
        state_prefix: Recipe::Queue.state_prefix(name),
        problems: queue_problems(&summary, waited, worked),
        name: summary.name,
        ready: summary.ready,
        claimed: summary.claimed,
        delayed: summary.delayed,
        dead: summary.dead,
        waiting: summary.waiting,
        paused: summary.is_paused,
        oldest_ready_ms: waited.as_millis() as u64,
        oldest_claim_ms: worked.as_millis() as u64,
    })
}
