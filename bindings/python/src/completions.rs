//! Results on their way to an event loop.
//!
//! The client's threads never take the interpreter's lock: Python code that holds it for long
//! would delay heartbeats. They put results here and write one byte to a socket, which the event
//! loop watches; it then takes a whole batch.

use std::os::fd::AsRawFd;
use std::sync::Arc;

use antidote::Mutex;
use pyo3::prelude::*;
use pyo3::types::PyList;
use quorate_bridge::wakeup::Wakeup;
use quorate_bridge::{EventQueue, Inherited};

use crate::errors::raise;
use crate::operation::Slot;

/// More results than this cannot wait: each belongs to an operation somebody awaits, so the
/// bound only ends a program that starts operations without end.
const CAPACITY: usize = 1 << 20;

type Queue = EventQueue<(u64, Arc<Mutex<Slot>>)>;

/// The results of the operations of one event loop.
#[pyclass(frozen, module = "quorate._quorate")]
pub(crate) struct Completions {
    queue: Inherited<Arc<Queue>>,
    /// Readable while results wait.
    ready: Arc<Wakeup>,
}

impl Completions {
    pub(crate) fn queue(&self) -> PyResult<&Arc<Queue>> {
        self.queue.get().map_err(raise)
    }

    fn take_all(&self) -> PyResult<Vec<(u64, Arc<Mutex<Slot>>)>> {
        // First, because a forked child must not consume its parent's wake-ups.
        let queue = self.queue()?;
        self.ready.clear();
        Ok(queue.drain(usize::MAX))
    }
}

#[pymethods]
impl Completions {
    #[new]
    fn new() -> PyResult<Self> {
        let ready = Arc::new(Wakeup::new()?);
        let writer = Arc::clone(&ready);
        let wake = move || writer.wake();
        Ok(Self {
            queue: Inherited::new(Arc::new(EventQueue::new(CAPACITY, wake))),
            ready,
        })
    }

    /// The descriptor that is readable while results wait.
    fn fileno(&self) -> i32 {
        self.ready.descriptor().as_raw_fd()
    }

    /// The tickets of the operations that have finished since the last call. Each result stays in
    /// its operation until `Operation.result` takes it.
    fn finished(&self) -> PyResult<Vec<u64>> {
        let finished = self.take_all()?.into_iter();
        Ok(finished.map(|(ticket, _)| ticket).collect())
    }

    /// Takes all results that wait and are still wanted: a list of (ticket, value, error), one
    /// of the last two `None`.
    fn drain<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyList>> {
        let results = PyList::empty(py);
        for (ticket, slot) in self.take_all()? {
            let Some(answer) = slot.lock().take() else {
                continue;
            };
            let outcome = answer.map_err(raise).and_then(|convert| convert(py));
            match outcome {
                Ok(value) => results.append((ticket, value, py.None()))?,
                Err(error) => results.append((ticket, py.None(), error.into_value(py)))?,
            }
        }
        Ok(results)
    }
}
