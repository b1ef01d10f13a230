//! `Queue::run`: a worker that calls a function for each item.
//!
//! A worker with several lanes dies with all its items, whichever has caused that. So an item that was there at two
//! deaths is a *suspect*: the worker that claims it recalls its other claims, lets its other items finish, and then works
//! on the suspect alone. Only the death of a worker that had no other item sets an item aside.

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use quorate_types::{Error, ErrorCode};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio_util::sync::CancellationToken;

use super::{Claim, Queue, UndeliveredClaim};
use crate::engine::queue::item::check_delay;
use crate::engine::queue::pace::retry_delay;
use crate::runner::{Guard, Plan, Recipe, Runner};

/// The most items that one call of [`Queue::run`] works on at once.
pub const MAX_CONCURRENCY: u32 = 1024;
/// The default of [`Queue::retry_delay`].
pub const DEFAULT_RETRY_DELAY: Duration = Duration::from_secs(1);
/// The default of [`Queue::max_retry_delay`].
pub const DEFAULT_MAX_RETRY_DELAY: Duration = Duration::from_secs(300);

/// A lane's right to claim and work. A suspect takes those of all lanes.
pub(super) type Seat = OwnedSemaphorePermit;

#[derive(Clone)]
pub(super) struct RunOptions {
    concurrency: u32,
    retry_delay: Duration,
    max_retry_delay: Duration,
    idle_timeout: Option<Duration>,
    stop: CancellationToken,
}

impl Default for RunOptions {
    fn default() -> Self {
        Self {
            concurrency: 1,
            retry_delay: DEFAULT_RETRY_DELAY,
            max_retry_delay: DEFAULT_MAX_RETRY_DELAY,
            idle_timeout: None,
            stop: CancellationToken::new(),
        }
    }
}

impl Queue {
    /// How many items [`Queue::run`] works on at once, at most [`MAX_CONCURRENCY`]. Default: 1.
    pub fn concurrency(mut self, items: u32) -> Self {
        self.running.concurrency = items;
        self
    }

    /// The delay of an item after its first failure under [`Queue::run`]. It doubles with each delivery, and a random
    /// part of up to half is taken off. Default: 1 s. Zero returns the item to the front at once.
    pub fn retry_delay(mut self, delay: Duration) -> Self {
        self.running.retry_delay = delay;
        self
    }

    /// The limit of that doubling, unless the first delay is longer. Default: 5 minutes.
    pub fn max_retry_delay(mut self, delay: Duration) -> Self {
        self.running.max_retry_delay = delay;
        self
    }

    /// For the command line: a lane ends when no item has come within this time.
    #[doc(hidden)]
    pub fn idle_timeout(mut self, timeout: Option<Duration>) -> Self {
        self.running.idle_timeout = timeout;
        self
    }

    /// Calls `work` for each item, through any outage, until [`Queue::stop`]. Concurrent calls run in this task.
    ///
    /// `Ok` acknowledges the item. An error or a panic is logged and stored with the item, which returns after its
    /// [delay](Queue::retry_delay). `work` is not cancelled if its claim is lost: it can await `claim.lost()`. It is dropped
    /// if it outlasts a [limit](Queue::limits) by a TTL.
    ///
    /// # Errors
    /// [`ErrorCode::Closed`] once the client is closed; `InvalidArgument`, `Conflict`, `Unauthenticated` or
    /// `PermissionDenied`, as [`Queue::claim`]. The items in hand are finished first.
    pub async fn run<E: Display>(
        &self,
        work: impl AsyncFn(&Claim) -> Result<(), E>,
    ) -> Result<(), Error> {
        self.runner()?.run(UndeliveredClaim::deliver, work).await
    }

    /// Makes every [`Queue::run`] of this handle and its clones return, also a later one. It finishes its items first.
    pub fn stop(&self) {
        self.running.stop.cancel();
    }

