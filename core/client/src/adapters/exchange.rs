//! The loop of a request whose outcome shows in the head of its response: its retries, and its hedged copy.

use std::error::Error as StdError;
use std::sync::Arc;

use antidote::Mutex;
use quorate_balance::Outcome;
use quorate_types::Error;
use tokio::time::Instant;

use super::attempts::{Attempt, Sending};
use super::outgoing::Outgoing;
use super::policy::Policy;
use super::race::race;
use super::redirect;
use crate::discovery::{Pick, ServiceHandle};
use crate::exchange::{HedgeOffer, Retry, Verdict};

/// The caller's own settings for a request.
#[derive(Clone, Copy)]
pub(super) struct Settings {
    pub(super) deadline: Option<Instant>,
    /// Whether to hedge unless the policy decides.
    pub(super) hedge: bool,
}

/// Sends a request until it is answered well, or it must not or cannot be sent again. The
/// outcome counts when the answer's head is there. `send` enforces the attempt's limit. An
/// error that `is_final` is retried only if that limit caused it.
///
/// The outer error says that there is no instance, and the inner one is that of the last attempt.
pub(super) async fn exchange<Q, A, E, P, F>(
    service: &ServiceHandle,
    policy: &P,
    mut request: Q,
    Settings { deadline, hedge }: Settings,
    send: impl FnMut(&Attempt, Q) -> F,
    as_error: impl Fn(&E) -> &(dyn StdError + 'static),
    is_final: impl Fn(&E) -> bool,
) -> Result<Result<A, E>, Error>
where
    P: Policy<Q, A>,
    F: Future<Output = Result<A, E>>,
{
    let offer = HedgeOffer {
        is_idempotent: policy.repeats(&request, Outcome::Timeout),
        by_default: hedge,
    };
    let call = Outgoing::prepare(&service.client(), policy.head(&mut request));
    let headers = policy.head(&mut request).map(|head| &*head.headers);
    let (sending, pick) = Sending::begin(service, call, headers, deadline, offer).await?;
    let delay = sending.attempts.hedge_delay();
    let hedge = delay.and_then(|delay| Some((delay, policy.copy(&request)?)));
    // The request and its copy run in one task, so the locks are never contended.
    let (sending, send) = (&Mutex::new(sending), &Mutex::new(send));
    let (as_error, is_final) = (&as_error, &is_final);
    let run = move |mut request: Q, mut pick: Pick| async move {
        loop {
            let copy = policy.copy(&request);
            let headers = policy.head(&mut request).map(|head| head.headers);
            let attempt = sending.lock().start(pick, headers);
            let response = (*send.lock())(&attempt, request);
            let (result, redirected) = redirect::observe(response).await;
            let outcome = match policy.outcome(result.as_ref().map_err(as_error)) {
                // The instance has the request: the connection that failed was a later one.
                Outcome::ConnectFail if redirected => Outcome::Fail,
                outcome => outcome,
            };
            let expired = result.is_err() && attempt.has_expired(outcome);
            let outcome = if expired { Outcome::Timeout } else { outcome };
            let answer = result.as_ref().ok();
            let verdict = Verdict {
                outcome,
                status: answer.and_then(|answer| policy.status(answer)),
                is_marked: answer.is_some_and(|answer| policy.is_refused(answer)),
            };
            let instance = Arc::clone(attempt.pick.instance());
            attempt.finish(verdict, None);
            let copy = copy.filter(|_| expired || !result.as_ref().is_err_and(is_final));
            let retry = copy.and_then(|copy| {
                let repeats = policy.repeats(&copy, outcome);
                let last = Retry {
                    instance: &instance.id,
                    verdict,
                    is_idempotent: repeats,
                    // A timeout that is not final limits one attempt.
                    has_expired: true,
                };
                Some((copy, sending.lock().retry(last, Some(repeats))?))
            });
            match retry {
                Some((copy, next)) => (request, pick) = (copy, next),
                None => return (result, verdict.is_good()),
            }
        }
    };
    let first = run(request, pick);
    let Some((delay, copy)) = hedge else {
        return Ok(first.await.0);
    };
    let copy = move || Some(run(copy, sending.lock().attempts.hedge()?));
    Ok(Box::pin(race(first, delay, copy)).await)
}
