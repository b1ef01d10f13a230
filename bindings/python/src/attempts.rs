//! The first pick and the retries of one request, for the HTTP and gRPC adapters.

use std::time::Duration;

use pyo3::prelude::*;
use pyo3::pybacked::PyBackedStr;
use pyo3::types::PyString;
use quorate::exchange::{self, HedgeOffer, OwnedCall, Retry};
use quorate_bridge::Inherited;

use crate::arguments::{duration, ids};
use crate::call::Labels;
use crate::client::Core;
use crate::errors::raise;
use crate::pick::{Pick, outcome_of};
use crate::runtime;

const MAX_RETRIES: u32 = 0xFFFF;

/// The named tuple `quorate._http.Verdict`.
#[derive(FromPyObject)]
pub(crate) struct Verdict(u8, Option<f64>, Option<u16>, bool);

impl Verdict {
    pub(crate) fn read(self) -> PyResult<exchange::Verdict> {
        let Self(outcome, retry_after, status, is_marked) = self;
        Ok(exchange::Verdict {
            outcome: outcome_of(outcome, retry_after.map(duration).transpose()?)?,
            status,
            is_marked,
        })
    }
}

/// Calls a function that takes the names of headers, and returns a request's method, path, baggage and labels, and
/// those headers, decoded as Latin-1.
pub(crate) fn described(describe: &Bound<'_, PyAny>, names: &[String]) -> PyResult<OwnedCall> {
    let (method, path, baggage, labels, values): (_, _, _, Option<Labels>, Vec<PyBackedStr>) =
        describe.call1((names,))?.extract()?;
    let values = values
        .iter()
        .map(|value| exchange::latin1_header_text(value));
    Ok(OwnedCall {
        method,
        path,
        baggage,
        labels: labels.map(|labels| labels.owned()).unwrap_or_default(),
        headers: names.iter().cloned().zip(values).collect(),
        ..OwnedCall::default()
    })
}

/// A request's attempts, its first pick, this program's name, and whether the request has a time limit or a time at
/// which it is late.
type Begun<'py> = (Attempts, Pick, Option<Bound<'py, PyString>>, bool);

/// Begins a request. `None` if `name` is a URL's host whose service must be searched.
///
/// `idempotent` is whether the request may run twice, or its HTTP method. `hedge` is `None` if the adapter cannot.
#[pyfunction]
#[allow(clippy::too_many_arguments)]
pub(crate) fn begin<'py>(
    core: &Core,
    name: &str,
    is_host: bool,
    idempotent: &Bound<'py, PyAny>,
    retries: i64,
    hedge: Option<bool>,
    has_labels: bool,
    describe: &Bound<'py, PyAny>,
) -> PyResult<Option<Begun<'py>>> {
    let client = core.client()?;
    let named = {
        let _inside = runtime::handle()?.enter();
        client.service(name)
    };
    let service = named.and_then(|named| {
        if is_host {
            named.into_matched()
        } else {
            Ok(Some(named))
        }
    });
    let Some(service) = service.map_err(raise)? else {
        return Ok(None);
    };
    let is_idempotent = match idempotent.cast::<PyString>() {
        Ok(method) => exchange::is_idempotent(method.to_str()?),
        Err(_) => idempotent.is_truthy()?,
    };
    let retries = retries
        .max(0)
        .try_into()
        .unwrap_or(u32::MAX)
        .min(MAX_RETRIES);
    let mut attempts = exchange::Attempts::new(service, OwnedCall::default(), Some(retries));
    if let Some(by_default) = hedge {
        attempts.offer_hedge(HedgeOffer {
            is_idempotent,
            by_default,
        });
    }
    let pick = attempts
        .begin(has_labels, |names| described(describe, names))?
        .map_err(raise)?;
    let is_timed = attempts.attempt_timeout().is_some() || attempts.hedge_delay().is_some();
    let attempts = Attempts {
        attempts: Inherited::new(attempts),
        is_idempotent,
    };
    let caller = client
        .caller()
        .map(|name| PyString::new(describe.py(), &name));
    Ok(Some((attempts, pick.into(), caller, is_timed)))
}

#[pyclass(module = "quorate._quorate")]
pub(crate) struct Attempts {
    attempts: Inherited<exchange::Attempts>,
    is_idempotent: bool,
}

#[pymethods]
impl Attempts {
    /// The name of the service.
    fn service(&self) -> PyResult<&str> {
        let attempts = self.attempts.get().map_err(raise)?;
        Ok(attempts.service().key().name())
    }

    /// Reads the request for `another` and `retry`, because `begin` may not have.
    fn describe(this: &Bound<'_, Self>, describe: &Bound<'_, PyAny>) -> PyResult<()> {
        // The other thread of a hedged request may run during `describe`, so nothing stays borrowed.
        let names =
            (this.borrow().attempts.get()).map(|attempts| attempts.service().routing_headers());
        let call = described(describe, &names.map_err(raise)?)?;
        let described =
            (this.borrow_mut().attempts.get_mut()).map(|attempts| attempts.describe(call));
        described.map_err(raise)
    }

    fn another(&mut self, skipped: &Bound<'_, PyAny>) -> PyResult<Option<Pick>> {
        let skipped = ids(Some(skipped))?;
        let skipped: Vec<&str> = skipped.iter().map(|id| &**id).collect();
        let attempts = self.attempts.get_mut().map_err(raise)?;
        Ok(attempts.another(&skipped).map(Pick::from))
    }

    fn retry(
        &mut self,
        instance: &str,
        verdict: Verdict,
        has_expired: bool,
    ) -> PyResult<Option<Pick>> {
        let last = Retry {
            instance,
            verdict: verdict.read()?,
            is_idempotent: self.is_idempotent,
            has_expired,
        };
        let attempts = self.attempts.get_mut().map_err(raise)?;
        Ok(attempts.retry(last).map(Pick::from))
    }

    /// In seconds.
    fn hedge_delay(&self) -> PyResult<Option<f64>> {
        let attempts = self.attempts.get().map_err(raise)?;
        Ok(attempts.hedge_delay().map(|delay| delay.as_secs_f64()))
    }

    fn hedge(&mut self) -> PyResult<Option<Pick>> {
        let attempts = self.attempts.get_mut().map_err(raise)?;
        Ok(attempts.hedge().map(Pick::from))
    }

    /// In seconds: the limit of an attempt that starts now, and that of the whole request.
    fn time_limits(&self) -> PyResult<(Option<f64>, Option<f64>)> {
        let attempts = self.attempts.get().map_err(raise)?;
        let seconds = |limit: Option<Duration>| limit.map(|limit| limit.as_secs_f64());
        Ok((
            seconds(attempts.attempt_timeout()),
            seconds(attempts.remaining()),
        ))
    }
}
