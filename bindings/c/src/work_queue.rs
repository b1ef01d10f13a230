//! Work queues: putting, claiming and acknowledging items.

use std::ffi::{CString, c_char, c_void};
use std::ptr;
use std::time::Duration;

use bumpalo::Bump;
use quorate::Error;
use quorate::lock::{Fence, LockGuard};
use quorate::queue::{Item, ItemOptions, Queue};
use quorate_bridge::Inherited;

use crate::arguments::{
    self, Options, QUORATE_UNSET, bytes, initialise, milliseconds, optional_number, optional_text,
    place, text, timeout, write_optional,
};
use crate::call::lossy;
use crate::cancel::quorate_cancel_t;
use crate::client::{client, quorate_client_t};
use crate::error::{entry, output_entry, plain, quorate_code_t, quorate_error_t};
use crate::handle::{borrow, give, opaque, take};
use crate::hold_check::{self, quorate_hold_check_t};
use crate::lock::{self, Kind, quorate_hold_options_t, quorate_lock_t};
use crate::memory;
use crate::operation::{begin_and_complete, complete};
use crate::registration::c_text;

/// A queue of work items in the cluster. Keep one handle per queue for all threads.
pub struct quorate_work_queue_t {
    _opaque: [u8; 0],
}
opaque!(quorate_work_queue_t, State, "work queue", b"QUworkqu");

pub(crate) struct State {
    queue: Inherited<Queue>,
    name: CString,
}

/// A clone of the queue behind a handle, in the process that made it.
///
/// # Safety
/// As [`borrow`].
pub(crate) unsafe fn queue(queue: *const quorate_work_queue_t) -> Result<Queue, Error> {
    // SAFETY: as the caller promises.
    unsafe { borrow(queue) }?.queue.get().cloned()
}

/// A work queue's settings. All but `ttl_ms`, `max_hold_ms` and `check` are stored with the queue: a
/// handle that leaves one unset follows the stored value, another `max_deliveries` replaces it, and
/// other conditions get QUORATE_CONFLICT. A queue with conditions hands out items once any of them has been met.
/// Initialise it with quorate_work_queue_options_init().
#[repr(C)]
#[derive(Clone, Copy, Default)]
pub struct quorate_work_queue_options_t {
    /// The size of this struct, as the program knows it.
    pub struct_size: usize,
    /// How long this handle's claims outlive a consumer that vanishes. Default: 10000.
    pub ttl_ms: i64,
    /// An item is set aside after so many deliveries without an acknowledgement. Default:
    /// QUORATE_UNSET, which is 10 for a new queue.
    pub max_deliveries: i64,
    /// A condition: the queue has so many items (1 to 100000). Default: QUORATE_UNSET.
    pub opens_at_size: i64,
    /// A condition: the queue has an item of this name. Default: NULL.
    pub opens_on_item: *const c_char,
    /// A condition, if nonzero: quorate_work_queue_release() has been called.
    pub opens_on_release: i32,
    /// Has no effect, since every queue takes priorities.
    pub priority: i32,
    /// The maximum hold time: a claim is lost this long after it was granted, and passes on when it is unlocked or
    /// freed, or a TTL later. Default: 0, no limit.
    pub max_hold_ms: i64,
    /// A health check whose failure has the same effect. Default: NULL.
    pub check: *const quorate_hold_check_t,
}

// SAFETY: pointers and numbers, any bytes are a value; it starts with its size.
unsafe impl Options for quorate_work_queue_options_t {
    const NAME: &'static str = "quorate_work_queue_options_t";

    fn defaults() -> Self {
        Self {
            ttl_ms: quorate_hold_options_t::defaults().ttl_ms,
            max_deliveries: QUORATE_UNSET.into(),
            opens_at_size: QUORATE_UNSET.into(),
            ..Self::default()
        }
    }
}

/// Writes the defaults into options of `struct_size` bytes: pass `sizeof options`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_work_queue_options_init(
    options: *mut quorate_work_queue_options_t,
    struct_size: usize,
) {
    // SAFETY: the crate's contract for callers.
    plain((), || unsafe { initialise(options, struct_size) });
}

