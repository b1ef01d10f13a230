//! Live configuration: opening, validating, reading and watching it.

use std::ffi::{CStr, CString, c_char, c_void};
use std::ptr;
use std::sync::Arc;

use futures::{FutureExt, StreamExt};
use quorate::Error;
use quorate::config::{Config, ConfigRequest, ConfigSnapshot};
use quorate_bridge::{Inherited, Optional};

use crate::arguments::{self, Options, initialise, invalid, place, text, timeout};
use crate::callback_thread::CallbackThread;
use crate::cancel::{block, quorate_cancel_t};
use crate::client::{client, quorate_client_t};
use crate::config_snapshot::{self, quorate_config_snapshot_t, quorate_config_value_t};
use crate::error::{self, Progress, entry, output_entry, plain, quorate_code_t, quorate_error_t};
use crate::event::Event;
use crate::handle::{borrow, give, opaque, take};
use crate::memory::{self, optional};
use crate::operation::complete;
use crate::queue::{self, quorate_queue_t};
use crate::registration::c_text;
use crate::runtime;
use crate::view::quorate_state_t;
use crate::watch::{Source, UserData, quorate_watch_t};

/// The keys under a prefix, kept current in memory until it is closed or freed.
pub struct quorate_config_t {
    _opaque: [u8; 0],
}
opaque!(quorate_config_t, State, "configuration", b"QUconfig");

pub(crate) struct State {
    opened: Inherited<Arc<Opened>>,
    prefix: CString,
    /// Whether the program pulls the candidates itself.
    is_pulled: bool,
}

struct Opened {
    config: Config,
    validating: CallbackThread,
}

impl Opened {
    fn close(&self) {
        self.config.close();
        self.validating.join();
    }
}

/// The configuration behind a handle, in the process that made it.
///
/// # Safety
/// As [`borrow`].
unsafe fn config<'a>(config: *const quorate_config_t) -> Result<&'a Config, Error> {
    // SAFETY: as the caller promises.
    Ok(&unsafe { borrow(config) }?.opened.get()?.config)
}

/// A clone of the configuration behind a handle of quorate_config_start().
///
/// # Safety
/// As [`borrow`].
unsafe fn started(config: *const quorate_config_t) -> Result<Config, Error> {
    // SAFETY: as the caller promises.
    let state = unsafe { borrow(config) }?;
    if !state.is_pulled {
        return Err(invalid(
            "the configuration is not one of quorate_config_start()",
        ));
    }
    Ok(state.opened.get()?.config.clone())
}

/// Accepts the outstanding candidate, or rejects it for a reason.
///
/// # Safety
/// `reason` is null or ends with a NUL.
unsafe fn decide(config: &Config, reason: *const c_char) {
    if reason.is_null() {
        config.accept();
    } else {
        // SAFETY: as the caller promises.
        config.reject(unsafe { CStr::from_ptr(reason) }.to_string_lossy());
    }
}

/// Returns NULL to accept a candidate, or the reason to reject it. The library copies the reason
/// after the return and then frees the candidate, so use a literal or a buffer in `user_data`. Calls
/// never overlap: they run inside quorate_config_open(), and later on a thread of the
/// configuration's own. It may call every function of this library; it must not throw or jump out.
pub type quorate_validator_t = Option<
    unsafe extern "C" fn(
        candidate: *const quorate_config_snapshot_t,
        user_data: *mut c_void,
    ) -> *const c_char,
>;

/// The checks of a configuration. If new values fail one, all of the last good values stay in
/// force. Initialise it with quorate_config_options_init().
#[repr(C)]
#[derive(Clone, Copy, Default)]
pub struct quorate_config_options_t {
    /// The size of this struct, as the program knows it.
    pub struct_size: usize,
    /// Checks each candidate as a whole. Default: NULL.
    pub validator: quorate_validator_t,
    /// Passed to the validator until the configuration is closed, or fails to open.
    pub user_data: *mut c_void,
    /// Rejects values that are not JSON, if nonzero. Values are still returned as text.
    pub json: i32,
    /// Reads the configuration document NAME or NAMESPACE/NAME instead of a prefix, if nonzero.
    // Wide, because a narrow field would lie in the padding of older programs' structs.
    pub document: i64,
}

