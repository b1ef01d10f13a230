//! Waiting for an item: executes a consumer's steps, and cleans up after a timeout or a cancellation.

use std::time::Duration;

use quorate_types::{Error, ErrorCode};
use tokio::task::JoinHandle;

use super::maintenance::BATCH;
use super::{Claim, Queue};
use crate::driver::call::closed;
use crate::driver::now;
use crate::engine::backoff::Backoff;
use crate::engine::queue::consumer::{Consumer, Step, token_of};
use crate::engine::queue::item::Record;
use crate::error::Operation;
use crate::holding::Grant;
use crate::lease::{Lease, grant};
use crate::waiting::{Contact, WITHDRAWAL, deletion, event, pause, retry_if, withdraw};

/// One call of [`Queue::claim`]. Dropping it removes its keys in the background.
struct Claiming<'a> {
    queue: &'a Queue,
    waits: bool,
    shares: bool,
    attempt: Option<(Lease, Consumer)>,
}

impl Queue {
    /// Claims the next item. Waits for one, and for the queue to open, up to `timeout`: `None` is no limit,
    /// and zero does not wait. Waiting consumers are served in their order of arrival.
    ///
    /// The call outlasts any outage if it has a timeout, or its client has reached a server before.
    /// Dropping the future loses no item.
    ///
    /// While this handle's claims keep ending without an acknowledgement, those without a timeout come a second apart.
    ///
    /// # Errors
    /// [`ErrorCode::Timeout`] if no item was available in time; [`ErrorCode::Conflict`] for other settings
    /// than the stored ones; `Unavailable` or `Timeout` if the client has never reached a server, after
    /// `timeout` or else the request timeout.
    pub async fn claim(&self, timeout: Option<Duration>) -> Result<Claim, Error> {
        if timeout.is_none() {
            let closing = &self.client.inner.closing;
            closing.run_until_cancelled(self.keep_pace()).await;
        }
        self.claim_unless(std::future::pending(), timeout, false)
            .await
    }

    async fn keep_pace(&self) {
        let mut successes = self.pace.subscribe();
        loop {
            let mut admission = Ok(());
            self.pace.send_if_modified(|pace| {
                admission = pace.admit(now());
                false
            });
            let Err(resumes) = admission else { return };
            let _ = tokio::time::timeout_at(resumes.into(), successes.changed()).await;
        }
    }

    /// Claims like [`Queue::claim`]. When `recall` resolves, it takes back any claim and fails with `Cancelled`.
    pub(super) async fn claim_unless(
        &self,
        recall: impl Future<Output = ()>,
        timeout: Option<Duration>,
        shares: bool,
    ) -> Result<Claim, Error> {
        let mut claiming = Box::new(Claiming {
            queue: self,
            shares,
            waits: timeout != Some(Duration::ZERO),
            attempt: None,
        });
        let failure = format!("queue \"{}\": no item was available", self.name);
        let inner = &self.client.inner;
        let was_reached = inner
            .calls
            .sites()
            .all()
            .any(|servers| servers.reachability().was_reached());
        let contact = Contact::new(timeout, was_reached);
        let attempts = Box::pin(claiming.attempts(&contact));
        let result = tokio::select! {
            biased;
            () = recall => Err(self.error(ErrorCode::Cancelled, "the claim was recalled")),
            result = contact.within(inner, &failure, attempts) => result,
        };
        claiming.await_undo().await;
        withdraw(claiming.attempt.take().map(|(lease, _)| lease)).await;
        result?.ok_or_else(|| Error::new(ErrorCode::Timeout, failure))
    }

