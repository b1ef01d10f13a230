//! Choosing an instance for one call: the hot path, so no operation and no event loop.

use std::sync::Arc;
use std::time::Duration;

use pyo3::exceptions::{PyConnectionError, PyException, PyTimeoutError};
use pyo3::prelude::*;
use pyo3::pybacked::PyBackedStr;
use pyo3::types::PyType;
use quorate::{
    CacheState, CallRules, Error, Fallback, Instance, Outcome, PickOptions, RouteFacts,
    ServiceHandle, Why,
};
use quorate_bridge::Inherited;

use crate::arguments::{Hash, duration, ids, invalid};
use crate::attempts::Verdict;
use crate::call::{self, Labels};
use crate::client::Core;
use crate::errors::raise;
use crate::operation::{IntoPython, Operation};
use crate::per_process::PerProcess;
use crate::{runtime, values};

/// What an HTTP status says of the instance: the number of an outcome, and for how many seconds it
/// asks to be left alone. The same for the adapters of all languages.
#[pyfunction]
pub(crate) fn http_outcome(status: u16, retry_after: Option<&str>) -> (u8, Option<f64>) {
    let outcome = Outcome::of_http(status, retry_after);
    let retry_after = outcome.retry_after();
    (outcome.number(), retry_after.map(|time| time.as_secs_f64()))
}

/// As [`http_outcome`], for a gRPC status and the trailer `grpc-retry-pushback-ms`. Also returns whether the server
/// forbids a retry.
#[pyfunction]
pub(crate) fn grpc_outcome(code: i32, message: &str, pushback: &str) -> (u8, Option<f64>, bool) {
    let status = quorate::exchange::GrpcStatus {
        code,
        message,
        pushback: Some(pushback),
    };
    let outcome = status.outcome();
    let retry_after = outcome.retry_after().map(|time| time.as_secs_f64());
    (outcome.number(), retry_after, status.forbids_retry())
}

pub(crate) fn outcome_of(number: u8, retry_after: Option<Duration>) -> PyResult<Outcome> {
    Outcome::from_number(number, retry_after)
        .ok_or_else(|| invalid(format!("{number} is not a valid Outcome")))
}

/// A followed service: picks without looking it up by name.
#[pyclass(frozen, module = "quorate")]
pub(crate) struct Service {
    handle: PerProcess<ServiceHandle>,
    core: Core,
    service: String,
}

impl Service {
    pub(crate) fn new(core: &Core, service: String) -> PyResult<Self> {
        let name = service.clone();
        let handle = core.per_process(move |client| {
            let _inside = runtime::handle()?.enter();
            client.service(&name).map_err(raise)
        })?;
        Ok(Self {
            handle,
            core: core.clone(),
            service,
        })
    }
}

#[pymethods]
impl Service {
    /// The service's name.
    #[getter]
    fn name(&self) -> PyResult<&str> {
        Ok(self.handle.get()?.key().name())
    }

    /// The view of this moment, from memory; `None` while nothing is known.
    #[getter]
    fn view(&self, py: Python<'_>) -> PyResult<Option<Py<PyAny>>> {
        let view = self.handle.get()?.view();
        view.map(|view| view.into_python(py)).transpose()
    }