    /// For the bindings: the loop of [`Queue::run`].
    ///
    /// # Errors
    /// [`ErrorCode::InvalidArgument`].
    #[doc(hidden)]
    pub fn runner<G: Guard + From<UndeliveredClaim>>(&self) -> Result<Runner<G>, Error> {
        self.check()?;
        let RunOptions { concurrency, .. } = self.running;
        check_delay(self.running.retry_delay.max(self.running.max_retry_delay))?;
        if !(1..=MAX_CONCURRENCY).contains(&concurrency) {
            let cause =
                format!("the concurrency must be from 1 to {MAX_CONCURRENCY}, not {concurrency}");
            return Err(self.error(ErrorCode::InvalidArgument, cause));
        }
        let worker = Arc::new(Worker {
            queue: self.clone(),
            seats: Arc::new(Semaphore::new(concurrency as usize)),
            has_suspect: watch::Sender::new(false),
        });
        let acquire = move || {
            let worker = worker.clone();
            async move { worker.next().await.map(G::from) }
        };
        let plan = Plan {
            client: &self.client,
            recipe: Recipe::Queue,
            name: &self.name,
            lanes: concurrency,
            limits: &self.limits,
            stopped: self.running.stop.child_token(),
        };
        Ok(Runner::new(plan, acquire))
    }
}

/// The state that the lanes of one `run` share.
struct Worker {
    queue: Queue,
    seats: Arc<Semaphore>,
    /// Whether a lane waits for all seats.
    has_suspect: watch::Sender<bool>,
}

/// Ends a lane's wait for all seats.
struct Waiting<'a>(&'a watch::Sender<bool>);

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.send_replace(false);
    }
}

impl Worker {
    async fn next(&self) -> Result<UndeliveredClaim, Error> {
        let options = &self.queue.running;
        loop {
            self.until_suspect(false).await;
            let mut seat = self.seats(1).await;
            let Some(mut claim) = self.claim().await? else {
                continue;
            };
            if options.concurrency > 1 && !claim.claim().is_shared() {
                if self.has_suspect.send_replace(true) {
                    futures::future::join_all(claim.undo()).await;
                    continue;
                }
                let _waiting = Waiting(&self.has_suspect);
                seat.merge(self.seats(options.concurrency - 1).await);
                if claim.claim().is_lost() {
                    continue;
                }
            }
            let (held, rng) = (claim.claim(), &mut self.queue.client.inner.fork_rng());
            let delay = retry_delay(
                options.retry_delay,
                options.max_retry_delay,
                held.deliveries(),
                rng,
            );
            held.fence().set_delay(delay)?;
            held.take_seat(seat);
            return Ok(claim);
        }
    }

    async fn seats(&self, count: u32) -> Seat {
        let seats = self.seats.clone().acquire_many_owned(count).await;
        seats.expect("nothing closes the semaphore")
    }

    async fn until_suspect(&self, expected: bool) {
        let _ = self
            .has_suspect
            .subscribe()
            .wait_for(|has| *has == expected)
            .await;
    }

    /// `None` if another lane has recalled the claim.
    async fn claim(&self) -> Result<Option<UndeliveredClaim>, Error> {
        let (queue, timeout) = (&self.queue, self.queue.running.idle_timeout);
        let shares = queue.running.concurrency > 1;
        let claim = |timeout| queue.claim_unless(self.until_suspect(true), timeout, shares);
        let is_timeout = |error: &Error| error.code() == ErrorCode::Timeout;
        let mut result = claim(timeout).await;
        // A slow cluster must not pass for an empty queue, so the last attempt has no deadline.
        if result.as_ref().is_err_and(is_timeout) && timeout.is_some_and(|time| !time.is_zero()) {
            result = claim(Some(Duration::ZERO)).await;
        }
        match result {
            Err(error) if error.code() == ErrorCode::Cancelled => Ok(None),
            Err(error) if is_timeout(&error) && timeout.is_some() => {
                // Nor must an outage.
                queue.status().await?;
                Err(queue.error(ErrorCode::Cancelled, "no item has come"))
            }
            result => result.map(|claim| Some(claim.undelivered())),
        }
    }
}
