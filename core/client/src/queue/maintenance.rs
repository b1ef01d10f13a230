//! Inspecting and controlling a queue: its status, its condition, its dead letters, and recovery from dead consumers.

use futures::future::try_join_all;
use quorate_types::{Error, ErrorCode};

use super::{Item, Queue};
use crate::driver::leases::revoke_quietly;
use crate::engine::layout::check_name;
use crate::engine::protocol::ranges;
use crate::engine::queue::Counts;
use crate::engine::queue::item::{self, Record};
use crate::engine::queue::keys::{DEAD, DELAYS, NAMES, OPEN, RETURNED, SETTINGS, Span, WAITERS};
use crate::engine::queue::marker::Written;
use crate::engine::queue::orphans::Search;
use crate::engine::queue::settings::Settings;
use crate::kv::{KeyValue, Op, OpResult, RangeOptions, Txn, prefix_end};

/// The most dead letters that one call lists.
pub const MAX_DEAD_LETTERS: usize = 1000;
const KEYS_PER_PAGE: u32 = 10_000;
/// Bounds a response at 16 MiB.
const VALUES_PER_PAGE: u32 = 16;
/// Below etcd's limit of 128 operations.
const DELETES_PER_TXN: usize = 100;
/// The items that are recovered or deleted at once. A consumer recovers no more before it claims one.
pub(super) const BATCH: usize = 32;

/// A queue's state at one revision.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct QueueStatus {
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
    /// False while a conditional queue has not met a condition.
    pub open: bool,
}

/// A paged read of a range.
struct Pages<F> {
    rest: Option<Span>,
    /// Sets the page size and other options.
    options: F,
}

impl<F: Fn(RangeOptions) -> RangeOptions> Pages<F> {
    fn new(span: Span, options: F) -> Self {
        let rest = Some(span);
        Self { rest, options }
    }

    async fn next(&mut self, queue: &Queue) -> Result<Option<Vec<KeyValue>>, Error> {
        let Some((start, end)) = self.rest.take() else {
            return Ok(None);
        };
        let options = (self.options)(RangeOptions::between(start, end.clone()));
        let page = queue.client.range(options).await?;
        let last = page.kvs.last().filter(|_| page.more);
        self.rest = last.map(|last| ([&last.key[..], b"\0"].concat(), end));
        Ok(Some(page.kvs))
    }
}

impl Queue {
    /// Opens a conditional queue, whatever its conditions. It stays open until [`Queue::reset`].
    ///
    /// # Errors
    /// [`ErrorCode::FailedPrecondition`] if no condition is stated or stored; otherwise as [`Queue::status`].
    pub async fn release(&self) -> Result<(), Error> {
        loop {
            let (_, merged) = self.read_settings(&self.stated).await?;
            if !merged.is_conditional() {
                let cause = "it has no condition; check the name, or state opens_on_release to release it before its first use";
                return Err(self.error(ErrorCode::FailedPrecondition, cause));
            }
            let txn = merged.store(&self.keys).then([item::open(&self.keys)]);
            if self.send(txn, false).await?.succeeded {
                return Ok(());
            }
        }
    }

    /// Removes the stored settings, so that other ones can be stated. Items stay, and a priority queue
    /// keeps its kind. A conditional queue that has not opened keeps its conditions until a handle states
    /// others. Handles that are still in use store their settings again, so their conditions close the queue.
    ///
    /// # Errors
    /// [`ErrorCode::InvalidArgument`] for an invalid name; `Unavailable`, `Timeout`.
    pub async fn reset(&self) -> Result<(), Error> {
        check_name("queue", &self.name)?;
        loop {
            let read = [SETTINGS, OPEN].map(|part| Op::get(self.keys.state(part)));
            let result = self.send(Txn::new().then(read), false).await?;
            let [stored, open] = ranges(&result);
            let txn = Settings::reset(&self.keys, stored.kvs.first(), open.count > 0);
            if self.client.txn(txn).await?.succeeded {
                return Ok(());
            }
        }
    }

