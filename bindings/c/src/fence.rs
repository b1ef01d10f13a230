//! Fenced operations: writes and registrations that need a lock or leadership to be held.

use std::ffi::{c_char, c_void};

use crate::arguments::{bytes, place};
use crate::cancel::quorate_cancel_t;
use crate::election::quorate_leadership_t;
use crate::error::{entry, quorate_code_t, quorate_error_t};
use crate::handle::borrow;
use crate::kv::{put_options, put_result, quorate_put_options_t, quorate_put_result_t};
use crate::lock::quorate_lock_t;
use crate::memory;
use crate::operation::complete;
use crate::options::quorate_instance_options_t;
use crate::registration::{self, quorate_registration_t};
use crate::txn::{quorate_txn_result_t, quorate_txn_t, txn_result};

/// Writes a key like quorate_put(), but only while the lock is held, which the server checks in the same transaction.
///
/// Errors: QUORATE_LOCK_LOST, with nothing written, if it was lost or released; otherwise as
/// quorate_put().
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_lock_put(
    lock: *const quorate_lock_t,
    key: *const c_void,
    key_size: usize,
    value: *const c_void,
    value_size: usize,
    options: *const quorate_put_options_t,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    result: *mut *mut quorate_put_result_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            let place = place(result, "result");
            let fence = borrow(lock)?.fence()?.clone();
            let key = bytes(key, key_size, "key")?.to_vec();
            let value = bytes(value, value_size, "value")?.to_vec();
            let options = put_options(options)?;
            let work = async move { fence.put_with(key, value, options).await };
            complete(work, timeout_ms, cancel, |done| {
                if let Ok(place) = place {
                    place.put(memory::own(|memory| put_result(memory, &done)));
                }
            })
        })
    }
}

/// Commits a transaction like quorate_txn_commit(), but only while the lock is held. The result's `succeeded` is about
/// the transaction's own conditions.
///
/// Errors: as quorate_lock_put().
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_lock_txn(
    lock: *const quorate_lock_t,
    txn: *const quorate_txn_t,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    result: *mut *mut quorate_txn_result_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            let place = place(result, "result")?;
            let txn = borrow(txn)?.lock().clone();
            let fence = borrow(lock)?.fence()?.clone();
            let work = async move { fence.txn(txn).await };
            complete(work, timeout_ms, cancel, place.reading(txn_result))
        })
    }
}

/// Writes a key only while the leadership is held; see quorate_lock_put().
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_leadership_put(
    leadership: *const quorate_leadership_t,
    key: *const c_void,
    key_size: usize,
    value: *const c_void,
    value_size: usize,
    options: *const quorate_put_options_t,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    result: *mut *mut quorate_put_result_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    let lock = leadership.cast();
    // SAFETY: the crate's contract for callers.
    unsafe {
        quorate_lock_put(
            lock, key, key_size, value, value_size, options, timeout_ms, cancel, result, error,
        )
    }
}

/// Commits a transaction only while the leadership is held; see quorate_lock_txn().
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_leadership_txn(
    leadership: *const quorate_leadership_t,
    txn: *const quorate_txn_t,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    result: *mut *mut quorate_txn_result_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe { quorate_lock_txn(leadership.cast(), txn, timeout_ms, cancel, result, error) }
}

/// Registers an instance like quorate_register(), but it is listed only while this program leads. Its metadata has the
/// fencing token under `quorate.leader.token`. It is deregistered for good when leadership is resigned, freed or lost;
/// that is no eviction, so use quorate_leadership_notify() to learn of it.
///
/// Errors: QUORATE_LOCK_LOST if this is not the leader any more; otherwise as quorate_register().
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_leadership_register(
    leadership: *const quorate_leadership_t,
    service: *const c_char,
    address: *const c_char,
    options: *const quorate_instance_options_t,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    registration: *mut *mut quorate_registration_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            let place = place(registration, "registration")?;
            let fence = borrow(leadership)?.fence()?.clone();
            let wanted = registration::wanted(service, address, options)?;
            let work = async move { fence.register(wanted).await };
            complete(work, timeout_ms, cancel, place.making(registration::handle))
        })
    }
}
