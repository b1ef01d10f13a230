//! Withdrawing calls that wait, from any thread and from signal handlers; and waiting itself.

use std::future::Future;
use std::io::{ErrorKind, Read};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::net::UnixStream;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use antidote::Mutex;
use quorate::{Error, ErrorCode};
use quorate_bridge::wait::timed_out;
use quorate_bridge::{Inherited, wait};
use tokio::io::Interest;
use tokio::net::UnixStream as Watched;

use crate::arguments::{invalid, timeout};
use crate::error::{output_entry, plain, quorate_code_t, quorate_error_t};
use crate::handle::{borrow, give, opaque, peek, take};
use crate::operation::Operation;
use crate::runtime;

/// Withdraws calls: each call that waits can be given one, and ends with QUORATE_CANCELLED when it
/// is fired. One may serve any number of calls, one after the other and at the same time.
/// An operation is a cancel handle too: see quorate_operation_open().
pub struct quorate_cancel_t {
    _opaque: [u8; 0],
}
opaque!(
    quorate_cancel_t,
    Inherited<Cancel>,
    "cancel handle",
    b"QUcancel"
);

pub(crate) enum Cancel {
    Blocking(Interrupt),
    Operation(Operation),
}

/// Ends blocking calls.
pub(crate) struct Interrupt {
    pub(crate) fired: Arc<AtomicBool>,
    bell: UnixStream,
    /// Readable while it is fired. A descriptor, because ringing it is allowed in a signal
    /// handler.
    rung: UnixStream,
    /// The same for the client's threads, registered with them while a call waits: the handle may outlive them.
    watched: Mutex<Weak<Watched>>,
}

impl Interrupt {
    fn new() -> std::io::Result<Self> {
        let (bell, rung) = UnixStream::pair()?;
        bell.set_nonblocking(true)?;
        rung.set_nonblocking(true)?;
        Ok(Self {
            fired: Arc::default(),
            bell,
            rung,
            watched: Mutex::default(),
        })
    }

    /// No lock, no allocation, and no cancellation point: rustix bypasses the C library.
    fn fire(&self) {
        if !self.fired.swap(true, Ordering::SeqCst) {
            // It can only be full of rings already, which is as good.
            let _ = rustix::io::write(&self.bell, &[1]);
        }
    }

    fn reset(&self) {
        let mut rings = [0u8; 16];
        while matches!((&self.rung).read(&mut rings), Ok(count) if count > 0) {}
        self.fired.store(false, Ordering::SeqCst);
    }

    pub(crate) fn is_fired(&self) -> bool {
        self.fired.load(Ordering::SeqCst)
    }

    /// Resolves when `cancel` is fired or an exit begins, for a thread that is busy with the program's code.
    pub(crate) fn fired_or_exit(
        cancel: Option<&Self>,
    ) -> Result<impl Future<Output = ()> + Send + use<>, Error> {
        let rung = cancel.map(|cancel| cancel.rung.try_clone()).transpose();
        let (rung, exit) = (rung.map_err(cannot_wait)?, runtime::exit_begun());
        let fired = async { Watched::from_std(rung?).ok()?.readable().await.ok() };
        Ok(async {
            tokio::select! {
                Some(()) = fired => {}
                () = exit => {}
            }
        })
    }

    pub(crate) fn descriptor(&self) -> BorrowedFd<'_> {
        self.rung.as_fd()
    }

    /// Inside the runtime.
    fn watched(&self) -> Result<Arc<Watched>, Error> {
        let mut shared = self.watched.lock();
        if let Some(watched) = shared.upgrade() {
            return Ok(watched);
        }
        let rung = self.rung.try_clone().and_then(Watched::from_std);
        let watched = Arc::new(rung.map_err(cannot_wait)?);
        *shared = Arc::downgrade(&watched);
        Ok(watched)
    }

    /// Waits until it is fired. Inside the runtime.
    async fn fired(&self) -> Result<(), Error> {
        let watched = self.watched()?;
        while !self.is_fired() {
            watched.readable().await.map_err(cannot_wait)?;
            // If not, that was left over from before it was reset, and is to be forgotten.
            let _ = watched.try_io(Interest::READABLE, || match self.is_fired() {
                true => Ok(()),
                false => Err(ErrorKind::WouldBlock.into()),
            });
        }
        Ok(())
    }
}

fn cannot_wait(error: std::io::Error) -> Error {
    Error::new(
        ErrorCode::Internal,
        format!("cannot wait for a cancel handle: {error}"),
    )
}

pub(crate) fn cancelled() -> Error {
    Error::new(ErrorCode::Cancelled, "the call was cancelled")
}

/// Makes a cancel handle. Free it with quorate_cancel_free().
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_cancel_open(
    cancel: *mut *mut quorate_cancel_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: as the crate's page asks of every caller.
    unsafe {
        output_entry(cancel, "cancel handle", error, || {
            let made = Interrupt::new().map_err(|error| {
                Error::new(
                    ErrorCode::ResourceExhausted,
                    format!("cannot create a cancel handle: {error}"),
                )
            })?;
            Ok(give(Inherited::new(Cancel::Blocking(made))))
        })
    }
}

