//! The outcome to report for an HTTP or gRPC response.

use std::ffi::c_char;

use quorate::Outcome;
use quorate::exchange::GrpcStatus;

use crate::arguments::{optional_text, write_optional};
use crate::call::lossy;
use crate::error::plain;
use crate::route::rounded_up;

/// # Safety
/// `header` as [`optional_text`] wants it; `retry_after_ms` is null or can be written to.
unsafe fn classify(
    header: *const c_char,
    retry_after_ms: *mut i64,
    outcome: impl FnOnce(Option<&str>) -> Outcome,
) -> i32 {
    // SAFETY: as the caller promises.
    unsafe {
        // A header that is not UTF-8 gives no time, like any other malformed one.
        let header = optional_text(header, "header").unwrap_or(Some(""));
        let outcome = plain(Outcome::Cancelled, || outcome(header));
        write_optional(retry_after_ms, rounded_up(outcome.retry_after()));
        outcome.number().into()
    }
}

/// The quorate_outcome_t for an HTTP status and the response's `Retry-After` header, as the adapters of
/// the other SDKs report it. `retry_after_ms` is set to the value for the report. Both pointers may be
/// NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_http_outcome(
    status: i32,
    retry_after: *const c_char,
    retry_after_ms: *mut i64,
) -> i32 {
    let status = u16::try_from(status).unwrap_or(u16::MAX);
    // SAFETY: the crate's contract for callers.
    unsafe {
        classify(retry_after, retry_after_ms, |header| {
            Outcome::of_http(status, header)
        })
    }
}

/// The quorate_outcome_t for a gRPC status and the trailer `grpc-retry-pushback-ms`; see quorate_http_outcome(). A message
/// over a size limit is no overload. `may_retry` is set to false if the server forbids a retry. All pointers may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_grpc_status_outcome(
    code: i32,
    message: *const c_char,
    pushback: *const c_char,
    retry_after_ms: *mut i64,
    may_retry: *mut bool,
) -> i32 {
    // SAFETY: the crate's contract for callers.
    unsafe {
        classify(pushback, retry_after_ms, |pushback| {
            let status = GrpcStatus {
                code,
                message: &lossy(message),
                pushback,
            };
            write_optional(may_retry, !status.forbids_retry());
            status.outcome()
        })
    }
}
