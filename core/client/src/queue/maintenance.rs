//! Inspecting and controlling queues: their counts, their items, and an operator's commands.

use quorate_proto::queue::check_limit;
use quorate_proto::v1::list_queue_items_request::State;
use quorate_proto::v1::queue_change::Action;
use quorate_proto::v1::queue_control::Verb;
use quorate_proto::v1::{
    GetQueueRequest, ListQueueItemsRequest, ListQueuesRequest, QueueControl, QueueSettings,
    QueueSummary,
};
use quorate_types::Error;

use super::remote::{Queues, read};
use super::{Item, Queue};
use crate::Client;
use crate::driver::call::Repeat;
use crate::error::Operation;
use crate::notice::notice;

/// A queue's state at one revision.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct QueueStatus {
    /// The queue's name.
    pub name: String,
    /// Items that wait for a consumer.
    pub ready: u64,
    /// Items that a consumer holds.
    pub claimed: u64,
    /// Items that wait for the end of a delay.
    pub delayed: u64,
    /// Items that were set aside after their last delivery.
    pub dead: u64,
    /// Workers and calls of `claim` that wait for an item.
    pub waiting: u64,
    /// False while a conditional queue has not met a condition.
    pub open: bool,
    /// Whether it is [paused](Queue::pause).
    pub paused: bool,
    /// For the command line: the settings in effect.
    #[doc(hidden)]
    pub settings: QueueSettings,
}

impl From<QueueSummary> for QueueStatus {
    fn from(summary: QueueSummary) -> Self {
        Self {
            name: summary.name,
            ready: summary.ready,
            claimed: summary.claimed,
            delayed: summary.delayed,
            dead: summary.dead,
            waiting: summary.waiting,
            open: summary.is_open,
            paused: summary.is_paused,
            settings: summary.settings.unwrap_or_default(),
        }
    }
}

/// The items that [`Queue::items`] lists. It parses from `ready`, `claimed`, `delayed` and `dead`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ItemState {
    /// They wait for a consumer.
    Ready,
    /// A consumer holds them.
    Claimed,
    /// They wait for the end of a delay.
    Delayed,
    /// They were set aside.
    Dead,
}

impl std::str::FromStr for ItemState {
    type Err = Error;

    fn from_str(name: &str) -> Result<Self, Error> {
        match name {
            "ready" => Ok(Self::Ready),
            "claimed" => Ok(Self::Claimed),
            "delayed" => Ok(Self::Delayed),
            "dead" => Ok(Self::Dead),
            _ => Err(Error::invalid(format!(
                "invalid state {name:?}; use ready, claimed, delayed or dead"
            ))),
        }
    }
}

impl Client {
    /// The names of the queues that have this prefix, and which the user may read, sorted. The search covers about
    /// 2,000 keys and folders, and logs a warning if there are more.
    ///
    /// # Errors
    /// `Unavailable`, `Timeout`.
    pub async fn queues(&self, prefix: impl Into<String>) -> Result<Vec<String>, Error> {
        let statuses = self.queue_statuses(prefix).await?;
        Ok(statuses.into_iter().map(|status| status.name).collect())
    }

    /// For the command line: the same, with their counts.
    #[doc(hidden)]
    pub async fn queue_statuses(
        &self,
        prefix: impl Into<String>,
    ) -> Result<Vec<QueueStatus>, Error> {
        let (prefix, mut found) = (prefix.into(), Vec::new());
        let mut next = Some(String::new());
        while let Some(after) = next {
            let prefix = prefix.clone();
            let request = ListQueuesRequest { prefix, after };
            let call =
                |mut queues: Queues, request| async move { queues.list_queues(request).await };
            let operation = Operation::plain("list queues");
            let page = read(&self.inner.calls, operation, request, call).await?;
            if page.is_incomplete && page.next.is_none() {
                notice!(
                    "there are too many keys to find all queues; a longer prefix can find more"
                );
            }
            found.extend(page.queues.into_iter().map(QueueStatus::from));
            next = page.next;
        }
        Ok(found)
    }
}

impl Queue {
    /// Sends a command until it has covered all items, and returns their number.
    async fn control(&self, verb: Verb, id: &str) -> Result<u64, Error> {
        self.check()?;
        let repeat = match verb {
            Verb::Open | Verb::Pause | Verb::Resume => Repeat::Safe,
            _ => Repeat::IfNotTaken,
        };
        let (mut count, mut up_to_revision) = (0, 0);
        loop {
            let change = self.remote.change(Action::Control(QueueControl {
                verb: verb.into(),
                id: id.to_owned(),
                up_to_revision,
            }));
            let outcome = self.remote.send(repeat, &change).await?;
            let outcome = self.remote.accepted(outcome)?;
            (count, up_to_revision) = (count + outcome.count, outcome.continues_at);
            if up_to_revision == 0 {
                return Ok(count);
            }
        }
    }