/// Withdraws all calls that wait with this handle, and those that will, until it is reset. May be
/// called from any thread and from a signal handler. Does nothing with NULL, and in a forked child
/// with a handle of its parent.
///
/// An operation must not be fired from a signal handler. Its QUORATE_EVENT_DONE still comes, and the
/// call's result is QUORATE_CANCELLED unless it had ended before.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_cancel_fire(cancel: *mut quorate_cancel_t) {
    // Except for an operation, nothing here allocates, locks or panics: it is for signal handlers.
    // SAFETY: as the crate's page asks of every caller.
    let Some(cancel) = (unsafe { peek(cancel) }) else {
        return;
    };
    if !cancel.is_forked()
        && let Ok(cancel) = cancel.get()
    {
        let errno = errno();
        match cancel {
            Cancel::Blocking(interrupt) => interrupt.fire(),
            Cancel::Operation(operation) => plain((), || operation.fire()),
        }
        set_errno(errno);
    }
}

/// What a signal handler interrupts may be about to look at it.
fn errno() -> i32 {
    std::io::Error::last_os_error().raw_os_error().unwrap_or(0)
}

fn set_errno(value: i32) {
    #[cfg(target_os = "linux")]
    // SAFETY: the place of this thread's errno.
    unsafe {
        *libc::__errno_location() = value;
    }
    #[cfg(target_vendor = "apple")]
    // SAFETY: the place of this thread's errno.
    unsafe {
        *libc::__error() = value;
    }
}

/// Whether it was fired and not reset since; false for NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_cancel_is_fired(cancel: *const quorate_cancel_t) -> bool {
    plain(false, || {
        // SAFETY: as the crate's page asks of every caller.
        let cancel = unsafe { borrow(cancel) };
        match cancel.and_then(Inherited::get) {
            Ok(Cancel::Blocking(interrupt)) => interrupt.is_fired(),
            Ok(Cancel::Operation(operation)) => operation.is_fired(),
            Err(_) => false,
        }
    })
}

/// Makes it ready to be used again, once no call waits with it. Not for signal handlers.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_cancel_reset(cancel: *mut quorate_cancel_t) {
    plain((), || {
        // SAFETY: as the crate's page asks of every caller.
        match unsafe { borrow(cancel) }.and_then(Inherited::get) {
            Ok(Cancel::Blocking(interrupt)) => interrupt.reset(),
            Ok(Cancel::Operation(operation)) => operation.reset(),
            Err(_) => {}
        }
    });
}

/// Frees it and sets the program's pointer to NULL. No call may be blocked with it. Does nothing
/// with NULL.
///
/// An operation may be freed at any time. Its pending call is cancelled and its event is dropped, as
/// in quorate_watch_free(). A result that was not taken is released: a lock is unlocked, an instance
/// deregistered, and an item returns to its queue without counting as delivered.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_cancel_free(cancel: *mut *mut quorate_cancel_t) {
    plain((), || {
        // SAFETY: as the crate's page asks of every caller.
        let state = unsafe { cancel.as_ref().and_then(|&handle| peek(handle)) };
        if let Some(Ok(Cancel::Operation(operation))) = state.map(Inherited::get) {
            operation.abandon();
        }
        // SAFETY: as above.
        drop(unsafe { take(cancel) });
    });
}

/// The cancel handle of a call that always blocks, if it has one.
///
/// # Safety
/// As [`borrow`].
pub(crate) unsafe fn optional<'a>(
    cancel: *const quorate_cancel_t,
) -> Result<Option<&'a Interrupt>, Error> {
    if cancel.is_null() {
        return Ok(None);
    }
    // SAFETY: as the caller promises.
    match unsafe { borrow(cancel) }?.get()? {
        Cancel::Blocking(interrupt) => Ok(Some(interrupt)),
        Cancel::Operation(_) => Err(invalid(
            "this call always blocks, so it cannot take an operation",
        )),
    }
}

/// Blocks until the future is done, the time is up or the call is cancelled, also by an exit; in the last cases
/// the future is dropped, which withdraws what it was about.
///
/// # Safety
/// `cancel` as [`borrow`] wants it.
pub(crate) unsafe fn block<T: Send>(
    future: impl Future<Output = Result<T, Error>> + Send,
    timeout_ms: i64,
    cancel: *const quorate_cancel_t,
) -> Result<T, Error> {
    // SAFETY: as the caller promises.
    let cancel = unsafe { optional(cancel) }?;
    block_for(runtime::until_exit(future), timeout(timeout_ms), cancel)
}

/// [`block`], for work that an exit does not end.
pub(crate) fn block_for<T: Send>(
    future: impl Future<Output = Result<T, Error>> + Send,
    at_most: Option<Duration>,
    cancel: Option<&Interrupt>,
) -> Result<T, Error> {
    let runtime = runtime::hold()?;
    let either = async {
        let Some(cancel) = cancel else {
            return future.await;
        };
        tokio::select! {
            biased;
            fired = cancel.fired() => Err(fired.err().unwrap_or_else(cancelled)),
            done = future => done,
        }
    };
    wait(runtime.handle(), either, at_most, || false).map_err(|error| match at_most {
        Some(at_most) if error == timed_out(at_most) => runtime::timed_out(at_most),
        _ => error,
    })
}
