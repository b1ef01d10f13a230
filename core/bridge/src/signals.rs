//! Keeping the program's signals off our threads.
//!
//! The kernel delivers a signal to any thread that does not block it. On one of ours, it would not
//! wake the program's `pause` or `read`, and would kill a program that uses `sigwait` or `signalfd`.
//! A write to a closed connection must not raise SIGPIPE either.

#![allow(unsafe_code)]

/// The fault signals, which stay unblocked: blocking them would only bypass the program's crash handler.
const FAULTS: [i32; 4] = [libc::SIGSEGV, libc::SIGBUS, libc::SIGFPE, libc::SIGILL];

/// Blocks signals on this thread, and returns its previous mask.
pub(crate) fn block() -> libc::sigset_t {
    // SAFETY: a zeroed set is valid, and each call only accesses the sets that it is given.
    unsafe {
        let (mut blocked, mut previous) = std::mem::zeroed();
        libc::sigfillset(&raw mut blocked);
        for fault in FAULTS {
            libc::sigdelset(&raw mut blocked, fault);
        }
        libc::pthread_sigmask(libc::SIG_SETMASK, &raw const blocked, &raw mut previous);
        previous
    }
}

/// Calls `start` with signals blocked. The threads that it starts inherit that mask.
pub fn with_signals_blocked<T>(start: impl FnOnce() -> T) -> T {
    struct Restore(libc::sigset_t);
    impl Drop for Restore {
        fn drop(&mut self) {
            // SAFETY: the set is valid, and the last argument may be null.
            unsafe {
                libc::pthread_sigmask(libc::SIG_SETMASK, &raw const self.0, std::ptr::null_mut());
            }
        }
    }
    // tokio panics if it cannot start a thread.
    let _restore = Restore(block());
    start()
}
