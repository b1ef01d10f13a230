//! Retries of one request, for `quorate_curl.h` and the adapters of other languages. Picks are returned as numeric tickets.

use std::ffi::c_char;
use std::sync::LazyLock;
use std::time::Instant;

use antidote::Mutex;
use quorate::Error;
use quorate::exchange::{self, Attempts, HedgeOffer, Retry, Verdict};
use quorate_bridge::Inherited;

use crate::arguments::{text, texts};
use crate::call::{lossy, owned, quorate_call_t, quorate_text_t, text_entry};
use crate::discovery::{quorate_service_t, service};
use crate::error::{entry, output_entry, plain, quorate_code_t, quorate_error_t};
use crate::handle::{borrow, give, opaque, peek, take};
use crate::pick;
use crate::route::rounded_up;
use crate::ticket::ticket_entry;

/// The attempts of one request: it sends each to a different instance, by the rules of its first pick.
pub struct quorate_attempts_t {
    _opaque: [u8; 0],
}
opaque!(
    quorate_attempts_t,
    Inherited<Mutex<Attempts>>,
    "attempts",
    b"QUattemp"
);

/// How an attempt ended.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct quorate_verdict_t {
    /// A quorate_outcome_t; for a response, from quorate_http_outcome() or quorate_grpc_status_outcome().
    pub outcome: i32,
    /// The response's HTTP status or gRPC code; below 0 without a response.
    pub status: i32,
    /// The back-off that an overloaded instance has requested; below 0 if none. See quorate_pick_report().
    pub retry_after_ms: i64,
    /// Whether the response has the header or trailer `quorate-refused`.
    pub marked: bool,
}

impl quorate_verdict_t {
    fn read(self) -> Result<Verdict, Error> {
        Ok(Verdict {
            outcome: pick::report(self.outcome, -1, self.retry_after_ms)?.0,
            status: self.status.try_into().ok(),
            is_marked: self.marked,
        })
    }
}

/// The request headers that the routes of the service's policy read, separated by commas, or NULL
/// if there are none. Free them with quorate_text_free().
///
/// Errors: QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_attempts_headers(
    service: *const quorate_service_t,
    names: *mut *mut quorate_text_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        text_entry(names, error, || {
            let names = self::service(service)?.routing_headers();
            Ok((!names.is_empty()).then(|| names.join(",")))
        })
    }
}

/// Whether a request with this HTTP method may run twice.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_attempts_idempotent(method: *const c_char) -> bool {
    // SAFETY: the crate's contract for callers.
    plain(false, || exchange::is_idempotent(&unsafe { lossy(method) }))
}

/// Begins the attempts of a call. `retries` applies unless the policy gives a number of attempts;
/// below 0 it is the default. Free them with quorate_attempts_free().
///
/// Errors: QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_attempts_open(
    service: *const quorate_service_t,
    call: *const quorate_call_t,
    retries: i32,
    attempts: *mut *mut quorate_attempts_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        output_entry(attempts, "attempts", error, || {
            let opened = Attempts::new(
                self::service(service)?.clone(),
                owned(call)?,
                retries.try_into().ok(),
            );
            Ok(give(Inherited::new(Mutex::new(opened))))
        })
    }
}

/// The first pick, as from quorate_ticket_pick(). The ticket belongs to `service`.
///
/// Errors: QUORATE_NO_ENDPOINTS, QUORATE_INVALID_ARGUMENT, QUORATE_CLOSED.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_attempts_pick(
    attempts: *const quorate_attempts_t,
    service: *const quorate_service_t,
    ticket: *mut u64,
    choice: *mut u64,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        ticket_entry(service, [ticket, choice], error, |_| {
            let mut attempts = borrow(attempts)?.get()?.lock();
            attempts.pick().map(Some)
        })
    }
}

/// An instance that has not failed the call, and whose id is not `skipped`. The ticket is 0 if there
/// is none.
///
/// Errors: QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_attempts_another(
    attempts: *const quorate_attempts_t,
    service: *const quorate_service_t,
    skipped: *const *const c_char,
    skipped_count: usize,
    ticket: *mut u64,
    choice: *mut u64,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        ticket_entry(service, [ticket, choice], error, |_| {
            let mut attempts = borrow(attempts)?.get()?.lock();
            Ok(attempts.another(&texts(skipped, skipped_count, "skipped ids")?))
        })
    }
}

