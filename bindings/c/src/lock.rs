//! The guard of every recipe that holds something, and acquiring locks and permits.

use std::ffi::{CString, c_char, c_void};
use std::ops::Deref;
use std::ptr;
use std::sync::OnceLock;
use std::time::Duration;

use futures::FutureExt;
use quorate::Error;
use quorate::lock::{self, HoldLimits, LockGuard, LockRequest};
use quorate::runner::{Subject, Work};
use quorate_bridge::{Granted, Guard, Holding, Inherited};

use crate::arguments::{
    self, Options, answering, initialise, milliseconds, place, text, timeout, write_optional,
};
use crate::cancel::quorate_cancel_t;
use crate::client::{client, quorate_client_t};
use crate::error::{Progress, entry, plain, quorate_code_t, quorate_error_t};
use crate::event::Event;
use crate::handle::{Opaque, borrow, give, opaque, take};
use crate::hold_check::{self, quorate_hold_check_t};
use crate::operation::{begin_and_complete, complete};
use crate::queue::{self, quorate_queue_t};
use crate::registration::c_text;
use crate::runtime;
use crate::watch::{Source, quorate_watch_t};

/// A held lock, renewed in the background until it is unlocked or freed. A semaphore's permit, a
/// work queue's claim, a barrier's hold, a double barrier's participant, a run and a partition are locks
/// too: every `quorate_lock_` function takes them.
pub struct quorate_lock_t {
    _opaque: [u8; 0],
}
opaque!(quorate_lock_t, State, "lock", b"QUlocked");

/// The recipe that a guard belongs to, if it has a function that finishes it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Lock,
    Claim,
    Participant,
    Run,
    Partition,
}

/// The state of a lock or a leadership.
pub(crate) struct State {
    guard: Guard,
    pub(crate) subject: Inherited<Subject>,
    /// From quorate_job_set_error(). The core gets it only with the job's code, which decides whether it counts.
    pub(crate) job_error: OnceLock<String>,
    kind: Kind,
    c_name: CString,
    c_key: Vec<u8>,
}

impl State {
    pub(crate) fn new(granted: Granted, kind: Kind) -> Self {
        let (guard, subject) = granted.deliver();
        Self {
            subject: Inherited::new(subject),
            job_error: OnceLock::new(),
            kind,
            c_name: c_text(&guard.name),
            c_key: [&*guard.key, b"\0"].concat(),
            guard,
        }
    }
}

impl Deref for State {
    type Target = Guard;

    fn deref(&self) -> &Guard {
        &self.guard
    }
}

/// A new handle that owns a guard.
pub(crate) fn handle<H: Opaque<State = State>>(guard: impl Into<Work>, kind: Kind) -> *mut H {
    give(State::new(Granted::new(guard), kind))
}

/// The guard behind a handle, which must be of this kind.
///
/// # Safety
/// As [`borrow`].
pub(crate) unsafe fn guard<'a>(
    lock: *const quorate_lock_t,
    kind: Kind,
) -> Result<&'a Holding<LockGuard>, Error> {
    // SAFETY: as the caller promises.
    let state = unsafe { borrow(lock) }?;
    if state.kind == kind {
        return Ok(&state.holding);
    }
    let instead = match state.kind {
        Kind::Lock => "a lock: use quorate_lock_unlock()",
        Kind::Claim => "a claim: use quorate_claim_ack()",
        Kind::Participant => "a participant: use quorate_double_barrier_leave()",
        Kind::Run => "a run: use quorate_once_done()",
        Kind::Partition => "a partition: return from its job",
    };
    Err(arguments::invalid(format!("the handle is {instead}")))
}

/// Records that the work of a claim or a run is done. That happens in a task, so a timeout or a
/// cancellation ends only the wait, and does not cause the work to be repeated.
///
/// # Safety
/// Both pointers as [`borrow`] wants them.
pub(crate) unsafe fn record_done(
    lock: *const quorate_lock_t,
    kind: Kind,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
) -> Result<Progress, Error> {
    // SAFETY: as the caller promises.
    let guard = unsafe { guard(lock, kind) }?;
    let record = || {
        runtime::handle()?.spawn(guard.finish(None)?);
        // The repeated call waits for the result of the first.
        guard.finish(None)
    };
    // SAFETY: as the caller promises.
    unsafe { begin_and_complete(record, timeout_ms, cancel) }
}

