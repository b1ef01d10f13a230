//! A service's policy in force, and the provider's side of it: admitting calls.

use std::ffi::c_char;
use std::ptr;

use quorate::{Admission, Error, ErrorCode, Refusal};

use crate::arguments::{place, text, write_optional};
use crate::call::{own_text, owned, quorate_call_t, quorate_text_t, with_call};
use crate::cancel::quorate_cancel_t;
use crate::client::{client, quorate_client_t};
use crate::error::{Progress, entry, plain, quorate_code_t, quorate_error_t};
use crate::handle::{give, opaque, peek, take};
use crate::memory;
use crate::operation::try_complete;
use crate::route::rounded_up;

/// The policy of a service. More fields may follow in a newer library.
#[repr(C)]
pub struct quorate_policy_t {
    /// The policy's revision, as `quorate policy apply` prints it.
    pub revision: u64,
    /// The document with its namespace's defaults, as JSON.
    pub json: *const c_char,
}

/// The policy that is in force in this client, from memory, without waiting. NULL if the service
/// has none, or if it is not known yet; the first call subscribes to it. Free it with
/// quorate_policy_free().
///
/// Errors: QUORATE_INVALID_ARGUMENT, QUORATE_CLOSED.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_policy(
    client: *const quorate_client_t,
    service: *const c_char,
    policy: *mut *mut quorate_policy_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: as the crate's page asks of every caller.
    unsafe {
        entry(error, || {
            let place = place(policy, "policy")?;
            if let Some(found) = self::client(client)?.policy(text(service, "service")?)? {
                place.put(memory::own(|memory| quorate_policy_t {
                    revision: found.revision(),
                    json: memory::text(memory, found.json()),
                }));
            }
            Ok(())
        })
    }
}

/// Frees a policy and sets the program's pointer to NULL. Does nothing with NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_policy_free(policy: *mut *mut quorate_policy_t) {
    // SAFETY: as the crate's page asks of every caller.
    plain((), || unsafe { memory::free(policy) });
}

/// An admitted call. It counts against concurrency limits until quorate_admission_free().
pub struct quorate_admission_t {
    _opaque: [u8; 0],
}
// It holds only atomics, so a forked child may drop it.
opaque!(quorate_admission_t, Admission, "admission", b"QUadmiss");

/// Decides whether this provider of `service` accepts a call, by the policy's caller lists and
/// limits. It decides from memory, and waits only while the policy is not known yet, at most
/// `timeout_ms` and the request timeout. `call` may be NULL. Free the admission with
/// quorate_admission_free() when the call has ended.
///
/// `retry_after_ms` may be NULL. It is set to the time that the caller should wait if a limit
/// refuses the call, and to -1 otherwise.
///
/// If a rejection concerns only this caller or key, `refused` is set to `denied` or `limited`, and
/// otherwise to NULL. Send it in the response header `quorate-refused`, so that the caller does not
/// take the instance for overloaded, and free it with quorate_text_free(). `refused` may be NULL.
///
/// Errors: QUORATE_PERMISSION_DENIED (respond with 403), QUORATE_RESOURCE_EXHAUSTED (429 with
/// Retry-After); QUORATE_UNAVAILABLE, QUORATE_TIMEOUT, QUORATE_CANCELLED, QUORATE_CLOSED (503);
/// QUORATE_INVALID_ARGUMENT.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_admit_or_refuse(
    client: *const quorate_client_t,
    service: *const c_char,
    call: *const quorate_call_t,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    admission: *mut *mut quorate_admission_t,
    retry_after_ms: *mut i64,
    refused: *mut *mut quorate_text_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            write_optional(retry_after_ms, -1);
            write_optional(refused, ptr::null_mut());
            let place = place(admission, "admission")?;
            let client = self::client(client)?;
            let service = text(service, "service")?;
            let deliver = move |decision: Result<Admission, Refusal>| {
                let admitted = decision.inspect_err(|refusal| {
                    write_optional(retry_after_ms, rounded_up(refusal.retry_after()));
                    if let Some(why) = refusal.refused().filter(|_| !refused.is_null()) {
                        refused.write(own_text(why));
                    }
                })?;
                place.put(give(admitted));
                Ok(())
            };
            if let Some(decision) = with_call(call, |call| Ok(client.try_admit(service, call)))? {
                return deliver(decision).map(|()| Progress::Done);
            }
            let (client, service, call) = (client.clone(), service.to_owned(), owned(call)?);
            let work = async move {
                client.policy_known(&service).await?;
                let unknown = || Error::new(ErrorCode::Unavailable, "the policy is not known yet");
                client.try_admit(&service, &call.call()).ok_or_else(unknown)
            };
            try_complete(work, timeout_ms, cancel, deliver)
        })
    }
}

/// Whether the caller lists would have denied the call, were they not in audit mode. False for NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_admission_audited(admission: *const quorate_admission_t) -> bool {
    // SAFETY: as the crate's page asks of every caller.
    unsafe { peek(admission) }.is_some_and(Admission::audited)
}

/// Ends an admitted call, and sets the program's pointer to NULL. Does nothing with NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_admission_free(admission: *mut *mut quorate_admission_t) {
    // SAFETY: as the crate's page asks of every caller.
    plain((), || drop(unsafe { take(admission) }));
}
