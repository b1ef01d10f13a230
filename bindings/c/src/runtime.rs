//! The client's threads in this process, and their end with it.

use std::sync::{Arc, Once};
use std::thread;

use quorate::{Client, Error};
use quorate_bridge::Runtimes;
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

/// The runtime of this process, made if need be.
pub(crate) fn start() -> Result<Handle, Error> {
    with_signals_blocked(|| RUNTIMES.handle())
}

/// Does something that starts threads. They inherit the signal mask, and must not be the ones on
/// which the program's signals arrive.
pub(crate) fn with_signals_blocked<T>(start: impl FnOnce() -> T) -> T {
    // SAFETY: both sets are initialised before they are read: the first by `sigfillset`, the second
    // by `pthread_sigmask`, which only fails for an unknown first argument.
    unsafe {
        let mut all = std::mem::zeroed();
        let mut before = std::mem::zeroed();
        libc::sigfillset(&raw mut all);
        libc::pthread_sigmask(libc::SIG_SETMASK, &raw const all, &raw mut before);
        let started = start();
        libc::pthread_sigmask(libc::SIG_SETMASK, &raw const before, std::ptr::null_mut());
        started
    }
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
        let closing = thread::Builder::new()
            .name("quorate-exit".to_owned())
            .spawn(|| {
                RUNTIMES.close_all();
                RUNTIMES.shut_down();
            });
        if let Ok(closing) = closing {
            let _ = closing.join();
        }
    });
}
