//! The client's threads in this process, and their end.

use napi::bindgen_prelude::{JsValue, Unknown};
use napi_derive::napi;
use quorate::Closing;
use quorate_bridge::Runtimes;
use quorate_bridge::polling::on_capable_thread;
use tokio::runtime::Handle;

use crate::errors::{Result, raise};

/// Shared by all environments: a process that exits closes the clients of its workers too.
pub(crate) static RUNTIMES: Runtimes = Runtimes::new();

/// The runtime of this process.
pub(crate) fn handle() -> Result<Handle> {
    RUNTIMES.handle().map_err(raise)
}

/// Closes all clients within a second, for the `exit` event. Later listeners and worker threads may still work, so
/// guards are released only in `exit(3)`, or when their environment ends.
#[napi]
pub fn shut_down(code: Unknown<'_>) {
    extern "C" fn finish() {
        on_capable_thread(|| RUNTIMES.finish_exit(Closing::Ended));
    }
    // SAFETY: Node never unloads an addon of its main thread. If this fails, guards expire.
    unsafe { libc::atexit(finish) };
    let code = code.coerce_to_number().and_then(|code| code.get_int32());
    RUNTIMES.note_exit_code(code.unwrap_or(0));
    RUNTIMES.begin_exit();
}
