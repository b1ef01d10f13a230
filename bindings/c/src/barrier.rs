//! Barriers and double barriers.

use std::ffi::c_char;

use quorate::barrier::DoubleBarrier;
use quorate_bridge::Optional;

use crate::arguments::{place, text, timeout, writing};
use crate::cancel::quorate_cancel_t;
use crate::client::{client, quorate_client_t};
use crate::error::{entry, quorate_code_t, quorate_error_t};
use crate::lock::{self, Kind, quorate_hold_options_t, quorate_lock_t};
use crate::operation::{begin_and_complete, complete};

/// Sets a barrier until the hold is unlocked, freed or lost, so the barrier does not outlive this
/// program. `options` may be NULL. Free the hold with quorate_lock_free().
///
/// Errors: QUORATE_CONFLICT if the barrier is set or held; QUORATE_INVALID_ARGUMENT,
/// QUORATE_UNAVAILABLE, QUORATE_TIMEOUT, QUORATE_CANCELLED, QUORATE_CLOSED.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_barrier_hold(
    client: *const quorate_client_t,
    name: *const c_char,
    options: *const quorate_hold_options_t,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    hold: *mut *mut quorate_lock_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            let place = place(hold, "hold")?;
            let barrier = self::client(client)?.barrier(text(name, "name")?);
            let ttl = lock::ttl(options)?;
            let work = async move { barrier.hold(ttl).await };
            complete(work, timeout_ms, cancel, |guard| {
                place.put(lock::handle(guard, Kind::Lock));
            })
        })
    }
}

/// Sets a barrier until quorate_barrier_remove(). Succeeds if it is already set.
///
/// Errors: QUORATE_CONFLICT if the barrier is held, or `name` is a key with a value; otherwise as
/// quorate_put().
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_barrier_set(
    client: *const quorate_client_t,
    name: *const c_char,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            let barrier = self::client(client)?.barrier(text(name, "name")?);
            complete(async move { barrier.set().await }, timeout_ms, cancel, drop)
        })
    }
}

/// Removes a barrier, so that its waiters continue; a holder loses its hold. Whether it was set or
/// held goes to `removed`, unless that is NULL.
///
/// Errors: QUORATE_CONFLICT if `name` is a key with a value; otherwise as quorate_put().
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_barrier_remove(
    client: *const quorate_client_t,
    name: *const c_char,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    removed: *mut bool,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            let barrier = self::client(client)?.barrier(text(name, "name")?);
            let work = async move { barrier.remove().await };
            complete(work, timeout_ms, cancel, writing(removed))
        })
    }
}

/// Waits until a barrier is neither set nor held, as long as `timeout_ms` allows; 0 checks once.
///
/// Errors: as quorate_lock().
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_barrier_wait(
    client: *const quorate_client_t,
    name: *const c_char,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            let barrier = self::client(client)?.barrier(text(name, "name")?);
            let work = async move { barrier.wait(timeout(timeout_ms)).await };
            complete(work, -1, cancel, drop)
        })
    }
}

/// Waits until `count` participants (1 to 10000) have entered, as long as `timeout_ms` allows; 0
/// tries once. Later arrivals wait for the next round. `options` may be NULL. Free the participant
/// with quorate_lock_free().
///
/// Errors: QUORATE_CONFLICT if a participant has another count; otherwise as quorate_lock().
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_double_barrier_enter(
    client: *const quorate_client_t,
    name: *const c_char,
    count: u32,
    options: *const quorate_hold_options_t,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    participant: *mut *mut quorate_lock_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            let place = place(participant, "participant")?;
            let barrier = self::client(client)?.double_barrier(text(name, "name")?, count);
            let barrier = barrier.ttl(lock::ttl(options)?);
            let barrier = barrier.with(timeout(timeout_ms), DoubleBarrier::timeout);
            let work = async move { barrier.enter().await };
            complete(work, -1, cancel, |entered| {
                place.put(lock::handle(entered.into_guard(), Kind::Participant));
            })
        })
    }
}

/// Leaves a double barrier, and waits until all participants of the round have left or died. After a
/// timeout or a cancellation this participant has left all the same. A second call returns the result
/// of the first. The handle still has to be freed.
///
/// Errors: QUORATE_LOCK_LOST if the participant was lost or unlocked; otherwise as quorate_lock().
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_double_barrier_leave(
    participant: *mut quorate_lock_t,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            let guard = lock::guard(participant, Kind::Participant)?;
            begin_and_complete(|| guard.finish(timeout(timeout_ms)), -1, cancel)
        })
    }
}
