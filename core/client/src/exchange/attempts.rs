//! The attempts of one request: the instances that it has tried, the time that it has left, and the retry decision.

use std::sync::Arc;
use std::time::Duration;

use quorate_balance::{MAX_REPICKS, Outcome};
use quorate_policy::Labels;
use quorate_policy::router::CallRules;
use quorate_types::Error;
use tokio::time::Instant;

use super::hedge::{HedgeOffer, Race};
use super::{OwnedCall, Verdict, json_rpc};
use crate::discovery::{Pick, PickOptions, ServiceHandle};

/// A host's timer can fire this much early. A retry with less time would only count against another instance.
const TIMER_RESOLUTION: Duration = Duration::from_millis(2);

/// Whether a request with this HTTP method may run twice (RFC 9110, 9.2.2).
#[must_use]
pub fn is_idempotent(method: &str) -> bool {
    matches!(
        method,
        "GET" | "HEAD" | "OPTIONS" | "TRACE" | "PUT" | "DELETE"
    )
}

/// Sends each attempt of a request to a different instance.
pub struct Attempts {
    service: ServiceHandle,
    call: OwnedCall,
    retries: u32,
    /// The instances whose attempts were retried.
    failed: Vec<String>,
    /// The rules of the first pick, which hold even if the policy changes, and its time: the policy does not limit
    /// the wait for a service's first view.
    first: Option<(CallRules, Instant)>,
    offer: Option<HedgeOffer>,
    race: Option<Race>,
    /// Whether the latest pick went by the partition of the request's key.
    is_of_partition: bool,
}

/// An attempt that has ended, of a request whose body can be sent again and whose caller still waits.
#[derive(Clone, Copy, Debug)]
pub struct Retry<'a> {
    /// The id of its instance.
    pub instance: &'a str,
    /// How it ended.
    pub verdict: Verdict,
    /// Whether the request may run twice.
    pub is_idempotent: bool,
    /// Whether [`Attempts::attempt_timeout`] ended it. Any other timeout is the caller's own, and ends the request.
    pub has_expired: bool,
}

impl Attempts {
    /// `call` has the headers that [`ServiceHandle::routing_headers`] names. `retries` applies if the policy sets no
    /// `attempts`; the default is [`MAX_REPICKS`].
    #[must_use]
    pub fn new(service: ServiceHandle, call: OwnedCall, retries: Option<u32>) -> Self {
        Self {
            service,
            call,
            retries: retries.unwrap_or(MAX_REPICKS),
            failed: Vec::new(),
            first: None,
            offer: None,
            race: None,
            is_of_partition: false,
        }
    }

    /// Makes the first pick, and reads no more of the request than that needs.
    ///
    /// `describe` gets the [headers to read](ServiceHandle::routing_headers), and is called only if the service has a
    /// policy, the adapter hedges, or the request `has_labels`. Since that can change, call
    /// [`describe`](Self::describe) before any later pick.
    ///
    /// # Errors
    /// The outer one is that of `describe`, and the inner one that of [`pick`](Self::pick).
    pub fn begin<E>(
        &mut self,
        has_labels: bool,
        mut describe: impl FnMut(&[String]) -> Result<OwnedCall, E>,
    ) -> Result<Result<Pick, Error>, E> {
        let is_needed = has_labels || self.offer.is_some_and(|offer| offer.by_default);
        let mut policy = self.service.policy();
        loop {
            if is_needed || policy.is_some() {
                self.call = describe(policy.as_ref().map_or(&[], |policy| &policy.headers.routes))?;
            }
            let pick = self.pick();
            // A policy that has arrived meanwhile may have routed by parts that were not read.
            let latest = self.service.policy();
            if latest.as_ref().map(Arc::as_ptr) == policy.as_ref().map(Arc::as_ptr) {
                return Ok(pick);
            }
            (policy, self.first, self.race) = (latest, None, None);
        }
    }

    /// Replaces the request's description; see [`begin`](Self::begin).
    pub fn describe(&mut self, call: OwnedCall) {
        self.call = call;
    }

    /// The service that is called.
    #[must_use]
    pub fn service(&self) -> &ServiceHandle {
        &self.service
    }

    /// Declares, before the first pick, that the adapter can run two attempts at once. Without that, a policy's
    /// `hedge` only causes a warning.
    pub fn offer_hedge(&mut self, offer: HedgeOffer) {
        self.offer = Some(offer);
    }

    /// How long after the first pick to call [`hedge`](Self::hedge), if the request has no result by then.
    #[must_use]
    pub fn hedge_delay(&self) -> Option<Duration> {
        self.race.as_ref()?.delay
    }

    /// The instance for the one copy of a late request, if the rules and the budgets allow it.
    ///
    /// The request and its copy are each retried as usual. The first good response wins, or else the last result.
    /// Report the loser as cancelled: that counts against the instance of the first attempt alone.
    pub fn hedge(&mut self) -> Option<Pick> {
        let (rules, began) = self.first?;
        let (made, elapsed) = (self.retried() + 1, began.elapsed() + TIMER_RESOLUTION);
        self.race.as_ref().filter(|race| !race.has_copy)?;
        if !(rules.or_retries(self.retries)).has_attempts_left(made, elapsed) {
            return None;
        }
        self.race.as_mut()?.has_copy = true;
        // The budgets come last, because the check spends them.
        let pick = (self.another(&[]))
            .filter(|_| self.service.hedges().spend(|| self.service.may_retry()));
        self.race.as_mut()?.has_copy = pick.is_some();
        pick
    }

    /// An instance that has not failed this request, unless there is no other.
    ///
    /// # Errors
    /// Those of [`ServiceHandle::pick_call`].
    pub fn pick(&mut self) -> Result<Pick, Error> {
        self.pick_except(&self.excluded(&[]))
    }