    /// Chooses an instance for one call, from memory.
    #[pyo3(signature = (
        *, hash = None, exclude = None, method = None, path = None, labels = None, baggage = None,
        headers = None
    ))]
    #[allow(clippy::too_many_arguments)]
    fn pick(
        &self,
        hash: Option<Hash>,
        exclude: Option<&Bound<'_, PyAny>>,
        method: Option<&str>,
        path: Option<&str>,
        labels: Option<Labels>,
        baggage: Option<&str>,
        headers: Option<Labels>,
    ) -> PyResult<Pick> {
        let handle = self.handle.get()?;
        let call = call::describe(method, path, labels.as_ref(), headers.as_ref(), baggage);
        Pick::new(
            hash,
            exclude,
            |options| handle.pick_call(options, &call),
            |error| self.core.await_first_view(&self.service, error),
        )
    }

    /// Whether the service can afford one more retry; takes it out of the budget if so.
    fn may_retry(&self) -> PyResult<bool> {
        Ok(self.handle.get()?.may_retry())
    }

    /// The service that this name means as a URL host, from memory; `None` if it must be searched.
    #[pyo3(name = "_match_host")]
    fn match_host(&self) -> PyResult<Option<String>> {
        self.handle.get()?.match_host().map_err(raise)
    }

    /// Searches for the service that this name means as a URL host.
    #[pyo3(name = "_find_host")]
    fn find_host(&self, timeout: Option<f64>) -> PyResult<Operation> {
        let timeout = timeout.map(duration).transpose()?;
        self.handle
            .run(|handle| async move { handle.find_host(timeout).await })
    }
}

/// An instance chosen for one call. Report how the call went; as a context manager it does so
/// itself.
#[pyclass(module = "quorate")]
pub(crate) struct Pick {
    instance: Arc<Instance>,
    state: CacheState,
    why: Why,
    /// `None` without a policy.
    facts: Option<Arc<RouteFacts>>,
    fallback: Option<Fallback>,
    /// Taken by the report.
    pick: Option<Inherited<quorate::Pick>>,
}

impl From<quorate::Pick> for Pick {
    #[inline]
    fn from(pick: quorate::Pick) -> Self {
        Self {
            instance: Arc::clone(pick.instance()),
            state: pick.state(),
            why: pick.why(),
            facts: pick.facts().cloned(),
            fallback: pick.fallback(),
            pick: Some(Inherited::new(pick)),
        }
    }
}

impl Pick {
    pub(crate) fn new(
        hash: Option<Hash>,
        exclude: Option<&Bound<'_, PyAny>>,
        pick: impl Fn(&PickOptions<'_>) -> Result<quorate::Pick, Error>,
        should_retry: impl FnOnce(&Error) -> PyResult<bool>,
    ) -> PyResult<Self> {
        let exclude = ids(exclude)?;
        let borrowed: Vec<&str>;
        let options = PickOptions {
            hash: hash.map(|hash| hash.0),
            exclude_ids: if exclude.is_empty() {
                &[]
            } else {
                borrowed = exclude.iter().map(|id: &PyBackedStr| &**id).collect();
                &borrowed
            },
        };
        match pick(&options) {
            Ok(picked) => Ok(Self::from(picked)),
            Err(error) => {
                let again = if should_retry(&error)? {
                    pick(&options)
                } else {
                    Err(error)
                };
                again.map(Self::from).map_err(raise)
            }
        }
    }

    fn rules(&self) -> CallRules {
        self.facts
            .as_ref()
            .map(|facts| facts.rules())
            .unwrap_or_default()
    }

    fn settle(&mut self, report: impl FnOnce(quorate::Pick)) -> PyResult<()> {
        if let Some(pick) = self.pick.take() {
            report(pick.into_inner().map_err(raise)?);
        }
        Ok(())
    }
}

#[pymethods]
impl Pick {
    /// Where to call: `host:port`.
    #[getter]
    fn address(&self) -> &str {
        &self.instance.address
    }

    /// The instance's id.
    #[getter]
    fn id(&self) -> &str {
        &self.instance.id
    }

    /// Everything known of the instance.
    #[getter]
    fn instance(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        values::instance(py, &self.instance)
    }

    /// Where the knowledge comes from.
    #[getter]
    fn state(&self) -> &'static str {
        self.state.name()
    }