// SAFETY: pointers and numbers, any bytes are a value; it starts with its size.
unsafe impl Options for quorate_config_options_t {
    const NAME: &'static str = "quorate_config_options_t";
}

/// Writes the defaults into options of `struct_size` bytes: pass `sizeof options`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_config_options_init(
    options: *mut quorate_config_options_t,
    struct_size: usize,
) {
    // SAFETY: the crate's contract for callers.
    plain((), || unsafe { initialise(options, struct_size) });
}

/// The program's validator, for one configuration.
struct Validator {
    callback: unsafe extern "C" fn(*const quorate_config_snapshot_t, *mut c_void) -> *const c_char,
    user_data: UserData,
    config: Config,
}

impl Validator {
    /// Accepts or rejects the outstanding candidate, and returns whether it was accepted.
    fn decide(&self, candidate: &ConfigSnapshot) -> bool {
        let mut candidate = memory::own(|memory| config_snapshot::snapshot(memory, candidate));
        // SAFETY: the contract of `quorate_validator_t`. The reason may point into the candidate,
        // which `own` made.
        unsafe {
            let reason = (self.callback)(candidate, self.user_data.0);
            decide(&self.config, reason);
            memory::free(&raw mut candidate);
            reason.is_null()
        }
    }

    /// Validates on this thread until a candidate is accepted, and on `thread` from then on.
    ///
    /// # Safety
    /// `cancel` as [`borrow`] wants it.
    unsafe fn start(
        self,
        thread: &CallbackThread,
        cancel: *mut quorate_cancel_t,
    ) -> Result<(), Error> {
        // SAFETY: as the caller promises.
        unsafe {
            while !self.decide(&block(self.config.next_candidate(), -1, cancel)?) {}
            block(self.config.saved().map(Ok), -1, cancel)?;
        }
        thread.start("quorate-config", move || {
            // It fails when the configuration is closed, or the process exits.
            let next =
                || runtime::hold()?.block_on(runtime::until_exit(self.config.next_candidate()));
            while let Ok(candidate) = next() {
                self.decide(&candidate);
            }
        })
    }
}

/// The request that the arguments describe.
///
/// # Safety
/// The crate's contract for callers.
unsafe fn request(
    client: *const quorate_client_t,
    prefix: *const c_char,
    options: &quorate_config_options_t,
    timeout_ms: i64,
) -> Result<ConfigRequest, Error> {
    // SAFETY: as the caller promises.
    let request = unsafe { self::client(client)?.config(text(prefix, "prefix")?) };
    Ok(request
        .with_flag(options.document != 0, ConfigRequest::document)
        .with_flag(options.json != 0, ConfigRequest::json)
        .with(timeout(timeout_ms), ConfigRequest::timeout))
}

fn handle(config: Config, validating: CallbackThread, is_pulled: bool) -> *mut quorate_config_t {
    give(State {
        is_pulled,
        prefix: c_text(config.prefix()),
        opened: Inherited::new(Arc::new(Opened { config, validating })),
    })
}

/// Reads the keys under `prefix` and follows their changes. The prefix is a directory: `app` means
/// `app/`. If no server is reachable or the values are rejected, it starts from the client's
/// `cache_dir`. Without a cache it retries as long as `timeout_ms` allows, or for one request timeout
/// with QUORATE_NO_LIMIT. `options` may be NULL. Free it with quorate_config_free().
///
/// Errors: QUORATE_FAILED_PRECONDITION if the values are rejected; QUORATE_RESOURCE_EXHAUSTED beyond
/// 10000 keys or 16 MiB; QUORATE_PERMISSION_DENIED, QUORATE_INVALID_ARGUMENT, QUORATE_UNAVAILABLE,
/// QUORATE_TIMEOUT, QUORATE_CANCELLED, QUORATE_CLOSED.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_config_open(
    client: *const quorate_client_t,
    prefix: *const c_char,
    options: *const quorate_config_options_t,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    config: *mut *mut quorate_config_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            let place = place(config, "configuration")?;
            let given = arguments::options(options)?;
            let request = request(client, prefix, &given, timeout_ms)?;
            let validating = CallbackThread::default();
            let Some(callback) = given.validator else {
                return complete(async move { request.open().await }, -1, cancel, |config| {
                    place.put(handle(config, validating, false));
                });
            };
            let config = request.start(true)?;
            let validator = Validator {
                callback,
                user_data: UserData(given.user_data),
                config: config.clone(),
            };
            validator.start(&validating, cancel)?;
            place.put(handle(config, validating, false));
            Ok(Progress::Done)
        })
    }
}

