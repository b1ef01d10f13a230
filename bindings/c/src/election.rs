//! Elections: campaigning, leading, asking who leads; observing is in [`crate::watch`].

use std::ffi::{c_char, c_void};

use bumpalo::Bump;
use quorate::Error;
use quorate::election::{Election, Leader};
use quorate_bridge::Optional;

use crate::arguments::{bytes, place, text, timeout};
use crate::cancel::quorate_cancel_t;
use crate::client::{client, quorate_client_t};
use crate::error::{entry, plain, quorate_code_t, quorate_error_t};
use crate::handle::{borrow, opaque};
use crate::lock::{self, Kind, State, quorate_hold_options_t};
use crate::memory;
use crate::operation::complete;
use crate::queue::quorate_queue_t;
use crate::watch::quorate_watch_t;

/// Leadership that is held, renewed in the background until it is resigned or freed. Cast to a
/// `quorate_lock_t`, it is a lock.
pub struct quorate_leadership_t {
    _opaque: [u8; 0],
}
// It has the tag of a lock, whose functions take it.
opaque!(quorate_leadership_t, State, "leadership", b"QUlocked");

/// The election that the arguments describe.
///
/// # Safety
/// The crate's contract for callers.
pub(crate) unsafe fn request(
    client: *const quorate_client_t,
    name: *const c_char,
    options: *const quorate_hold_options_t,
) -> Result<Election, Error> {
    // SAFETY: as the caller promises.
    unsafe {
        let election = self::client(client)?.election(text(name, "election")?);
        Ok(election
            .ttl(lock::ttl(options)?)
            .limits(lock::limits(options)?))
    }
}

/// Waits to become the leader, in the order of arrival, as long as `timeout_ms` allows; others then
/// see `value`. `options` may be NULL. Whoever stops waiting leaves the line. Free the leadership
/// with quorate_leadership_free().
///
/// Errors: as quorate_lock().
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_campaign(
    client: *const quorate_client_t,
    election: *const c_char,
    value: *const c_void,
    value_size: usize,
    options: *const quorate_hold_options_t,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    leadership: *mut *mut quorate_leadership_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: as the crate's page asks of every caller.
    unsafe {
        entry(error, || {
            let place = place(leadership, "leadership")?;
            let election = request(client, election, options)?;
            let value = bytes(value, value_size, "value")?.to_vec();
            let election = election.with(timeout(timeout_ms), Election::timeout);
            // The election keeps the time, as it also withdraws.
            let work = async move { election.campaign(value).await };
            complete(work, -1, cancel, |leads| {
                place.put(lock::handle(leads, Kind::Lock))
            })
        })
    }
}

/// The election's name. The text lives as long as the handle. NULL for no leadership.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_leadership_name(
    leadership: *const quorate_leadership_t,
) -> *const c_char {
    // SAFETY: the crate's contract for callers.
    unsafe { lock::quorate_lock_name(leadership.cast()) }
}

/// The key that stands for this leader, with a NUL behind it; its size goes to `size`, unless that
/// is NULL. It lives as long as the handle. NULL for no leadership.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_leadership_key(
    leadership: *const quorate_leadership_t,
    size: *mut usize,
) -> *const c_char {
    // SAFETY: the crate's contract for callers.
    unsafe { lock::quorate_lock_key(leadership.cast(), size) }
}

/// The fencing token: greater than that of every earlier leader. 0 for no leadership.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_leadership_token(leadership: *const quorate_leadership_t) -> i64 {
    // SAFETY: the crate's contract for callers.
    unsafe { lock::quorate_lock_token(leadership.cast()) }
}

/// Whether leadership is lost. `false` is a snapshot, not a promise: see quorate_leadership_token().
/// `true` for no leadership and in a forked child.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_leadership_is_lost(
    leadership: *const quorate_leadership_t,
) -> bool {
    // SAFETY: the crate's contract for callers.
    unsafe { lock::quorate_lock_is_lost(leadership.cast()) }
}

