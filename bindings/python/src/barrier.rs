//! Barriers and double barriers. A hold and a participant are each a [`Guard`].

use pyo3::prelude::*;
use quorate::barrier;
use quorate_bridge::Optional;

use crate::arguments::{self, Seconds, duration};
use crate::client::Core;
use crate::operation::Operation;
use crate::per_process::PerProcess;

/// A barrier.
#[pyclass(frozen, module = "quorate._quorate")]
pub(crate) struct Barrier(PerProcess<barrier::Barrier>);

#[pymethods]
impl Barrier {
    #[new]
    fn new(core: &Core, name: String) -> PyResult<Self> {
        core.per_process(move |client| Ok(client.barrier(name.clone())))
            .map(Self)
    }

    fn hold(&self, ttl: Seconds) -> PyResult<Operation> {
        let ttl = duration(ttl)?;
        self.0.run(|barrier| async move { barrier.hold(ttl).await })
    }

    fn set(&self) -> PyResult<Operation> {
        self.0.run(|barrier| async move { barrier.set().await })
    }

    fn remove(&self) -> PyResult<Operation> {
        self.0.run(|barrier| async move { barrier.remove().await })
    }

    fn wait(&self, timeout: Option<Seconds>) -> PyResult<Operation> {
        let timeout = timeout.map(duration).transpose()?;
        self.0
            .run(|barrier| async move { barrier.wait(timeout).await })
    }
}

/// A double barrier with its settings.
#[pyclass(frozen, module = "quorate._quorate")]
pub(crate) struct DoubleBarrier(PerProcess<barrier::DoubleBarrier>);

#[pymethods]
impl DoubleBarrier {
    #[new]
    fn new(
        core: &Core,
        name: String,
        count: &Bound<'_, PyAny>,
        ttl: Seconds,
        timeout: Option<Seconds>,
    ) -> PyResult<Self> {
        let count = arguments::count("count", count)?;
        let (ttl, timeout) = (duration(ttl)?, timeout.map(duration).transpose()?);
        core.per_process(move |client| {
            let barrier = client.double_barrier(name.clone(), count).ttl(ttl);
            Ok(barrier.with(timeout, barrier::DoubleBarrier::timeout))
        })
        .map(Self)
    }

    fn enter(&self) -> PyResult<Operation> {
        self.0
            .run(|barrier| async move { Ok(barrier.enter().await?.into_guard()) })
    }
}
