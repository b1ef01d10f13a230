//! An operation on its way: made once, waited for by a thread, or started for an event loop.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use antidote::Mutex;
use pyo3::IntoPyObjectExt;
use pyo3::exceptions::PyRuntimeError;
use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use quorate::Error;
use quorate_bridge::{Inherited, ending, wait};
use tokio::task::AbortHandle;

use crate::completions::Completions;
use crate::errors::raise;
use crate::runtime;

pub(crate) type Object = PyResult<Py<PyAny>>;

/// Makes a Python object of a result; runs with the interpreter held, and is dropped without it.
pub(crate) type Convert = Box<dyn FnOnce(Python<'_>) -> PyResult<Py<PyAny>> + Send>;
/// What an operation ends with.
pub(crate) type Answer = Result<Convert, Error>;
type Work = Pin<Box<dyn Future<Output = Answer> + Send>>;

/// Where the answer of a started operation waits for its event loop.
#[derive(Default)]
pub(crate) struct Slot {
    answer: Option<Answer>,
    /// Nobody wants the answer any more.
    cancelled: bool,
}

impl Slot {
    /// The answer, if it is still wanted.
    pub(crate) fn take(&mut self) -> Option<Answer> {
        self.answer.take()
    }
}

/// One operation. It does nothing until it is waited for or started; dropped before, or
/// cancelled before its end, it withdraws what it was about.
#[pyclass(frozen, module = "quorate._quorate")]
pub(crate) struct Operation {
    state: Inherited<State>,
}

struct State {
    work: Mutex<Option<Work>>,
    task: Mutex<Option<AbortHandle>>,
    slot: Arc<Mutex<Slot>>,
}

impl Operation {
    /// An operation that runs `future` and makes a Python object of what it gives.
    pub(crate) fn new(
        future: impl Future<Output = Result<impl IntoPython, Error>> + Send + 'static,
    ) -> Self {
        let work = async move { future.await.map(conversion) };
        Self {
            state: Inherited::new(State {
                work: Mutex::new(Some(Box::pin(work))),
                task: Mutex::new(None),
                slot: Arc::default(),
            }),
        }
    }

    fn state(&self) -> PyResult<&State> {
        self.state.get().map_err(raise)
    }

    fn take(&self) -> PyResult<Work> {
        let work = self.state()?.work.lock().take();
        work.ok_or_else(|| PyRuntimeError::new_err("an operation can run only once"))
    }

    /// Blocks until it is done; signals are handled meanwhile.
    fn block(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        let work = self.take()?;
        let runtime = runtime::hold()?;
        let mut signal = None;
        let answer = py.detach(|| {
            wait(runtime.handle(), work, None, || {
                Python::attach(|py| match py.check_signals() {
                    Ok(()) => false,
                    Err(error) => {
                        signal = Some(error);
                        true
                    }
                })
            })
        });
        if let Some(error) = signal {
            return Err(error);
        }
        answer.map_err(raise)?(py)
    }
}

#[pymethods]
impl Operation {
    /// Waits until it is done. Every call of the blocking client waits here: under gevent or
    /// eventlet by yielding to other greenlets, otherwise by blocking the thread.
    pub(crate) fn wait(this: &Bound<'_, Self>) -> PyResult<Py<PyAny>> {
        static CURRENT_HUB: PyOnceLock<Py<PyAny>> = PyOnceLock::new();
        let py = this.py();
        let current_hub = CURRENT_HUB.import(py, "quorate._green", "current_hub")?;
        let hub = current_hub.call0()?;
        if hub.is_none() {
            return this.get().block(py);
        }
        Ok(hub.call_method1("wait", (this,))?.unbind())
    }

    /// Takes the result, once `Completions.finished` has returned its ticket.
    fn result(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        let answer = self.state()?.slot.lock().take();
        let answer =
            answer.ok_or_else(|| PyRuntimeError::new_err("the operation has no result"))?;
        answer.map_err(raise)?(py)
    }

    /// Runs it on the client's threads; the result comes out of `completions` under `ticket`.
    fn start(&self, completions: &Completions, ticket: u64) -> PyResult<()> {
        let work = self.take()?;
        let queue = Arc::clone(completions.queue()?);
        let state = self.state()?;
        let slot = Arc::clone(&state.slot);
        let task = runtime::handle()?.spawn(async move {
            let answer = ending(work).await;
            {
                let mut filled = slot.lock();
                if filled.cancelled {
                    return;
                }
                filled.answer = Some(answer);
            }
            queue.push(None, (ticket, slot));
        });
        *state.task.lock() = Some(task.abort_handle());
        Ok(())
    }

    /// Withdraws it, started or not. If it is done and its result still waits, that is dropped.
    fn cancel(&self) -> PyResult<()> {
        let state = self.state()?;
        drop(state.work.lock().take());
        if let Some(task) = state.task.lock().take() {
            task.abort();
        }
        let waiting = {
            let mut slot = state.slot.lock();
            slot.cancelled = true;
            slot.answer.take()
        };
        drop(waiting);
        Ok(())
    }
}

/// What an operation or a stream gives, as a Python object.
pub(crate) trait IntoPython: Send + 'static {
    fn into_python(self, py: Python<'_>) -> Object;
}

/// A result that pyo3 converts as it is.
pub(crate) trait Plain: for<'py> IntoPyObject<'py> + Send + 'static {}

impl Plain for bool {}
impl Plain for u64 {}
impl Plain for String {}
impl Plain for Vec<String> {}
impl Plain for Vec<Option<String>> {}

impl<T: Plain> IntoPython for T {
    fn into_python(self, py: Python<'_>) -> Object {
        object(py, self)
    }
}

impl IntoPython for () {
    fn into_python(self, py: Python<'_>) -> Object {
        Ok(py.None())
    }
}

impl<T: IntoPython> IntoPython for Option<T> {
    fn into_python(self, py: Python<'_>) -> Object {
        self.map_or_else(|| Ok(py.None()), |value| value.into_python(py))
    }
}

/// The conversion of a result, for a thread that holds the interpreter.
pub(crate) fn conversion(value: impl IntoPython) -> Convert {
    Box::new(move |py| value.into_python(py))
}

/// The conversion of a result that pyo3 can convert itself, such as a number or a handle.
pub(crate) fn object<T>(py: Python<'_>, value: T) -> PyResult<Py<PyAny>>
where
    T: for<'py> IntoPyObject<'py>,
{
    value.into_py_any(py)
}

/// A handle of the core of which each operation gets a clone. It fails in a forked child.
pub(crate) struct Shared<H>(Inherited<H>);

impl<H: Clone> Shared<H> {
    pub(crate) fn new(handle: H) -> Self {
        Self(Inherited::new(handle))
    }

    pub(crate) fn get(&self) -> PyResult<&H> {
        self.0.get().map_err(raise)
    }

    pub(crate) fn cloned(&self) -> PyResult<H> {
        self.get().cloned()
    }

    /// An operation on the handle.
    pub(crate) fn run<T: IntoPython, F>(&self, call: impl FnOnce(H) -> F) -> PyResult<Operation>
    where
        F: Future<Output = Result<T, Error>> + Send + 'static,
    {
        Ok(Operation::new(call(self.cloned()?)))
    }
}