/// Makes a handle of a work queue, without contacting a server. An invalid name or setting fails the
/// calls that use the handle. `options` may be NULL. Free it with quorate_work_queue_free().
///
/// Errors: QUORATE_INVALID_ARGUMENT.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_work_queue_open(
    client: *const quorate_client_t,
    name: *const c_char,
    options: *const quorate_work_queue_options_t,
    queue: *mut *mut quorate_work_queue_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        output_entry(queue, "work queue", error, || {
            let client = self::client(client)?;
            let name = text(name, "name")?;
            let given = arguments::options(options)?;
            let mut queue = client
                .queue(name)
                .ttl(milliseconds(given.ttl_ms, "ttl_ms")?)
                .limits(hold_check::limits(given.max_hold_ms, given.check)?);
            if let Some(deliveries) = optional_number(given.max_deliveries, "max_deliveries")? {
                queue = queue.max_deliveries(deliveries);
            }
            if let Some(size) = optional_number(given.opens_at_size, "opens_at_size")? {
                queue = queue.opens_at_size(size);
            }
            if let Some(item) = optional_text(given.opens_on_item, "opens_on_item")? {
                queue = queue.opens_on_item(item);
            }
            if given.opens_on_release != 0 {
                queue = queue.opens_on_release();
            }
            Ok(give(State {
                queue: Inherited::new(queue),
                name: c_text(name),
            }))
        })
    }
}

/// The work queue's name. The text lives as long as the handle. NULL for no work queue.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_work_queue_name(
    queue: *const quorate_work_queue_t,
) -> *const c_char {
    // SAFETY: the crate's contract for callers.
    let state = unsafe { borrow(queue) };
    state.map_or(ptr::null(), |state| state.name.as_ptr())
}

/// Frees the handle and sets the program's pointer to NULL. The queue and its claims remain. Does
/// nothing with NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_work_queue_free(queue: *mut *mut quorate_work_queue_t) {
    // SAFETY: the crate's contract for callers.
    plain((), || drop(unsafe { take(queue) }));
}

/// The attributes of a new item. Initialise it with quorate_work_item_options_init().
#[repr(C)]
#[derive(Clone, Copy, Default)]
pub struct quorate_work_item_options_t {
    /// The size of this struct, as the program knows it.
    pub struct_size: usize,
    /// A name for consumers and for the condition `opens_on_item`. Default: NULL.
    pub name: *const c_char,
    /// A put with a key that was used in the last hour adds nothing. Default: NULL.
    pub idempotency_key: *const c_char,
    /// 0 to 65535, lower numbers first. Default: QUORATE_UNSET, which counts as 0.
    pub priority: i64,
    /// The item is delivered only after this time. Default: 0.
    pub delay_ms: i64,
    /// The W3C header of the trace that the item's job continues. Default: NULL.
    pub traceparent: *const c_char,
}

// SAFETY: pointers and numbers, any bytes are a value; it starts with its size.
unsafe impl Options for quorate_work_item_options_t {
    const NAME: &'static str = "quorate_work_item_options_t";

    fn defaults() -> Self {
        Self {
            priority: QUORATE_UNSET.into(),
            ..Self::default()
        }
    }
}

/// Writes the defaults into options of `struct_size` bytes: pass `sizeof options`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_work_item_options_init(
    options: *mut quorate_work_item_options_t,
    struct_size: usize,
) {
    // SAFETY: the crate's contract for callers.
    plain((), || unsafe { initialise(options, struct_size) });
}

/// # Safety
/// As [`arguments::options`].
pub(crate) unsafe fn item_options(
    options: *const quorate_work_item_options_t,
) -> Result<ItemOptions, Error> {
    // SAFETY: as the caller promises.
    unsafe {
        let given = arguments::options(options)?;
        let mut options = ItemOptions::new().delay(milliseconds(given.delay_ms, "delay_ms")?);
        if let Some(name) = optional_text(given.name, "item's name")? {
            options = options.name(name);
        }
        if let Some(key) = optional_text(given.idempotency_key, "idempotency key")? {
            options = options.idempotency_key(key);
        }
        if let Some(priority) = optional_number(given.priority, "priority")? {
            options = options.priority(priority);
        }
        Ok(options
            .traceparent(optional_text(given.traceparent, "traceparent")?.unwrap_or_default()))
    }
}

