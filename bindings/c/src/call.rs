//! The attributes of a call, for picks and admission, and the helpers for its headers.

use std::borrow::Cow;
use std::ffi::{CStr, c_char, c_void};

use quorate::exchange::OwnedCall;
use quorate::{Call, Error, Headers, Labels, baggage};

use crate::arguments::{
    self, Options, array, bytes, initialise, optional_text, place, quorate_label_t, text,
};
use crate::client::{client, quorate_client_t};
use crate::error::{entry, plain, quorate_code_t, quorate_error_t};
use crate::memory;

/// The attributes of a call that a policy's routes and limits match. Initialise it with
/// quorate_call_init(). Each text may be NULL. All but the labels may come straight
/// from a request: bytes that are not UTF-8 are no error in them.
#[repr(C)]
#[derive(Clone, Copy, Default)]
pub struct quorate_call_t {
    /// The size of this struct, as the program knows it.
    pub struct_size: usize,
    /// The HTTP method, such as `GET`.
    pub method: *const c_char,
    /// The path, as in the request line. A query is ignored.
    pub path: *const c_char,
    /// Labels of the program's choice, such as the user.
    pub labels: *const quorate_label_t,
    /// How many labels there are.
    pub label_count: usize,
    /// The W3C `baggage` header, which may name a lane. Join several headers with commas.
    pub baggage: *const c_char,
    /// For quorate_admit_or_refuse(): the calling service, from quorate_certificate_caller() under mutual
    /// TLS, or else from the header `quorate-caller`. A malformed name counts as none.
    pub caller: *const c_char,
    /// The request's headers or gRPC metadata, with names in any letter case. Join the values of a
    /// repeated header with commas.
    pub headers: *const quorate_label_t,
    /// How many headers there are.
    pub header_count: usize,
    /// Whether `caller` comes from a verified client certificate (nonzero) or from a header (0).
    pub verified: i64,
}

// SAFETY: pointers and numbers, any bytes are a value; it starts with its size.
unsafe impl Options for quorate_call_t {
    const NAME: &'static str = "quorate_call_t";
}

/// Writes the defaults into a call of `struct_size` bytes: pass `sizeof call`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_call_init(call: *mut quorate_call_t, struct_size: usize) {
    // SAFETY: as the crate's page asks of every caller.
    plain((), || unsafe { initialise(call, struct_size) });
}

/// The program's labels, read in place. All their texts have been checked.
struct CheckedLabels<'a>(&'a [quorate_label_t]);

// SAFETY: the texts are only read, and do not change during the call.
unsafe impl Sync for CheckedLabels<'_> {}

impl Labels for CheckedLabels<'_> {
    fn label(&self, key: &str) -> Option<&str> {
        // SAFETY: `with_call` found each pointer to be a text, which outlives `self`.
        let read = |pointer| unsafe { CStr::from_ptr(pointer) };
        let mut labels = self.0.iter();
        let label = labels.find(|label| read(label.key).to_bytes() == key.as_bytes())?;
        read(label.value).to_str().ok()
    }
}

/// The request's headers, read in place. A header that is NULL or not UTF-8 counts as absent.
struct RawHeaders<'a>(&'a [quorate_label_t]);

// SAFETY: the texts are only read, and do not change during the call.
unsafe impl Sync for RawHeaders<'_> {}

impl Headers for RawHeaders<'_> {
    fn header(&self, name: &str) -> Option<&str> {
        // SAFETY: `with_call`'s caller promises texts that can be read, which outlive `self`.
        let read = |pointer| unsafe { optional_text(pointer, "header") }.ok().flatten();
        let is_named = |header: &&quorate_label_t| {
            read(header.key).is_some_and(|key| key.eq_ignore_ascii_case(name))
        };
        read(self.0.iter().find(is_named)?.value)
    }
}

/// Text from a request, which its sender may have filled with any bytes. NULL is empty.
///
/// # Safety
/// As [`text`].
pub(crate) unsafe fn lossy<'a>(pointer: *const c_char) -> Cow<'a, str> {
    if pointer.is_null() {
        return Cow::Borrowed("");
    }
    // SAFETY: as the caller promises.
    unsafe { CStr::from_ptr(pointer) }.to_string_lossy()
}

