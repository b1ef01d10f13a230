//! Brings an edge node's ledger and the members in step.
//!
//! A round lists the host's registrations if they may have changed, restores the missing ones, sends the held writes, and
//! reports heartbeats and expiries. A new connection counts as a time away, in which the members may have dropped anything.

use std::collections::HashSet;
use std::time::Duration;

use axum::body::{Body, Bytes, to_bytes};
use futures::{StreamExt as _, stream};
use http::request::Parts;
use http::{Request, StatusCode};
use quorate_server_api::forwarded;
use quorate_server_base::service_error::to_error;
use quorate_server_catalog::{Catalog, catalog};
use quorate_types::{Error, ErrorCode};
use tokio::time::{Instant, sleep, timeout};

use super::Keeper;
use crate::service::kept::{AGENT_PATH, Call, Listing};
use crate::service::{ConsulService, Registration};

const INTERVAL: Duration = Duration::from_millis(250);
/// The pause after a round that has failed.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// A member that waits for a quorum responds sooner.
const CALL_TIMEOUT: Duration = Duration::from_secs(20);
/// How long a client's request waits for the first round on a connection.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);
/// Many writes in a row would each cause a listing. So the pause between two is this multiple of the last one's duration.
const LISTING_PAUSE: u32 = 4;
const CONCURRENT_REPORTS: usize = 32;
const MAX_RESPONSE_BYTES: usize = 256 << 20;

/// The progress of the background loop.
#[derive(Default)]
struct Progress {
    /// The connection of the last current listing.
    listed_on: Option<String>,
    /// The copy of the catalog that has been searched for this host's changes.
    catalog: Catalog,
    needs_listing: bool,
    next_listing_at: Option<Instant>,
}

impl Keeper {
    /// Runs until it is dropped.
    pub(in crate::service) async fn run(&self, consul: &ConsulService) {
        let mut progress = Progress::default();
        loop {
            let mut is_done = true;
            if let Some(connection) = self.upstream.connection() {
                is_done = Box::pin(self.round(consul, &mut progress, &connection)).await;
                let synced = Some(connection);
                self.synced
                    .send_if_modified(|old| std::mem::replace(old, synced.clone()) != synced);
            }
            if !is_done {
                sleep(RETRY_INTERVAL).await;
            }
            drop(timeout(INTERVAL, self.wake.notified()).await);
        }
    }

    /// Whether a member has everything that the ledger has, apart from heartbeats.
    pub(crate) fn is_in_step(&self) -> bool {
        let connection = self.upstream.connection();
        let ledger = self.ledger.lock();
        connection.is_some() && *self.synced.borrow() == connection && ledger.is_sent()
    }

    /// Waits briefly for the first round on a new connection.
    pub(crate) async fn catch_up(&self) {
        let connection = self.upstream.connection();
        if connection.is_some() && *self.synced.borrow() != connection {
            self.wake.notify_one();
            let mut rounds = self.synced.subscribe();
            drop(
                timeout(
                    CATCH_UP_TIMEOUT,
                    rounds.wait_for(|synced| *synced == connection),
                )
                .await,
            );
        }
    }

    /// Returns false if some work has failed, and has to be repeated.
    async fn round(
        &self,
        consul: &ConsulService,
        progress: &mut Progress,
        connection: &str,
    ) -> bool {
        let was_away = progress.listed_on.as_deref() != Some(connection);
        let before = std::mem::replace(&mut progress.catalog, consul.server.catalog());
        progress.needs_listing |= was_away
            || self.ledger.lock().has_unconfirmed_writes()
            || self.concerns_host(&before, &progress.catalog);
        let mut is_done = true;
        let is_due = progress
            .next_listing_at
            .is_none_or(|at| at <= Instant::now());
        if progress.needs_listing && (was_away || is_due) {
            let started = Instant::now();
            is_done = self.list(was_away).await;
            if is_done {
                progress.listed_on = Some(connection.to_owned());
                progress.next_listing_at = Some(Instant::now() + LISTING_PAUSE * started.elapsed());
                progress.needs_listing = false;
            }
        }
        let missing = self.ledger.lock().missing();
        for (id, receipt) in missing {
            match self.call(&Call::Restore(receipt)).await {
                Err(error) if error.is_retryable() => is_done = false,
                result => {
                    if let Err(error) = result {
                        tracing::warn!(id = id.id, %error, "cannot restore a Consul registration");
                    }
                    self.ledger.lock().restored(&id);
                    progress.needs_listing = true;
                }
            }
        }
        is_done &= self.send_writes().await;
        self.send_reports().await && is_done
    }