/// Opens a configuration like quorate_config_open(), for a program that validates without a callback. Does not wait,
/// and has no values at first. Call quorate_config_next_candidate() and quorate_config_decide() in turn for as long as
/// it is open. `timeout_ms` limits the time until the first candidate is accepted.
///
/// Errors: QUORATE_INVALID_ARGUMENT, also if `options` has a validator; QUORATE_CLOSED.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_config_start(
    client: *const quorate_client_t,
    prefix: *const c_char,
    options: *const quorate_config_options_t,
    timeout_ms: i64,
    config: *mut *mut quorate_config_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        output_entry(config, "configuration", error, || {
            let given = arguments::options(options)?;
            if given.validator.is_some() {
                return Err(invalid("a validator needs quorate_config_open()"));
            }
            let config = request(client, prefix, &given, timeout_ms)?.start(true)?;
            Ok(handle(config, CallbackThread::default(), true))
        })
    }
}

/// Waits for values to validate, in a configuration of quorate_config_start(). Free the candidate with
/// quorate_config_snapshot_free().
///
/// Errors: QUORATE_CLOSED once the configuration is closed; before the first acceptance, those of
/// quorate_config_open(); QUORATE_TIMEOUT, QUORATE_CANCELLED, QUORATE_INVALID_ARGUMENT.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_config_next_candidate(
    config: *const quorate_config_t,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    candidate: *mut *mut quorate_config_snapshot_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            let place = place(candidate, "candidate")?;
            let config = started(config)?;
            let work = async move { config.next_candidate().await };
            let deliver = place.reading(config_snapshot::snapshot);
            complete(work, timeout_ms, cancel, deliver)
        })
    }
}

/// Accepts the candidate if `reason` is NULL, and rejects it otherwise. Does nothing if there is none.
/// The status shows a rejection once the next candidate has been requested.
///
/// Errors: QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_config_decide(
    config: *mut quorate_config_t,
    reason: *const c_char,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            decide(&started(config)?, reason);
            Ok(())
        })
    }
}

/// Waits until the accepted values are in the client's `cache_dir`, if it has one, as
/// quorate_config_open() does before it returns.
///
/// Errors: QUORATE_TIMEOUT, QUORATE_CANCELLED, QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_config_saved(
    config: *const quorate_config_t,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            let config = self::config(config)?.clone();
            let work = async move { config.saved().map(Ok).await };
            complete(work, timeout_ms, cancel, drop)
        })
    }
}

/// The prefix, with its trailing `/`. The text lives as long as the handle. NULL for no
/// configuration.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_config_prefix(config: *const quorate_config_t) -> *const c_char {
    // SAFETY: the crate's contract for callers.
    let state = unsafe { borrow(config) };
    state.map_or(ptr::null(), |state| state.prefix.as_ptr())
}

/// Copies one value from memory; NULL if the key is not there. Two calls may see different revisions:
/// take a snapshot to read keys that belong together. Free it with quorate_config_value_free().
///
/// Errors: QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_config_get(
    config: *const quorate_config_t,
    key: *const c_char,
    value: *mut *mut quorate_config_value_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            let place = place(value, "value")?;
            if let Some(found) = self::config(config)?.get(text(key, "key")?) {
                place.put(memory::own(|memory| config_snapshot::value(memory, &found)));
            }
            Ok(())
        })
    }
}

/// Copies all values from memory. Free them with quorate_config_snapshot_free().
///
/// Errors: QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_config_snapshot(
    config: *const quorate_config_t,
    snapshot: *mut *mut quorate_config_snapshot_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        output_entry(snapshot, "snapshot", error, || {
            let current = self::config(config)?.snapshot();
            Ok(memory::own(|memory| {
                config_snapshot::snapshot(memory, &current)
            }))
        })
    }
}

