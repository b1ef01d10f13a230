//! The core's runner, for every `run`.

use std::sync::Arc;
use std::time::SystemTime;

use antidote::Mutex;
use pyo3::exceptions::PyRuntimeError;
use pyo3::prelude::*;
use quorate::Error;
use quorate::runner::{self, Subject};
use quorate_bridge::{Granted, Inherited};

use crate::errors::raise;
use crate::locks::Guard;
use crate::operation::{IntoPython, Object, Operation, Shared, object};
use crate::partitions::Tenure;
use crate::values;

/// The turns of one call of `run`.
#[pyclass(frozen, module = "quorate._quorate")]
pub(crate) struct Runner(Shared<Arc<runner::Runner>>);

impl Runner {
    pub(crate) fn new(runner: Result<runner::Runner, Error>) -> PyResult<Self> {
        let runner = runner.map_err(raise)?;
        Ok(Self(Shared::new(Arc::new(runner))))
    }
}

#[pymethods]
impl Runner {
    fn is_serial(&self) -> PyResult<bool> {
        Ok(self.0.get()?.is_serial())
    }

    fn stop(&self) -> PyResult<()> {
        self.0.get().map(|runner| runner.stop())
    }

    fn next(&self) -> PyResult<Operation> {
        self.0
            .run(|runner| async move { Ok(runner.next().await?.map(Granted::from)) })
    }
}

/// A guard on its way to a caller that may still be cancelled. Dropped, it does not count as a delivery.
#[pyclass(frozen, module = "quorate._quorate")]
pub(crate) struct PendingTurn(Inherited<Mutex<Option<Granted>>>);

impl IntoPython for Granted {
    fn into_python(self, py: Python<'_>) -> Object {
        object(py, PendingTurn(Inherited::new(Mutex::new(Some(self)))))
    }
}

#[pymethods]
impl PendingTurn {
    /// Drops the turn if its job must not start any more, and says so.
    fn drop_if_stale(&self) -> PyResult<bool> {
        let mut turn = self.0.get().map_err(raise)?.lock();
        Ok(turn.take_if(|turn| turn.is_stale()).is_some())
    }

    /// The guard, with its item, its scheduled time, its tenure or `None`.
    fn deliver(&self, py: Python<'_>) -> PyResult<(Guard, Py<PyAny>)> {
        let turn = self.0.get().map_err(raise)?.lock().take();
        let turn = turn.ok_or_else(|| PyRuntimeError::new_err("the turn was already delivered"))?;
        let (guard, subject) = turn.deliver();
        let subject = match subject {
            Subject::None => py.None(),
            Subject::Item(item) => values::queue_item(py, &item)?,
            Subject::Time(time) => object(py, unix_seconds(time))?,
            Subject::Partition(tenure) => object(py, Tenure::new(tenure))?,
        };
        Ok((Guard(guard), subject))
    }
}

pub(crate) fn unix_seconds(time: SystemTime) -> f64 {
    let elapsed = time.duration_since(SystemTime::UNIX_EPOCH);
    elapsed.unwrap_or_default().as_secs_f64()
}
