//! The client's threads in this process, and their end.

use std::sync::Arc;

use pyo3::prelude::*;
use quorate::Client;
use quorate_bridge::Runtimes;
use quorate_bridge::polling::on_capable_thread;
use tokio::runtime::{Handle, Runtime};

use crate::errors::raise;
use crate::logs;

static RUNTIMES: Runtimes = Runtimes::new();

/// The runtime of this process.
pub(crate) fn handle() -> PyResult<Handle> {
    RUNTIMES.handle().map_err(|error| raise(&error))
}

/// The same, for a thread that blocks on it.
pub(crate) fn hold() -> PyResult<Arc<Runtime>> {
    RUNTIMES.hold().map_err(|error| raise(&error))
}

/// Has [`close_all`] close this client, without keeping it alive.
pub(crate) fn close_at_exit(client: &Client) {
    RUNTIMES.track(client);
}

/// Closes the open clients of this process, all together within a second.
#[pyfunction]
pub(crate) fn close_all(py: Python<'_>) {
    // uWSGI finalizes Python inside `exit(3)`, which has destroyed the thread-locals by then.
    py.detach(|| on_capable_thread(|| RUNTIMES.close_all()));
}

/// Runs [`close_all`] in `exit(3)`, for a host that may exit without finalizing Python.
#[pyfunction]
#[allow(unsafe_code)]
pub(crate) fn close_at_c_exit() {
    extern "C" fn close() {
        // A signal handler may call `exit` on a thread that is inside the runtime, and cannot enter it again.
        let closing = std::thread::Builder::new().spawn(|| RUNTIMES.close_all());
        let _ = closing.map(std::thread::JoinHandle::join);
    }
    // SAFETY: Python never unloads an extension module, so the function outlives the process's exit.
    unsafe { libc::atexit(close) };
}

/// Ends the log and the threads, for the interpreter's exit. Afterwards no client can be made.
#[pyfunction]
pub(crate) fn shut_down(py: Python<'_>) {
    py.detach(|| {
        logs::stop();
        on_capable_thread(|| RUNTIMES.shut_down());
    });
}
