//! Traffic policies: the description of a call, what a policy decided for a pick, admission, and
//! the parsing of baggage and certificates.

use std::collections::HashMap;

use napi::bindgen_prelude::Uint8Array;
use napi_derive::napi;
use quorate::{Call, CallRules, Pick, baggage};

use crate::arguments::{Text, milliseconds, outcome};
use crate::errors::Result;
use crate::values;

/// The parts of a call that a policy can match.
#[napi(object, object_to_js = false)]
pub struct CallDescription {
    /// The HTTP method.
    pub method: Option<String>,
    /// The request's path.
    pub path: Option<String>,
    /// The call's labels.
    pub labels: Option<HashMap<String, String>>,
    /// The `baggage` header, for a pick.
    pub baggage: Option<String>,
    /// The calling service, for an admission.
    pub caller: Option<String>,
}

impl CallDescription {
    pub(crate) fn call(&self) -> Call<'_> {
        let call = Call::new()
            .method(self.method.as_deref().unwrap_or_default())
            .path(self.path.as_deref().unwrap_or_default())
            .baggage(self.baggage.as_deref().unwrap_or_default())
            .caller(self.caller.as_deref().unwrap_or_default());
        match &self.labels {
            Some(labels) => call.labels(labels),
            None => call,
        }
    }
}

/// What a policy decided for a pick.
#[napi(object, object_from_js = false, use_nullable = true)]
pub struct Routing {
    /// The route that matched.
    pub route: Option<String>,
    /// The subset that takes the call.
    pub subset: Option<String>,
    /// The lane that takes the call.
    pub lane: Option<String>,
    /// Why the call left its target.
    #[napi(ts_type = "Fallback")]
    pub fallback: Option<&'static str>,
    /// The time limit of all attempts together.
    pub timeout_ms: Option<f64>,
    /// The time limit of one attempt.
    pub try_timeout_ms: Option<f64>,
    /// The maximum number of attempts, the first included.
    pub attempts: Option<u32>,
    /// The outcomes that are retried.
    #[napi(ts_type = "readonly Outcome[]")]
    pub retry_on: Option<Vec<&'static str>>,
    /// Decides about retries.
    pub rules: RetryRules,
}

impl From<&Pick> for Routing {
    fn from(pick: &Pick) -> Self {
        Self {
            route: pick.route().map(str::to_owned),
            subset: pick.subset().map(str::to_owned),
            lane: pick.lane().map(str::to_owned),
            fallback: pick.fallback().map(|fallback| fallback.name()),
            timeout_ms: pick.timeout().map(values::milliseconds),
            try_timeout_ms: pick.try_timeout().map(values::milliseconds),
            attempts: pick.attempts(),
            retry_on: pick.retry_on().map(|set| set.names().collect()),
            rules: RetryRules {
                rules: pick.rules(),
            },
        }
    }
}

/// The retry decision that the adapters of all languages share.
#[napi]
#[derive(Default)]
pub struct RetryRules {
    rules: CallRules,
}

#[napi]
impl RetryRules {
    /// The rules of a service without a policy.
    #[napi(constructor)]
    pub fn new() -> Self {
        Self::default()
    }

    /// Whether to retry after `attempts` attempts. `retries` applies if the policy sets no limit.
    #[napi]
    pub fn should_retry(
        &self,
        #[napi(ts_arg_type = "Outcome")] last: String,
        attempts: u32,
        elapsed_ms: f64,
        idempotent: bool,
        retries: u32,
    ) -> Result<bool> {
        let (last, elapsed) = (outcome(&last, None)?, milliseconds(elapsed_ms)?);
        let rules = self.rules.or_retries(retries);
        Ok(rules.should_retry(last, attempts, elapsed, idempotent))
    }
}

/// The policy of a service that is in force in a client.
#[napi(object, object_from_js = false)]
pub struct Policy {
    /// Rises with every change.
    pub revision: f64,
    /// The document, merged with the namespace's defaults, as JSON text.
    pub json: String,
}

/// An admitted call.
#[napi]
pub struct Admission {
    admission: Option<quorate::Admission>,
    audited: bool,
}

impl From<quorate::Admission> for Admission {
    fn from(admission: quorate::Admission) -> Self {
        Self {
            audited: admission.audited(),
            admission: Some(admission),
        }
    }
}

#[napi]
impl Admission {
    /// Whether caller lists in audit mode would have denied the call.
    #[napi(getter)]
    pub fn audited(&self) -> bool {
        self.audited
    }

    /// Ends the call; does nothing the second time.
    #[napi]
    pub fn release(&mut self) {
        self.admission = None;
    }
}

/// Why a call was not admitted. It is returned, because a thrown error carries no retry-after.
#[napi(object, object_from_js = false)]
pub struct Refusal {
    /// The error code.
    pub code: &'static str,
    /// The error message.
    pub message: String,
    /// Milliseconds until a limit admits another call.
    pub retry_after_ms: Option<f64>,
}

impl From<quorate::Refusal> for Refusal {
    fn from(refusal: quorate::Refusal) -> Self {
        Self {
            code: refusal.code().name(),
            message: refusal.error().message().to_owned(),
            retry_after_ms: refusal.retry_after().map(values::milliseconds),
        }
    }
}

/// The lane in a `baggage` header.
#[napi]
pub fn lane_of(header: String) -> Option<String> {
    baggage::lane(&header).map(Into::into)
}

/// A `baggage` header with this lane, or without a lane.
#[napi]
pub fn with_lane(
    header: String,
    #[napi(ts_arg_type = "string | null")] lane: Option<Text>,
) -> String {
    baggage::with_lane(&header, lane.as_ref().map(|lane| lane.0.as_str()))
}

/// The members of two `baggage` headers; those of `own` win.
#[napi]
pub fn merge_baggage(own: String, inherited: String) -> String {
    baggage::merge(&own, &inherited)
}

/// The service that a verified certificate, in DER, names.
#[napi]
pub fn caller_of_certificate(der: Uint8Array) -> Option<String> {
    quorate::caller_of_certificate_der(&der)
}