    /// Opens a conditional queue, whatever its conditions. It stays open until [`Queue::reset`].
    ///
    /// # Errors
    /// [`ErrorCode::FailedPrecondition`](crate::ErrorCode) if no condition is stated or stored; otherwise as [`Queue::put`].
    pub async fn release(&self) -> Result<(), Error> {
        self.control(Verb::Open, "").await.map(drop)
    }

    /// Removes the stored settings, so that other conditions can be stated. Items stay. A conditional queue that has not
    /// opened keeps its conditions until a handle states others. Handles that are still in use store their settings
    /// again, so their conditions close the queue.
    ///
    /// # Errors
    /// As [`Queue::status`].
    pub async fn reset(&self) -> Result<(), Error> {
        self.control(Verb::Reset, "").await.map(drop)
    }

    /// Delivers no item until [`Queue::resume`]. Puts go on, and so do the claims in hand.
    ///
    /// # Errors
    /// As [`Queue::status`].
    pub async fn pause(&self) -> Result<(), Error> {
        self.control(Verb::Pause, "").await.map(drop)
    }

    /// Ends a pause.
    ///
    /// # Errors
    /// As [`Queue::status`].
    pub async fn resume(&self) -> Result<(), Error> {
        self.control(Verb::Resume, "").await.map(drop)
    }

    /// Counts items and waiting consumers.
    ///
    /// # Errors
    /// [`ErrorCode::InvalidArgument`](crate::ErrorCode) for an invalid name; `Unavailable`, `Timeout`.
    pub async fn status(&self) -> Result<QueueStatus, Error> {
        self.check()?;
        let request = GetQueueRequest {
            queue: self.name().to_owned(),
            stated: Some(self.remote.stated.clone()),
        };
        let calls = &self.remote.client.inner.calls;
        let operation = self.remote.operation("read queue");
        let call = |mut queues: Queues, request| async move { queues.get_queue(request).await };
        Ok(read(calls, operation, request, call).await?.into())
    }

    /// The first `limit` items in a state: delayed ones by their time, and others in the queue's order.
    ///
    /// # Errors
    /// [`ErrorCode::InvalidArgument`](crate::ErrorCode) unless `limit` is from 1 to 1000; otherwise as [`Queue::status`].
    pub async fn items(&self, state: ItemState, limit: usize) -> Result<Vec<Item>, Error> {
        self.check()?;
        check_limit(limit).map_err(|error| self.remote.error(error.code(), error.message()))?;
        let state = match state {
            ItemState::Ready => State::Ready,
            ItemState::Claimed => State::Claimed,
            ItemState::Delayed => State::Delayed,
            ItemState::Dead => State::Dead,
        };
        let calls = &self.remote.client.inner.calls;
        let operation = self.remote.operation("read queue");
        let (mut items, mut after) = (Vec::new(), Vec::new());
        loop {
            let request = ListQueueItemsRequest {
                queue: self.name().to_owned(),
                state: state.into(),
                limit: (limit - items.len()) as u32,
                after,
            };
            let call =
                |mut queues: Queues, request| async move { queues.list_queue_items(request).await };
            let page = read(calls, operation, request, call).await?;
            items.extend(page.items.into_iter().map(Item::from));
            if page.next.is_empty() || items.len() >= limit {
                return Ok(items);
            }
            after = page.next;
        }
    }

    /// The first `limit` items that were set aside.
    ///
    /// # Errors
    /// As [`Queue::items`].
    pub async fn dead_letters(&self, limit: usize) -> Result<Vec<Item>, Error> {
        self.items(ItemState::Dead, limit).await
    }

    /// Makes a delayed item or a dead letter ready now; a dead letter has no deliveries counted. Returns whether the queue
    /// has the item.
    ///
    /// # Errors
    /// [`ErrorCode::FailedPrecondition`](crate::ErrorCode) if it is claimed; otherwise as [`Queue::status`].
    pub async fn retry(&self, id: &str) -> Result<bool, Error> {
        Ok(self.control(Verb::Retry, id).await? > 0)
    }

    /// Deletes an item in any state; its consumer loses the claim. Returns whether the queue had it.
    ///
    /// # Errors
    /// As [`Queue::status`].
    pub async fn remove(&self, id: &str) -> Result<bool, Error> {
        Ok(self.control(Verb::Remove, id).await? > 0)
    }

    /// Returns all dead letters to the front of the queue, with no deliveries counted. Returns their number.
    ///
    /// # Errors
    /// As [`Queue::status`]. Items move in batches, so call it again after an error.
    pub async fn requeue_dead_letters(&self) -> Result<u64, Error> {
        self.control(Verb::RequeueDead, "").await
    }

    /// Deletes the ready and delayed items and the dead letters, and returns their number. Claimed items stay.
    ///
    /// # Errors
    /// As [`Queue::requeue_dead_letters`].
    pub async fn purge(&self) -> Result<u64, Error> {
        self.control(Verb::Purge, "").await
    }

    /// Deletes the dead letters, and returns their number.
    ///
    /// # Errors
    /// As [`Queue::requeue_dead_letters`].
    pub async fn purge_dead_letters(&self) -> Result<u64, Error> {
        self.control(Verb::PurgeDead, "").await
    }
}
