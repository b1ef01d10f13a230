//! Scheduled jobs.

use pyo3::prelude::*;
use quorate::schedule;
use quorate_bridge::Optional;

use crate::arguments::{Seconds, Time, boolean, duration};
use crate::client::Core;
use crate::errors::raise;
use crate::limits::Limits;
use crate::operation::{IntoPython, Object, Operation, object};
use crate::per_process::PerProcess;
use crate::runner::Runner;

/// Cron text or a period as text, or a period as any other duration.
struct When(String);

impl<'a, 'py> FromPyObject<'a, 'py> for When {
    type Error = PyErr;

    fn extract(object: Borrowed<'a, 'py, PyAny>) -> PyResult<Self> {
        if let Ok(text) = object.extract() {
            return Ok(Self(text));
        }
        let period = duration(object.extract::<Seconds>()?)?;
        Ok(Self(format!("{:.0}ms", period.as_secs_f64() * 1000.0)))
    }
}

/// A job and its times.
#[pyclass(frozen, module = "quorate._quorate")]
pub(crate) struct Schedule(PerProcess<schedule::Schedule>);

#[pymethods]
impl Schedule {
    #[new]
    fn new(
        core: &Core,
        name: String,
        when: When,
        zone: String,
        grace: Option<Seconds>,
        overlap: &Bound<'_, PyAny>,
        ttl: Option<Seconds>,
    ) -> PyResult<Self> {
        let grace = grace.map_or(Ok(schedule::DEFAULT_GRACE), duration)?;
        let ttl = ttl.map_or(Ok(schedule::DEFAULT_TTL), duration)?;
        let overlap = boolean("overlap", overlap)?;
        core.per_process(move |client| {
            let schedule = client.schedule(name.clone(), when.0.clone());
            let schedule = schedule.zone(zone.clone()).grace(grace).ttl(ttl);
            schedule.check().map_err(raise)?;
            Ok(schedule.with_flag(overlap, schedule::Schedule::overlap))
        })
        .map(Self)
    }

    fn runner(&self, limits: &Limits) -> PyResult<Runner> {
        Runner::new(self.0.cloned()?.limits(limits.get()).runner())
    }

    fn stop(&self) -> PyResult<()> {
        self.0.get().map(schedule::Schedule::stop)
    }
}

/// For the sandbox: runs a time now. The result is that time, the outcome and the job's error.
#[pyfunction]
pub(crate) fn fire_schedule(
    core: &Core,
    name: String,
    time: Option<Time>,
    timeout: Seconds,
) -> PyResult<Operation> {
    let (client, timeout) = (core.client()?.clone(), Some(duration(timeout)?));
    let time = time.map(|time| time.0);
    let fire = async move { Box::pin(client.fire_schedule(&name, time, timeout)).await };
    Ok(Operation::new(fire))
}

impl IntoPython for schedule::JobRun {
    fn into_python(self, py: Python<'_>) -> Object {
        let scheduled = self.scheduled_ms as f64 / 1e3;
        object(py, (scheduled, self.state.name(), self.record.error))
    }
}
