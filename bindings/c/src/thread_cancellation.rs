//! Keeping `pthread_cancel` out of the library.
//!
//! glibc cancels a thread by unwinding its stack from a call such as `poll` or `close`, and the process aborts when that
//! reaches Rust's frames. So a cancellation waits for the thread's first cancellation point after our function.

use std::ffi::c_int;
use std::ptr;

const PTHREAD_CANCEL_DISABLE: c_int = if cfg!(target_vendor = "apple") { 0 } else { 1 };

unsafe extern "C" {
    fn pthread_setcancelstate(state: c_int, previous: *mut c_int) -> c_int;
}

/// Disables the cancellation of this thread until it is dropped, on the same thread.
pub(crate) struct Deferred {
    previous: c_int,
}

impl Deferred {
    pub(crate) fn new() -> Self {
        let mut previous = PTHREAD_CANCEL_DISABLE;
        // SAFETY: the state is valid, and `previous` can be written to.
        unsafe { pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &raw mut previous) };
        Self { previous }
    }
}

impl Drop for Deferred {
    fn drop(&mut self) {
        // SAFETY: the state is valid, and the last argument may be null. The call is no cancellation point.
        unsafe { pthread_setcancelstate(self.previous, ptr::null_mut()) };
    }
}