    /// An instance that has not failed this request and is not `skipped`, such as for lack of a connection.
    pub fn another(&mut self, skipped: &[&str]) -> Option<Pick> {
        let excluded = self.excluded(skipped);
        self.pick_except(&excluded)
            .ok()
            .filter(|pick| !pick.is_repeat)
    }

    /// The instance for the next attempt, if the rules and the retry budget allow one.
    pub fn retry(&mut self, last: Retry<'_>) -> Option<Pick> {
        self.retry_or(last, None)
    }

    /// Picks the next attempt's instance like [`retry`](Self::retry). `by_default` decides which outcomes are retried
    /// unless the policy has `retry_on`.
    pub(crate) fn retry_or(
        &mut self,
        mut last: Retry<'_>,
        mut by_default: Option<bool>,
    ) -> Option<Pick> {
        let (rules, began) = self.first?;
        // A worker declines a request for a partition that it has just handed over, and has done none of its work.
        if self.is_of_partition && matches!(last.verdict.outcome, Outcome::Overloaded { .. }) {
            (last.is_idempotent, by_default) = (true, None);
        }
        let (made, elapsed) = (self.retried() + 1, began.elapsed() + TIMER_RESOLUTION);
        if !last.is_wanted(rules.or_retries(self.retries), made, elapsed, by_default) {
            return None;
        }
        // The budget comes last, because the check spends it.
        let pick = self
            .another(&[last.instance])
            .filter(|_| self.service.may_retry())?;
        self.failed.push(last.instance.to_owned());
        Some(pick)
    }

    /// The number of retries so far, including a hedged copy.
    #[must_use]
    pub fn retried(&self) -> u32 {
        let has_copy = self.race.as_ref().is_some_and(|race| race.has_copy);
        self.failed.len() as u32 + u32::from(has_copy)
    }

    /// The rules of the first pick.
    #[must_use]
    pub fn rules(&self) -> CallRules {
        self.first.map(|(rules, _)| rules).unwrap_or_default()
    }

    /// The time left of the policy's `timeout`, which limits the request to the end of its response.
    #[must_use]
    pub fn remaining(&self) -> Option<Duration> {
        let (rules, began) = self.first?;
        Some(rules.timeout()?.saturating_sub(began.elapsed()))
    }

    /// How long an attempt that starts now may wait for the head of its response.
    #[must_use]
    pub fn attempt_timeout(&self) -> Option<Duration> {
        let (rules, began) = self.first?;
        rules.attempt_timeout(began.elapsed())
    }

    /// The instances that have failed the request, or are still working on it, and then `skipped`.
    fn excluded(&self, skipped: &[&str]) -> Vec<String> {
        let running = self.race.iter().flat_map(Race::running);
        let tried = self.failed.iter().chain(running).map(String::as_str);
        (tried.chain(skipped.iter().copied()).map(str::to_owned)).collect()
    }

    /// A retry stays in the subset of the last excluded instance.
    fn pick_except(&mut self, excluded: &[String]) -> Result<Pick, Error> {
        let excluded: Vec<&str> = excluded.iter().map(String::as_str).collect();
        let options = PickOptions::default().excluding(&excluded);
        let mut pick = self.service.pick_call(&options, &self.call.call())?;
        self.is_of_partition = pick.is_of_partition;
        if let Some(method) = self.call.labels.label(json_rpc::LABEL) {
            pick.count_as_method(method);
        }
        if self.first.is_none() {
            self.first = Some((pick.rules(), Instant::now()));
            self.race = Race::begin(&self.service, &self.call, &pick, self.offer);
        }
        if let (Some(race), Some((_, began))) = (&mut self.race, self.first) {
            race.enter(&mut pick, began.elapsed());
        }
        Ok(pick)
    }
}

impl Retry<'_> {
    fn is_wanted(
        &self,
        rules: CallRules,
        made: u32,
        elapsed: Duration,
        by_default: Option<bool>,
    ) -> bool {
        let outcome = self.verdict.outcome;
        let is_callers_timeout =
            outcome == Outcome::Timeout && !self.has_expired && !self.verdict.is_http_response();
        // Another instance would refuse it too, or would let the caller exceed its limit.
        if self.verdict.is_refusal() || is_callers_timeout {
            return false;
        }
        match by_default.filter(|_| rules.retry_on().is_none()) {
            Some(is_wanted) => is_wanted && rules.has_attempts_left(made, elapsed),
            None => rules.should_retry(outcome, made, elapsed, self.is_idempotent),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusals_and_the_callers_own_timeouts_are_final() {
        let overloaded = Outcome::Overloaded { retry_after: None };
        for (outcome, status, is_marked, has_expired, expected) in [
            (overloaded, Some(429), false, false, true),
            (overloaded, Some(429), true, false, false),
            (overloaded, Some(8), true, false, false),
            (Outcome::Fail, Some(500), true, false, true),
            (Outcome::Timeout, Some(504), false, false, true),
            (Outcome::Timeout, Some(4), false, false, false),
            (Outcome::Timeout, Some(4), false, true, true),
            (Outcome::Timeout, None, false, false, false),
            (Outcome::Timeout, None, false, true, true),
        ] {
            let last = Retry {
                instance: "a",
                verdict: Verdict {
                    outcome,
                    status,
                    is_marked,
                },
                is_idempotent: true,
                has_expired,
            };
            for by_default in [None, Some(true)] {
                let is_wanted = last.is_wanted(CallRules::default(), 1, Duration::ZERO, by_default);
                assert_eq!(is_wanted, expected, "{last:?}");
            }
        }
    }
}
