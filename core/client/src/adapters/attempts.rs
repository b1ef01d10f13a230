//! The core's attempts with tokio's timers, the request's headers, and a span each.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use http::HeaderMap;
use quorate_balance::Outcome;
use quorate_types::{Error, ErrorCode};
use tokio::time::Instant;

use super::context::{TRACEPARENT, joined, named};
use super::outgoing::Outgoing;
use super::span::Span;
use crate::discovery::{Pick, ServiceHandle};
use crate::exchange::{Attempts, HedgeOffer, Retry, Verdict};

/// One request on its way.
pub(super) struct Sending<'a> {
    service: &'a ServiceHandle,
    call: Outgoing,
    pub(super) attempts: Attempts,
    /// The caller's own deadline.
    deadline: Option<Instant>,
}

/// One attempt in flight. Dropping it means that the call was cancelled.
pub(super) struct Attempt {
    pub(super) pick: Pick,
    /// The policy's time limit.
    pub(super) limit: Option<Duration>,
    pub(super) started: Instant,
    traceparent: String,
    span: Span,
    refused: Option<Arc<AtomicBool>>,
}

impl<'a> Sending<'a> {
    /// Also returns where the request goes first. Waits for what a server says if there is no instance: perhaps
    /// nothing is known of the service yet.
    ///
    /// # Errors
    /// Those of [`ServiceHandle::discover`] and [`ServiceHandle::pick_call`].
    pub(super) async fn begin(
        service: &'a ServiceHandle,
        call: Outgoing,
        headers: Option<&HeaderMap>,
        deadline: Option<Instant>,
        offer: HedgeOffer,
    ) -> Result<(Self, Pick), Error> {
        let first = || {
            let headers = headers.map(|headers| named(headers, service.routing_headers()));
            let described = call.call(headers.unwrap_or_default());
            let mut attempts = Attempts::new(service.clone(), described, None);
            attempts.offer_hedge(offer);
            attempts.pick().map(|pick| (attempts, pick))
        };
        // The policy, which names the headers, arrives with the first view.
        let was_known = service.is_known();
        if !was_known {
            service.discover().await?;
        }
        let (attempts, pick) = match first() {
            Err(error) if was_known && error.code() == ErrorCode::NoEndpoints => {
                service.discover().await?;
                // A second pick from the same view would count the failure twice.
                if error.is_from_live_view() {
                    return Err(error);
                }
                first()?
            }
            first => first?,
        };
        let sending = Self {
            service,
            call,
            attempts,
            deadline,
        };
        Ok((sending, pick))
    }

    /// Starts an attempt, and puts its trace context into `headers`.
    pub(super) fn start(&self, mut pick: Pick, mut headers: Option<&mut HeaderMap>) -> Attempt {
        pick.is_awaited = true;
        let resends = self.attempts.retried() as usize;
        let span = Span::start(
            self.service.key(),
            &self.call,
            &pick,
            resends,
            headers.as_deref_mut(),
        );
        Attempt {
            pick,
            limit: self.attempts.attempt_timeout(),
            started: Instant::now(),
            traceparent: headers.map_or_else(String::new, |headers| joined(headers, TRACEPARENT)),
            span,
            refused: self.call.context.refused.clone(),
        }
    }

    /// As [`Attempts::retry_or`], while the caller's own deadline has not passed.
    pub(super) fn retry(&mut self, last: Retry<'_>, by_default: Option<bool>) -> Option<Pick> {
        let has_time = self.deadline.is_none_or(|end| Instant::now() < end);
        has_time.then(|| self.attempts.retry_or(last, by_default))?
    }
}

impl Attempt {
    /// Whether an attempt that has just ended with this outcome ran into the policy's time limit.
    pub(super) fn has_expired(&self, outcome: Outcome) -> bool {
        let is_late = |limit| self.started.elapsed() >= limit;
        matches!(
            outcome,
            Outcome::Fail | Outcome::Timeout | Outcome::Cancelled
        ) && self.limit.is_some_and(is_late)
    }

    /// Reports the pick, ends the span, and notes a refusal for the request being served.
    pub(super) fn finish(self, verdict: Verdict, latency: Option<Duration>) {
        if let Some(refused) = self.refused.filter(|_| verdict.is_refusal()) {
            refused.store(true, Ordering::Relaxed);
        }
        self.pick.finish(verdict, latency, &self.traceparent);
        self.span.end(verdict.outcome, verdict.status);
    }
}

/// The output of `attempt`; `None` if the limit ends first.
#[cfg(any(feature = "tower", feature = "tonic"))]
pub(super) async fn within<F: Future>(limit: Option<Duration>, attempt: F) -> Option<F::Output> {
    match limit {
        Some(limit) => tokio::time::timeout(limit, attempt).await.ok(),
        None => Some(attempt.await),
    }
}

/// The message of an attempt that ran into the policy's time limit.
#[cfg(any(feature = "tower", feature = "tonic"))]
pub(super) fn timed_out(service: &ServiceHandle) -> String {
    format!(
        "service {} did not respond within its policy's timeout",
        service.key()
    )
}
