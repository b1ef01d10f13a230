//! Traffic policies: the description of a call, what a policy decided for a pick, admission and
//! rejections, and the parsing of baggage.

use std::collections::HashMap;

use napi::Either;
use napi_derive::napi;
use quorate::exchange::{self, OwnedCall, Rejected};
use quorate::{Pick, baggage};
use quorate_bridge::Tickets;

use crate::arguments::{Text, milliseconds};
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
    /// Whether a verified certificate names that service.
    pub verified: Option<bool>,
    /// The request's headers.
    pub headers: Option<HashMap<String, String>>,
}

impl From<CallDescription> for OwnedCall {
    fn from(call: CallDescription) -> Self {
        Self {
            method: call.method.unwrap_or_default(),
            path: call.path.unwrap_or_default(),
            baggage: call.baggage.unwrap_or_default(),
            caller: call.caller.unwrap_or_default(),
            is_verified: call.verified == Some(true),
            labels: call.labels.into_iter().flatten().collect(),
            headers: call.headers.into_iter().flatten().collect(),
        }
    }
}

/// The route, timeouts and retries that a policy has chosen for a pick.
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
    /// Whether late calls are hedged.
    pub hedge: Option<bool>,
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
            hedge: pick.rules().hedge(),
        }
    }
}

/// The policy of a service that is in force in a client.
#[napi(object, object_from_js = false)]
pub struct Policy {
    /// The policy's revision, which rises with every change.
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
#[napi(object)]
pub struct Refusal {
    /// The error code.
    pub code: String,
    /// The error message.
    pub message: String,
    /// Milliseconds until a limit admits another call.
    pub retry_after_ms: Option<f64>,
    /// The value for the header `quorate-refused`.
    pub refused: Option<String>,
}

impl From<quorate::Refusal> for Refusal {
    fn from(refusal: quorate::Refusal) -> Self {
        Self {
            code: refusal.code().name().to_owned(),
            message: refusal.error().message().to_owned(),
            retry_after_ms: refusal.retry_after().map(values::milliseconds),
            refused: refusal.refused().map(str::to_owned),
        }
    }
}

/// The beginning of a served request. Each field costs a call into the engine, so usual values are left out.
#[napi(object, object_from_js = false)]
pub struct Begun {
    /// The caller, if it is not the claimed one. Empty if it is unnamed.
    pub caller: Option<String>,
    /// The headers for the calls that the request causes.
    pub propagated: Option<HashMap<String, String>>,
    /// The policy is not known yet, so the request has to begin again.
    pub is_early: Option<bool>,
    /// The ticket of a slot in a concurrency limit.
    pub slot: Option<f64>,
    /// Why the request is not admitted.
    pub refusal: Option<Refusal>,
}

impl Begun {
    /// Only the slot's ticket, or 0, if no other field would be set.
    pub(crate) fn of(
        begun: exchange::Begun,
        claimed: &str,
        slots: &mut Tickets<quorate::Admission>,
    ) -> Either<f64, Self> {
        let exchange::Received {
            caller, propagated, ..
        } = begun.received;
        let (slot, refusal) = match begun.decision.transpose() {
            Ok(admission) => (admission.map(|held| slots.insert(held) as f64), None),
            Err(refusal) => (None, Some(refusal.into())),
        };
        if caller == claimed && propagated.is_empty() && !begun.is_early && refusal.is_none() {
            return Either::A(slot.unwrap_or_default());
        }
        Either::B(Self {
            caller: (caller != claimed).then_some(caller),
            propagated: (!propagated.is_empty()).then(|| propagated.into_iter().collect()),
            is_early: begun.is_early.then_some(true),
            slot,
            refusal,
        })
    }
}

/// The response to a request that was not admitted.
#[napi(object, object_from_js = false)]
pub struct Rejection {
    /// The HTTP status or gRPC code.
    pub status: u32,
    /// The HTTP headers or gRPC trailers.
    pub headers: HashMap<String, String>,
    /// The HTTP body or gRPC message.
    pub body: String,
}

/// The response for an admission's error.
#[napi]
pub fn rejection(error: Refusal, is_grpc: bool) -> Result<Rejection> {
    let rejected = Rejected {
        code: &error.code,
        message: &error.message,
        retry_after: error.retry_after_ms.map(milliseconds).transpose()?,
        refused: error.refused.as_deref(),
    };
    let response = rejected.response(is_grpc);
    let headers = response.headers.into_iter();
    Ok(Rejection {
        status: response.status.into(),
        headers: headers
            .map(|(name, value)| (name.to_owned(), value))
            .collect(),
        body: response.body,
    })
}

/// The value of `quorate-refused` for an HTTP status or gRPC code, if it is that of a rejection.
#[napi]
pub fn refusal_mark(status: u32) -> Option<&'static str> {
    exchange::refusal_mark(status.try_into().ok()?)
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
