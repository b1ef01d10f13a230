//! Work queues: many items at once, and administration.

use std::ffi::{c_char, c_void};

use quorate::Error;
use quorate::queue::ItemState;

use crate::arguments::{array, bytes, optional_text, place, text, writing};
use crate::cancel::quorate_cancel_t;
use crate::client::{client, quorate_client_t};
use crate::error::{Progress, entry, plain, quorate_code_t, quorate_error_t};
use crate::memory::{self, structs};
use crate::operation::complete;
use crate::work_queue::{
    item_options, queue, quorate_work_item_options_t, quorate_work_item_t, quorate_work_queue_t,
    work_item,
};

/// An item for quorate_work_queue_put_all().
#[repr(C)]
pub struct quorate_new_work_item_t {
    /// The value.
    pub value: *const c_void,
    /// The value's size.
    pub value_size: usize,
    /// May be NULL.
    pub options: *const quorate_work_item_options_t,
}

/// Ids of items, or names of queues. More fields may follow in a newer library.
#[repr(C)]
pub struct quorate_text_list_t {
    /// The texts. NULL follows.
    pub texts: *const *const c_char,
    /// The number of texts.
    pub text_count: usize,
}

fn text_list(texts: &[String]) -> *mut quorate_text_list_t {
    memory::own(|memory| quorate_text_list_t {
        texts: memory::texts(memory, texts),
        text_count: texts.len(),
    })
}

/// Frees a list of texts and sets the program's pointer to NULL. Does nothing with NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_text_list_free(texts: *mut *mut quorate_text_list_t) {
    // SAFETY: the crate's contract for callers.
    plain((), || unsafe { memory::free(texts) });
}

/// Adds items in order, in few requests. `ids` gets the id of each, or an empty text where its idempotency
/// key was used before. Free them with quorate_text_list_free().
///
/// Errors: as quorate_work_queue_put(). The message says how many items were added before.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_work_queue_put_all(
    queue: *const quorate_work_queue_t,
    items: *const quorate_new_work_item_t,
    item_count: usize,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    ids: *mut *mut quorate_text_list_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            let (place, queue) = (place(ids, "ids")?, self::queue(queue)?);
            let convert = |item: &quorate_new_work_item_t| {
                let value = bytes(item.value, item.value_size, "value")?.to_vec();
                Ok((value, item_options(item.options)?))
            };
            let items = array(items, item_count, "items")?.iter().map(convert);
            let items = items.collect::<Result<_, Error>>()?;
            let work = async move { queue.put_all(items).await };
            complete(work, timeout_ms, cancel, |ids| {
                place.put(text_list(&Vec::from_iter(
                    ids.into_iter().map(Option::unwrap_or_default),
                )));
            })
        })
    }
}

/// Reads the names of the work queues that have this prefix, which may be NULL, and which the user may read.
/// Free them with quorate_text_list_free().
///
/// Errors: as quorate_get().
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_work_queues(
    client: *const quorate_client_t,
    prefix: *const c_char,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    names: *mut *mut quorate_text_list_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            let (place, client) = (place(names, "names")?, self::client(client)?.clone());
            let prefix = optional_text(prefix, "prefix")?
                .unwrap_or_default()
                .to_owned();
            let work = async move { client.queues(prefix).await };
            complete(work, timeout_ms, cancel, |names| {
                place.put(text_list(&names))
            })
        })
    }
}

/// Reads the first `limit` items (1 to 1000) in a state: "ready", "claimed", "delayed" or "dead". Free them
/// with quorate_work_item_list_free().
///
/// Errors: as quorate_work_queue_put().
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_work_queue_items(
    queue: *const quorate_work_queue_t,
    state: *const c_char,
    limit: usize,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    items: *mut *mut quorate_work_item_list_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            let state = text(state, "state").and_then(str::parse);
            list_items(queue, state, limit, timeout_ms, cancel, items)
        })
    }
}

/// # Safety
/// As its callers.
unsafe fn list_items(
    queue: *const quorate_work_queue_t,
    state: Result<ItemState, Error>,
    limit: usize,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    items: *mut *mut quorate_work_item_list_t,
) -> Result<Progress, Error> {
    // SAFETY: as the caller promises.
    unsafe {
        let (place, queue, state) = (place(items, "items")?, self::queue(queue)?, state?);
        let work = async move { queue.items(state, limit).await };
        complete(work, timeout_ms, cancel, |found| {
            place.put(memory::own(|memory| quorate_work_item_list_t {
                items: structs(memory, &found, work_item),
                item_count: found.len(),
            }));
        })
    }
}

/// Makes a delayed item or a dead letter ready now. `found`, which may be NULL, says
/// whether the queue had the item.
///
/// Errors: as quorate_work_queue_put().
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_work_queue_retry(
    queue: *const quorate_work_queue_t,
    id: *const c_char,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    found: *mut bool,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            let (queue, id) = (self::queue(queue)?, text(id, "id")?.to_owned());
            let work = async move { queue.retry(&id).await };
            complete(work, timeout_ms, cancel, writing(found))
        })
    }
}

