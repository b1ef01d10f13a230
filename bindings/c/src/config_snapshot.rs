//! A configuration's values as C reads them.

use std::ffi::c_char;
use std::ptr;

use bumpalo::Bump;
use quorate::config::{ConfigSnapshot, ConfigValue};

use crate::arguments::{array, bytes, text};
use crate::error::plain;
use crate::memory::{self, structs};

/// One key of a configuration. More fields may follow in a newer library.
#[repr(C)]
pub struct quorate_config_value_t {
    /// The key without the prefix, followed by a NUL.
    pub key: *const c_char,
    /// The key's size, without that NUL.
    pub key_size: usize,
    /// The value, followed by a NUL.
    pub value: *const c_char,
    /// The value's size, without that NUL.
    pub value_size: usize,
    /// The revision of the key's last change.
    pub mod_revision: i64,
}

/// A whole configuration at one revision. More fields may follow in a newer library.
#[repr(C)]
pub struct quorate_config_snapshot_t {
    /// The store's revision at which the prefix had these values.
    pub revision: i64,
    /// The values, sorted by key. NULL follows.
    pub values: *const *const quorate_config_value_t,
    /// The number of values.
    pub value_count: usize,
}

pub(crate) fn value(memory: &Bump, value: &ConfigValue) -> quorate_config_value_t {
    quorate_config_value_t {
        key: memory::text(memory, value.key()),
        key_size: value.key().len(),
        value: memory::bytes(memory, value.bytes()),
        value_size: value.bytes().len(),
        mod_revision: value.mod_revision(),
    }
}

pub(crate) fn snapshot(memory: &Bump, snapshot: &ConfigSnapshot) -> quorate_config_snapshot_t {
    quorate_config_snapshot_t {
        revision: snapshot.revision(),
        values: structs(memory, snapshot.iter(), value),
        value_count: snapshot.len(),
    }
}

/// Finds a key in a snapshot, without allocating. The value lives as long as the snapshot: do not
/// free it. NULL if the key is not there, or an argument is NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_config_snapshot_get(
    snapshot: *const quorate_config_snapshot_t,
    key: *const c_char,
) -> *const quorate_config_value_t {
    // SAFETY: the crate's contract for callers, by which the library made the snapshot.
    let find = || unsafe {
        let (snapshot, key) = (snapshot.as_ref()?, text(key, "key").ok()?);
        let values = array(snapshot.values, snapshot.value_count, "values").ok()?;
        let found = values.binary_search_by_key(&Some(key.as_bytes()), |&value| {
            bytes((*value).key.cast(), (*value).key_size, "key").ok()
        });
        values.get(found.ok()?).copied()
    };
    plain(None, find).unwrap_or(ptr::null())
}

/// Frees a value of quorate_config_get() and sets the program's pointer to NULL. Does nothing with NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_config_value_free(value: *mut *mut quorate_config_value_t) {
    // SAFETY: the crate's contract for callers.
    plain((), || unsafe { memory::free(value) });
}

/// Frees the result of quorate_config_snapshot() and sets the program's pointer to NULL. Does nothing with NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_config_snapshot_free(
    snapshot: *mut *mut quorate_config_snapshot_t,
) {
    // SAFETY: the crate's contract for callers.
    plain((), || unsafe { memory::free(snapshot) });
}
