//! Groups of partitions, and the partitions that a worker owns.

use pyo3::prelude::*;
use pyo3::types::PyBytes;
use quorate::partitions;
use quorate_bridge::Optional;

use crate::arguments::{self, Bytes, Hash, Seconds, duration};
use crate::client::Core;
use crate::errors::raise;
use crate::limits::Limits;
use crate::operation::{IntoPython, Object, Operation, Shared, object};
use crate::per_process::PerProcess;
use crate::registration::RegistrationRequest;
use crate::runner::Runner;

/// A group, and the options of its workers in this process.
#[pyclass(frozen, module = "quorate._quorate")]
pub(crate) struct Partitions(PerProcess<partitions::Partitions>);

#[pymethods]
impl Partitions {
    #[new]
    fn new(
        core: &Core,
        name: String,
        count: Option<&Bound<'_, PyAny>>,
        ttl: Seconds,
        weight: &Bound<'_, PyAny>,
        worker: Option<String>,
        grace: Option<Seconds>,
        handover_timeout: Option<Seconds>,
    ) -> PyResult<Self> {
        let count = count.map(|count| arguments::count("count", count));
        let (count, weight) = (count.transpose()?, arguments::count("weight", weight)?);
        let ttl = duration(ttl)?;
        let handover_timeout =
            handover_timeout.map_or(Ok(partitions::DEFAULT_HANDOVER_TIMEOUT), duration)?;
        let grace = grace.map(duration).transpose()?;
        core.per_process(move |client| {
            let group = client.partitions(name.clone()).ttl(ttl).weight(weight);
            let group = group
                .handover_timeout(handover_timeout)
                .with(count, partitions::Partitions::count)
                .with(worker.clone(), partitions::Partitions::worker)
                .with(grace, partitions::Partitions::grace);
            group.check().map_err(raise)?;
            Ok(group)
        })
        .map(Self)
    }

    fn runner(&self, limits: &Limits, instance: Option<&RegistrationRequest>) -> PyResult<Runner> {
        let group = self.0.cloned()?.limits(limits.get());
        let group = group.with(instance, |group, given| group.register(given.0.clone()));
        Runner::new(group.runner())
    }

    fn stop(&self) -> PyResult<()> {
        self.0.get().map(partitions::Partitions::stop)
    }

    fn add(&self, names: Vec<String>) -> PyResult<Operation> {
        self.0.run(|group| async move { group.add(names).await })
    }

    fn remove(&self, names: Vec<String>) -> PyResult<Operation> {
        self.0.run(|group| async move { group.remove(names).await })
    }

    /// Reads the key as `pick` reads its `hash`.
    fn partition_of(&self, key: &Bound<'_, PyAny>) -> PyResult<String> {
        let group = self.0.get()?;
        Ok(match group.index_of_hash(key.extract::<Hash>()?.0) {
            Some(index) => index.to_string(),
            None => group.partition_of(key.extract::<Bytes>()?.0),
        })
    }
}

/// The members that an owned partition has in addition to those of its guard.
#[pyclass(frozen, module = "quorate._quorate")]
pub(crate) struct Tenure {
    #[pyo3(get)]
    index: Option<u32>,
    tenure: Shared<partitions::Tenure>,
}

impl Tenure {
    pub(crate) fn new(tenure: partitions::Tenure) -> Self {
        Self {
            index: tenure.index(),
            tenure: Shared::new(tenure),
        }
    }
}

#[pymethods]
impl Tenure {
    fn checkpoint(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        self.tenure.get()?.checkpoint().into_python(py)
    }

    fn save(&self, value: Bytes) -> PyResult<Operation> {
        self.tenure
            .run(|tenure| async move { tenure.save(value.0).await })
    }

    fn is_stopping(&self) -> PyResult<bool> {
        self.tenure.get().map(partitions::Tenure::is_stopping)
    }

    fn wait_stopping(&self, timeout: Option<Seconds>) -> PyResult<Operation> {
        let timeout = timeout.map(duration).transpose()?;
        self.tenure.run(|tenure| tenure.wait_stopping(timeout))
    }
}

/// A partition's checkpoint.
impl IntoPython for Vec<u8> {
    fn into_python(self, py: Python<'_>) -> Object {
        object(py, PyBytes::new(py, &self).unbind())
    }
}

/// For the sandbox: pauses a partition. The result is its checkpoint.
#[pyfunction]
pub(crate) fn take_partition(
    core: &Core,
    group: String,
    partition: String,
    timeout: Seconds,
) -> PyResult<Operation> {
    let (group, timeout) = (core.client()?.partitions(group), duration(timeout)?);
    let take = async move { Box::pin(group.take(&partition, timeout)).await };
    Ok(Operation::new(take))
}

/// For the sandbox: resumes a partition.
#[pyfunction]
pub(crate) fn give_partition(
    core: &Core,
    group: String,
    partition: String,
    checkpoint: Option<Bytes>,
    timeout: Seconds,
) -> PyResult<Operation> {
    let (group, timeout) = (core.client()?.partitions(group), duration(timeout)?);
    let checkpoint = checkpoint.map(|checkpoint| checkpoint.0);
    let give = async move { Box::pin(group.give(&partition, checkpoint, timeout)).await };
    Ok(Operation::new(give))
}
