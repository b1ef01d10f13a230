//! The client's threads in this process, and their end with it.

use std::sync::{Arc, Once};
use std::thread;

use quorate::{Client, Error};
use quorate_bridge::Runtimes;
use quorate_bridge::signals::with_signals_blocked;
use tokio::runtime::{Handle, Runtime};

use crate::error::plain;

static RUNTIMES: Runtimes = Runtimes::new();

/// The runtime of this process.
pub(crate) fn handle() -> Result<Handle, Error> {
    RUNTIMES.handle()
}

/// The same, for a thread that blocks on it.
pub(crate) fn hold() -> Result<Arc<Runtime>, Error> {
    RUNTIMES.hold()
}

/// Closes this client when the process exits, unless it is gone by then.
pub(crate) fn close_at_exit(client: &Arc<Client>) {
    static REGISTERED: Once = Once::new();
    REGISTERED.call_once(|| {
        // SAFETY: the handler has no arguments and lives as long as the library. It fails only
        // without memory; then the clients end by their time to live, as after a crash.
        let _ = unsafe { libc::atexit(end) };
    });
    RUNTIMES.track(client);
}

extern "C" fn end() {
    plain((), || {
        // On a thread of its own: the exiting thread has lost its thread-local storage already,
        // without which nothing can be waited for.
        let close = || {
            RUNTIMES.close_all();
            RUNTIMES.shut_down();
        };
        let thread = thread::Builder::new().name("quorate-exit".to_owned());
        if let Ok(closing) = with_signals_blocked(|| thread.spawn(close)) {
            let _ = closing.join();
        }
    });
}
