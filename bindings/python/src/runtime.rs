//! The client's threads in this process, and their end.

use std::sync::Arc;

use pyo3::prelude::*;
use pyo3::types::PyTuple;
use quorate::{Client, Closing};
use quorate_bridge::Runtimes;
use quorate_bridge::polling::on_capable_thread;
use tokio::runtime::{Handle, Runtime};

use crate::errors::raise;
use crate::logs;

static RUNTIMES: Runtimes = Runtimes::new();

/// The runtime of this process.
pub(crate) fn handle() -> PyResult<Handle> {
    RUNTIMES.handle().map_err(raise)
}

/// The same, for a thread that blocks on it.
pub(crate) fn hold() -> PyResult<Arc<Runtime>> {
    RUNTIMES.hold().map_err(raise)
}

/// Has [`close_all`] close this client, without keeping it alive.
pub(crate) fn close_at_exit(client: &Client) {
    RUNTIMES.track(client);
}

/// Tells the open clients with which code the process is about to exit.
#[pyfunction]
pub(crate) fn note_exit_code(code: i32) {
    RUNTIMES.note_exit_code(code);
}

/// Closes the open clients of a process that is shutting down, within a second. Returns whether a guard is left.
#[pyfunction]
pub(crate) fn close_all(py: Python<'_>) -> bool {
    py.detach(|| on_capable_thread(|| RUNTIMES.close_all(Closing::Stopping)))
}

/// Releases everything, and calls `end`, which ends the process. It keeps the GIL, so that no other thread works meanwhile.
/// Without a GIL, the guards expire instead.
#[pyfunction]
pub(crate) fn end_with(end: &Bound<'_, PyAny>, arguments: &Bound<'_, PyTuple>) -> PyResult<()> {
    let sys = end.py().import("sys");
    let has_gil = sys.and_then(|sys| sys.call_method0("_is_gil_enabled")?.is_truthy());
    let how = match has_gil {
        Ok(false) => Closing::Running,
        // The function is new in Python 3.13.
        Ok(true) | Err(_) => Closing::Ended,
    };
    on_capable_thread(|| RUNTIMES.close_all(how));
    end.call1(arguments).map(drop)
}

/// Closes the clients in `exit(3)`, for a host that may exit without finalizing Python. Its other threads still run.
#[pyfunction]
#[allow(unsafe_code)]
pub(crate) fn close_at_c_exit() {
    extern "C" fn close() {
        // A signal handler may call `exit` on a thread that is inside the runtime, and cannot enter it again.
        let closing = std::thread::Builder::new().spawn(|| RUNTIMES.close_all(Closing::Running));
        let _ = closing.map(std::thread::JoinHandle::join);
    }
    // SAFETY: Python never unloads an extension module, so the function outlives the process's exit.
    unsafe { libc::atexit(close) };
}

/// Closes the clients and ends the log, for `atexit`. Other exit handlers and daemon threads may still work, so guards
/// are released only when the interpreter is finalized.
#[pyfunction]
#[allow(unsafe_code)]
pub(crate) fn begin_exit(py: Python<'_>) {
    extern "C" fn finish() {
        on_capable_thread(|| RUNTIMES.finish_exit(Closing::Ended));
    }
    // SAFETY: the function calls nothing of Python's, and is never unloaded. If Python's table is full, guards expire.
    unsafe { pyo3::ffi::Py_AtExit(Some(finish)) };
    py.detach(|| {
        // uWSGI finalizes Python inside `exit(3)`, which has destroyed the thread-locals by then.
        on_capable_thread(|| RUNTIMES.begin_exit());
        logs::stop();
    });
}
