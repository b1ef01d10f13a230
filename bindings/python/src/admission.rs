//! The provider's side of a policy: an admitted call, or the exception for a rejected one.

use pyo3::prelude::*;
use pyo3::types::PyTuple;
use quorate::Refusal;
use quorate_bridge::Inherited;

use crate::errors::raise;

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