    /// Whether a listing would differ. Its seals depend on the users.
    fn concerns_host(&self, before: &Catalog, now: &Catalog) -> bool {
        let Some(host) = self.ledger.lock().host.clone() else {
            return false;
        };
        let mut changed = catalog::changed_instances(before, now)
            .flatten()
            .flatten()
            .filter_map(Registration::of);
        before.auth().revision() != now.auth().revision()
            || before.auth().is_enabled() != now.auth().is_enabled()
            || changed.any(|registration| host.agent.keeps(&registration.record))
    }

    /// Returns whether it has got a current listing.
    async fn list(&self, was_away: bool) -> bool {
        let (connection, since) = (self.upstream.connection(), self.ledger.lock().count());
        let response = self.call(&Call::List).await.ok();
        let listing = response.and_then(|body| serde_json::from_slice::<Listing>(&body).ok());
        // On a later connection, the listing would pass for one without a time away.
        let Some(listing) =
            listing.filter(|_| was_away || self.upstream.connection() == connection)
        else {
            return false;
        };
        let is_current = listing.is_current;
        self.ledger
            .lock()
            .take(listing, (since, was_away), Instant::now());
        is_current
    }

    /// A write that must wait holds up only the later ones of its registration.
    async fn send_writes(&self) -> bool {
        let (unsent, mut waiting) = (self.ledger.lock().unsent_writes(), HashSet::new());
        for (number, id, request) in unsent {
            if waiting.contains(&id) {
                continue;
            }
            match self
                .exchange(request.head.clone(), request.body.clone())
                .await
            {
                Err(error) if error.is_retryable() => drop(waiting.insert(id)),
                result => {
                    // An earlier attempt may have removed it.
                    if let Some(error) = result
                        .err()
                        .filter(|error| error.code() != ErrorCode::NotFound)
                    {
                        tracing::warn!(id = id.id, %error, "undoing a Consul change that was made without a member");
                    }
                    self.ledger.lock().delivered(number);
                }
            }
        }
        waiting.is_empty()
    }

    async fn send_reports(&self) -> bool {
        let unsent = self.ledger.lock().unsent_reports(Instant::now());
        let mut reports = Vec::new();
        for (number, report) in unsent {
            reports.push(async move {
                let result = self.call(&Call::Report(report.clone())).await;
                // The check's registration may still be on its way.
                let is_done = !result
                    .is_err_and(|error| error.is_retryable() || !self.ledger.lock().is_sent());
                if is_done {
                    self.ledger.lock().reported(number, &report);
                }
                is_done
            });
        }
        let results = stream::iter(reports).buffer_unordered(CONCURRENT_REPORTS);
        !results.collect::<Vec<_>>().await.contains(&false)
    }

    pub(super) async fn call(&self, call: &Call) -> Result<Bytes, Error> {
        let internal =
            |error: &dyn std::fmt::Display| Error::new(ErrorCode::Internal, error.to_string());
        let request = Request::put(AGENT_PATH)
            .header(forwarded::AGENT, 1)
            .header(forwarded::KNOWN_HOST, 1)
            .header(forwarded::PORT, crate::PORT);
        let (head, ()) = request
            .body(())
            .map_err(|error| internal(&error))?
            .into_parts();
        let body = serde_json::to_vec(call).map_err(|error| internal(&error))?;
        self.exchange(head, body.into()).await
    }

    async fn exchange(&self, head: Parts, body: Bytes) -> Result<Bytes, Error> {
        let unavailable = |why: &str| Error::new(ErrorCode::Unavailable, why);
        let exchanging = async {
            let response = self.upstream.send(head, body).await;
            let (head, body) = response
                .map_err(|error| unavailable(to_error(&error).message()))?
                .into_parts();
            let body = to_bytes(Body::new(body), MAX_RESPONSE_BYTES).await;
            let body = body.map_err(|_| unavailable("the response is incomplete"))?;
            let code = match head.status {
                StatusCode::OK => return Ok(body),
                StatusCode::NOT_FOUND => ErrorCode::NotFound,
                StatusCode::TOO_MANY_REQUESTS => ErrorCode::Unavailable,
                status if status.is_server_error() => ErrorCode::Unavailable,
                _ => ErrorCode::FailedPrecondition,
            };
            Err(Error::new(code, String::from_utf8_lossy(&body).trim_end()))
        };
        let result = timeout(CALL_TIMEOUT, Box::pin(exchanging)).await;
        result.unwrap_or_else(|_| Err(unavailable("the member does not respond")))
    }
}
