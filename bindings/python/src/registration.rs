//! A registration that is kept alive.

use std::collections::BTreeMap;

use futures::StreamExt;
use pyo3::prelude::*;
use quorate::{InstanceUpdate, Registered};
use quorate_bridge::serving::Listed;
use quorate_bridge::{Inherited, Optional};

use crate::arguments::{self, Seconds, duration};
use crate::errors::raise;
use crate::locks::wait_lost;
use crate::operation::{IntoPython, Object, Operation, object};
use crate::stream::Stream;

/// An address without the padding or the URL's parts that `register` also accepts.
#[pyfunction]
pub(crate) fn bare_address(text: &str) -> &str {
    quorate_types::input::address(text)
}

/// An instance to register.
#[pyclass(frozen, module = "quorate._quorate")]
pub(crate) struct RegistrationRequest(pub(crate) quorate::Registration);

#[pymethods]
impl RegistrationRequest {
    #[new]
    fn new(
        service: String,
        address: String,
        id: Option<String>,
        weight: &Bound<'_, PyAny>,
        zone: String,
        version: String,
        metadata: BTreeMap<String, String>,
        status: &str,
        ttl: Seconds,
    ) -> PyResult<Self> {
        let mut registration = quorate::Registration::new(service, address)
            .weight(arguments::weight(weight)?)
            .zone(zone)
            .version(version)
            .status(arguments::status(status)?)
            .ttl(duration(ttl)?)
            .with(id, quorate::Registration::id);
        for (key, value) in metadata {
            registration = registration.metadata(key, value);
        }
        Ok(Self(registration))
    }
}

/// A registered instance.
#[pyclass(frozen, module = "quorate._quorate")]
pub(crate) struct Registration {
    #[pyo3(get)]
    id: String,
    #[pyo3(get)]
    namespace: String,
    #[pyo3(get)]
    service: String,
    #[pyo3(get)]
    address: String,
    /// Why consumers may be unable to call the address.
    #[pyo3(get)]
    warning: Option<String>,
    holding: Listed,
}

/// `None` if it is already deregistered.
impl IntoPython for Listed {
    fn into_python(self, py: Python<'_>) -> Object {
        let handle = self.ask(|registered| Registration {
            id: registered.id().to_owned(),
            namespace: registered.service().namespace().to_owned(),
            service: registered.service().name().to_owned(),
            address: registered.address().to_owned(),
            warning: registered.warning().map(str::to_owned),
            holding: self.clone(),
        });
        object(py, handle.ok().flatten())
    }
}

#[pymethods]
impl Registration {
    fn revision(&self) -> PyResult<u64> {
        let revision = self.holding.ask(Registered::revision).map_err(raise)?;
        Ok(revision.unwrap_or(0))
    }

    /// Neither deregistered nor evicted, nor inherited by a fork, and its client is open.
    fn is_active(&self) -> bool {
        self.holding.ask(Registered::is_active) == Ok(Some(true))
    }

    /// Why somebody else removed it, if so.
    fn evicted(&self) -> PyResult<Option<&'static str>> {
        let reason = self.holding.ask(Registered::evicted).map_err(raise)?;
        Ok(reason.flatten().map(|reason| reason.name()))
    }

    /// `True` when somebody else takes it away; `False` when the seconds are up or it was
    /// deregistered.
    fn wait_evicted(&self, timeout: Option<Seconds>) -> PyResult<Operation> {
        wait_lost(&self.holding, timeout)
    }

    fn update(
        &self,
        status: Option<&str>,
        weight: Option<&Bound<'_, PyAny>>,
        metadata: Option<BTreeMap<String, String>>,
    ) -> PyResult<Operation> {
        let update = InstanceUpdate {
            status: status.map(arguments::status).transpose()?,
            weight: weight.map(arguments::weight).transpose()?,
            metadata,
        };
        let gone = format!("instance \"{}\" was already deregistered", self.id);
        let updated = self.holding.update(update, gone);
        updated.map(Operation::new).map_err(raise)
    }

    /// The questions whether it is healthy.
    fn checks(&self, interval: Seconds) -> PyResult<Stream> {
        let checks = self.holding.checks(duration(interval)?).map_err(raise)?;
        Ok(Stream::new(checks.map(Ok)))
    }

    fn deregister(&self) -> PyResult<Operation> {
        let deregistered = self.holding.give_up(Registered::deregister);
        deregistered.map(Operation::new).map_err(raise)
    }
}

/// The question whether an instance is healthy.
#[pyclass(frozen, module = "quorate._quorate")]
pub(crate) struct Check(Inherited<antidote::Mutex<Option<quorate::Check>>>);

impl IntoPython for quorate::Check {
    fn into_python(self, py: Python<'_>) -> Object {
        object(py, Check(Inherited::new(antidote::Mutex::new(Some(self)))))
    }
}

#[pymethods]
impl Check {
    /// Seconds that the answer may take.
    fn patience(&self) -> PyResult<f64> {
        let check = self.0.get().map_err(raise)?.lock();
        Ok(check
            .as_ref()
            .map_or(0.0, |check| check.patience().as_secs_f64()))
    }

    fn report(&self, healthy: Option<bool>) -> PyResult<()> {
        if let Some(check) = self.0.get().map_err(raise)?.lock().take() {
            check.report_result(healthy);
        }
        Ok(())
    }
}
