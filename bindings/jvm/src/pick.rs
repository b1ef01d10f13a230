//! Picks, reports and admission, which cross the boundary as numbers.
//!
//! A pick is a ticket. Its *choice* is a number for everything that Java reads from it: the instance, the policy's
//! decision, the state and the reason. Java calls [`describe_pick`] only for a choice that it has not seen.

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use antidote::RwLock;
use quorate::exchange::Verdict;
use quorate::{Admission, CallRules, Error, ErrorCode, Outcome, Pick, Refusal};
use quorate_bridge::Choices;

use crate::arguments::{count, duration, nanos};
use crate::call::Description;
use crate::client::RawClient;
use crate::discovery::RawInstance;
use crate::error::{Result, invalid};
use crate::pending::Pending;
use crate::target::{self, Target};
use crate::value::Value;

pub(crate) static PICKS: LazyLock<Pending<Pick>> = LazyLock::new(Pending::new);
static ADMISSIONS: LazyLock<Pending<Admission>> = LazyLock::new(Pending::new);
static CHOICES: LazyLock<RwLock<Choices>> = LazyLock::new(|| RwLock::new(Choices::default()));

pub(crate) fn pick(target: i64, call: &[u8]) -> Result<i64, Error> {
    let described = Description::decode(call)?;
    let (options, call) = (described.options(), described.call());
    let pick = target::with(target, |target| match target {
        Target::Client(client) => client.pick_call(described.service, &options, &call),
        Target::Service(service) => service.pick_call(&options, &call),
    });
    Ok(PICKS.insert(pick??))
}

/// The choice of a pick that is not reported yet.
pub(crate) fn choice(ticket: i64) -> Option<i64> {
    PICKS.with(ticket, |pick| {
        let known = CHOICES.read().get(pick);
        known
            .unwrap_or_else(|| CHOICES.write().number(pick))
            .cast_signed()
    })
}

/// A negative duration means none. A pick with an unknown outcome counts as cancelled.
pub(crate) fn report(ticket: i64, outcome: i32, latency: i64, retry_after: i64) {
    let outcome = outcome_of(outcome, optional(retry_after));
    if let (Some(pick), Some(outcome)) = (PICKS.remove(ticket), outcome) {
        pick.report(outcome, optional(latency));
    }
}

/// Reports the end of an adapter's attempt, with its verdict and trace; see [`report`].
pub(crate) fn finish(ticket: i64, verdict: Option<Verdict>, latency: i64, traceparent: &str) {
    if let (Some(pick), Some(verdict)) = (PICKS.remove(ticket), verdict) {
        pick.finish(verdict, optional(latency), traceparent);
    }
}

/// A negative duration or status means none.
pub(crate) fn verdict(
    outcome: i32,
    retry_after: i64,
    status: i32,
    is_marked: bool,
) -> Option<Verdict> {
    Some(Verdict {
        outcome: outcome_of(outcome, optional(retry_after))?,
        status: status.try_into().ok(),
        is_marked,
    })
}

pub(crate) fn optional(nanos: i64) -> Option<Duration> {
    u64::try_from(nanos).ok().map(Duration::from_nanos)
}

fn outcome_of(number: i32, retry_after: Option<Duration>) -> Option<Outcome> {
    Outcome::from_number(number.try_into().ok()?, retry_after)
}

/// `ticket << 1 | audited`, or 0 while the policy is not known.
pub(crate) fn try_admit(client: i64, call: &[u8]) -> Result<i64, Refusal> {
    let described = Description::decode(call)?;
    let decision = target::with_client(client, |client| {
        client.try_admit(described.service, &described.call())
    })?;
    Ok(decision.transpose()?.map_or(0, |admission| {
        let audited = i64::from(admission.audited());
        ADMISSIONS.insert(admission) << 1 | audited
    }))
}

pub(crate) fn release(ticket: i64) {
    drop(ADMISSIONS.remove(ticket));
}

