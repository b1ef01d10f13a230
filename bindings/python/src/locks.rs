//! Guards and leases that are held, and fenced writes.

use futures::FutureExt;
use pyo3::prelude::*;
use pyo3::types::PyBytes;
use quorate::lock::{Fence, LockGuard};
use quorate::runner::{Failure, Outcome};
use quorate::{ErrorCode, lease};
use quorate_bridge::Holding;

use crate::arguments::{Bytes, LeaseId, Seconds, duration};
use crate::errors::raise;

use crate::operation::{IntoPython, Object, Operation, object};
use crate::txn::{self, Compare, Op};

/// A held lock, permit, leadership, claim, barrier, run, partition or participation in a double barrier.
#[pyclass(frozen, module = "quorate._quorate")]
pub(crate) struct Guard(pub(crate) quorate_bridge::Guard);

impl Guard {
    pub(crate) fn fence(&self) -> PyResult<Fence> {
        self.0.fence().cloned().map_err(raise)
    }
}

impl IntoPython for LockGuard {
    fn into_python(self, py: Python<'_>) -> Object {
        object(py, Guard(quorate_bridge::Guard::new(self)))
    }
}

#[pymethods]
impl Guard {
    #[getter]
    fn name(&self) -> &str {
        &self.0.name
    }

    #[getter]
    fn key<'py>(&self, py: Python<'py>) -> Bound<'py, PyBytes> {
        PyBytes::new(py, &self.0.key)
    }

    #[getter]
    fn token(&self) -> i64 {
        self.0.token
    }

    /// Neither released nor lost, nor inherited by a fork.
    fn is_active(&self) -> bool {
        self.0.holding.ask(|held| !held.is_lost()) == Ok(Some(true))
    }

    fn is_lost(&self) -> PyResult<bool> {
        self.0.holding.is_lost().map_err(raise)
    }

    fn is_released(&self) -> PyResult<bool> {
        let held = self.0.holding.ask(|_| ());
        Ok(held.map_err(raise)?.is_none())
    }

    fn wait_lost(&self, timeout: Option<Seconds>) -> PyResult<Operation> {
        wait_lost(&self.0.holding, timeout)
    }

    fn unlock(&self) -> PyResult<Operation> {
        self.0.unlock().map(Operation::new).map_err(raise)
    }

    /// Acknowledges a claim, records a run, or leaves a double barrier.
    fn finish(&self, timeout: Option<Seconds>) -> PyResult<Operation> {
        let finished = self.0.holding.finish(timeout.map(duration).transpose()?);
        finished.map(Operation::new).map_err(raise)
    }

    /// Ends a job, and gives the next turn of its lane. `failure` has the number of an error code or 0, a summary and a trace.
    fn complete(&self, outcome: &str, failure: (u16, String, String)) -> PyResult<Operation> {
        let (code, summary, trace) = (ErrorCode::from_number(failure.0), failure.1, failure.2);
        let failure = Failure {
            code,
            summary,
            trace,
        };
        let next = self.0.complete(match outcome {
            "returned" => Outcome::Returned,
            "cancelled" => Outcome::Cancelled,
            "not_started" => Outcome::NotStarted(failure),
            _ => Outcome::Failed(failure),
        });
        next.map(Operation::new).map_err(raise)
    }

    fn set_collectable(&self) -> PyResult<()> {
        self.fence().map(|fence| fence.set_collectable())
    }

    /// Returns the TTL in seconds.
    fn set_scoped(&self) -> PyResult<f64> {
        let fence = self.fence().inspect(Fence::set_scoped)?;
        Ok(fence.ttl().as_secs_f64())
    }

    fn set_remote(&self) -> PyResult<()> {
        self.fence().map(|fence| fence.set_remote())
    }

    fn set_error(&self, error: &str) -> PyResult<()> {
        self.fence().map(|fence| fence.set_error(error))
    }

    fn set_delay(&self, delay: Seconds) -> PyResult<()> {
        let result = self.fence()?.set_delay(duration(delay)?);
        result.map_err(raise)
    }

    fn set_rejected(&self) -> PyResult<()> {
        self.fence().map(|fence| fence.set_rejected())
    }

    fn set_postponed(&self) -> PyResult<()> {
        self.fence().map(|fence| fence.set_postponed())
    }

    fn interrupt(&self) -> PyResult<()> {
        self.fence().map(|fence| fence.interrupt())
    }

    fn put(
        &self,
        key: Bytes,
        value: Bytes,
        lease: Option<LeaseId>,
        previous: bool,
    ) -> PyResult<Operation> {
        let (fence, options) = (self.fence()?, txn::put_options(lease, previous));
        let put = async move { fence.put_with(key.0, value.0, options).await };
        Ok(Operation::new(put))
    }

    fn txn(&self, when: Vec<Compare>, then: Vec<Op>, otherwise: Vec<Op>) -> PyResult<Operation> {
        let (fence, txn) = (self.fence()?, txn::txn(when, then, otherwise));
        let txn = async move { fence.txn(txn).await };
        Ok(Operation::new(txn))
    }

    fn proclaim(&self, value: Bytes) -> PyResult<Operation> {
        let fence = self.fence()?;
        Ok(Operation::new(async move { fence.proclaim(value.0).await }))
    }
}

/// A lease that is renewed.
#[pyclass(frozen, module = "quorate._quorate")]
pub(crate) struct Lease {
    #[pyo3(get)]
    id: i64,
    /// Seconds.
    #[pyo3(get)]
    ttl: f64,
    holding: Holding<lease::Lease>,
}

impl IntoPython for lease::Lease {
    fn into_python(self, py: Python<'_>) -> Object {
        let lost = self.lost();
        let lease = Lease {
            id: self.id(),
            ttl: self.ttl().as_secs_f64(),
            holding: Holding::new(self, lost),
        };
        object(py, lease)
    }
}

#[pymethods]
impl Lease {
    /// Neither released nor lost, nor inherited by a fork.
    fn is_active(&self) -> bool {
        self.holding.ask(|held| !held.is_lost()) == Ok(Some(true))
    }

    fn is_lost(&self) -> PyResult<bool> {
        self.holding.is_lost().map_err(raise)
    }

    fn wait_lost(&self, timeout: Option<Seconds>) -> PyResult<Operation> {
        wait_lost(&self.holding, timeout)
    }

    fn revoke(&self) -> PyResult<Operation> {
        let revoked = self.holding.give_up(lease::Lease::revoke);
        revoked.map(Operation::new).map_err(raise)
    }
}

/// `True` when it is lost; `False` when the seconds are up or it was given up.
pub(crate) fn wait_lost<T: Send + Sync + 'static>(
    holding: &Holding<T>,
    timeout: Option<Seconds>,
) -> PyResult<Operation> {
    let lost = holding.wait_lost(timeout.map(duration).transpose()?);
    Ok(Operation::new(lost.map_err(raise)?.map(Ok)))
}
