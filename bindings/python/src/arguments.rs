//! Reading what Python passes.

use std::time::{Duration, SystemTime};

use pyo3::exceptions::PyTypeError;
use pyo3::prelude::*;
use pyo3::pybacked::PyBackedStr;
use pyo3::types::{PyByteArray, PyBytes, PyString, PyTuple};
use quorate::{Algorithm, ErrorCode, InstanceStatus, PickOptions};
use quorate_types::input;

use crate::errors::{raise, raised};

/// A key, a value, a name of a leader: `str` is taken as UTF-8.
pub(crate) struct Bytes(pub(crate) Vec<u8>);

impl<'a, 'py> FromPyObject<'a, 'py> for Bytes {
    type Error = PyErr;

    fn extract(object: Borrowed<'a, 'py, PyAny>) -> PyResult<Self> {
        if let Ok(text) = object.cast::<PyString>() {
            return Ok(Self(text.to_str()?.as_bytes().to_vec()));
        }
        if let Ok(bytes) = object.cast::<PyBytes>() {
            return Ok(Self(bytes.as_bytes().to_vec()));
        }
        if let Ok(bytes) = object.cast::<PyByteArray>() {
            return Ok(Self(bytes.to_vec()));
        }
        let given = object.get_type().name()?;
        Err(PyTypeError::new_err(format!(
            "expected str or bytes, not {given}"
        )))
    }
}

/// A lease's number, or anything with an `id` that is one.
pub(crate) struct LeaseId(pub(crate) i64);

impl<'a, 'py> FromPyObject<'a, 'py> for LeaseId {
    type Error = PyErr;

    fn extract(object: Borrowed<'a, 'py, PyAny>) -> PyResult<Self> {
        if let Ok(id) = object.extract() {
            return Ok(Self(id));
        }
        let id = object.getattr("id").and_then(|id| id.extract());
        id.map(Self).map_err(|_| {
            PyTypeError::new_err("expected a lease from Client.lease(), or a lease id")
        })
    }
}

/// What sticks to one instance: a hash, or text to be hashed.
pub(crate) struct Hash(pub(crate) u64);

impl<'a, 'py> FromPyObject<'a, 'py> for Hash {
    type Error = PyErr;

    fn extract(object: Borrowed<'a, 'py, PyAny>) -> PyResult<Self> {
        if let Ok(hash) = object.extract() {
            return Ok(Self(hash));
        }
        let key: Bytes = object.extract()?;
        Ok(Self(PickOptions::sticky(key.0).hash.unwrap_or_default()))
    }
}

/// The ids to avoid, of any iterable of them.
pub(crate) fn ids(object: Option<&Bound<'_, PyAny>>) -> PyResult<Vec<PyBackedStr>> {
    let Some(object) = object else {
        return Ok(Vec::new());
    };
    // The default of every plain pick: an iterator would cost more than the pick itself.
    if object.is_exact_instance_of::<PyTuple>() && object.is_empty()? {
        return Ok(Vec::new());
    }
    if object.is_instance_of::<PyString>() {
        return Err(PyTypeError::new_err(
            "exclude must be a collection of instance ids, not a single id",
        ));
    }
    object.try_iter()?.map(|id| id?.extract()).collect()
}

/// A time in seconds: a number, text such as `"1m30s"`, or a `timedelta`. [`duration`] checks its range.
#[derive(Clone, Copy)]
pub(crate) struct Seconds(f64);

impl<'a, 'py> FromPyObject<'a, 'py> for Seconds {
    type Error = PyErr;

    fn extract(object: Borrowed<'a, 'py, PyAny>) -> PyResult<Self> {
        if let Ok(text) = object.cast::<PyString>() {
            let parse = |text: &str| input::duration(text, Some(Duration::from_secs(1)));
            let time = input::named("duration", text.to_str()?, parse);
            return Ok(Self(time.map_err(raise)?.as_secs_f64()));
        }
        object.extract().map(Self).or_else(|error: PyErr| {
            if !error.is_instance_of::<PyTypeError>(object.py()) {
                return Err(error);
            }
            let seconds = object.call_method0("total_seconds").map_err(|_| {
                PyTypeError::new_err(
                    "expected a number of seconds, a string such as '1m30s', or a timedelta",
                )
            })?;
            seconds.extract().map(Self)
        })
    }
}

impl From<Seconds> for f64 {
    fn from(seconds: Seconds) -> Self {
        seconds.0
    }
}

/// Seconds as Python has them.
pub(crate) fn duration(seconds: impl Into<f64>) -> PyResult<Duration> {
    let seconds = seconds.into();
    Duration::try_from_secs_f64(seconds).map_err(|_| {
        invalid(format!(
            "expected a non-negative number of seconds, got {seconds}"
        ))
    })
}

/// A point in time: a `datetime` with a time zone, or Unix seconds.
pub(crate) struct Time(pub(crate) SystemTime);

impl<'a, 'py> FromPyObject<'a, 'py> for Time {
    type Error = PyErr;

    fn extract(object: Borrowed<'a, 'py, PyAny>) -> PyResult<Self> {
        let seconds: f64 = if object.hasattr("timestamp")? {
            // Hosts in different time zones would read a naive datetime as different times.
            if object.call_method0("utcoffset")?.is_none() {
                return Err(invalid(
                    "the datetime has no time zone; pass tzinfo, such as datetime.timezone.utc",
                ));
            }
            object.call_method0("timestamp")?.extract()?
        } else {
            object.extract().map_err(|_: PyErr| {
                PyTypeError::new_err("expected a datetime with a time zone, or Unix seconds")
            })?
        };
        let elapsed = Duration::try_from_secs_f64(seconds).ok();
        let time = elapsed.and_then(|elapsed| SystemTime::UNIX_EPOCH.checked_add(elapsed));
        time.map(Self).ok_or_else(|| {
            invalid(format!(
                "expected a time between 1970 and 9999, got {seconds} Unix seconds"
            ))
        })
    }
}

/// A non-negative integer that fits `T`, or its text.
pub(crate) fn count<T: TryFrom<u64>>(name: &str, value: &Bound<'_, PyAny>) -> PyResult<T> {
    input::named(name, value.str()?.to_str()?, input::count).map_err(raise)
}

pub(crate) fn status(name: &str) -> PyResult<InstanceStatus> {
    name.parse().map_err(raise)
}

/// A whole number, or its text.
pub(crate) fn weight(weight: &Bound<'_, PyAny>) -> PyResult<u16> {
    weight.extract().or_else(|_: PyErr| {
        input::count(weight.str()?.to_str()?)
            .map_err(|_| invalid(format!("weight must be between 0 and 65535, got {weight}")))
    })
}

/// A `bool`, or text such as `"yes"`.
pub(crate) fn boolean(name: &str, value: &Bound<'_, PyAny>) -> PyResult<bool> {
    match value.cast::<PyString>() {
        Ok(text) => input::named(name, text.to_str()?, input::boolean).map_err(raise),
        Err(_) => value.extract(),
    }
}

pub(crate) fn algorithm(name: &str) -> PyResult<Algorithm> {
    name.parse()
        .map_err(|error: quorate::UnknownAlgorithm| invalid(error.to_string()))
}

/// An `InvalidArgumentError`.
pub(crate) fn invalid(message: impl Into<String>) -> PyErr {
    raised(ErrorCode::InvalidArgument, message)
}
