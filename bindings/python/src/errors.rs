//! Errors with a stable code, raised as the exception classes of `quorate._errors`.

use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use pyo3::types::{PyAny, PyList};
use quorate::{Error, ErrorCode};

static FROM_CODE: PyOnceLock<Py<PyAny>> = PyOnceLock::new();

/// The exception for an error. Takes the interpreter if the thread does not hold it.
pub(crate) fn raise(error: Error) -> PyErr {
    Python::attach(|py| {
        let make = FROM_CODE.import(py, "quorate._errors", "from_code");
        let made = make.and_then(|make| make.call1((error.code().number(), error.message())));
        let made = made.and_then(|exception| {
            if error.is_from_live_view() {
                exception.setattr("_is_from_live_view", true)?;
            }
            Ok(exception)
        });
        made.map_or_else(|error| error, PyErr::from_value)
    })
}

/// The exception for a code and a message.
pub(crate) fn raised(code: ErrorCode, message: impl Into<String>) -> PyErr {
    raise(Error::new(code, message))
}

/// All codes as (number, name, retryable, next step).
#[pyfunction]
pub(crate) fn error_codes(py: Python<'_>) -> PyResult<Bound<'_, PyList>> {
    let row = |code: &ErrorCode| {
        (
            code.number(),
            code.name(),
            code.is_retryable(),
            code.next_step(),
        )
    };
    PyList::new(py, ErrorCode::ALL.iter().map(row))
}