    /// For the command line: `kind`, `max_deliveries` and `opens` as stored, in a JSON object.
    #[doc(hidden)]
    pub async fn stored_settings(&self) -> Result<serde_json::Value, Error> {
        Ok(self.read_settings(&self.stated).await?.0.summary())
    }

    /// Counts items and waiting consumers. It reads the keys of all ready items.
    ///
    /// # Errors
    /// [`ErrorCode::Conflict`] for other settings than the stored ones; `Unavailable`, `Timeout`.
    pub async fn status(&self) -> Result<QueueStatus, Error> {
        self.status_with(&self.recovered_settings().await?).await
    }

    async fn status_with(&self, settings: &Settings) -> Result<QueueStatus, Error> {
        let count = |directory| Op::range(self.keys.directory(directory).count_only());
        let txn = Txn::new()
            .then([RETURNED, DEAD, WAITERS, DELAYS].map(count))
            .then(Counts::read(&self.keys, settings));
        let result = self.send(txn, false).await?;
        let [returned, dead, waiters, delays] = ranges(&result);
        let counts = Counts::new(settings, &result, 4);
        let mut ready = returned.count + counts.orphans;
        let mut pages = Pages::new(self.keys.items(), |range: RangeOptions| {
            let range = range.keys_only().limit(KEYS_PER_PAGE);
            range.revision(result.revision)
        });
        while let Some(page) = pages.next(self).await? {
            ready += page.iter().filter_map(|kv| self.keys.id_of_new(kv)).count() as u64;
        }
        Ok(QueueStatus {
            ready,
            claimed: counts.owned.saturating_sub(delays.count),
            delayed: delays.count,
            dead: dead.count,
            waiting: waiters.count,
            open: counts.is_open(settings, ready),
        })
    }

    /// The first `limit` items that were set aside, in the queue's order.
    ///
    /// # Errors
    /// [`ErrorCode::InvalidArgument`] unless `limit` is from 1 to 1000; otherwise as [`Queue::status`].
    pub async fn dead_letters(&self, limit: usize) -> Result<Vec<Item>, Error> {
        if !(1..=MAX_DEAD_LETTERS).contains(&limit) {
            let cause = format!("the limit must be from 1 to {MAX_DEAD_LETTERS}, not {limit}");
            return Err(self.error(ErrorCode::InvalidArgument, cause));
        }
        self.recovered_settings().await?;
        let mut pages = self.pages(DEAD, VALUES_PER_PAGE);
        let mut items = Vec::new();
        while items.len() < limit
            && let Some(page) = pages.next(self).await?
        {
            let decode = |kv: &KeyValue| Record::decode(self.keys.id_in(DEAD, &kv.key), &kv.value);
            items.extend(page.iter().map(decode).map(Item::from));
        }
        items.truncate(limit);
        Ok(items)
    }

    /// Returns all dead letters to the front of the queue, with no deliveries counted. Returns their number.
    ///
    /// # Errors
    /// As [`Queue::status`]. Items move one at a time, so call it again after an error.
    pub async fn requeue_dead_letters(&self) -> Result<u64, Error> {
        self.recovered_settings().await?;
        let mut pages = self.pages(DEAD, VALUES_PER_PAGE);
        let mut requeued = 0;
        while let Some(page) = pages.next(self).await? {
            for dead in &page {
                let txn = item::requeue(&self.keys, dead);
                requeued += u64::from(self.write_once(txn, None).await? == Written::Applied);
            }
        }
        Ok(requeued)
    }

    /// Deletes the ready and delayed items and the dead letters, and returns their number. Claimed items stay.
    ///
    /// # Errors
    /// As [`Queue::status`]. Items are deleted in batches, so call it again after an error.
    pub async fn purge(&self) -> Result<u64, Error> {
        // In this order, an item that becomes due meanwhile is deleted as a ready one.
        let mut purged = self.purge_delayed().await? + self.purge_dead_letters().await?;
        self.keep_open().await?;
        let prefixes = [RETURNED, NAMES].map(|part| Op::delete_prefix(self.keys.state(part)));
        let start = self.client.txn(Txn::new().then(prefixes)).await?;
        purged += start.responses.first().map_or(0, deleted);
        let mut pages = Pages::new(self.keys.items(), |range: RangeOptions| {
            let range = range.keys_only().limit(KEYS_PER_PAGE);
            range.max_create_revision(start.revision)
        });
        while let Some(mut page) = pages.next(self).await? {
            page.retain(|kv| self.keys.id_of_new(kv).is_some());
            for batch in page.chunks(DELETES_PER_TXN) {
                let txn = Txn::new().then(batch.iter().map(|kv| Op::delete(kv.key.to_vec())));
                let result = self.client.txn(txn).await?;
                purged += result.responses.iter().map(deleted).sum::<u64>();
            }
        }
        Ok(purged)
    }