    /// Returns the claimed item and the token, or `None` if there is no item and the consumer does not wait.
    async fn consume(
        &self,
        consumer: &mut Consumer,
        waits: bool,
    ) -> Result<Option<(Record, i64)>, Error> {
        let inner = &self.client.inner;
        let mut step = consumer.read();
        loop {
            step = match step {
                Step::Run(txn) => consumer.responded(&self.send(txn, waits).await?),
                Step::Reconfigure => {
                    let store = || self.store_settings(&self.stated);
                    consumer.reconfigure(retry_if(waits, true, inner, store).await?)
                }
                Step::Recover => {
                    retry_if(waits, true, inner, || {
                        self.recover(consumer.settings(), BATCH)
                    })
                    .await?;
                    consumer.read()
                }
                Step::AwaitItem(revision) => {
                    let [items, state] = self.keys.sources().map(|(start, end)| {
                        event(inner, start, end, revision, |e| self.keys.may_supply(e))
                    });
                    tokio::select! {
                        result = items => result?,
                        result = state => result?,
                    }
                    consumer.read()
                }
                Step::AwaitWaiter(key, revision, timer) => {
                    let deleted = deletion(inner, key.into(), revision);
                    match tokio::time::timeout(timer, deleted).await {
                        Ok(result) => result.map(|()| consumer.read())?,
                        Err(_) => consumer.timer_fired(),
                    }
                }
                Step::Claimed(record, token) => return Ok(Some((record, token))),
                Step::Empty => return Ok(None),
            };
        }
    }
}

impl Claiming<'_> {
    /// Starts again with a new lease whenever one is lost.
    async fn attempts(&mut self, contact: &Contact) -> Result<Option<Claim>, Error> {
        let (queue, waits) = (self.queue, self.waits);
        let inner = &queue.client.inner;
        let settings = contact.call(inner, || queue.cached_settings()).await?;
        let mut backoff = Backoff::default();
        let supervision = queue.limits.start()?;
        let operation = Operation::on("claim", queue.name.as_bytes());
        loop {
            supervision.healthy(inner, operation, waits).await?;
            let lease = match queue.idle_leases.take() {
                Some(lease) => lease,
                None => contact.call(inner, || grant(inner, queue.ttl)).await?,
            };
            let (keys, rng) = (queue.keys.clone(), inner.fork_rng());
            let consumer =
                Consumer::new(keys, settings.clone(), lease.id(), waits, rng).sharing(self.shares);
            let (lease, consumer) = self.attempt.insert((lease, consumer));
            let outcome = tokio::select! {
                biased;
                () = lease.lost() => None,
                () = supervision.unhealthy() => None,
                result = queue.consume(consumer, waits) => match result {
                    // The lease ended before a key could be attached to it.
                    Err(error) if error.code() == ErrorCode::NotFound => None,
                    result => Some(result?),
                },
            };
            let outcome = outcome.filter(|_| !lease.is_lost());
            if outcome.is_none() {
                // The server may still have the lease, and a claim that the program has not seen.
                self.await_undo().await;
            }
            match self.attempt.take().zip(outcome) {
                Some(((lease, consumer), Some((record, token)))) => {
                    let settings = consumer.settings().clone();
                    let grant = Grant { lease, supervision };
                    return Claim::new(queue, settings, grant, record, token).map(Some);
                }
                Some(((lease, consumer), None)) => {
                    if consumer.has_joined() {
                        withdraw(Some(lease)).await;
                    } else {
                        queue.idle_leases.keep(inner, lease);
                    }
                    return Ok(None);
                }
                None if inner.closing.is_cancelled() => {
                    return Err(closed(operation));
                }
                None => pause(inner, &mut backoff).await,
            }
        }
    }

    /// Waits a moment for [`Self::undo`], which then continues in the background.
    async fn await_undo(&mut self) {
        if let Some(undoing) = self.undo() {
            let _ = tokio::time::timeout(WITHDRAWAL, undoing).await;
        }
    }

    /// Takes back a claim that was sent, so that it does not count as a delivery. If that
    /// fails, the lease's revocation still releases the item.
    fn undo(&mut self) -> Option<JoinHandle<Result<(), Error>>> {
        let (record, claim) = self.attempt.as_mut()?.1.take_sent_claim()?;
        let (lease, _) = self.attempt.take()?;
        let queue = self.queue.clone();
        let undo = async move {
            // Repeating the claim settles its outcome, so that the first request cannot follow the undo.
            if let Some(token) = token_of(&queue.send(claim, false).await?, lease.id()) {
                queue
                    .send(record.undo(&queue.keys, token, lease.id()), false)
                    .await?;
            }
            lease.revoke().await
        };
        let inner = &self.queue.client.inner;
        Some(inner.tasks.spawn_on(undo, &inner.runtime))
    }
}

impl Drop for Claiming<'_> {
    fn drop(&mut self) {
        self.undo();
    }
}
