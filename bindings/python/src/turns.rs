//! The core's worker loop, for `election.run`.

use std::sync::Arc;

use pyo3::prelude::*;
use quorate::worker_loop::{Failure, WorkerLoop};
use quorate::{ErrorCode, election};

use crate::locks::{Fence, Leadership};
use crate::operation::{Operation, Shared, object};

/// The turns of a leader.
#[pyclass(frozen, module = "quorate._quorate")]
pub(crate) struct Turns(pub(crate) Shared<Arc<WorkerLoop<election::Leadership>>>);

#[pymethods]
impl Turns {
    fn next(&self) -> PyResult<Operation> {
        self.0.run(
            |turns| async move { turns.next().await },
            |py, leadership| object(py, Leadership::new(leadership)),
        )
    }

    /// `failure` is the number of an error code, or 0, and a message.
    fn continues(&self, turn: &Fence, failure: Option<(u16, String)>) -> PyResult<Operation> {
        let turn = turn.0.cloned()?;
        let failure = failure.map(|(number, message)| Failure {
            code: ErrorCode::from_number(number),
            message,
        });
        self.0.run(
            |turns| async move { Ok(turns.continues(&turn, failure).await) },
            object,
        )
    }
}