#[derive(uniffi::Record)]
pub(crate) struct RawPick {
    instance: RawInstance,
    state: String,
    why: String,
    route: Option<String>,
    subset: Option<String>,
    lane: Option<String>,
    fallback: Option<String>,
    timeout: Option<i64>,
    try_timeout: Option<i64>,
    attempts: Option<i64>,
    /// The outcomes that are retried, as their numbers.
    retry_on: Option<Vec<i32>>,
    rules: Arc<RawRules>,
}

/// Describes a pick that is not reported yet.
#[uniffi::export]
fn describe_pick(ticket: i64) -> Result<RawPick> {
    let described = PICKS.with(ticket, |pick| RawPick {
        instance: pick.instance().into(),
        state: pick.state().name().to_owned(),
        why: pick.why().name().to_owned(),
        route: pick.route().map(str::to_owned),
        subset: pick.subset().map(str::to_owned),
        lane: pick.lane().map(str::to_owned),
        fallback: pick.fallback().map(|fallback| fallback.name().to_owned()),
        timeout: pick.timeout().map(nanos),
        try_timeout: pick.try_timeout().map(nanos),
        attempts: pick.attempts().map(i64::from),
        retry_on: pick.retry_on().map(|set| {
            let all = (0..).map_while(|number| Outcome::from_number(number, None));
            let members = all.filter(|outcome| set.contains(*outcome));
            members.map(|outcome| outcome.number().into()).collect()
        }),
        rules: Arc::new(RawRules(pick.rules())),
    });
    let evicted = || {
        Error::new(
            ErrorCode::ResourceExhausted,
            "too many picks are not reported",
        )
    };
    Ok(described.ok_or_else(evicted)?)
}

#[uniffi::export]
fn may_retry_pick(ticket: i64) -> bool {
    PICKS.with(ticket, Pick::may_retry) == Some(true)
}

/// A policy's timeouts and retry rules for one call.
#[derive(uniffi::Object)]
pub(crate) struct RawRules(CallRules);

#[uniffi::export]
impl RawRules {
    /// The limit of an attempt that starts `elapsed` into the call.
    fn attempt_timeout(&self, elapsed: i64) -> Result<Option<i64>> {
        Ok(self
            .0
            .attempt_timeout(duration("elapsed", elapsed)?)
            .map(nanos))
    }

    /// `retries` applies if the policy has no `attempts`.
    fn should_retry(
        &self,
        outcome: i32,
        attempts_made: i32,
        elapsed: i64,
        idempotent: bool,
        retries: i32,
    ) -> Result<bool> {
        let unknown = || invalid(format!("{outcome} is not an outcome"));
        Ok(self.0.or_retries(count("retries", retries)?).should_retry(
            outcome_of(outcome, None).ok_or_else(unknown)?,
            count("attemptsMade", attempts_made)?,
            duration("elapsed", elapsed)?,
            idempotent,
        ))
    }
}

#[uniffi::export]
impl RawClient {
    fn may_retry(&self, service: String) -> bool {
        self.client.may_retry(&service)
    }

    fn caller(&self) -> Option<String> {
        self.client.caller().as_deref().map(str::to_owned)
    }

    fn zone(&self) -> Option<String> {
        self.client.zone().as_deref().map(str::to_owned)
    }

    fn policy(&self, service: String) -> Result<Value> {
        let policy = self.client.policy(&service)?;
        Ok(policy.map_or(Value::Empty, |policy| Value::Policy {
            revision: policy.revision().cast_signed(),
            json: policy.json().to_owned(),
        }))
    }

    /// Waits until an admission can be decided.
    fn policy_known(&self, service: String) -> Result<i64> {
        self.run(|client| async move { client.policy_known(&service).await })
    }
}

/// The service that a verified peer certificate names.
#[uniffi::export]
fn caller_of_certificate(der: Vec<u8>) -> Option<String> {
    quorate::caller_of_certificate_der(&der)
}
