//! The description of one call that a policy matches on, and the core's rules for baggage.

use std::borrow::Cow;

use pyo3::exceptions::PyTypeError;
use pyo3::prelude::*;
use pyo3::pybacked::PyBackedStr;
use pyo3::types::{PyBool, PyInt, PyMapping};
use quorate::{Call, baggage};
use quorate_bridge::Optional;

/// The labels or headers of a call. A number counts as its decimal text, and `None` as an absent one.
pub(crate) struct Labels(Vec<(PyBackedStr, PyBackedStr)>);

impl<'a, 'py> FromPyObject<'a, 'py> for Labels {
    type Error = PyErr;

    fn extract(object: Borrowed<'a, 'py, PyAny>) -> PyResult<Self> {
        let mut labels = Vec::new();
        for item in object.cast::<PyMapping>()?.items()? {
            let (key, mut value): (PyBackedStr, Bound<'_, PyAny>) = item.extract()?;
            if value.is_none() {
                continue;
            }
            if value.is_instance_of::<PyInt>() && !value.is_instance_of::<PyBool>() {
                value = value.str()?.into_any();
            }
            let Ok(value) = value.extract::<PyBackedStr>() else {
                let message = format!("label or header {:?} must be a str, an int or None", &*key);
                return Err(PyTypeError::new_err(message));
            };
            labels.push((key, value));
        }
        Ok(Self(labels))
    }
}

impl Labels {
    pub(crate) fn owned(&self) -> Vec<(String, String)> {
        let pairs = self.0.iter();
        pairs
            .map(|(key, value)| (key.to_string(), value.to_string()))
            .collect()
    }
}

/// A call, from the optional arguments that `pick` and `admit` share.
#[inline]
pub(crate) fn describe<'a>(
    method: Option<&'a str>,
    path: Option<&'a str>,
    labels: Option<&'a Labels>,
    headers: Option<&'a Labels>,
    baggage: Option<&'a str>,
) -> Call<'a> {
    Call::new()
        .with(method, Call::method)
        .with(path, Call::path)
        .with(labels, |call, labels| call.labels(&labels.0))
        .with(headers, |call, headers| call.headers(&headers.0))
        .with(baggage, Call::baggage)
}

/// The lane in the text of a `baggage` header.
#[pyfunction]
pub(crate) fn lane_of(baggage: &str) -> Option<String> {
    baggage::lane(baggage).map(Cow::into_owned)
}

/// The text of a `baggage` header with its lane replaced, or removed if `lane` is `None` or empty.
#[pyfunction]
pub(crate) fn with_lane(baggage: &str, lane: Option<&str>) -> String {
    baggage::with_lane(baggage, lane.filter(|lane| !lane.is_empty()))
}

/// The members of two `baggage` headers, within the W3C limits. Those of `own` win.
#[pyfunction]
pub(crate) fn merge_baggage(own: &str, incoming: &str) -> String {
    baggage::merge(own, incoming)
}