/// How to hold a lock of any kind, or leadership. Initialise it with quorate_hold_options_init().
/// Barriers and double barriers use only `ttl_ms`.
#[repr(C)]
#[derive(Clone, Copy, Default)]
pub struct quorate_hold_options_t {
    /// The size of this struct, as the program knows it.
    pub struct_size: usize,
    /// How long it outlives a program that vanishes; rounded up to whole seconds, and the server
    /// may raise it. Default: 10000.
    pub ttl_ms: i64,
    /// The longest hold: the lock is lost this long after it was granted, and passes on when it is
    /// unlocked or freed, or a TTL later. Default: 0, no limit.
    pub max_hold_ms: i64,
    /// A health check whose failure has the same effect. Default: NULL.
    pub check: *const quorate_hold_check_t,
}

// SAFETY: pointers and numbers, any bytes are a value; it starts with its size.
unsafe impl Options for quorate_hold_options_t {
    const NAME: &'static str = "quorate_hold_options_t";

    fn defaults() -> Self {
        Self {
            ttl_ms: lock::DEFAULT_TTL.as_millis() as i64,
            ..Self::default()
        }
    }
}

/// Writes the defaults into options of `struct_size` bytes: pass `sizeof options`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_hold_options_init(
    options: *mut quorate_hold_options_t,
    struct_size: usize,
) {
    // SAFETY: as the crate's page asks of every caller.
    plain((), || unsafe { initialise(options, struct_size) });
}

/// The TTL in options that may be NULL.
///
/// # Safety
/// As [`arguments::options`].
pub(crate) unsafe fn ttl(options: *const quorate_hold_options_t) -> Result<Duration, Error> {
    // SAFETY: as the caller promises.
    milliseconds(unsafe { arguments::options(options) }?.ttl_ms, "ttl_ms")
}

/// The limits in options that may be NULL.
///
/// # Safety
/// As [`arguments::options`], with a check as [`borrow`] wants it.
pub(crate) unsafe fn limits(options: *const quorate_hold_options_t) -> Result<HoldLimits, Error> {
    // SAFETY: as the caller promises.
    unsafe {
        let options = arguments::options(options)?;
        hold_check::limits(options.max_hold_ms, options.check)
    }
}

/// The request for a lock or, with a `limit`, for a semaphore's permit.
///
/// # Safety
/// The crate's contract for callers.
unsafe fn request(
    client: *const quorate_client_t,
    name: *const c_char,
    limit: Option<u32>,
    options: *const quorate_hold_options_t,
) -> Result<LockRequest, Error> {
    // SAFETY: as the caller promises.
    unsafe {
        let (client, name) = (self::client(client)?, text(name, "name")?);
        let request = match limit {
            Some(limit) => client.semaphore(name, limit),
            None => client.lock(name),
        };
        Ok(request.ttl(ttl(options)?).limits(limits(options)?))
    }
}

/// The response to a lock that is not free.
#[derive(Clone, Copy)]
enum Busy {
    Wait,
    Fail,
}

/// Runs an exported function that acquires the lock of `request`.
///
/// # Safety
/// The crate's contract for callers.
unsafe fn acquire(
    request: impl FnOnce() -> Result<LockRequest, Error>,
    busy: Busy,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    lock: *mut *mut quorate_lock_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: as the caller promises.
    unsafe {
        entry(error, || {
            let (place, request) = (place(lock, "lock")?, request()?);
            let (work, timeout_ms) = match (busy, timeout(timeout_ms)) {
                // The request keeps the time, as it also leaves the wait queue.
                (Busy::Wait, Some(limit)) => (request.timeout(limit).acquire().boxed(), -1),
                (Busy::Wait, None) => (request.acquire().boxed(), -1),
                (Busy::Fail, Some(Duration::ZERO)) => (request.try_acquire().boxed(), -1),
                (Busy::Fail, _) => (request.try_acquire().boxed(), timeout_ms),
            };
            complete(work, timeout_ms, cancel, |guard| {
                place.put(handle(guard, Kind::Lock));
            })
        })
    }
}

