//! A consumer: one lease, and a task that sends its rounds. A worker has one, and so has each claim outside a worker.

mod task;

use std::collections::VecDeque;
use std::mem::take;
use std::sync::Arc;
use std::time::Duration;

use antidote::Mutex;
use quorate_proto::v1::queue_finish::Verb;
use quorate_proto::v1::{QueueFinish, QueueItem};
use quorate_types::Error;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;
use tokio_util::sync::DropGuard;

use self::task::Task;
use super::remote::Remote;
use crate::driver::call::closed;
use crate::lease::Lease;

/// How long the end of a wait awaits the consumer's last rounds, which then continue in the background.
const SETTLING: Duration = Duration::from_secs(1);

/// An item, or `None` for a want that does not wait.
pub(super) type Arrival = oneshot::Receiver<Result<Option<Ticket>, Error>>;

/// A handle of the task, which ends with the last one.
#[derive(Clone)]
pub(super) struct Consumer {
    messages: mpsc::UnboundedSender<Message>,
    /// The wants that went with a finish, until their lanes ask. `None` once a worker has stopped.
    early: Arc<Mutex<Option<VecDeque<Arrival>>>>,
}

enum Message {
    Want(Want),
    Finish(Finish, Option<Want>),
    /// Its sender is dropped when the consumer has nothing to do, or cannot reach a server.
    Settle(oneshot::Sender<()>),
}

struct Want {
    waits: bool,
    reply: oneshot::Sender<Result<Option<Ticket>, Error>>,
    /// Asks for a round now, and is dropped after it.
    first_try: Option<DropGuard>,
}

struct Finish {
    request: QueueFinish,
    /// Whether it has taken effect.
    reply: oneshot::Sender<Result<bool, Error>>,
    /// The lease is not revoked before then.
    _lease: Arc<Lease>,
}

/// A claimed item. Dropping it returns the item, and counts no delivery.
pub(super) struct Ticket {
    pub(super) consumer: Consumer,
    pub(super) item: QueueItem,
    pub(super) token: i64,
    pub(super) lease: Arc<Lease>,
    pub(super) is_open: bool,
}

impl Ticket {
    /// Ends the claim. If the lane `continues`, the same round asks for its next item.
    pub(super) fn finish(
        &mut self,
        request: QueueFinish,
        continues: bool,
    ) -> oneshot::Receiver<Result<bool, Error>> {
        self.is_open = false;
        let (reply, result) = oneshot::channel();
        let finish = Finish {
            request: QueueFinish {
                id: take(&mut self.item.id),
                lease: self.lease.id(),
                token: self.token,
                ..request
            },
            reply,
            _lease: self.lease.clone(),
        };
        let want = continues.then(|| self.consumer.early_want()).flatten();
        self.consumer.send(Message::Finish(finish, want));
        result
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        if self.is_open {
            let undo = QueueFinish {
                verb: Verb::Postpone.into(),
                ..QueueFinish::default()
            };
            drop(self.finish(undo, false));
        }
    }
}

impl Want {
    fn new(waits: bool, first_try: Option<DropGuard>) -> (Self, Arrival) {
        let (reply, arrival) = oneshot::channel();
        let want = Self {
            waits,
            reply,
            first_try,
        };
        (want, arrival)
    }
}

impl Consumer {
    /// A consumer that `shares` its process works on several items at once.
    pub(super) fn start(remote: &Remote, ttl: Duration, shares: bool) -> Self {
        let (messages, inbox) = mpsc::unbounded_channel();
        let early = Arc::new(Mutex::new(Some(VecDeque::new())));
        let consumer = Self { messages, early };
        let task = Task::new(remote, ttl, shares, &consumer, inbox);
        let inner = &remote.client.inner;
        let task = (inner.closing.clone()).run_until_cancelled_owned(Box::pin(task.run()));
        inner.tasks.spawn_on(task, &inner.runtime);
        consumer
    }

    /// The task has ended if the client is closed. The message's reply then fails.
    fn send(&self, message: Message) {
        let _ = self.messages.send(message);
    }

    pub(super) fn want(&self, waits: bool, first_try: Option<DropGuard>) -> Arrival {
        let (want, arrival) = Want::new(waits, first_try);
        self.send(Message::Want(want));
        arrival
    }

    fn early_want(&self) -> Option<Want> {
        let (want, arrival) = Want::new(true, None);
        self.early.lock().as_mut()?.push_back(arrival);
        Some(want)
    }

    pub(super) fn take_early(&self) -> Option<Arrival> {
        self.early.lock().as_mut()?.pop_front()
    }

    /// Gives back the items that were claimed for lanes which will not ask.
    pub(super) fn stop(&self) {
        let early = self.early.lock().take();
        drop(early);
    }

    /// Waits a moment until the servers know of the wants and claims that were dropped.
    pub(super) async fn settle(&self) {
        let (settled, done) = oneshot::channel();
        self.send(Message::Settle(settled));
        let _ = timeout(SETTLING, done).await;
    }
}

/// The error of a reply that a closed client has dropped.
pub(super) fn or_closed<T>(
    remote: &Remote,
    reply: Result<Result<T, Error>, oneshot::error::RecvError>,
) -> Result<T, Error> {
    reply.unwrap_or_else(|_| Err(closed(remote.operation("claim in queue"))))
}
