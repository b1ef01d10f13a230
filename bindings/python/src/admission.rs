//! The provider's side of a policy: an admitted call, or the exception and the response for a rejected one.

use pyo3::prelude::*;
use pyo3::types::PyTuple;
use quorate::Refusal;
use quorate::exchange::{self, Incoming, Rejected};
use quorate_bridge::Inherited;

use crate::arguments::duration;
use crate::call::{self, Labels};
use crate::client::Core;
use crate::errors::raise;

type Pairs<K> = Vec<(K, String)>;

/// The caller of a request, whether a certificate names it, and the headers to propagate. Without a client, the
/// service counts as having no policy.
#[pyfunction]
pub(crate) fn receive(
    core: Option<PyRef<'_, Core>>,
    service: &str,
    claimed: &str,
    headers: Labels,
    certificate: Option<&[u8]>,
    trusts_header: bool,
) -> (String, bool, Pairs<String>) {
    let incoming = Incoming {
        call: call::describe(None, None, None, Some(&headers), None).caller(claimed),
        certificate,
        trusts_header,
    };
    let client = core.as_ref().and_then(|core| core.client().ok());
    let received = client.map_or_else(
        || incoming.read(None),
        |client| client.receive(service, &incoming),
    );
    (received.caller, received.is_verified, received.propagated)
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

/// A header's value, decoded as Latin-1, as a policy and the next hop see it.
#[pyfunction]
pub(crate) fn header_text(value: &str) -> String {
    exchange::latin1_header_text(value)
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
                let error = raise(refusal.error());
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
