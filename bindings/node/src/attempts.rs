//! Retries of one request, for the adapters.

use napi_derive::napi;
use quorate::Pick;
use quorate::exchange::{self, Retry};

use crate::arguments::{milliseconds, outcome};
use crate::errors::{Result, raise};
use crate::pick::Picker;
use crate::values;

/// How an attempt ended.
#[napi(object, object_to_js = false)]
pub struct Verdict {
    /// The outcome to report.
    #[napi(ts_type = "Outcome")]
    pub outcome: String,
    /// Milliseconds for which an overloaded instance wants no calls.
    pub retry_after_ms: Option<f64>,
    /// The response's HTTP status or gRPC code.
    pub status: Option<u32>,
    /// Whether the response has the header or trailer `quorate-refused`.
    pub is_marked: Option<bool>,
}

impl Verdict {
    fn read(&self) -> Result<exchange::Verdict> {
        Ok(exchange::Verdict {
            outcome: outcome(
                &self.outcome,
                self.retry_after_ms.map(milliseconds).transpose()?,
            )?,
            status: self
                .status
                .map(|status| status.try_into().unwrap_or(u16::MAX)),
            is_marked: self.is_marked == Some(true),
        })
    }
}

/// Whether a request with this HTTP method may run twice.
#[napi]
pub fn is_idempotent(method: String) -> bool {
    exchange::is_idempotent(&method)
}

/// Sends each attempt of a request to a different instance. Its picks are numbers, like all others.
///
/// An object of the engine is costly, so the state waits with the first pick until a request needs a second one.
#[napi]
pub struct Attempts {
    pub(crate) attempts: Box<exchange::Attempts>,
    pub(crate) picker: Picker,
}

#[napi]
impl Attempts {
    /// An instance that has not failed the request, unless there is no other.
    #[napi]
    pub fn pick(&mut self) -> Result<f64> {
        let pick = self.attempts.pick().map_err(raise)?;
        Ok(self.picker.note(pick))
    }

    /// An instance that has not failed the request and is not `skipped`.
    #[napi]
    pub fn another(&mut self, skipped: Vec<String>) -> Option<f64> {
        let skipped: Vec<&str> = skipped.iter().map(String::as_str).collect();
        let pick = self.attempts.another(&skipped);
        self.noted(pick)
    }

    /// The instance for the next attempt, if the rules and the retry budget allow one.
    #[napi]
    pub fn retry(
        &mut self,
        instance: String,
        verdict: Verdict,
        is_idempotent: bool,
        has_expired: bool,
    ) -> Result<Option<f64>> {
        let pick = self.attempts.retry(Retry {
            instance: &instance,
            verdict: verdict.read()?,
            is_idempotent,
            has_expired,
        });
        Ok(self.noted(pick))
    }

    /// How long after the first pick the request is late, if it is hedged.
    #[napi]
    pub fn hedge_delay_ms(&self) -> Option<f64> {
        self.attempts.hedge_delay().map(values::milliseconds)
    }

    /// The instance for the copy of a late request, if the rules and the budgets allow one.
    #[napi]
    pub fn hedge(&mut self) -> Option<f64> {
        let pick = self.attempts.hedge();
        self.noted(pick)
    }

    /// The name of the service.
    #[napi]
    pub fn service(&self) -> String {
        self.attempts.service().key().name().to_owned()
    }

    fn noted(&self, pick: Option<Pick>) -> Option<f64> {
        pick.map(|pick| self.picker.note(pick))
    }
}
