//! One request, the instances it has been to, and the time that it has left.

use std::time::Duration;

use http::HeaderMap;
use quorate_balance::{Outcome, Why};
use quorate_policy::router::CallRules;
use quorate_types::{Error, ErrorCode};
use tokio::time::Instant;

use super::outgoing::Outgoing;
use super::span::Span;
use crate::discovery::{Pick, PickOptions, ServiceHandle};

pub(super) struct Attempts<'a> {
    service: &'a ServiceHandle,
    call: Outgoing,
    been: Vec<String>,
    /// The rules of the first pick, and its time: the wait for a service's first view is not the instance's fault.
    pub(super) rules: CallRules,
    pub(super) began: Instant,
    /// The caller's own deadline.
    deadline: Option<Instant>,
}

/// One attempt in flight. Dropping it means that the call was cancelled.
pub(super) struct Attempt {
    pub(super) pick: Pick,
    /// The policy's time limit.
    pub(super) limit: Option<Duration>,
    pub(super) started: Instant,
    span: Span,
}

impl<'a> Attempts<'a> {
    pub(super) fn new(
        service: &'a ServiceHandle,
        call: Outgoing,
        deadline: Option<Instant>,
    ) -> Self {
        Self {
            service,
            call,
            been: Vec::new(),
            rules: CallRules::default(),
            began: Instant::now(),
            deadline,
        }
    }

    /// Where the request goes first. Waits for what a server says if there is no instance: perhaps nothing is known
    /// of the service yet.
    ///
    /// # Errors
    /// Those of [`ServiceHandle::discover`] and [`ServiceHandle::pick_call`].
    pub(super) async fn first(&mut self) -> Result<Pick, Error> {
        let was_live = self.service.is_live();
        let pick = match self.pick() {
            // Not only if nothing is known: that may have come since.
            Err(error) if error.code() == ErrorCode::NoEndpoints => {
                self.service.discover().await?;
                // A second pick from the same view would count the failure twice.
                if was_live { Err(error) } else { self.pick() }?
            }
            pick => pick?,
        };
        (self.rules, self.began) = (pick.rules(), Instant::now());
        Ok(pick)
    }

    /// Starts an attempt, and puts its trace context into `headers`.
    pub(super) fn start(&mut self, pick: Pick, headers: Option<&mut HeaderMap>) -> Attempt {
        let span = Span::start(
            self.service.key(),
            &self.call,
            &pick,
            self.been.len(),
            headers,
        );
        self.been.push(pick.id().to_owned());
        Attempt {
            pick,
            limit: self.rules.attempt_timeout(self.began.elapsed()),
            started: Instant::now(),
            span,
        }
    }

    /// Where to send it after this outcome; `None` if it must not be retried, or there is no other instance or no
    /// budget. `by_default` is the adapter's own decision, which a policy's `retry_on` replaces.
    pub(super) fn retry(
        &self,
        outcome: Outcome,
        idempotent: bool,
        by_default: bool,
    ) -> Option<Pick> {
        let (made, elapsed) = (self.been.len() as u32, self.began.elapsed());
        let wanted = match self.rules.retry_on() {
            Some(_) => self.rules.should_retry(outcome, made, elapsed, idempotent),
            None => by_default && self.rules.has_attempts_left(made, elapsed),
        };
        if !wanted || self.deadline.is_some_and(|end| end <= Instant::now()) {
            return None;
        }
        let pick = self.pick().ok()?;
        // Looked at last: it takes from the budget.
        (pick.why() != Why::ExcludedFallback && self.service.may_retry()).then_some(pick)
    }

    fn pick(&self) -> Result<Pick, Error> {
        let been: Vec<&str> = self.been.iter().map(String::as_str).collect();
        let options = PickOptions::default().excluding(&been);
        self.service.pick_call(&options, &self.call.call())
    }
}

impl Attempt {
    /// Whether an attempt that has just ended with this outcome ran into the policy's time limit.
    pub(super) fn has_expired(&self, outcome: Outcome) -> bool {
        matches!(
            outcome,
            Outcome::Fail | Outcome::Timeout | Outcome::Cancelled
        ) && self
            .limit
            .is_some_and(|limit| self.started.elapsed() >= limit)
    }

    /// Reports the pick and ends the span. `status` is the response's HTTP status or gRPC code.
    pub(super) fn finish(self, outcome: Outcome, status: Option<u16>, latency: Option<Duration>) {
        self.pick.report(outcome, latency);
        self.span.end(outcome, status);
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

#[cfg(any(feature = "tower", feature = "reqwest"))]
mod exchange {
    use std::error::Error as StdError;

    use quorate_balance::Outcome;

    use super::{Attempt, Attempts, Error, Instant, Outgoing, ServiceHandle};
    use crate::adapters::policy::Policy;
    use crate::adapters::redirect;

    /// Why there is no answer.
    pub(in crate::adapters) enum Unanswered<E> {
        /// There was no instance to send it to.
        NoInstance(Error),
        /// The last attempt failed.
        Failed(E),
    }

    /// Sends a request until it is answered well, or it must not or cannot be sent again. The
    /// outcome counts when the answer's head is there. `send` enforces the attempt's limit. An
    /// error that `is_final` is retried only if that limit caused it.
    pub(in crate::adapters) async fn exchange<Q, A, E, P, F>(
        service: &ServiceHandle,
        policy: &P,
        mut request: Q,
        deadline: Option<Instant>,
        mut send: impl FnMut(&Attempt, Q) -> F,
        as_error: impl Fn(&E) -> &(dyn StdError + 'static),
        is_final: impl Fn(&E) -> bool,
    ) -> Result<A, Unanswered<E>>
    where
        P: Policy<Q, A>,
        F: Future<Output = Result<A, E>>,
    {
        let call = Outgoing::prepare(&service.client(), policy.head(&mut request));
        let mut attempts = Attempts::new(service, call, deadline);
        let mut pick = attempts.first().await.map_err(Unanswered::NoInstance)?;
        loop {
            let copy = policy.copy(&request);
            let attempt = attempts.start(pick, policy.head(&mut request).map(|head| head.headers));
            let (result, redirected) = redirect::observe(send(&attempt, request)).await;
            let outcome = match policy.outcome(result.as_ref().map_err(&as_error)) {
                // The instance has the request: the connection that failed was a later one.
                Outcome::ConnectFail if redirected => Outcome::Fail,
                outcome => outcome,
            };
            let expired = result.is_err() && attempt.has_expired(outcome);
            let outcome = if expired { Outcome::Timeout } else { outcome };
            let status = result
                .as_ref()
                .ok()
                .and_then(|answer| policy.status(answer));
            attempt.finish(outcome, status, None);
            let copy = copy.filter(|_| expired || !result.as_ref().is_err_and(&is_final));
            let retry = copy.and_then(|copy| {
                let repeats = policy.repeats(&copy, outcome);
                Some((copy, attempts.retry(outcome, repeats, repeats)?))
            });
            match retry {
                Some((copy, next)) => (request, pick) = (copy, next),
                None => return result.map_err(Unanswered::Failed),
            }
        }
    }
}

#[cfg(any(feature = "tower", feature = "reqwest"))]
pub(super) use exchange::{Unanswered, exchange};
