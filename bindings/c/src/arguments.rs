//! Reading what C passes: nothing is believed that can be checked.

use std::collections::BTreeMap;
use std::ffi::{CStr, c_char, c_void};
use std::time::Duration;
use std::{mem, ptr, slice};

use bumpalo::Bump;
use quorate::{Error, ErrorCode};

use crate::memory;

/// An error about an argument.
pub(crate) fn invalid(message: impl Into<String>) -> Error {
    Error::new(ErrorCode::InvalidArgument, message)
}

/// A text that must be there.
///
/// # Safety
/// `pointer` is null, or points to bytes of which one is 0, which stay as they are meanwhile.
pub(crate) unsafe fn text<'a>(pointer: *const c_char, what: &str) -> Result<&'a str, Error> {
    // SAFETY: as the caller promises.
    let text = unsafe { optional_text(pointer, what) }?;
    text.ok_or_else(|| invalid(format!("the {what} is NULL")))
}

/// A text that may be NULL.
///
/// # Safety
/// As [`text`].
pub(crate) unsafe fn optional_text<'a>(
    pointer: *const c_char,
    what: &str,
) -> Result<Option<&'a str>, Error> {
    if pointer.is_null() {
        return Ok(None);
    }
    // SAFETY: as the caller promises.
    let text = unsafe { CStr::from_ptr(pointer) }.to_str();
    text.map(Some)
        .map_err(|_| invalid(format!("the {what} is not valid UTF-8")))
}

/// Bytes; NULL is allowed if there are none.
///
/// # Safety
/// `pointer` is null, or points to so many bytes, which stay as they are meanwhile.
pub(crate) unsafe fn bytes<'a>(
    pointer: *const c_void,
    size: usize,
    what: &str,
) -> Result<&'a [u8], Error> {
    if size == 0 {
        return Ok(&[]);
    }
    if pointer.is_null() {
        return Err(invalid(format!(
            "the {what} is NULL, but its size is {size}"
        )));
    }
    if isize::try_from(size).is_err() {
        return Err(invalid(format!(
            "invalid size of {size} bytes for the {what}"
        )));
    }
    // SAFETY: not null and of a size that can be; the rest as the caller promises.
    Ok(unsafe { slice::from_raw_parts(pointer.cast(), size) })
}

/// The elements of an array; NULL is allowed if there are none.
///
/// # Safety
/// As [`bytes`], for so many elements.
pub(crate) unsafe fn array<'a, T>(
    pointer: *const T,
    count: usize,
    what: &str,
) -> Result<&'a [T], Error> {
    if count == 0 {
        return Ok(&[]);
    }
    if pointer.is_null() || !pointer.is_aligned() {
        return Err(invalid(format!(
            "the array of {what} is NULL or misaligned, but its count is {count}"
        )));
    }
    if count
        .checked_mul(size_of::<T>())
        .is_none_or(|size| isize::try_from(size).is_err())
    {
        return Err(invalid(format!("too many {what}: {count}")));
    }
    // SAFETY: not null, aligned and of a size that can be; the rest as the caller promises.
    Ok(unsafe { slice::from_raw_parts(pointer, count) })
}

/// The texts of an array.
///
/// # Safety
/// As [`array`], each as [`text`].
pub(crate) unsafe fn texts<'a>(
    pointer: *const *const c_char,
    count: usize,
    what: &str,
) -> Result<Vec<&'a str>, Error> {
    // SAFETY: as the caller promises.
    let pointers = unsafe { array(pointer, count, what) }?;
    pointers
        .iter()
        // SAFETY: as the caller promises.
        .map(|pointer| unsafe { text(*pointer, what) })
        .collect()
}

/// A name and a text of an instance's metadata.
#[repr(C)]
#[derive(Clone, Copy)]
#[allow(non_camel_case_types)]
pub struct quorate_label_t {
    /// The name; never NULL.
    pub key: *const c_char,
    /// The text; never NULL.
    pub value: *const c_char,
}

/// Metadata.
///
/// # Safety
/// As [`array`], with texts inside.
pub(crate) unsafe fn labels(
    pointer: *const quorate_label_t,
    count: usize,
) -> Result<BTreeMap<String, String>, Error> {
    // SAFETY: as the caller promises.
    let labels = unsafe { array(pointer, count, "metadata") }?;
    labels
        .iter()
        .map(|label| {
            // SAFETY: as the caller promises.
            let key = unsafe { text(label.key, "metadata key") }?;
            // SAFETY: as the caller promises.
            let value = unsafe { text(label.value, "metadata value") }?;
            Ok((key.to_owned(), value.to_owned()))
        })
        .collect()
}

/// A time span that must be there.
pub(crate) fn milliseconds(value: i64, what: &str) -> Result<Duration, Error> {
    let value = u64::try_from(value)
        .map_err(|_| invalid(format!("{what} must not be negative, got {value} ms")))?;
    Ok(Duration::from_millis(value))
}

/// As a `timeout_ms`: no limit but the request timeout, and none for standing in line.
pub const QUORATE_NO_LIMIT: i64 = -1;