/// Waits for a lock, first come, first served, as long as `timeout_ms` allows; 0 tries once. Once
/// the call has reached a server, it outlasts an outage. `options` may be NULL. A call that fails
/// leaves the wait queue. Free the lock with quorate_lock_free().
///
/// Errors: QUORATE_TIMEOUT, QUORATE_CANCELLED, QUORATE_UNAVAILABLE if it reaches no server within
/// the request timeout, QUORATE_INVALID_ARGUMENT, QUORATE_CLOSED.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_lock(
    client: *const quorate_client_t,
    name: *const c_char,
    options: *const quorate_hold_options_t,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    lock: *mut *mut quorate_lock_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        let request = || request(client, name, None, options);
        acquire(request, Busy::Wait, timeout_ms, cancel, lock, error)
    }
}

/// Takes a lock if nobody holds it and nobody waits for it. With a `timeout_ms` of 0, only the
/// request timeout applies. `options` may be NULL. Free the lock with quorate_lock_free().
///
/// Errors: QUORATE_CONFLICT if somebody does; otherwise as quorate_lock().
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_try_lock(
    client: *const quorate_client_t,
    name: *const c_char,
    options: *const quorate_hold_options_t,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    lock: *mut *mut quorate_lock_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        let request = || request(client, name, None, options);
        acquire(request, Busy::Fail, timeout_ms, cancel, lock, error)
    }
}

/// As quorate_lock(), for a reader: shared holders exclude only the other locks of the name. A reader
/// waits for the writers that arrived before it, so writers do not starve.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_lock_shared(
    client: *const quorate_client_t,
    name: *const c_char,
    options: *const quorate_hold_options_t,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    lock: *mut *mut quorate_lock_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        let request = || request(client, name, None, options).map(LockRequest::shared);
        acquire(request, Busy::Wait, timeout_ms, cancel, lock, error)
    }
}

/// As quorate_try_lock(), for a reader: QUORATE_CONFLICT if a writer holds the lock or waits for it.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_try_lock_shared(
    client: *const quorate_client_t,
    name: *const c_char,
    options: *const quorate_hold_options_t,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    lock: *mut *mut quorate_lock_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        let request = || request(client, name, None, options).map(LockRequest::shared);
        acquire(request, Busy::Fail, timeout_ms, cancel, lock, error)
    }
}

/// As quorate_lock(), for one of a semaphore's `limit` permits (1 to 10000).
///
/// Errors: QUORATE_CONFLICT if the semaphore is in use with another limit; otherwise as
/// quorate_lock().
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_semaphore(
    client: *const quorate_client_t,
    name: *const c_char,
    limit: u32,
    options: *const quorate_hold_options_t,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    permit: *mut *mut quorate_lock_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        let request = || request(client, name, Some(limit), options);
        acquire(request, Busy::Wait, timeout_ms, cancel, permit, error)
    }
}

/// As quorate_try_lock(), for one of a semaphore's `limit` permits: QUORATE_CONFLICT if none is free,
/// or if the semaphore is in use with another limit.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_try_semaphore(
    client: *const quorate_client_t,
    name: *const c_char,
    limit: u32,
    options: *const quorate_hold_options_t,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    permit: *mut *mut quorate_lock_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        let request = || request(client, name, Some(limit), options);
        acquire(request, Busy::Fail, timeout_ms, cancel, permit, error)
    }
}

/// The lock's name. The text lives as long as the handle. NULL for no lock.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_lock_name(lock: *const quorate_lock_t) -> *const c_char {
    // SAFETY: as the crate's page asks of every caller.
    let state = unsafe { borrow(lock) };
    state.map_or(ptr::null(), |state| state.c_name.as_ptr())
}

/// The key that stands for this holder, with a NUL behind it; its size goes to `size`, unless that
/// is NULL. It lives as long as the handle. NULL for no lock.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_lock_key(
    lock: *const quorate_lock_t,
    size: *mut usize,
) -> *const c_char {
    // SAFETY: as the crate's page asks of every caller.
    let terminated = unsafe { borrow(lock) }.ok().map(|state| &state.c_key);
    let length = terminated.map_or(0, |key| key.len().saturating_sub(1));
    // SAFETY: the crate's contract for callers.
    unsafe { write_optional(size, length) };
    terminated.map_or(ptr::null(), |key| key.as_ptr().cast())
}

