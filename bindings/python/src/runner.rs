//! The core's runner, for the `run` of a queue, a schedule and a group of partitions.

use std::sync::Arc;
use std::time::SystemTime;

use antidote::Mutex;
use pyo3::exceptions::PyRuntimeError;
use pyo3::prelude::*;
use quorate::runner::{self, Subject, Turn};
use quorate::worker_loop::Failure;
use quorate::{Error, ErrorCode};
use quorate_bridge::Inherited;

use crate::errors::raise;
use crate::locks::{Fence, Guard};
use crate::operation::{Operation, Shared, object};
use crate::partitions::Tenure;
use crate::values;

/// The turns of one call of `run`.
#[pyclass(frozen, module = "quorate._quorate")]
pub(crate) struct Runner(Shared<Arc<runner::Runner>>);

impl Runner {
    pub(crate) fn new(runner: Result<runner::Runner, Error>) -> PyResult<Self> {
        let runner = runner.map_err(|error| raise(&error))?;
        Ok(Self(Shared::new(Arc::new(runner))))
    }
}

#[pymethods]
impl Runner {
    fn lanes(&self) -> PyResult<usize> {
        Ok(self.0.get()?.lanes())
    }

    fn is_open_ended(&self) -> PyResult<bool> {
        Ok(self.0.get()?.is_open_ended())
    }

    fn stop(&self) -> PyResult<()> {
        self.0.get().map(|runner| runner.stop())
    }

    fn next(&self) -> PyResult<Operation> {
        self.0.run(
            |runner| async move { runner.next().await },
            |py, turn| object(py, turn.map(PendingTurn::new)),
        )
    }

    /// `number` is that of an error code, or 0.
    fn failed(
        &self,
        turn: &Fence,
        number: u16,
        message: String,
        summary: String,
    ) -> PyResult<Operation> {
        let (runner, turn) = (self.0.cloned()?, turn.0.cloned()?);
        let code = ErrorCode::from_number(number);
        Ok(Operation::unit(async move {
            let failure = Failure { code, message };
            runner.failed(&turn, failure, &summary).await;
            Ok(())
        }))
    }

    fn unconfirmed(&self, turn: &Fence, error: &str) -> PyResult<()> {
        self.0.get()?.unconfirmed(turn.0.get()?, &error);
        Ok(())
    }
}

/// A claim, run or partition on its way to a caller that may still be cancelled. Dropped, it does not count as a delivery.
#[pyclass(frozen, module = "quorate._quorate")]
pub(crate) struct PendingTurn(Inherited<Mutex<Option<Turn>>>);

impl PendingTurn {
    pub(crate) fn new(turn: Turn) -> Self {
        Self(Inherited::new(Mutex::new(Some(turn))))
    }
}

#[pymethods]
impl PendingTurn {
    /// The guard, with its item, its scheduled time or its tenure.
    fn deliver(&self, py: Python<'_>) -> PyResult<(Guard, Py<PyAny>)> {
        let turn = self.0.get().map_err(|error| raise(&error))?.lock().take();
        let turn = turn.ok_or_else(|| PyRuntimeError::new_err("the turn was already delivered"))?;
        let (guard, subject) = turn.into_parts();
        let subject = match subject {
            Subject::Item(item) => values::queue_item(py, &item)?,
            Subject::Time(time) => object(py, unix_seconds(time))?,
            Subject::Partition(tenure) => object(py, Tenure::new(tenure))?,
        };
        Ok((Guard::new(guard), subject))
    }
}

pub(crate) fn unix_seconds(time: SystemTime) -> f64 {
    let elapsed = time.duration_since(SystemTime::UNIX_EPOCH);
    elapsed.unwrap_or_default().as_secs_f64()
}
