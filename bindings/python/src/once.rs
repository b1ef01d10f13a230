//! Running a scheduled job once. A run is a [`Guard`].

use pyo3::prelude::*;
use quorate::once;
use quorate_bridge::Optional;

use crate::arguments::{Seconds, Time, duration};
use crate::client::Core;
use crate::limits::Limits;
use crate::operation::Operation;
use crate::per_process::PerProcess;

/// One scheduled time of a job.
#[pyclass(frozen, module = "quorate._quorate")]
pub(crate) struct Once(PerProcess<once::Once>);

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
        let (ttl, timeout) = (duration(ttl)?, timeout.map(duration).transpose()?);
        core.per_process(move |client| {
            let once = client.once(name.clone(), scheduled.0).ttl(ttl);
            Ok(once.with(timeout, once::Once::timeout))
        })
        .map(Self)
    }

    fn acquire(&self, limits: &Limits) -> PyResult<Operation> {
        let limits = limits.get();
        self.0.run(|once| async move {
            let run = once.limits(limits).acquire().await?;
            Ok(run.map(once::Run::into_guard))
        })
    }
}