/// The fencing token: greater than that of every earlier holder. Resources that take part refuse
/// tokens older than ones they saw. 0 for no lock.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_lock_token(lock: *const quorate_lock_t) -> i64 {
    // SAFETY: as the crate's page asks of every caller.
    let state = unsafe { borrow(lock) };
    state.map_or(0, |state| state.token)
}

/// Whether the lock is lost: it could not be renewed in time, somebody else ended it, it exceeded a
/// limit, or its client was closed. `false` is a snapshot, not a promise: see quorate_lock_token().
/// `true` for no lock and in a forked child.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_lock_is_lost(lock: *const quorate_lock_t) -> bool {
    plain(true, || {
        // SAFETY: as the crate's page asks of every caller.
        let state = unsafe { borrow(lock) };
        state
            .and_then(|state| state.holding.is_lost())
            .unwrap_or(true)
    })
}

/// Waits until the lock is lost, and writes `true`; `false` when the time is up or it was unlocked.
///
/// Errors: QUORATE_CANCELLED, QUORATE_FORKED, QUORATE_INVALID_ARGUMENT.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_lock_wait_lost(
    lock: *const quorate_lock_t,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    lost: *mut bool,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: as the crate's page asks of every caller.
    unsafe {
        entry(error, || {
            wait_lost(&borrow(lock)?.holding, timeout_ms, cancel, lost)
        })
    }
}

/// Waits until something held is lost.
///
/// # Safety
/// `cancel` as [`borrow`] wants it; `lost` is null or can be written to.
pub(crate) unsafe fn wait_lost<T: Send + Sync + 'static>(
    holding: &Holding<T>,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    lost: *mut bool,
) -> Result<Progress, Error> {
    // SAFETY: as the caller promises.
    let deliver = unsafe { answering(lost) }?;
    let end = holding.wait_lost(timeout(timeout_ms))?;
    // SAFETY: as the caller promises.
    unsafe { complete(end.map(Ok), -1, cancel, deliver) }
}

/// Puts a QUORATE_EVENT_LOST with `user_data` into the queue when the lock is lost. Free the watch
/// with quorate_watch_free().
///
/// Errors: QUORATE_INVALID_ARGUMENT, QUORATE_CLOSED.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_lock_notify(
    lock: *const quorate_lock_t,
    queue: *mut quorate_queue_t,
    user_data: *mut c_void,
    watch: *mut *mut quorate_watch_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: as the crate's page asks of every caller.
    unsafe {
        entry(error, || {
            notify(&borrow(lock)?.holding, queue, user_data, watch)
        })
    }
}

/// Tells a queue when something held is lost.
///
/// # Safety
/// `queue` as [`borrow`] wants it; `watch` is null or can be written to.
pub(crate) unsafe fn notify<T: Send + Sync + 'static>(
    holding: &Holding<T>,
    queue: *mut quorate_queue_t,
    user_data: *mut c_void,
    watch: *mut *mut quorate_watch_t,
) -> Result<(), Error> {
    // SAFETY: as the caller promises.
    let (place, queue) = unsafe { (place(watch, "watch")?, queue::queue(queue)?) };
    let end = holding.wait_lost(None)?;
    let lost = async move { end.await.then_some(Event::Lost) };
    place.put(give(Source::once(queue, user_data, lost)?));
    Ok(())
}

/// Releases the lock; the next in line has it when this returns. Does nothing the second time. The
/// handle still has to be freed. A claim's item returns to its queue, a run is left to another
/// replica, and a participant leaves without waiting for the others.
///
/// Errors: QUORATE_LOCK_LOST if it was lost before; QUORATE_UNAVAILABLE, QUORATE_TIMEOUT or
/// QUORATE_CANCELLED if no server answers in time: it is then released in the background, by its
/// time to live at the latest; QUORATE_CLOSED.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_lock_unlock(
    lock: *mut quorate_lock_t,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: as the crate's page asks of every caller.
    unsafe {
        entry(error, || {
            let state = borrow(lock)?;
            begin_and_complete(|| state.unlock(), timeout_ms, cancel)
        })
    }
}

/// Frees a lock and sets the program's pointer to NULL. If it was not unlocked, it is released in
/// the background. Does nothing with NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_lock_free(lock: *mut *mut quorate_lock_t) {
    // SAFETY: as the crate's page asks of every caller.
    plain((), || drop(unsafe { take(lock) }));
}
