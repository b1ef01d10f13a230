//! Holds a termination signal back from its handler while a web server's worker drains.
//!
//! Python's `signal` module cannot do this: it works only in the main thread, does not see handlers
//! written in C (uWSGI's), wakes an event loop regardless, and does not tell who sent the signal.
#![allow(unsafe_code)]

use std::ffi::{c_int, c_void};
use std::os::unix::process::parent_id;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicI32, AtomicU32, AtomicUsize};
use std::{mem, process, ptr};

use pyo3::prelude::*;

const NOT_RECEIVED: i32 = -1;

struct Slot {
    /// The intercepting process. A forked child inherits the handler, but nothing there polls.
    owner: AtomicU32,
    previous_handler: AtomicUsize,
    previous_flags: AtomicI32,
    sender: AtomicI32,
}

/// The interception state of each signal up to SIGTERM, indexed by its number.
static SLOTS: [Slot; 16] = [const {
    Slot {
        owner: AtomicU32::new(0),
        previous_handler: AtomicUsize::new(libc::SIG_DFL),
        previous_flags: AtomicI32::new(0),
        sender: AtomicI32::new(NOT_RECEIVED),
    }
}; 16];

fn slot(number: c_int) -> Option<&'static Slot> {
    SLOTS.get(usize::try_from(number).ok()?)
}

/// Returns a signal's handler and flags, and replaces them if `new` is given.
///
/// # Safety
/// `new` is [`record`] with `SA_SIGINFO`, or what an earlier call returned.
unsafe fn action(number: c_int, new: Option<(usize, c_int)>) -> (usize, c_int) {
    // SAFETY: zeros are a valid `sigaction` with an empty mask, and both structs outlive the call.
    unsafe {
        let (mut wanted, mut old): (libc::sigaction, libc::sigaction) = mem::zeroed();
        (wanted.sa_sigaction, wanted.sa_flags) = new.unwrap_or_default();
        let wanted = new.map_or(ptr::null(), |_| &raw const wanted);
        libc::sigaction(number, wanted, &raw mut old);
        (old.sa_sigaction, old.sa_flags)
    }
}

fn handler(number: c_int) -> usize {
    // SAFETY: nothing is installed.
    unsafe { action(number, None).0 }
}

fn our_handler() -> usize {
    record as *const () as usize
}

/// Uses only atomics and async-signal-safe calls.
extern "C" fn record(number: c_int, info: *mut libc::siginfo_t, _: *mut c_void) {
    let Some(slot) = slot(number) else { return };
    if slot.owner.load(SeqCst) == process::id() {
        // SAFETY: with `SA_SIGINFO`, the kernel passes a valid `siginfo_t`.
        let sender = unsafe { info.as_ref().map_or(0, |info| info.si_pid()) };
        // Of two senders between polls, the parent tells more.
        if slot.sender.load(SeqCst) != parent_id().cast_signed() {
            slot.sender.store(sender, SeqCst);
        }
    } else if handler(number) == our_handler() {
        restore_signal(number);
        // SAFETY: `raise` has no preconditions.
        unsafe { libc::raise(number) };
    }
}

/// Intercepts a signal unless it is ignored, also if another handler was installed since the last call.
#[pyfunction]
pub(crate) fn intercept_signal(number: c_int) {
    let Some(slot) = slot(number) else { return };
    if slot.owner.swap(process::id(), SeqCst) != process::id() {
        slot.sender.store(NOT_RECEIVED, SeqCst);
    }
    if ![our_handler(), libc::SIG_IGN].contains(&handler(number)) {
        let flags = libc::SA_SIGINFO | libc::SA_RESTART | libc::SA_ONSTACK;
        // SAFETY: this is `record` with `SA_SIGINFO`.
        let (handler, flags) = unsafe { action(number, Some((our_handler(), flags))) };
        slot.previous_flags.store(flags, SeqCst);
        slot.previous_handler.store(handler, SeqCst);
    }
}

/// The sender's process id, or 0 if it is unknown, if the signal has arrived since the last call.
#[pyfunction]
pub(crate) fn take_signal(number: c_int) -> Option<i32> {
    Some(slot(number)?.sender.swap(NOT_RECEIVED, SeqCst)).filter(|&sender| sender != NOT_RECEIVED)
}

/// Ends the interception, unless a later handler has done so.
#[pyfunction]
pub(crate) fn restore_signal(number: c_int) {
    if let Some(slot) = slot(number).filter(|_| handler(number) == our_handler()) {
        let handler = slot.previous_handler.load(SeqCst);
        // SAFETY: `action` returned both values.
        unsafe { action(number, Some((handler, slot.previous_flags.load(SeqCst)))) };
    }
}

/// Whether a signal has its default action, apart from the interception.
#[pyfunction]
pub(crate) fn is_unhandled(number: c_int) -> bool {
    match (slot(number), handler(number)) {
        (Some(slot), now) if now == our_handler() => {
            slot.previous_handler.load(SeqCst) == libc::SIG_DFL
        }
        (_, now) => now == libc::SIG_DFL,
    }
}