/// Why a configuration's newest values are not in force. More fields may follow in a newer library.
#[repr(C)]
pub struct quorate_rejection_t {
    /// The revision of the rejected values.
    pub revision: i64,
    /// The key whose value is not JSON; otherwise NULL.
    pub key: *const c_char,
    /// The reason, such as the validator's.
    pub message: *const c_char,
}

/// How fresh a configuration's values are. More fields may follow in a newer library.
#[repr(C)]
pub struct quorate_config_status_t {
    /// QUORATE_STATE_LIVE if the values are the cluster's current values; QUORATE_STATE_STALE without contact or after
    /// a rejection; QUORATE_STATE_SNAPSHOT if they come from the disk.
    pub state: quorate_state_t,
    /// The time since the values were last confirmed to be current.
    pub age_ms: i64,
    /// Why the servers cannot be watched now, or NULL.
    pub error: *const quorate_error_t,
    /// NULL unless the newest values were rejected.
    pub rejection: *const quorate_rejection_t,
}

/// Reads freshness and rejection from memory. Free the status with quorate_config_status_free().
///
/// Errors: QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_config_status(
    config: *const quorate_config_t,
    status: *mut *mut quorate_config_status_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        output_entry(status, "status", error, || {
            let config = self::config(config)?;
            let (rejection, freshness) = (config.rejection(), config.freshness());
            Ok(memory::own(|memory| {
                let rejection = rejection.map(|rejection| quorate_rejection_t {
                    revision: rejection.revision,
                    key: memory::optional_text(memory, rejection.key.as_deref()),
                    message: memory::text(memory, &rejection.message),
                });
                let failure = freshness.error.as_ref().map(|why| error::read(memory, why));
                quorate_config_status_t {
                    state: freshness.state.into(),
                    age_ms: i64::try_from(freshness.age.as_millis()).unwrap_or(i64::MAX),
                    error: optional(memory, failure),
                    rejection: optional(memory, rejection),
                }
            }))
        })
    }
}

/// Frees a status and sets the program's pointer to NULL. Does nothing with NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_config_status_free(status: *mut *mut quorate_config_status_t) {
    // SAFETY: the crate's contract for callers.
    plain((), || unsafe { memory::free(status) });
}

/// Puts QUORATE_EVENT_CONFIG with `user_data` into the queue: the current snapshot, then the later
/// ones that are accepted. The queue holds one at a time, and the next one is the newest.
/// QUORATE_EVENT_END follows when the configuration is closed. Free the watch with
/// quorate_watch_free().
///
/// Errors: QUORATE_INVALID_ARGUMENT, QUORATE_CLOSED.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_config_watch(
    config: *const quorate_config_t,
    queue: *mut quorate_queue_t,
    user_data: *mut c_void,
    watch: *mut *mut quorate_watch_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        output_entry(watch, "watch", error, || {
            let changes = self::config(config)?.changes();
            let changes = changes.take_until(runtime::exit_begun());
            let events = changes.map(|snapshot| Ok(Event::Config(snapshot)));
            // One at a time, so that a slow reader does not work through outdated snapshots.
            let source = Source::follow_ahead(queue::queue(queue)?, user_data, events, 1)?;
            Ok(give(source))
        })
    }
}

/// Stops following changes; reads return the last values. Waits for a running validator, unless that
/// is the caller. The handle still has to be freed.
///
/// Errors: QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_config_close(
    config: *mut quorate_config_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            // A reference of its own: the validator that `close` waits for may free the handle.
            Arc::clone(borrow(config)?.opened.get()?).close();
            Ok(())
        })
    }
}

/// Closes a configuration, frees it and sets the program's pointer to NULL. A running validator may
/// use the configuration until it returns. Does nothing with NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_config_free(config: *mut *mut quorate_config_t) {
    // SAFETY: the crate's contract for callers. After the close no validator runs, unless it is the
    // caller.
    plain((), || unsafe {
        if let Some(&handle) = config.as_ref() {
            quorate_config_close(handle, ptr::null_mut());
        }
        drop(take(config));
    });
}
