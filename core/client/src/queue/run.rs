//! `Queue::run`: a worker that calls a function for each item.

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use quorate_proto::queue::{MAX_CONCURRENCY, check_delay};
use quorate_types::{Error, ErrorCode};
use tokio::sync::OnceCell;
use tokio_util::sync::CancellationToken;

use super::consumer::Consumer;
use super::{Claim, Queue, UndeliveredClaim};
use crate::engine::pace::retry_delay;
use crate::holding::Supervision;
use crate::runner::{Guard, Plan, Recipe, Runner};

/// The default of [`Queue::retry_delay`].
pub const DEFAULT_RETRY_DELAY: Duration = Duration::from_secs(1);
/// The default of [`Queue::max_retry_delay`].
pub const DEFAULT_MAX_RETRY_DELAY: Duration = Duration::from_secs(300);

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
        let trace = |claim: &Claim| claim.traceparent().map(str::to_owned);
        let runner = self.runner()?;
        runner.run(UndeliveredClaim::deliver, trace, work).await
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
            return Err(self.remote.error(ErrorCode::InvalidArgument, cause));
        }
        let consumer = Consumer::start(&self.remote, self.ttl, concurrency > 1);
        let worker = Arc::new(Worker {
            queue: self.clone(),
            consumer: consumer.clone(),
            supervision: OnceCell::new(),
        });
        let acquire = move || {
            let worker = worker.clone();
            async move { worker.next().await.map(G::from) }
        };
        let plan = Plan {
            client: &self.remote.client,
            recipe: Recipe::Queue,
            name: self.name(),
            lanes: concurrency,
            limits: &self.limits,
            stopped: self.running.stop.child_token(),
        };
        let (stopped, stopping) = (plan.stopped.clone(), consumer.clone());
        self.remote.client.inner.runtime.spawn(async move {
            stopped.cancelled().await;
            stopping.stop();
        });
        Ok(Runner::new(plan, acquire).settled_by(Box::pin(async move {
            consumer.stop();
            consumer.settle().await;
        })))
    }
}

/// The state that the lanes of one `run` share.
struct Worker {
    queue: Queue,
    consumer: Consumer,
    /// Started by the first lane.
    supervision: OnceCell<Supervision>,
}

impl Worker {
    async fn next(&self) -> Result<UndeliveredClaim, Error> {
        let (queue, options) = (&self.queue, &self.queue.running);
        let start = || async { queue.limits.start() };
        let supervision = self.supervision.get_or_try_init(start).await?;
        let ticket = match queue
            .receive(&self.consumer, supervision, options.idle_timeout)
            .await
        {
            Err(error) if error.code() == ErrorCode::Timeout && options.idle_timeout.is_some() => {
                // Neither a slow cluster nor an outage must pass for an empty queue.
                let last = queue.receive(&self.consumer, supervision, Some(Duration::ZERO));
                match Box::pin(last).await {
                    Err(error) if error.code() == ErrorCode::Timeout => {
                        queue.status().await?;
                        Err(queue.remote.error(ErrorCode::Cancelled, "no item has come"))
                    }
                    result => result,
                }
            }
            result => result,
        };
        let claim = Claim::new(queue, ticket?, supervision.clone(), false)?;
        let delay = retry_delay(
            options.retry_delay,
            options.max_retry_delay,
            claim.deliveries(),
            &mut queue.remote.client.inner.fork_rng(),
        );
        claim.fence().set_delay(delay)?;
        Ok(claim.undelivered())
    }
}
