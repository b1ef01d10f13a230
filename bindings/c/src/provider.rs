//! For provider middleware: reading a request by its policy, and the response to one that is not admitted.

use std::ffi::{c_char, c_void};
use std::time::Duration;

use bumpalo::Bump;
use quorate::exchange::{self, Incoming, Rejected, Served};

use crate::arguments::{bytes, optional_text, quorate_label_t, text, timeout};
use crate::call::{lossy, quorate_call_t, quorate_text_t, text_entry, with_call};
use crate::cancel::quorate_cancel_t;
use crate::client::{client, quorate_client_t};
use crate::error::{entry, output_entry, plain, quorate_code_t, quorate_error_t};
use crate::memory;
use crate::operation::try_complete;

/// An incoming request's caller and the headers to propagate. More fields may follow in a newer library.
#[repr(C)]
pub struct quorate_received_t {
    /// The caller's name, for quorate_admit_or_refuse() and for the application. Empty if the caller is unnamed.
    pub caller: *const c_char,
    /// Whether a verified certificate names the caller.
    pub verified: bool,
    /// The headers for the calls that the request causes, unless they have such a header themselves.
    pub propagated: *const quorate_label_t,
    /// The number of propagated headers.
    pub propagated_count: usize,
}

/// The response to a request that was not admitted. More fields may follow in a newer library.
#[repr(C)]
pub struct quorate_response_t {
    /// The HTTP status or gRPC code.
    pub status: i32,
    /// The HTTP headers or gRPC trailers. One whose name ends in `-bin` has its bytes, before base64.
    pub headers: *const quorate_label_t,
    /// The number of headers.
    pub header_count: usize,
    /// The HTTP body or gRPC message.
    pub body: *const c_char,
}

fn pairs(memory: &Bump, pairs: &[(impl AsRef<str>, String)]) -> *const quorate_label_t {
    let labels = pairs.iter().map(|(key, value)| quorate_label_t {
        key: memory::text(memory, key.as_ref()),
        value: memory::text(memory, value),
    });
    memory.alloc_slice_fill_iter(labels).as_ptr()
}

/// The request headers that the policy of `service` limits by or propagates, separated by commas.
/// NULL while the policy is not known. Free them with quorate_text_free().
///
/// Errors: QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_provider_headers(
    client: *const quorate_client_t,
    service: *const c_char,
    names: *mut *mut quorate_text_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        text_entry(names, error, || {
            let names = self::client(client)?.incoming_headers(text(service, "service")?);
            Ok(names.map(|names| names.join(",")))
        })
    }
}

/// Waits until the policy of `service` is known, at most `timeout_ms` and the request timeout.
///
/// Errors: QUORATE_UNAVAILABLE, QUORATE_TIMEOUT, QUORATE_CANCELLED, QUORATE_CLOSED,
/// QUORATE_INVALID_ARGUMENT.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_provider_wait(
    client: *const quorate_client_t,
    service: *const c_char,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            let client = self::client(client)?.clone();
            let service = text(service, "service")?.to_owned();
            let work = async move { client.policy_known(&service).await };
            try_complete(work, timeout_ms, cancel, Ok)
        })
    }
}

/// Reads a request by the policy in force, from memory. `call` has the header `quorate-caller` as its
/// `caller`, and the request's headers. `der` is the peer's verified certificate, of size 0 if the
/// server asked for one and got none; without mutual TLS it is NULL, and `trust_header` says whether
/// the header may name the caller. Free the result with quorate_received_free().
///
/// Errors: QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_provider_receive(
    client: *const quorate_client_t,
    service: *const c_char,
    call: *const quorate_call_t,
    der: *const c_void,
    der_size: usize,
    trust_header: bool,
    received: *mut *mut quorate_received_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        output_entry(received, "received request", error, || {
            let (client, service) = (self::client(client)?, text(service, "service")?);
            let certificate = Some(bytes(der, der_size, "certificate")?).filter(|_| !der.is_null());
            let read = with_call(call, |call| {
                let incoming = Incoming {
                    call: *call,
                    certificate,
                    trusts_header: trust_header,
                };
                Ok(client.receive(service, &incoming))
            })?;
            Ok(memory::own(|memory| quorate_received_t {
                caller: memory::text(memory, &read.caller),
                verified: read.is_verified,
                propagated: pairs(memory, &read.propagated),
                propagated_count: read.propagated.len(),
            }))
        })
    }
}

