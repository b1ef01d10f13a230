//! Runs the tasks of a connection by its sender's turns. Outside of such a task, the functions here do nothing.

use std::cell::RefCell;
use std::future::poll_fn;
use std::mem;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Instant;

use tokio::sync::OwnedSemaphorePermit;

use crate::{Client, Handoff, Lane};

/// The bytes of one read from a heavy sender's socket: a few dozen small requests.
const READ_IN_TURN: usize = 1 << 10;

thread_local! {
    static CURRENT: RefCell<Option<Task>> = const { RefCell::new(None) };
}

/// The task that is being polled.
struct Task {
    client: Client,
    lane: Lane,
    /// When it should yield; `None` while the scheduler is not active.
    deadline: Option<Instant>,
    is_heavy: bool,
    has_stepped: bool,
}

/// Makes a task the current one until this is dropped.
struct Entered<'a>(&'a mut Option<Task>);

impl<'a> Entered<'a> {
    fn new(task: &'a mut Option<Task>) -> Self {
        CURRENT.with_borrow_mut(|current| mem::swap(current, task));
        Self(task)
    }
}

impl Drop for Entered<'_> {
    fn drop(&mut self) {
        CURRENT.with_borrow_mut(|current| mem::swap(current, self.0));
    }
}

impl Client {
    /// Wraps the future of a task of this connection. Its waker must stay the same.
    pub fn schedule<F: Future + ?Sized>(
        self,
        lane: Lane,
        future: Pin<Box<F>>,
    ) -> impl Future<Output = F::Output> + Unpin {
        scheduled(Some(self), lane, future)
    }
}

/// Wraps a future like [`Client::schedule`], for the connection of the current task.
pub fn inherit<F: Future + ?Sized>(
    lane: Lane,
    future: Pin<Box<F>>,
) -> impl Future<Output = F::Output> + Unpin {
    scheduled(current(|task| task.client.clone()), lane, future)
}

fn scheduled<F: Future + ?Sized>(
    client: Option<Client>,
    lane: Lane,
    mut future: Pin<Box<F>>,
) -> impl Future<Output = F::Output> + Unpin {
    let mut ticket = None;
    let mut task = client.map(|client| Task {
        client,
        lane,
        deadline: None,
        is_heavy: false,
        has_stepped: false,
    });
    poll_fn(move |context| {
        let mut poll = None;
        if let Some(task) = &mut task {
            if task.client.is_scheduled() {
                poll = (task.client).begin_poll(task.lane, &mut ticket, context.waker());
                if poll.is_none() {
                    return Poll::Pending;
                }
            }
            task.deadline = poll.as_ref().map(|it| it.deadline);
            task.is_heavy = poll.as_ref().is_some_and(|it| it.turn.is_some());
            task.has_stepped = false;
        }
        let entered = Entered::new(&mut task);
        let output = future.as_mut().poll(context);
        drop(entered);
        if let (Some(task), Some(poll)) = (&task, &poll) {
            task.client.end_poll(poll);
        }
        output
    })
}

fn current<T>(look: impl FnOnce(&mut Task) -> T) -> Option<T> {
    CURRENT.with_borrow_mut(|task| task.as_mut().map(look))
}

/// Calls [`Client::identified`] on the current connection.
pub fn identified(user: &str, is_root: impl FnOnce() -> bool) {
    current(|task| task.client.identified(user, is_root));
}

/// Moves the current task to [`Lane::Streams`].
pub fn prioritize() {
    current(|task| task.lane = Lane::Streams);
}

/// Whether the current task's sender is heavy, so that the task should work in small steps.
#[must_use]
pub fn has_turns() -> bool {
    current(|task| task.is_heavy).unwrap_or(false)
}

/// Keep the result while the current task waits for other threads, such as Raft's.
///
/// A heavy sender gets none: if those threads ran after each of its turns, its writes would form small batches.
#[must_use]
pub fn hand_off() -> Option<Handoff> {
    current(|task| (task.deadline.is_some() && !task.is_heavy).then(|| task.client.hand_off()))
        .flatten()
}

/// Whether the current sender's new requests should be rejected, because its tasks wait too long.
#[must_use]
pub fn is_overloaded() -> bool {
    current(|task| task.is_heavy && task.client.is_overloaded()).unwrap_or(false)
}

/// Precedes each step of a long loop. Yields if the task has made a step in this poll, and its time is over. So a task
/// may have only one such loop.
pub fn poll_turn(context: &mut Context<'_>) -> Poll<()> {
    let deadline = current(|task| {
        task.deadline
            .filter(|_| mem::replace(&mut task.has_stepped, true))
    });
    if deadline
        .flatten()
        .is_some_and(|deadline| Instant::now() >= deadline)
    {
        context.waker().wake_by_ref();
        return Poll::Pending;
    }
    Poll::Ready(())
}

/// Calls [`poll_turn`] before a read from the task's socket. Returns the most bytes to read.
pub fn poll_read_limit(context: &mut Context<'_>) -> Poll<usize> {
    poll_turn(context).map(|()| {
        if has_turns() {
            READ_IN_TURN
        } else {
            usize::MAX
        }
    })
}

/// Waits until the current sender may take another of the threads for long work. Keep the result during that work.
pub async fn blocking_permit() -> Option<OwnedSemaphorePermit> {
    let threads = current(|task| task.deadline.map(|_| task.client.blocking())).flatten()?;
    threads.acquire_owned().await.ok()
}
