//! Barriers and double barriers. A hold and a participant are each a [`Guard`].

use pyo3::prelude::*;
use quorate::barrier;

use crate::arguments::{self, Seconds, duration};
use crate::client::Core;
use crate::locks::Guard;
use crate::operation::{Operation, Shared, object};

/// A barrier.
#[pyclass(frozen, module = "quorate._quorate")]
pub(crate) struct Barrier(Shared<barrier::Barrier>);

#[pymethods]
impl Barrier {
    #[new]
    fn new(core: &Core, name: String) -> PyResult<Self> {
        Ok(Self(Shared::new(core.client()?.barrier(name))))
    }

    fn hold(&self, ttl: Seconds) -> PyResult<Operation> {
        let ttl = duration(ttl)?;
        self.0.run(
            |barrier| async move { barrier.hold(ttl).await },
            |py, guard| object(py, Guard::new(guard)),
        )
    }

    fn set(&self) -> PyResult<Operation> {
        let barrier = self.0.cloned()?;
        Ok(Operation::unit(async move { barrier.set().await }))
    }

    fn remove(&self) -> PyResult<Operation> {
        self.0
            .run(|barrier| async move { barrier.remove().await }, object)
    }

    fn wait(&self, timeout: Option<Seconds>) -> PyResult<Operation> {
        let timeout = timeout.map(duration).transpose()?;
        let barrier = self.0.cloned()?;
        Ok(Operation::unit(async move { barrier.wait(timeout).await }))
    }
}

/// A double barrier with its settings.
#[pyclass(frozen, module = "quorate._quorate")]
pub(crate) struct DoubleBarrier(Shared<barrier::DoubleBarrier>);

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
        let mut barrier = core
            .client()?
            .double_barrier(name, count)
            .ttl(duration(ttl)?);
        if let Some(timeout) = timeout {
            barrier = barrier.timeout(duration(timeout)?);
        }
        Ok(Self(Shared::new(barrier)))
    }

    fn enter(&self) -> PyResult<Operation> {
        self.0.run(
            |barrier| async move { barrier.enter().await },
            |py, participant| object(py, Guard::new(participant.into_guard())),
        )
    }
}