    /// How it came to be this one.
    #[getter]
    fn why(&self) -> &'static str {
        self.why.name()
    }

    /// The policy's route that matched the call.
    #[getter]
    fn route(&self) -> Option<&str> {
        self.facts.as_ref()?.route()
    }

    /// The subset that the instance was picked from.
    #[getter]
    fn subset(&self) -> Option<&str> {
        self.facts.as_ref()?.subset()
    }

    /// The lane that the instance is in.
    #[getter]
    fn lane(&self) -> Option<&str> {
        self.facts.as_ref()?.lane()
    }

    /// Why the pick left its target.
    #[getter]
    fn fallback(&self) -> Option<&'static str> {
        self.fallback.map(Fallback::name)
    }

    /// The policy's limit for the call with all its attempts, in seconds.
    #[getter]
    fn timeout(&self) -> Option<f64> {
        Some(self.rules().timeout()?.as_secs_f64())
    }

    /// The policy's limit for one attempt, in seconds.
    #[getter]
    fn try_timeout(&self) -> Option<f64> {
        Some(self.rules().try_timeout()?.as_secs_f64())
    }

    /// The policy's maximum number of attempts, including the first.
    #[getter]
    fn attempts(&self) -> Option<u32> {
        self.rules().attempts()
    }

    /// The outcomes after which the policy allows a retry.
    #[getter]
    fn retry_on(&self, py: Python<'_>) -> PyResult<Option<Py<PyAny>>> {
        let set = self.rules().retry_on();
        set.map(|set| values::outcomes(py, set)).transpose()
    }

    /// Whether to make a retry with this pick; takes it out of the service's budget if so.
    fn may_retry(&self) -> PyResult<bool> {
        let pick = self.pick.as_ref().map(Inherited::get).transpose();
        Ok(pick.map_err(raise)?.is_some_and(quorate::Pick::may_retry))
    }

    /// Says how the call went; only the first report counts. `latency` is how long the call
    /// took, in seconds; without it, the time since the pick.
    #[pyo3(signature = (outcome, *, latency = None, retry_after = None))]
    fn report(
        &mut self,
        outcome: u8,
        latency: Option<f64>,
        retry_after: Option<f64>,
    ) -> PyResult<()> {
        let latency = latency.map(duration).transpose()?;
        let retry_after = retry_after.map(duration).transpose()?;
        let outcome = outcome_of(outcome, retry_after)?;
        self.settle(|pick| pick.report(outcome, latency))
    }

    /// Reports that the provider refused this caller or key.
    fn report_refused(&mut self) -> PyResult<()> {
        self.settle(quorate::Pick::report_refused)
    }

    /// The report of an adapter's attempt.
    #[pyo3(name = "_finish")]
    fn finish(
        &mut self,
        verdict: Verdict,
        latency: Option<f64>,
        traceparent: &str,
    ) -> PyResult<()> {
        let (verdict, latency) = (verdict.read()?, latency.map(duration).transpose()?);
        self.settle(|pick| pick.finish(verdict, latency, traceparent))
    }

    fn __enter__(this: PyRef<'_, Self>) -> PyRef<'_, Self> {
        this
    }

    fn __exit__(
        &mut self,
        kind: Option<&Bound<'_, PyType>>,
        _exception: Option<&Bound<'_, PyAny>>,
        _traceback: Option<&Bound<'_, PyAny>>,
    ) -> PyResult<()> {
        let outcome = match kind {
            None => Outcome::Ok,
            Some(kind) if kind.is_subclass_of::<PyTimeoutError>()? => Outcome::Timeout,
            Some(kind) if kind.is_subclass_of::<PyConnectionError>()? => Outcome::ConnectFail,
            Some(kind) if kind.is_subclass_of::<PyException>()? => Outcome::Fail,
            // An interrupt, the end of the task: not the instance's doing.
            Some(_) => Outcome::Cancelled,
        };
        self.settle(|pick| pick.report(outcome, None))
    }

    fn __repr__(&self) -> String {
        format!(
            "Pick(id={:?}, address={:?}, state={:?}, why={:?})",
            self.instance.id,
            self.instance.address,
            self.state.name(),
            self.why.name()
        )
    }
}