/// Adds an item of at most 1 MiB. The library's own retries never add it twice. After
/// QUORATE_UNAVAILABLE, QUORATE_TIMEOUT or QUORATE_CANCELLED it may have been added: repeat the call
/// only with an idempotency key. `added` becomes `false` if that key was used before. `options` and
/// `added` may be NULL. quorate_work_queue_put_all() also returns ids.
///
/// Errors: QUORATE_CONFLICT if the queue has other settings; otherwise as quorate_put().
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_work_queue_put(
    queue: *const quorate_work_queue_t,
    value: *const c_void,
    value_size: usize,
    options: *const quorate_work_item_options_t,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    added: *mut bool,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            let queue = self::queue(queue)?;
            let value = bytes(value, value_size, "value")?.to_vec();
            let options = item_options(options)?;
            let work = async move { queue.put_with(value, options).await };
            complete(work, timeout_ms, cancel, move |id| {
                write_optional(added, id.is_some());
            })
        })
    }
}

/// An item of a work queue. More fields may follow in a newer library.
#[repr(C)]
pub struct quorate_work_item_t {
    /// The value, followed by a NUL.
    pub value: *const c_char,
    /// The value's size, without that NUL.
    pub value_size: usize,
    /// The item's name, or NULL.
    pub name: *const c_char,
    /// How often it has been delivered: 1 in its first claim.
    pub deliveries: u32,
    /// The item's priority; lower numbers come first.
    pub priority: u16,
    /// Why its last delivery has failed, if its consumer has said so or died; otherwise NULL.
    pub last_error: *const c_char,
    /// The item's id.
    pub id: *const c_char,
    /// The W3C header of the trace in which it was put, or NULL.
    pub traceparent: *const c_char,
    /// The time since its put, or QUORATE_UNSET if that is unknown.
    pub age_ms: i64,
    /// The time until its delay ends, or QUORATE_UNSET.
    pub due_in_ms: i64,
    /// In a list of claimed items: the host and process id of its consumer; otherwise NULL.
    pub holder: *const c_char,
}

pub(crate) fn work_item(memory: &Bump, item: &Item) -> quorate_work_item_t {
    let millis =
        |time: Option<Duration>| time.map_or(QUORATE_UNSET.into(), |time| time.as_millis() as i64);
    quorate_work_item_t {
        value: memory::bytes(memory, &item.value),
        value_size: item.value.len(),
        name: memory::optional_text(memory, item.name.as_deref()),
        deliveries: item.deliveries,
        priority: item.priority,
        last_error: memory::optional_text(memory, item.last_error.as_deref()),
        id: memory::text(memory, &item.id),
        traceparent: memory::optional_text(memory, item.traceparent.as_deref()),
        age_ms: millis(item.age),
        due_in_ms: millis(item.due_in),
        holder: memory::optional_text(memory, item.holder.as_deref()),
    }
}

/// Frees an item and sets the program's pointer to NULL. Does nothing with NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_work_item_free(item: *mut *mut quorate_work_item_t) {
    // SAFETY: the crate's contract for callers.
    plain((), || unsafe { memory::free(item) });
}

/// Waits for the next item, as long as `timeout_ms` allows; 0 tries once. Call quorate_claim_ack()
/// after the work: if the claim is unlocked, freed or lost before that, the item is delivered again.
/// Free the claim with quorate_lock_free(), and the item with quorate_work_item_free().
///
/// Errors: QUORATE_CONFLICT if the queue has other settings; otherwise as quorate_lock().
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_work_queue_claim(
    queue: *const quorate_work_queue_t,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    claim: *mut *mut quorate_lock_t,
    item: *mut *mut quorate_work_item_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            // Both are NULL after a failure, also if one pointer is missing.
            let (claim, item) = (place(claim, "claim"), place(item, "item"));
            let (claim, item) = (claim?, item?);
            let queue = self::queue(queue)?;
            let work = async move { Ok(queue.claim(timeout(timeout_ms)).await?.undelivered()) };
            complete(work, -1, cancel, |claimed| {
                let (guard, claimed) = claimed.into_parts();
                claim.put(lock::handle(guard, Kind::Claim));
                item.put(memory::own(|memory| work_item(memory, &claimed)));
            })
        })
    }
}

