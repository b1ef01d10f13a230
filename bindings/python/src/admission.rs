//! The provider's side of a policy: an admitted call, or the exception and the response for a rejected one.

use pyo3::prelude::*;
use pyo3::types::PyTuple;
use quorate::exchange::{self, Incoming, Rejected};
use quorate::{Call, Refusal};
use quorate_bridge::Inherited;

use crate::arguments::duration;
use crate::attempts::described;
use crate::client::Core;
use crate::errors::raise;

type Pairs<K> = Vec<(K, String)>;

/// A request's caller, the headers to propagate, whether the policy has yet to arrive, and the slot to release.
type Begun = (String, Pairs<String>, bool, Option<Admission>);

/// Reads an incoming request and, if it `admits`, applies the policy and raises a refusal. Without a client, the service
/// counts as having no policy.
#[pyfunction]
pub(crate) fn begin_serving(
    core: Option<&Core>,
    service: &str,
    claimed: &str,
    certificate: Option<&[u8]>,
    trusts_header: bool,
    admits: bool,
    describe: &Bound<'_, PyAny>,
) -> PyResult<Begun> {
    let incoming = Incoming {
        call: Call::new().caller(claimed),
        certificate,
        trusts_header,
    };
    let client = match core.map(Core::client) {
        Some(Ok(client)) => client,
        Some(Err(error)) if admits => return Err(error),
        _ => return Ok((incoming.read(None).caller, Vec::new(), false, None)),
    };
    let begun = client.begin_serving(service, incoming, admits, |names| {
        described(describe, names)
    })?;
    let slot = (begun.decision).map(|decision| Admission::new(describe.py(), decision));
    let received = begun.received;
    Ok((
        received.caller,
        received.propagated,
        begun.is_early,
        slot.transpose()?,
    ))
}

/// The status, headers and body of the HTTP response for an admission's error.
#[pyfunction]
pub(crate) fn rejection(
    code: &str,
    message: &str,
    retry_after: Option<f64>,
    refused: Option<&str>,
) -> PyResult<(u16, Pairs<&'static str>, String)> {
    let retry_after = retry_after.map(duration).transpose()?;
    let response = Rejected {
        code,
        message,
        retry_after,
        refused,
    }
    .response(false);
    Ok((response.status, response.headers, response.body))
}

/// The value of `quorate-refused` for a status, if it is that of a rejection.
#[pyfunction]
pub(crate) fn refusal_mark(status: i64) -> Option<&'static str> {
    exchange::refusal_mark(status.try_into().ok()?)
}

/// An admitted call. It counts against concurrency limits until it is released or dropped.
#[pyclass(module = "quorate")]
pub(crate) struct Admission {
    /// Whether a caller list in audit mode would have denied the call.
    #[pyo3(get)]
    audited: bool,
    held: Option<Inherited<quorate::Admission>>,
}

impl Admission {
    pub(crate) fn new(
        py: Python<'_>,
        decision: Result<quorate::Admission, Refusal>,
    ) -> PyResult<Self> {
        match decision {
            Ok(admission) => Ok(Self {
                audited: admission.audited(),
                held: Some(Inherited::new(admission)),
            }),
            Err(refusal) => {
                let error = raise(refusal.error().clone());
                if let Some(delay) = refusal.retry_after() {
                    error
                        .value(py)
                        .setattr("retry_after", delay.as_secs_f64())?;
                }
                error.value(py).setattr("refused", refusal.refused())?;
                Err(error)
            }
        }
    }
}

#[pymethods]
impl Admission {
    /// Ends the call. Has no effect the second time, or in a forked child.
    fn release(&mut self) {
        self.held = None;
    }

    fn __enter__(this: PyRef<'_, Self>) -> PyRef<'_, Self> {
        this
    }

    #[pyo3(signature = (*_exception))]
    fn __exit__(&mut self, _exception: &Bound<'_, PyTuple>) {
        self.release();
    }
}
