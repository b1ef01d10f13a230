//! Quorate for C: the functions of `quorate.h`.
//!
//! Every operation of the client is here once; what C cannot have of Rust is translated:
//! - [`handle`]: opaque pointers with a tag; [`memory`]: results as structs, freed at once;
//! - [`arguments`]: what is read of a caller, and how; [`error`]: codes, and the frame around every
//!   function, which no panic leaves; [`thread_cancellation`]: nor does `pthread_cancel` enter it;
//! - [`cancel`]: blocking calls, with a time limit and a handle to withdraw them; [`operation`]: the
//!   same calls without blocking;
//! - [`queue`], [`event`], [`watch`], [`log`]: what comes by itself, through a pollable queue;
//! - [`client`], [`options`], [`discovery`], [`view`], [`pick`], [`registration`], [`kv`], [`txn`],
//!   [`lock`], [`election`], [`lease`]: the operations;
//! - [`fence`], [`work_queue`], [`work_queue_items`], [`barrier`], [`once`], [`config`], [`config_snapshot`]: the recipes;
//! - [`leading`], [`runner`], [`partitions`]: the loops that call a job for each leadership, item, time or partition;
//! - [`ownership`]: statements about a guard's work; [`hold_check`]: the limits that end a guard;
//! - [`call`], [`route`], [`policy`]: a call's attributes, a policy's effect on a pick, and admission;
//! - [`ticket`]: picks as numbers; [`outcome`]: the outcome of an HTTP or gRPC response;
//! - [`attempts`], [`provider`]: the core's attempt loop, reading of a request and rejection, for adapters;
//! - [`runtime`]: the client's threads, and their end with the process; [`callback_thread`]: the
//!   threads that call the program.
//!
//! # Contract of the exported functions
//!
//! All are `unsafe` for the same reason, which `quorate.h` states on its first page. A pointer is
//! NULL, or points to what its type says: a handle that was not freed, texts that end with a NUL,
//! arrays with as many elements as their count, a place that can be written to. What it points to
//! stays as it is during the call. Handles may be used by several threads at once, except that
//! whoever frees one is the only one to use it then.
//!
//! After a fork, everything inherited answers `QUORATE_FORKED` and is never dropped: see
//! [`quorate_bridge::fork`].

// The names are those of the header.
#![allow(non_camel_case_types)]

pub mod arguments;
pub mod attempts;
pub mod barrier;
pub mod call;
mod callback_thread;
pub mod cancel;
pub mod client;
pub mod config;
pub mod config_snapshot;
pub mod discovery;
pub mod election;
pub mod error;
pub mod event;
pub mod fence;
mod handle;
pub mod hold_check;
pub mod kv;
mod lanes;
pub mod leading;
pub mod lease;
pub mod lock;
pub mod log;
mod memory;
pub mod once;
pub mod operation;
pub mod options;
pub mod outcome;
pub mod ownership;
pub mod partitions;
pub mod pick;
pub mod policy;
pub mod provider;
pub mod queue;
pub mod registration;
pub mod route;
pub mod runner;
mod runtime;
pub mod serving;
/// cbindgen:ignore
mod thread_cancellation;
pub mod ticket;
pub mod txn;
pub mod view;
pub mod watch;
pub mod work_queue;
pub mod work_queue_items;

use std::ffi::{CStr, c_char};

/// The version of the library, such as "0.1.0"; that of the header is QUORATE_VERSION.
#[unsafe(no_mangle)]
pub extern "C" fn quorate_version() -> *const c_char {
    const VERSION: &CStr =
        match CStr::from_bytes_with_nul(concat!(env!("CARGO_PKG_VERSION"), "\0").as_bytes()) {
            Ok(version) => version,
            Err(_) => panic!("a version has no NUL"),
        };
    VERSION.as_ptr()
}
