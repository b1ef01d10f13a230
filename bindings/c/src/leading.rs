//! Runs a function whenever this program leads, on the core's worker loop.

use std::ffi::{c_char, c_void};

use quorate::worker_loop::Failure;
use quorate::{Error, ErrorCode};
use tokio_util::task::AbortOnDropHandle;

use crate::arguments::{bytes, invalid};
use crate::cancel::{block, optional, quorate_cancel_t};
use crate::client::quorate_client_t;
use crate::election::{
    handle, quorate_leadership_free, quorate_leadership_resign, quorate_leadership_t, request,
};
use crate::error::{entry, quorate_code_t, quorate_error_t};
use crate::lock::quorate_hold_options_t;

/// The job of quorate_run_as_leader(). Returns QUORATE_OK, or the code of the call that has failed, or
/// another code for a failure of its own. It must not keep or free `leadership`, throw or jump out.
pub type quorate_leader_job_t = Option<
    unsafe extern "C" fn(leadership: *mut quorate_leadership_t, user_data: *mut c_void) -> i32,
>;

/// Calls `job` with `user_data` on this thread whenever this program becomes the leader, also after
/// outages; others then see `value`. `options` may be NULL.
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
    let none = std::ptr::null_mut();
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            let job = job.ok_or_else(|| invalid("the job is NULL"))?;
            let election = request(client, election, options)?;
            let turns = election.worker_loop(bytes(value, value_size, "value")?.to_vec());
            let stopping =
                optional(cancel)?.map(|cancel| cancel.on_fire(move || election.cancel()));
            let _stopping = stopping.transpose()?.map(AbortOnDropHandle::new);
            loop {
                let leads = block(turns.next(), -1, cancel)?;
                let (fence, mut leadership) = (leads.fence(), handle(leads, None));
                let number = job(leadership, user_data);
                let code = u16::try_from(number).ok().and_then(ErrorCode::from_number);
                let message = format!(
                    "the leader's job returned {}",
                    code.map_or("an unknown code", ErrorCode::name)
                );
                let failure = (number != 0).then(|| Failure {
                    code,
                    message: message.clone(),
                });
                let continues = block(
                    async { Ok(turns.continues(&fence, failure).await) },
                    -1,
                    none,
                );
                // A resignation that fails goes on in the background.
                quorate_leadership_resign(leadership, -1, none, none.cast());
                quorate_leadership_free(&raw mut leadership);
                match (continues?, number) {
                    (true, _) => {}
                    (false, 0) => return Ok(()),
                    (false, _) => {
                        return Err(Error::new(
                            code.unwrap_or(ErrorCode::FailedPrecondition),
                            message,
                        ));
                    }
                }
            }
        })
    }
}