/// The instance for the attempt after that at `instance`. The ticket is 0 unless the rules and the
/// retry budget allow one. `expired` says that the policy's time limit ended the last attempt; any
/// other timeout ends the call.
///
/// Errors: QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_attempts_retry(
    attempts: *const quorate_attempts_t,
    service: *const quorate_service_t,
    instance: *const c_char,
    verdict: quorate_verdict_t,
    idempotent: bool,
    expired: bool,
    ticket: *mut u64,
    choice: *mut u64,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        ticket_entry(service, [ticket, choice], error, |_| {
            let mut attempts = borrow(attempts)?.get()?.lock();
            Ok(attempts.retry(Retry {
                instance: text(instance, "instance's id")?,
                verdict: verdict.read()?,
                is_idempotent: idempotent,
                has_expired: expired,
            }))
        })
    }
}

/// Declares, before the first pick, that the program can run two attempts of this call at once. The
/// policy's `hedge` decides, or else `by_default`. Only a call that is safe to race is hedged: one that
/// is `idempotent` and has a read's method, or one with the label `quorate.safe_to_race` set to `true`.
///
/// Errors: QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_attempts_offer_hedge(
    attempts: *const quorate_attempts_t,
    idempotent: bool,
    by_default: bool,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    let offer = HedgeOffer {
        is_idempotent: idempotent,
        by_default,
    };
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            borrow(attempts)?.get()?.lock().offer_hedge(offer);
            Ok(())
        })
    }
}

/// How long after the first pick a call without a result is late, or QUORATE_NO_LIMIT if it is not hedged.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_attempts_hedge_delay_ms(
    attempts: *const quorate_attempts_t,
) -> i64 {
    // SAFETY: the crate's contract for callers.
    let attempts = unsafe { peek(attempts) };
    rounded_up(plain(None, || attempts?.get().ok()?.lock().hedge_delay()))
}

/// The instance for the one copy of a late call. The ticket is 0 unless the rules and the budgets
/// allow it. Use the first good response, cancel the other attempt, and report that as cancelled.
///
/// Errors: QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_attempts_hedge(
    attempts: *const quorate_attempts_t,
    service: *const quorate_service_t,
    ticket: *mut u64,
    choice: *mut u64,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        ticket_entry(service, [ticket, choice], error, |_| {
            Ok(borrow(attempts)?.get()?.lock().hedge())
        })
    }
}

/// The time left of the policy's timeout for all attempts together, or QUORATE_NO_LIMIT.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_attempts_remaining_ms(attempts: *const quorate_attempts_t) -> i64 {
    // SAFETY: the crate's contract for callers.
    let attempts = unsafe { peek(attempts) };
    rounded_up(plain(None, || attempts?.get().ok()?.lock().remaining()))
}

/// How long an attempt that starts now may wait for the head of its response, or QUORATE_NO_LIMIT.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_attempts_timeout_ms(attempts: *const quorate_attempts_t) -> i64 {
    // SAFETY: the crate's contract for callers.
    let attempts = unsafe { peek(attempts) };
    rounded_up(plain(None, || {
        attempts?.get().ok()?.lock().attempt_timeout()
    }))
}

/// Microseconds on a monotonic clock, for timing attempts in standard C, which has no such clock.
#[unsafe(no_mangle)]
pub extern "C" fn quorate_attempts_clock_us() -> i64 {
    static ORIGIN: LazyLock<Instant> = LazyLock::new(Instant::now);
    plain(0, || ORIGIN.elapsed().as_micros() as i64)
}

/// Frees the attempts and sets the program's pointer to NULL. Does nothing with NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_attempts_free(attempts: *mut *mut quorate_attempts_t) {
    // SAFETY: the crate's contract for callers.
    plain((), || drop(unsafe { take(attempts) }));
}

/// Reports an attempt like quorate_ticket_report(), and adds the response's status and the attempt's `traceparent`
/// header, which may be NULL.
///
/// Errors: QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_ticket_finish(
    service: *const quorate_service_t,
    ticket: u64,
    verdict: quorate_verdict_t,
    latency_us: i64,
    traceparent: *const c_char,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            let (_, latency) = pick::report(verdict.outcome, latency_us, -1)?;
            let picked = borrow(service)?.get()?.picks.lock().tickets.remove(ticket);
            if let Some(picked) = picked {
                picked.finish(verdict.read()?, latency, &lossy(traceparent));
            }
            Ok(())
        })
    }
}