/// Runs `body` with the call that the program describes; NULL has no attributes. Copies nothing.
///
/// # Safety
/// `call` as [`arguments::options`] wants it, with an array and texts that can be read.
pub(crate) unsafe fn with_call<T>(
    call: *const quorate_call_t,
    body: impl FnOnce(&Call<'_>) -> Result<T, Error>,
) -> Result<T, Error> {
    if call.is_null() {
        return body(&Call::new());
    }
    // SAFETY: as the caller promises.
    let (labels, headers, is_verified, [method, path, baggage, caller]) = unsafe {
        let call = arguments::options(call)?;
        let labels = array(call.labels, call.label_count, "labels")?;
        for label in labels {
            text(label.key, "label's key")?;
            text(label.value, "label's value")?;
        }
        let texts = [call.method, call.path, call.baggage, call.caller];
        let headers = RawHeaders(array(call.headers, call.header_count, "headers")?);
        (
            CheckedLabels(labels),
            headers,
            call.verified != 0,
            texts.map(|pointer| lossy(pointer)),
        )
    };
    let call = Call::new().method(&method).path(&path).labels(&labels);
    let call = call.headers(&headers).baggage(&baggage);
    body(&call.caller(&caller).verified(is_verified))
}

/// A copy of a call's attributes, for use after the function has returned.
///
/// # Safety
/// As [`with_call`].
pub(crate) unsafe fn owned(call: *const quorate_call_t) -> Result<OwnedCall, Error> {
    // SAFETY: as the caller promises.
    unsafe {
        let call = arguments::options(call)?;
        let copy = |pointer| lossy(pointer).into_owned();
        let pairs = |all: &[quorate_label_t]| {
            all.iter()
                .map(|one| (copy(one.key), copy(one.value)))
                .collect()
        };
        Ok(OwnedCall {
            method: copy(call.method),
            path: copy(call.path),
            baggage: copy(call.baggage),
            caller: copy(call.caller),
            is_verified: call.verified != 0,
            labels: pairs(array(call.labels, call.label_count, "labels")?),
            headers: pairs(array(call.headers, call.header_count, "headers")?),
        })
    }
}

/// A text that the library made. Free it with quorate_text_free().
#[repr(C)]
pub struct quorate_text_t {
    /// The text, with a NUL after it.
    pub text: *const c_char,
    /// The text's length in bytes.
    pub size: usize,
}

pub(crate) fn own_text(text: &str) -> *mut quorate_text_t {
    own_bytes(text.as_bytes())
}

pub(crate) fn own_bytes(bytes: &[u8]) -> *mut quorate_text_t {
    memory::own(|memory| quorate_text_t {
        text: memory::bytes(memory, bytes),
        size: bytes.len(),
    })
}

/// Runs an exported function whose result is a text, or NULL.
///
/// # Safety
/// Both pointers are null or can be written to.
pub(crate) unsafe fn text_entry<T: AsRef<str>>(
    result: *mut *mut quorate_text_t,
    error: *mut *mut quorate_error_t,
    body: impl FnOnce() -> Result<Option<T>, Error>,
) -> quorate_code_t {
    // SAFETY: as the caller promises.
    unsafe {
        entry(error, || {
            let place = place(result, "text")?;
            if let Some(text) = body()? {
                place.put(own_text(text.as_ref()));
            }
            Ok(())
        })
    }
}

/// Frees a text and sets the program's pointer to NULL. Does nothing with NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_text_free(text: *mut *mut quorate_text_t) {
    // SAFETY: as the crate's page asks of every caller.
    plain((), || unsafe { memory::free(text) });
}

/// The value to send in the header `quorate-caller`: `namespace/name`, from the option `caller` or
/// the first registration. NULL while the client has neither. Free it with quorate_text_free().
///
/// Errors: QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_client_caller(
    client: *const quorate_client_t,
    caller: *mut *mut quorate_text_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: as the crate's page asks of every caller.
    unsafe { text_entry(caller, error, || Ok(self::client(client)?.caller())) }
}

/// This program's zone, from the option `zone` or the first registration. NULL while the client has
/// none. Free it with quorate_text_free().
///
/// Errors: QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_client_zone(
    client: *const quorate_client_t,
    zone: *mut *mut quorate_text_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: as the crate's page asks of every caller.
    unsafe { text_entry(zone, error, || Ok(self::client(client)?.zone())) }
}

/// The service that a client certificate identifies, given as `size` bytes of DER. The certificate
/// must have been verified. NULL if it names no service: the caller is then unnamed, whatever its
/// header says. Free the name with quorate_text_free().
///
/// Errors: QUORATE_INVALID_ARGUMENT.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_certificate_caller(
    der: *const c_void,
    size: usize,
    caller: *mut *mut quorate_text_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: as the crate's page asks of every caller.
    unsafe {
        text_entry(caller, error, || {
            bytes(der, size, "certificate").map(quorate::caller_of_certificate_der)
        })
    }
}

/// The lane that a `baggage` header names, or NULL. `baggage` may be NULL. Free the lane with
/// quorate_text_free().
///
/// Errors: QUORATE_INVALID_ARGUMENT.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_baggage_lane(
    baggage: *const c_char,
    lane: *mut *mut quorate_text_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: as the crate's page asks of every caller.
    unsafe {
        let baggage = lossy(baggage);
        text_entry(lane, error, || Ok(baggage::lane(&baggage)))
    }
}

/// A `baggage` header with `lane` in place of its own lane, or without one if `lane` is NULL.
/// `baggage` may be NULL. Its other members are kept, up to 64 members and 8,192 bytes. If the
/// result is empty, send no header. Free it with quorate_text_free().
///
/// Errors: QUORATE_INVALID_ARGUMENT.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_baggage_with_lane(
    baggage: *const c_char,
    lane: *const c_char,
    header: *mut *mut quorate_text_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: as the crate's page asks of every caller.
    unsafe {
        text_entry(header, error, || {
            let lane = optional_text(lane, "lane")?;
            Ok(Some(baggage::with_lane(&lossy(baggage), lane)))
        })
    }
}

/// The `baggage` header for an outgoing request: its `own` members, then those of the `incoming`
/// request that it does not set itself. Both may be NULL. Free the header with quorate_text_free().
///
/// Errors: QUORATE_INVALID_ARGUMENT.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_baggage_merge(
    own: *const c_char,
    incoming: *const c_char,
    header: *mut *mut quorate_text_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        text_entry(header, error, || {
            Ok(Some(baggage::merge(&lossy(own), &lossy(incoming))))
        })
    }
}
