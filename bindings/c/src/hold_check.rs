//! The limits of a guard: a maximum hold time, and a health check that the program serves through a queue.

use std::ffi::c_void;
use std::sync::Arc;

use antidote::Mutex;
use futures::StreamExt;
use quorate::lock::HoldLimits;
use quorate::{Check, Error};
use quorate_bridge::Inherited;

use crate::arguments::milliseconds;
use crate::error::{output_entry, plain, quorate_code_t, quorate_error_t};
use crate::event::Event;
use crate::handle::{borrow, give, opaque, take};
use crate::queue::{self, quorate_queue_t};
use crate::watch::Source;

/// A health check for any number of locks, permits, leaderships, claims and runs.
pub struct quorate_hold_check_t {
    _opaque: [u8; 0],
}
opaque!(
    quorate_hold_check_t,
    Inherited<State>,
    "hold check",
    b"QUhcheck"
);

pub(crate) struct State {
    limits: HoldLimits,
    /// The checks that await a report, at most one for each acquisition.
    unreported: Arc<Mutex<Vec<Check>>>,
    _source: Source,
}

/// The limits that these two options describe.
///
/// # Safety
/// `check` as [`borrow`] wants it.
pub(crate) unsafe fn limits(
    max_hold_ms: i64,
    check: *const quorate_hold_check_t,
) -> Result<HoldLimits, Error> {
    let limits = if check.is_null() {
        HoldLimits::new()
    } else {
        // SAFETY: as the caller promises.
        unsafe { borrow(check) }?.get()?.limits.clone()
    };
    Ok(match max_hold_ms {
        0 => limits,
        _ => limits.max_hold(milliseconds(max_hold_ms, "max_hold_ms")?),
    })
}

/// Makes a health check for the option `check`. An acquisition with that option puts a
/// QUORATE_EVENT_CHECK with `user_data` into the queue before it waits, and `interval_ms` (10 ms to
/// 1 h) after each quorate_hold_check_report(), until its lock ends. For a blocking acquisition, another
/// thread must read the queue: see quorate_queue_dispatch(). Free the check with
/// quorate_hold_check_free().
///
/// No report within the interval (at least 2 s) counts as unhealthy. An unhealthy holder loses its lock,
/// a waiter leaves the wait queue until it is healthy, and a call that does not wait fails with
/// QUORATE_FAILED_PRECONDITION.
///
/// Errors: QUORATE_INVALID_ARGUMENT, QUORATE_CLOSED. An interval out of range fails the acquisition.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_hold_check_open(
    interval_ms: i64,
    queue: *mut quorate_queue_t,
    user_data: *mut c_void,
    check: *mut *mut quorate_hold_check_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        output_entry(check, "hold check", error, || {
            let mut limits = HoldLimits::new();
            let checks = limits.checks(milliseconds(interval_ms, "interval_ms")?);
            let unreported = Arc::new(Mutex::new(Vec::new()));
            let requested = Arc::clone(&unreported);
            let events = checks.map(move |check| {
                requested.lock().push(check);
                Ok(Event::Check)
            });
            Ok(give(Inherited::new(State {
                limits,
                unreported,
                _source: Source::follow(queue::queue(queue)?, user_data, events)?,
            })))
        })
    }
}

/// Responds to the check's outstanding QUORATE_EVENT_CHECK events, if there are any. Never waits.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_hold_check_report(
    check: *mut quorate_hold_check_t,
    healthy: bool,
) {
    plain((), || {
        // SAFETY: the crate's contract for callers.
        if let Ok(state) = unsafe { borrow(check) }.and_then(Inherited::get) {
            let unreported = std::mem::take(&mut *state.unreported.lock());
            for check in unreported {
                check.report(healthy);
            }
        }
    });
}

/// Frees a check and sets the program's pointer to NULL. Locks that still use it become unhealthy, as
/// they do when its queue is closed. Does nothing with NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_hold_check_free(check: *mut *mut quorate_hold_check_t) {
    // SAFETY: the crate's contract for callers.
    plain((), || drop(unsafe { take(check) }));
}
