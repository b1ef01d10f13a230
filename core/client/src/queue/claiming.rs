//! Waiting for an item: the timeout, the health check and outages.

use std::time::Duration;

use antidote::Mutex;
use futures::FutureExt;
use futures::future::FusedFuture;
use quorate_types::{Error, ErrorCode};
use tokio_util::sync::CancellationToken;

use super::consumer::{Consumer, Ticket, or_closed};
use super::{Claim, Queue};
use crate::driver::now;
use crate::driver::tls_outage::is_tls_failure;
use crate::error::is_outage;
use crate::holding::Supervision;
use crate::waiting::{retry_if, within};

/// How long a timeout is extended for the first round, so that a short one gets an item that is ready.
const FIRST_TRY: Duration = Duration::from_secs(1);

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
    /// [`ErrorCode::Timeout`] if no item was available in time; [`ErrorCode::Conflict`] for other conditions
    /// than the stored ones; `Unavailable` or `Timeout` if the client has never reached a server, after
    /// `timeout` or else the request timeout.
    pub async fn claim(&self, timeout: Option<Duration>) -> Result<Claim, Error> {
        self.check()?;
        let supervision = self.limits.start()?;
        if timeout.is_none() {
            let closing = &self.remote.client.inner.closing;
            closing.run_until_cancelled(self.keep_pace()).await;
        }
        let idle = self.idle.lock().pop();
        let consumer = idle.unwrap_or_else(|| Consumer::start(&self.remote, self.ttl, false));
        match Box::pin(self.receive(&consumer, &supervision, timeout)).await {
            Ok(ticket) => Claim::new(self, ticket, supervision, true),
            Err(error) => {
                consumer.settle().await;
                self.idle.lock().push(consumer);
                Err(error)
            }
        }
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

    /// Gets an item from a consumer, as [`Queue::claim`] describes.
    pub(super) async fn receive(
        &self,
        consumer: &Consumer,
        supervision: &Supervision,
        timeout: Option<Duration>,
    ) -> Result<Ticket, Error> {
        let (remote, waits) = (&self.remote, timeout != Some(Duration::ZERO));
        let inner = &remote.client.inner;
        let was_reached =
            || (inner.calls.sites().all()).any(|servers| servers.reachability().was_reached());
        let tried = CancellationToken::new();
        let first_try = Mutex::new(timeout.map(|_| tried.clone().drop_guard()));
        let latest = Mutex::new(None);
        let attempt = || async {
            loop {
                let arrival = match consumer.take_early() {
                    Some(arrival) => arrival,
                    None => {
                        let operation = remote.operation("claim");
                        supervision.healthy(inner, operation, waits).await?;
                        consumer.want(waits, first_try.lock().take())
                    }
                };
                tokio::select! {
                    biased;
                    () = supervision.unhealthy() => {}
                    reply = arrival => {
                        let record = |error: &Error| *latest.lock() = Some(error.clone());
                        return or_closed(remote, reply).inspect_err(record);
                    }
                }
            }
        };
        let attempts = async {
            let may_retry = || waits && (timeout.is_some() || was_reached());
            match attempt().await {
                Err(error) if (is_outage(&error) || is_tls_failure(&error)) && may_retry() => {
                    Box::pin(retry_if(true, was_reached(), inner, &attempt)).await
                }
                result => result,
            }
        };
        let mut attempts = std::pin::pin!(attempts.fuse());
        let failure = format!("queue \"{}\": no item was available", remote.name);
        let mut result = within(inner, timeout, &failure, &mut attempts).await;
        if !attempts.is_terminated() {
            tokio::select! {
                biased;
                late = &mut attempts => result = late,
                () = tried.cancelled() => {}
                () = supervision.unhealthy() => {}
                () = tokio::time::sleep(FIRST_TRY) => {}
            }
        }
        // `Timeout` would pass for an empty queue.
        let unreached = |error| {
            latest
                .lock()
                .take()
                .filter(|_| !was_reached())
                .unwrap_or(error)
        };
        (result.map_err(unreached)?).ok_or_else(|| Error::new(ErrorCode::Timeout, failure))
    }
}