/// Deletes an item in any state. `found`, which may be NULL, says
/// whether the queue had the item.
///
/// Errors: as quorate_work_queue_put().
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_work_queue_remove(
    queue: *const quorate_work_queue_t,
    id: *const c_char,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    found: *mut bool,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            let (queue, id) = (self::queue(queue)?, text(id, "id")?.to_owned());
            let work = async move { queue.remove(&id).await };
            complete(work, timeout_ms, cancel, writing(found))
        })
    }
}

/// Delivers no item until quorate_work_queue_resume(). Puts and running jobs go on.
///
/// Errors: as quorate_work_queue_put().
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_work_queue_pause(
    queue: *const quorate_work_queue_t,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            let queue = self::queue(queue)?;
            complete(async move { queue.pause().await }, timeout_ms, cancel, drop)
        })
    }
}

/// Ends a pause.
///
/// Errors: as quorate_work_queue_put().
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_work_queue_resume(
    queue: *const quorate_work_queue_t,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            let queue = self::queue(queue)?;
            let work = async move { queue.resume().await };
            complete(work, timeout_ms, cancel, drop)
        })
    }
}

/// Opens a conditional queue, whatever its conditions. To release a claim, use quorate_claim_release().
///
/// Errors: as quorate_work_queue_put(); QUORATE_FAILED_PRECONDITION if the queue has no condition.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_work_queue_release(
    queue: *const quorate_work_queue_t,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            let queue = self::queue(queue)?;
            let work = async move { queue.release().await };
            complete(work, timeout_ms, cancel, drop)
        })
    }
}

/// The counts of a work queue. More fields may follow in a newer library.
#[repr(C)]
pub struct quorate_work_queue_status_t {
    /// Items that wait for a consumer.
    pub ready: u64,
    /// Items that are claimed.
    pub claimed: u64,
    /// Items that were set aside after their last delivery.
    pub dead: u64,
    /// Consumers that wait for an item.
    pub waiting: u64,
    /// Whether the queue hands out items.
    pub open: bool,
    /// Items that wait for the end of a delay.
    pub delayed: u64,
    /// Whether it is paused.
    pub paused: bool,
}

/// Reads a work queue's counts. Free them with quorate_work_queue_status_free().
///
/// Errors: as quorate_work_queue_put().
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_work_queue_status(
    queue: *const quorate_work_queue_t,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    status: *mut *mut quorate_work_queue_status_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            let place = place(status, "status")?;
            let queue = self::queue(queue)?;
            let work = async move { queue.status().await };
            complete(work, timeout_ms, cancel, |status| {
                place.put(memory::own(|_| quorate_work_queue_status_t {
                    ready: status.ready,
                    claimed: status.claimed,
                    dead: status.dead,
                    waiting: status.waiting,
                    open: status.open,
                    delayed: status.delayed,
                    paused: status.paused,
                }));
            })
        })
    }
}

/// Frees a status and sets the program's pointer to NULL. Does nothing with NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_work_queue_status_free(
    status: *mut *mut quorate_work_queue_status_t,
) {
    // SAFETY: the crate's contract for callers.
    plain((), || unsafe { memory::free(status) });
}

/// Items of a work queue, in their order. More fields may follow in a newer library.
#[repr(C)]
pub struct quorate_work_item_list_t {
    /// The items. NULL follows.
    pub items: *const *const quorate_work_item_t,
    /// The number of items.
    pub item_count: usize,
}

/// Reads the first `limit` items (1 to 1000) that were set aside. Free them with
/// quorate_work_item_list_free().
///
/// Errors: as quorate_work_queue_put().
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_work_queue_dead_letters(
    queue: *const quorate_work_queue_t,
    limit: usize,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    items: *mut *mut quorate_work_item_list_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            list_items(queue, Ok(ItemState::Dead), limit, timeout_ms, cancel, items)
        })
    }
}

/// Frees a list of items and sets the program's pointer to NULL. Does nothing with NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_work_item_list_free(items: *mut *mut quorate_work_item_list_t) {
    // SAFETY: the crate's contract for callers.
    plain((), || unsafe { memory::free(items) });
}

/// Returns the items that were set aside to the queue, and restarts their delivery counts. Their
/// number goes to `count`, unless that is NULL.
///
/// Errors: as quorate_work_queue_put().
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_work_queue_requeue_dead_letters(
    queue: *const quorate_work_queue_t,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    count: *mut u64,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            let queue = self::queue(queue)?;
            let work = async move { queue.requeue_dead_letters().await };
            complete(work, timeout_ms, cancel, writing(count))
        })
    }
}

/// Deletes all items that are not claimed, including those that were set aside. Their number goes to
/// `count`, unless that is NULL.
///
/// Errors: as quorate_work_queue_put().
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_work_queue_purge(
    queue: *const quorate_work_queue_t,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    count: *mut u64,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            let queue = self::queue(queue)?;
            let work = async move { queue.purge().await };
            complete(work, timeout_ms, cancel, writing(count))
        })
    }
}

/// Allows new settings. Items stay, and a closed queue stays closed.
///
/// Errors: as quorate_put().
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_work_queue_reset(
    queue: *const quorate_work_queue_t,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            let queue = self::queue(queue)?;
            complete(async move { queue.reset().await }, timeout_ms, cancel, drop)
        })
    }
}
