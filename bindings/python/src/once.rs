//! Running a scheduled job once. A run is a [`Guard`].

use pyo3::prelude::*;
use quorate::once;

use crate::arguments::{Seconds, Time, duration};
use crate::client::Core;
use crate::locks::Guard;
use crate::operation::{Operation, Shared, object};

/// One scheduled time of a job.
#[pyclass(frozen, module = "quorate._quorate")]
pub(crate) struct Once(Shared<once::Once>);

#[pymethods]
impl Once {
    #[new]
    fn new(
        core: &Core,
        name: String,
        scheduled: Time,
        ttl: Seconds,
        timeout: Option<Seconds>,
    ) -> PyResult<Self> {
        let mut once = core.client()?.once(name, scheduled.0).ttl(duration(ttl)?);
        if let Some(timeout) = timeout {
            once = once.timeout(duration(timeout)?);
        }
        Ok(Self(Shared::new(once)))
    }

    fn acquire(&self) -> PyResult<Operation> {
        self.0.run(
            |once| async move { once.acquire().await },
            |py, run| object(py, run.map(|run| Guard::new(run.into_guard()))),
        )
    }
}