/// How long to wait; below 0 there is no limit.
pub(crate) fn timeout(milliseconds: i64) -> Option<Duration> {
    u64::try_from(milliseconds).ok().map(Duration::from_millis)
}

/// The default of a numeric option that has no value unless the program sets one.
pub const QUORATE_UNSET: i32 = i32::MIN;

/// A numeric option that may be [`QUORATE_UNSET`].
pub(crate) fn optional_number<T: TryFrom<i64>>(value: i64, what: &str) -> Result<Option<T>, Error> {
    if value == i64::from(QUORATE_UNSET) {
        return Ok(None);
    }
    number(value, what).map(Some)
}

/// A number that must fit `T`.
pub(crate) fn number<T: TryFrom<i64>>(value: i64, what: &str) -> Result<T, Error> {
    T::try_from(value).map_err(|_| invalid(format!("{what} is out of range: {value}")))
}

/// What a number of an enum of the header stands for.
pub(crate) fn choice<T: Copy>(number: i32, what: &str, all: &[(i32, T)]) -> Result<T, Error> {
    let found = all.iter().find(|(other, _)| *other == number);
    found
        .map(|(_, meant)| *meant)
        .ok_or_else(|| invalid(format!("{number} is not a valid quorate_{what}_t")))
}

/// A weight.
pub(crate) fn weight(weight: i32) -> Result<u16, Error> {
    u16::try_from(weight)
        .map_err(|_| invalid(format!("weight must be between 0 and 65535, got {weight}")))
}

/// Where a result goes.
///
/// # Safety
/// `place` is null or can be written to.
pub(crate) unsafe fn place<T>(place: *mut *mut T, what: &str) -> Result<Place<T>, Error> {
    if place.is_null() {
        return Err(invalid(format!(
            "the output pointer for the {what} is NULL"
        )));
    }
    // SAFETY: as the caller promises.
    unsafe { place.write(ptr::null_mut()) };
    Ok(Place(place))
}

/// Writes a number or a flag that the program may ignore by passing NULL.
///
/// # Safety
/// `place` is null or can be written to.
pub(crate) unsafe fn write_optional<T: Copy>(place: *mut T, value: T) {
    if !place.is_null() {
        // SAFETY: as the caller promises.
        unsafe { place.write(value) };
    }
}

/// The delivery of a number or a flag that the program may ignore.
///
/// # Safety
/// `place` is null, or can be written to when the call ends.
pub(crate) unsafe fn writing<T: Copy>(place: *mut T) -> impl FnOnce(T) {
    // SAFETY: as the caller promises.
    move |value| unsafe { write_optional(place, value) }
}

/// The delivery of a flag that is the call's whole result, and so cannot be ignored.
///
/// # Safety
/// As [`writing`].
pub(crate) unsafe fn answering(place: *mut bool) -> Result<impl FnOnce(bool), Error> {
    if place.is_null() {
        return Err(invalid("the output pointer for the result is NULL"));
    }
    // SAFETY: as the caller promises.
    Ok(unsafe { writing(place) })
}

/// A place that can be written to; NULL is there until it is.
pub(crate) struct Place<T>(*mut *mut T);

impl<T> Place<T> {
    /// Hands the result over.
    pub(crate) fn put(self, result: *mut T) {
        // SAFETY: whoever made it promised that it can be written to, for the length of the call.
        unsafe { self.0.write(result) };
    }

    /// The delivery of a call that waits: hands over what `make` makes of its result.
    pub(crate) fn making<R>(self, make: impl FnOnce(R) -> *mut T) -> impl FnOnce(R) {
        |result| self.put(make(result))
    }

    /// The same for a struct, which `read` builds in its own memory.
    pub(crate) fn reading<R>(self, read: impl FnOnce(&Bump, &R) -> T) -> impl FnOnce(R) {
        self.making(|result| memory::own(|memory| read(memory, &result)))
    }
}

/// A struct of options: its first field is its size as the program knows it, which may have been
/// built with an older header, where it was smaller, or a newer one.
///
/// # Safety
/// `#[repr(C)]`, the first field a `usize`, and any bytes are a valid value.
pub(crate) unsafe trait Options: Copy + Default {
    /// What it is called in the header.
    const NAME: &'static str;
    /// The values of those that are not set, by default 0 and NULL. `struct_size` is not read.
    fn defaults() -> Self {
        Self::default()
    }
}

/// No struct of options grows larger.
const LARGEST: usize = 4096;

/// Writes the defaults of a struct that has `size` bytes for the program.
///
/// # Safety
/// `pointer` is null or points to `size` bytes that can be written.
pub(crate) unsafe fn initialise<T: Options>(pointer: *mut T, size: usize) {
    if pointer.is_null() || !(size_of::<usize>()..=LARGEST).contains(&size) {
        return;
    }
    // SAFETY: as the caller promises.
    unsafe { write(pointer, T::defaults(), size) };
}