    /// Deletes the dead letters, and returns their number.
    ///
    /// # Errors
    /// As [`Queue::status`].
    pub async fn purge_dead_letters(&self) -> Result<u64, Error> {
        self.recovered_settings().await?;
        self.client.delete_prefix(self.keys.state(DEAD)).await
    }

    async fn purge_delayed(&self) -> Result<u64, Error> {
        self.read_settings(&self.stated).await?;
        let delete = async |delay: &KeyValue| {
            let result = self
                .client
                .txn(item::delete_delayed(&self.keys, delay))
                .await?;
            revoke_quietly(&self.client.inner.calls, delay.lease).await;
            Ok::<_, Error>(u64::from(result.succeeded))
        };
        let (mut pages, mut purged) = (self.pages(DELAYS, BATCH as u32), 0);
        while let Some(page) = pages.next(self).await? {
            purged += try_join_all(page.iter().map(&delete))
                .await?
                .iter()
                .sum::<u64>();
        }
        Ok(purged)
    }

    /// Records that a condition is met, as the first claim does, unless the store has no room.
    async fn keep_open(&self) -> Result<(), Error> {
        loop {
            let (stored, _) = self.read_settings(&self.stated).await?;
            if !stored.is_conditional() || !self.status_with(&stored).await?.open {
                return Ok(());
            }
            let txn = Txn::new()
                .when([stored.are_current(&self.keys)])
                .then([item::open(&self.keys)]);
            match self.send(txn, false).await {
                Ok(result) if !result.succeeded => {}
                Err(error) if error.code() != ErrorCode::ResourceExhausted => return Err(error),
                _ => return Ok(()),
            }
        }
    }

    /// Ends the first `most` deliveries whose consumer has died, and delays that have passed.
    pub(super) async fn recover(&self, settings: &Settings, mut most: usize) -> Result<(), Error> {
        let mut search = Search::new(&self.keys);
        while let Some(txn) = search.read().filter(|_| most > 0) {
            let mut orphans = search.responded(&self.send(txn, false).await?);
            orphans.truncate(most);
            most -= orphans.len();
            for batch in orphans.chunks(BATCH) {
                try_join_all(batch.iter().map(|key| self.recover_one(settings, key))).await?;
            }
        }
        Ok(())
    }

    async fn recover_one(&self, settings: &Settings, key: &[u8]) -> Result<(), Error> {
        if let Some(claimed) = self.client.get(key).await? {
            self.send(item::recover(&self.keys, settings, &claimed), false)
                .await?;
        }
        Ok(())
    }

    /// Reads the settings without storing any, and recovers items if the user may write and the store has room.
    async fn recovered_settings(&self) -> Result<Settings, Error> {
        let (stored, merged) = self.read_settings(&self.stated).await?;
        match self
            .recover(&stored, usize::MAX)
            .await
            .map_err(|e| (e.code(), e))
        {
            Ok(()) | Err((ErrorCode::PermissionDenied | ErrorCode::ResourceExhausted, _)) => {
                Ok(merged)
            }
            Err((_, error)) => Err(error),
        }
    }

    fn pages(
        &self,
        directory: &str,
        size: u32,
    ) -> Pages<impl Fn(RangeOptions) -> RangeOptions + use<>> {
        let prefix = self.keys.state(directory);
        let end = prefix_end(&prefix);
        Pages::new((prefix, end), move |range: RangeOptions| range.limit(size))
    }
}

fn deleted(result: &OpResult) -> u64 {
    match result {
        OpResult::Deleted(count) => *count,
        _ => 0,
    }
}