/// Frees a received request and sets the program's pointer to NULL. Does nothing with NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_received_free(received: *mut *mut quorate_received_t) {
    // SAFETY: the crate's contract for callers.
    plain((), || unsafe { memory::free(received) });
}

/// The HTTP response, or with `grpc` the status and trailers, for an error of
/// quorate_admit_or_refuse(): its `name` and `message`, and that call's other results. It shows the
/// message only if the policy has rejected the call, and logs it otherwise, because it may name the
/// registry. `refused` may be NULL. Free the result with quorate_response_free().
///
/// Errors: QUORATE_INVALID_ARGUMENT.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_provider_reject(
    name: *const c_char,
    message: *const c_char,
    retry_after_ms: i64,
    refused: *const c_char,
    grpc: bool,
    rejection: *mut *mut quorate_response_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        output_entry(rejection, "rejection", error, || {
            let rejected = Rejected {
                code: text(name, "error's name")?,
                message: &lossy(message),
                retry_after: timeout(retry_after_ms),
                refused: optional_text(refused, "refusal")?,
            };
            let response = rejected.response(grpc);
            Ok(memory::own(|memory| quorate_response_t {
                status: response.status.into(),
                headers: pairs(memory, &response.headers),
                header_count: response.headers.len(),
                body: memory::text(memory, &response.body),
            }))
        })
    }
}

/// Frees a response and sets the program's pointer to NULL. Does nothing with NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_response_free(rejection: *mut *mut quorate_response_t) {
    // SAFETY: the crate's contract for callers.
    plain((), || unsafe { memory::free(rejection) });
}

/// The value of `quorate-refused` for an HTTP status or gRPC code, or NULL unless it is that of a
/// rejection. A middleware adds it to a handler's response that has none, if a call for that request
/// ended in a refusal. Free it with quorate_text_free().
///
/// Errors: QUORATE_INVALID_ARGUMENT.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_provider_mark(
    status: i32,
    mark: *mut *mut quorate_text_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    let found = status.try_into().ok().and_then(exchange::refusal_mark);
    // SAFETY: the crate's contract for callers.
    unsafe { text_entry(mark, error, || Ok(found.map(str::to_owned))) }
}

/// Counts a request that a middleware has admitted or rejected, for the client's instance of `service`.
/// `status` is the HTTP status or gRPC code, and below 0 without a response. `retry_after` and `marked`:
/// the response has the header `Retry-After` or `quorate-refused`. `failed`: the handler failed before
/// the response was complete. `latency_us` is the time until the response began, or the caller left.
///
/// Errors: QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_provider_served(
    client: *const quorate_client_t,
    service: *const c_char,
    status: i32,
    retry_after: bool,
    marked: bool,
    failed: bool,
    latency_us: i64,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    let served = Served {
        status: status.try_into().ok(),
        has_retry_after: retry_after,
        is_marked: marked,
        has_failed: failed,
        latency: Duration::from_micros(latency_us.try_into().unwrap_or(0)),
    };
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            self::client(client)?.report_served(text(service, "service")?, &served);
            Ok(())
        })
    }
}

/// A request header's value as a policy and the next hop see it: each byte outside printable ASCII
/// is percent-encoded. Free it with quorate_text_free().
///
/// Errors: QUORATE_INVALID_ARGUMENT.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_provider_header_text(
    value: *const c_void,
    value_size: usize,
    encoded: *mut *mut quorate_text_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        text_entry(encoded, error, || {
            let value = bytes(value, value_size, "value")?;
            Ok(Some(exchange::header_text(value)))
        })
    }
}