/// Writes as much of a struct as there is room for, then its size there.
///
/// # Safety
/// `pointer` points to `size` bytes that can be written, at least as many as a `usize` has.
unsafe fn write<T: Copy>(pointer: *mut T, value: T, size: usize) {
    let known = size.min(size_of::<T>());
    // SAFETY: as the caller promises; what is copied is within both.
    unsafe {
        ptr::write_bytes(pointer.cast::<u8>(), 0, size);
        ptr::copy_nonoverlapping((&raw const value).cast::<u8>(), pointer.cast(), known);
        pointer.cast::<usize>().write_unaligned(size);
    }
}

/// Reads options; NULL is all defaults.
///
/// # Safety
/// `pointer` is null or points to a struct as large as its first field says.
pub(crate) unsafe fn options<T: Options>(pointer: *const T) -> Result<T, Error> {
    let mut whole = T::defaults();
    if pointer.is_null() {
        return Ok(whole);
    }
    // SAFETY: as the caller promises.
    let size = unsafe { pointer.cast::<usize>().read_unaligned() };
    if !(size_of::<usize>()..=LARGEST).contains(&size) {
        return Err(invalid(format!(
            "struct_size of {name} is {size}: initialise it with {name}_init(&options, sizeof options)",
            name = T::NAME.trim_end_matches("_t"),
        )));
    }
    let known = size.min(mem::size_of::<T>());
    // SAFETY: as the caller promises; what is copied is within both, and any bytes are a value.
    let unknown = unsafe {
        ptr::copy_nonoverlapping(pointer.cast::<u8>(), (&raw mut whole).cast(), known);
        slice::from_raw_parts(pointer.cast::<u8>().add(known), size - known)
    };
    if unknown.iter().any(|byte| *byte != 0) {
        return Err(invalid(format!(
            "{} sets a field that this version of the library does not support",
            T::NAME
        )));
    }
    Ok(whole)
}

/// Fills a struct of the program's, as far as it and the library know it.
///
/// # Safety
/// `pointer` is null or points to a struct as large as its first field says, which can be written;
/// `T` starts with its size.
pub(crate) unsafe fn fill<T: Copy>(pointer: *mut T, value: T, name: &str) -> Result<(), Error> {
    if pointer.is_null() {
        return Err(invalid(format!("the {name} is NULL")));
    }
    // SAFETY: as the caller promises.
    let size = unsafe { pointer.cast::<usize>().read_unaligned() };
    if !(size_of::<usize>()..=LARGEST).contains(&size) {
        return Err(invalid(format!(
            "struct_size of {name} is {size}: set it to sizeof({name})"
        )));
    }
    // SAFETY: as the caller promises.
    unsafe { write(pointer, value, size) };
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[repr(C)]
    #[derive(Clone, Copy, Default, Debug, PartialEq)]
    struct Some {
        struct_size: usize,
        first: i64,
        second: i64,
    }

    // SAFETY: plain numbers.
    unsafe impl Options for Some {
        const NAME: &'static str = "some_t";
        fn defaults() -> Self {
            Self {
                struct_size: size_of::<Self>(),
                first: 1,
                second: 2,
            }
        }
    }

    #[repr(C)]
    struct Larger {
        some: Some,
        third: i64,
    }

    #[test]
    fn what_an_older_struct_lacks_has_its_default() {
        let older = [16i64, 7];
        // SAFETY: as large as it says.
        let read = unsafe { options::<Some>(older.as_ptr().cast()) }.unwrap();
        assert_eq!((read.first, read.second), (7, 2));
    }

    #[test]
    fn a_newer_struct_is_taken_if_it_asks_for_nothing_new() {
        let mut newer = Larger {
            some: Some::defaults(),
            third: 9,
        };
        // SAFETY: as large as it says.
        unsafe {
            initialise::<Some>((&raw mut newer).cast(), size_of::<Larger>());
            assert_eq!((newer.some.second, newer.third), (2, 0));
            assert!(options::<Some>((&raw const newer).cast()).is_ok());
            newer.third = 1;
            let error = options::<Some>((&raw const newer).cast()).unwrap_err();
            assert!(error.message().contains("does not support"), "{error}");
        }
    }

    #[test]
    fn a_struct_without_its_size_is_refused_and_null_is_the_defaults() {
        let zero = [0usize; 3];
        // SAFETY: readable; null is allowed.
        unsafe {
            let error = options::<Some>(zero.as_ptr().cast()).unwrap_err();
            assert!(error.message().contains("some_init"), "{error}");
            assert_eq!(options::<Some>(ptr::null()).unwrap(), Some::defaults());
        }
    }

    #[test]
    fn null_and_bytes_that_are_no_text_are_errors() {
        // SAFETY: null or terminated.
        unsafe {
            assert!(
                text(ptr::null(), "name")
                    .unwrap_err()
                    .message()
                    .contains("name is NULL")
            );
            let error = text(c"\xff".as_ptr(), "name").unwrap_err();
            assert_eq!(error.message(), "the name is not valid UTF-8");
            assert_eq!(text(c"é".as_ptr(), "name").unwrap(), "é");
            assert!(bytes(ptr::null(), 1, "key").is_err());
            assert_eq!(bytes(ptr::null(), 0, "key").unwrap(), b"");
            assert!(array::<u64>(ptr::null(), 1, "ids").is_err());
        }
    }
}
