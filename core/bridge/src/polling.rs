//! Polling the client's futures for a thread of the program that cannot poll them itself.

use std::{panic, thread};

use tokio::runtime::Handle;

use crate::signals::with_signals_blocked;

/// Calls `poll` on this thread, or on a temporary one if this thread's stack is too small, or if
/// its thread-local storage is gone, as in an `atexit` handler. `poll` must not call the host.
///
/// # Panics
/// If `poll` does, or if the thread cannot be started.
pub fn on_capable_thread<T: Send>(poll: impl FnOnce() -> T + Send) -> T {
    let is_exiting = Handle::try_current().is_err_and(|error| error.is_thread_local_destroyed());
    if !is_exiting && !has_small_stack() {
        return poll();
    }
    thread::scope(|scope| with_signals_blocked(|| scope.spawn(poll)).join())
        .unwrap_or_else(|panic| panic::resume_unwind(panic))
}

/// Unoptimized code keeps copies of each nested future on the stack, which overflows 128 KiB.
#[cfg(all(debug_assertions, target_os = "linux"))]
#[allow(unsafe_code)]
fn has_small_stack() -> bool {
    thread_local! {
        // SAFETY: the attributes are read and destroyed only after they were initialized.
        static SIZE: usize = unsafe {
            let (mut attributes, mut size) = (std::mem::zeroed(), usize::MAX);
            if libc::pthread_getattr_np(libc::pthread_self(), &raw mut attributes) == 0 {
                libc::pthread_attr_getstacksize(&raw const attributes, &raw mut size);
                libc::pthread_attr_destroy(&raw mut attributes);
            }
            size
        };
    }
    SIZE.with(|&size| size < 512 * 1024)
}

#[cfg(not(all(debug_assertions, target_os = "linux")))]
fn has_small_stack() -> bool {
    false
}