/// Waits until leadership is lost, and writes `true`; `false` when the time is up or it was
/// resigned.
///
/// Errors: QUORATE_CANCELLED, QUORATE_FORKED, QUORATE_INVALID_ARGUMENT.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_leadership_wait_lost(
    leadership: *const quorate_leadership_t,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    lost: *mut bool,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe { lock::quorate_lock_wait_lost(leadership.cast(), timeout_ms, cancel, lost, error) }
}

/// Puts a QUORATE_EVENT_LOST with `user_data` into the queue when leadership is lost. Free the watch
/// with quorate_watch_free().
///
/// Errors: QUORATE_INVALID_ARGUMENT, QUORATE_CLOSED.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_leadership_notify(
    leadership: *const quorate_leadership_t,
    queue: *mut quorate_queue_t,
    user_data: *mut c_void,
    watch: *mut *mut quorate_watch_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe { lock::quorate_lock_notify(leadership.cast(), queue, user_data, watch, error) }
}

/// Changes what others see of the leader.
///
/// Errors: QUORATE_LOCK_LOST if this is not the leader any more; QUORATE_UNAVAILABLE,
/// QUORATE_TIMEOUT, QUORATE_CANCELLED, QUORATE_CLOSED.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_leadership_proclaim(
    leadership: *mut quorate_leadership_t,
    value: *const c_void,
    value_size: usize,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: as the crate's page asks of every caller.
    unsafe {
        entry(error, || {
            let fence = borrow(leadership)?.fence()?.clone();
            let value = bytes(value, value_size, "value")?.to_vec();
            let proclaim = async move { fence.proclaim(value).await };
            complete(proclaim, timeout_ms, cancel, drop)
        })
    }
}

/// Gives leadership up; the next in line leads when this returns. Does nothing the second time. The
/// handle still has to be freed.
///
/// Errors: as quorate_lock_unlock().
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_leadership_resign(
    leadership: *mut quorate_leadership_t,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe { lock::quorate_lock_unlock(leadership.cast(), timeout_ms, cancel, error) }
}

/// Frees leadership and sets the program's pointer to NULL. If it was not resigned, it is in the
/// background. Does nothing with NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_leadership_free(leadership: *mut *mut quorate_leadership_t) {
    // SAFETY: the crate's contract for callers.
    unsafe { lock::quorate_lock_free(leadership.cast()) }
}

/// Who leads. More fields may follow in a newer library.
#[repr(C)]
pub struct quorate_leader_t {
    /// What the leader says of itself. A NUL follows, which does not count.
    pub value: *const c_char,
    /// How many bytes that is.
    pub value_size: usize,
    /// The key that stands for the leader. A NUL follows, which does not count.
    pub key: *const c_char,
    /// How many bytes that is.
    pub key_size: usize,
    /// Greater than that of every earlier leader; the same while one leads.
    pub token: i64,
}

pub(crate) fn leader(memory: &Bump, leader: &Leader) -> quorate_leader_t {
    quorate_leader_t {
        value: memory::bytes(memory, &leader.value),
        value_size: leader.value.len(),
        key: memory::bytes(memory, &leader.key),
        key_size: leader.key.len(),
        token: leader.token,
    }
}

/// Who leads now; NULL if nobody does. Free it with quorate_leader_free().
///
/// Errors: QUORATE_UNAVAILABLE, QUORATE_TIMEOUT, QUORATE_CANCELLED, QUORATE_INVALID_ARGUMENT,
/// QUORATE_CLOSED.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_leader(
    client: *const quorate_client_t,
    election: *const c_char,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    leader: *mut *mut quorate_leader_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: as the crate's page asks of every caller.
    unsafe {
        entry(error, || {
            let place = place(leader, "leader")?;
            let election = self::client(client)?.election(text(election, "election")?);
            let work = async move { election.leader().await };
            complete(work, timeout_ms, cancel, |found| {
                if let Some(found) = found {
                    place.put(memory::own(|memory| self::leader(memory, &found)));
                }
            })
        })
    }
}

/// Frees a leader and sets the program's pointer to NULL. Does nothing with NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_leader_free(leader: *mut *mut quorate_leader_t) {
    // SAFETY: as the crate's page asks of every caller.
    plain((), || unsafe { memory::free(leader) });
}