/// Acknowledges a claim, which removes its item for good. If the call times out or is cancelled, the
/// acknowledgement goes on in the background until the client is closed; call again for its result.
/// The handle still has to be freed.
///
/// Errors: QUORATE_LOCK_LOST if the claim was lost or unlocked, so that the work may be repeated;
/// QUORATE_UNAVAILABLE, QUORATE_TIMEOUT, QUORATE_CANCELLED or QUORATE_CLOSED if the outcome is not
/// known; QUORATE_INVALID_ARGUMENT for another kind of lock.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_claim_ack(
    claim: *mut quorate_lock_t,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            lock::record_done(claim, Kind::Claim, timeout_ms, cancel)
        })
    }
}

/// Releases a claim as quorate_lock_unlock() does, but its item returns only after `delay_ms`, with
/// `last_error`, which may be NULL. A `delay_ms` of QUORATE_UNSET is no delay, or the retry delay under
/// quorate_work_queue_run(). The delivery counts like any other. The handle still has to be freed.
///
/// Errors: QUORATE_INVALID_ARGUMENT for an invalid delay or another kind of lock, which stays held;
/// otherwise as quorate_lock_unlock(), and the item may then return without the delay.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_claim_release(
    claim: *mut quorate_lock_t,
    delay_ms: i64,
    last_error: *const c_char,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        release(claim, timeout_ms, cancel, error, |fence| {
            describe(fence, delay_ms, last_error)
        })
    }
}

/// Sets a claim's item aside as a dead letter now, because no retry can help. `last_error` may be NULL.
/// The handle still has to be freed.
///
/// Errors: as quorate_claim_release().
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_claim_reject(
    claim: *mut quorate_lock_t,
    last_error: *const c_char,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        release(claim, timeout_ms, cancel, error, |fence| {
            describe(fence, QUORATE_UNSET.into(), last_error).map(|()| fence.set_rejected())
        })
    }
}

/// Returns a claim's item after `delay_ms`. This delivery does not count. The handle still has to be freed.
///
/// Errors: as quorate_claim_release().
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_claim_postpone(
    claim: *mut quorate_lock_t,
    delay_ms: i64,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        release(claim, timeout_ms, cancel, error, |fence| {
            describe(fence, delay_ms, ptr::null()).map(|()| fence.set_postponed())
        })
    }
}

/// Sets what a claim's item keeps after its release.
///
/// # Safety
/// `last_error` as [`lossy`] wants it.
unsafe fn describe(fence: &Fence, delay_ms: i64, last_error: *const c_char) -> Result<(), Error> {
    if let Some(delay) = optional_number(delay_ms, "delay_ms")? {
        fence.set_delay(Duration::from_millis(delay))?;
    }
    if !last_error.is_null() {
        // SAFETY: as the caller promises.
        fence.set_error(&unsafe { lossy(last_error) });
    }
    Ok(())
}

/// Runs an exported function that releases a claim, once `prepare` has said how.
///
/// # Safety
/// The crate's contract for callers.
unsafe fn release(
    claim: *mut quorate_lock_t,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    error: *mut *mut quorate_error_t,
    prepare: impl FnOnce(&Fence) -> Result<(), Error>,
) -> quorate_code_t {
    // SAFETY: as the caller promises.
    unsafe {
        entry(error, || {
            let holding = lock::guard(claim, Kind::Claim)?;
            let release = || {
                prepare(borrow(claim)?.fence()?)?;
                holding.give_up(LockGuard::unlock)
            };
            begin_and_complete(release, timeout_ms, cancel)
        })
    }
}
