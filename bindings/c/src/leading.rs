//! Runs a function whenever this program leads.

use std::ffi::{c_char, c_void};
use std::sync::atomic::{AtomicPtr, Ordering::Relaxed};

use quorate::runner::Subject;
use quorate::{Error, ErrorCode};

use crate::arguments::{bytes, invalid};
use crate::cancel::{optional, quorate_cancel_t};
use crate::client::quorate_client_t;
use crate::election::{quorate_leadership_t, request};
use crate::error::{entry, quorate_code_t, quorate_error_t};
use crate::lanes::{failure, run_jobs};
use crate::lock::{Kind, quorate_hold_options_t};

/// The job of quorate_run_as_leader(). Returns QUORATE_OK, or the code of the call that has failed, or
/// another code for a failure of its own. It must not keep or free `leadership`, throw or jump out.
pub type quorate_leader_job_t = Option<
    unsafe extern "C" fn(leadership: *mut quorate_leadership_t, user_data: *mut c_void) -> i32,
>;

/// Calls `job` with `user_data` whenever this program becomes the leader, also after outages; others then
/// see `value`. `options` may be NULL. The job runs on this thread, or with a longest hold on another.
///
/// The job must return once its leadership is lost. While a server has the lease, no other leader starts
/// before that. The next campaign then begins, as it does if an outage has caused the job's failure.
/// Otherwise this resigns, and returns the job's code. Firing `cancel` signals a loss to the job.
///
/// Errors: the job's; QUORATE_CANCELLED, QUORATE_CLOSED, QUORATE_INVALID_ARGUMENT,
/// QUORATE_UNAUTHENTICATED, QUORATE_PERMISSION_DENIED.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_run_as_leader(
    client: *const quorate_client_t,
    election: *const c_char,
    value: *const c_void,
    value_size: usize,
    options: *const quorate_hold_options_t,
    cancel: *mut quorate_cancel_t,
    job: quorate_leader_job_t,
    user_data: *mut c_void,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    let user_data = AtomicPtr::new(user_data);
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            let job = job.ok_or_else(|| invalid("the job is NULL"))?;
            let election = request(client, election, options)?;
            let runner = election.runner(bytes(value, value_size, "value")?.to_vec());
            let job = move |leadership, _: &Subject| job(leadership, user_data.load(Relaxed));
            match run_jobs(runner, optional(cancel)?, Kind::Lock, job)? {
                0 => Ok(()),
                number => {
                    let failure = failure(number);
                    Err(Error::new(
                        failure.code.unwrap_or(ErrorCode::FailedPrecondition),
                        failure.summary,
                    ))
                }
            }
        })
    }
}
