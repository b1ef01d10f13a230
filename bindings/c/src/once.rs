//! Run once: one of several replicas runs the job of a scheduled time.

use std::ffi::{c_char, c_void};
use std::ptr;
use std::time::UNIX_EPOCH;

use quorate::once::Once;
use quorate::{Error, ErrorCode};
use quorate_bridge::Optional;

use crate::arguments::{invalid, milliseconds, place, text, timeout, write_optional};
use crate::cancel::{block, quorate_cancel_t};
use crate::client::{client, quorate_client_t};
use crate::error::{entry, quorate_code_t, quorate_error_t};
use crate::lock::{
    self, Kind, quorate_hold_options_t, quorate_lock_free, quorate_lock_t, quorate_lock_unlock,
};
use crate::operation::complete;

/// The job of quorate_run_once(); returns whether it succeeded. It may use `run` for fenced writes
/// and to detect a loss, but not after it returns. It must not throw or jump out.
pub type quorate_job_t =
    Option<unsafe extern "C" fn(run: *const quorate_lock_t, user_data: *mut c_void) -> bool>;

/// The request that the arguments describe.
///
/// # Safety
/// The crate's contract for callers.
unsafe fn request(
    client: *const quorate_client_t,
    name: *const c_char,
    scheduled_ms: i64,
    options: *const quorate_hold_options_t,
    timeout_ms: i64,
) -> Result<Once, Error> {
    let scheduled = UNIX_EPOCH.checked_add(milliseconds(scheduled_ms, "scheduled_ms")?);
    let scheduled = scheduled.ok_or_else(|| invalid("scheduled_ms is too large"))?;
    // SAFETY: as the caller promises.
    unsafe {
        let once = self::client(client)?.once(text(name, "name")?, scheduled);
        let once = once.ttl(lock::ttl(options)?).limits(lock::limits(options)?);
        Ok(once.with(timeout(timeout_ms), Once::timeout))
    }
}

/// Acquires the run of a scheduled time, given in milliseconds since 1970; `run` is NULL if that run
/// is done. Waits while another replica has it, as long as `timeout_ms` allows; 0 tries once. Call
/// quorate_once_done() after the job: a run that is unlocked, freed or lost before that is taken over.
/// `options` may be NULL. Free the run with quorate_lock_free().
///
/// Errors: QUORATE_OUT_OF_RANGE if the time is older than the records of done runs; otherwise as
/// quorate_lock().
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_once_acquire(
    client: *const quorate_client_t,
    name: *const c_char,
    scheduled_ms: i64,
    options: *const quorate_hold_options_t,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    run: *mut *mut quorate_lock_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            let place = place(run, "run")?;
            let once = request(client, name, scheduled_ms, options, timeout_ms)?;
            complete(async move { once.acquire().await }, -1, cancel, |run| {
                if let Some(run) = run {
                    place.put(lock::handle(run.into_guard(), Kind::Run));
                }
            })
        })
    }
}

/// Records a run as done, so that no replica runs its time again. The handle still has to be freed.
///
/// Timeouts, repeated calls and errors: as quorate_claim_ack().
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_once_done(
    run: *mut quorate_lock_t,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            lock::record_done(run, Kind::Run, timeout_ms, cancel)
        })
    }
}

/// Acquires a run as quorate_once_acquire() does, calls `job` with `user_data` on this thread, and
/// records the run as done. `timeout_ms` and `cancel` apply only to the wait before the job. Whether
/// the job was called goes to `ran`, unless that is NULL, also if the call fails.
///
/// Errors: QUORATE_FAILED_PRECONDITION if the job returns `false`, which leaves the run to another
/// replica; those of quorate_once_acquire() and quorate_once_done().
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_run_once(
    client: *const quorate_client_t,
    name: *const c_char,
    scheduled_ms: i64,
    options: *const quorate_hold_options_t,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    job: quorate_job_t,
    user_data: *mut c_void,
    ran: *mut bool,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            write_optional(ran, false);
            let job = job.ok_or_else(|| invalid("the job is NULL"))?;
            let once = request(client, name, scheduled_ms, options, timeout_ms)?;
            let Some(run) = block(once.acquire(), -1, cancel)? else {
                return Ok(());
            };
            run.fence().set_scoped();
            let mut run = lock::handle(run.into_guard(), Kind::Run);
            write_optional(ran, true);
            let result = if job(run, user_data) {
                lock::record_done(run, Kind::Run, -1, ptr::null_mut()).map(drop)
            } else {
                // If this fails, the run is released in the background.
                quorate_lock_unlock(run, -1, ptr::null_mut(), ptr::null_mut());
                Err(Error::new(
                    ErrorCode::FailedPrecondition,
                    "the job returned false, so its run was released and is not done",
                ))
            };
            quorate_lock_free(&raw mut run);
            result
        })
    }
}
