//! Reports to the core which threads work under a guard, which decides whether a close or an exit releases it.

use quorate::lock::Fence;
use quorate::{Error, Worker};
use quorate_bridge::{Holding, Inherited};

use crate::cancel::{Cancel, quorate_cancel_t};
use crate::election::quorate_leadership_t;
use crate::error::plain;
use crate::handle::{borrow, peek, take};
use crate::lock::quorate_lock_t;

/// The worker of a guard that a call with `cancel` acquires. An operation's guard has none: its event loop
/// can close the client and then continue the work.
///
/// # Safety
/// `cancel` as [`borrow`] wants it.
pub(crate) unsafe fn acquirer(cancel: *const quorate_cancel_t) -> Option<Worker> {
    // SAFETY: as the caller promises.
    match unsafe { peek(cancel) }.map(Inherited::get) {
        Some(Ok(Cancel::Operation(_))) => None,
        _ => Some(Worker::current()),
    }
}

/// A guard's fence, which records the threads that use it.
pub(crate) struct TrackedFence(Inherited<Fence>);

impl TrackedFence {
    pub(crate) fn new(fence: Fence, acquirer: Option<Worker>) -> Self {
        fence.set_worker(acquirer);
        Self(Inherited::new(fence))
    }

    pub(crate) fn get(&self) -> Result<&Fence, Error> {
        self.0.get()
    }

    /// Counts the calling thread as a worker, and returns the fence.
    pub(crate) fn enter(&self) -> Result<&Fence, Error> {
        self.0.get().inspect(|fence| fence.add_worker())
    }

    /// Keeps the drop of `holding` from releasing the guard, unless its release has begun.
    fn abandon<T: Send + Sync + 'static>(&self, holding: &Holding<T>) {
        if let (Ok(fence), Ok(Some(()))) = (self.0.get(), holding.ask(|_| ())) {
            fence.set_collectable();
            fence.interrupt();
        }
    }
}

/// Declares that the lock will be unlocked, completed or freed as soon as its work has ended. After a
/// loss or a close it then stays renewed, so that no other holder starts beside that work. Does nothing
/// with NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_lock_set_scoped(lock: *const quorate_lock_t) {
    plain((), || {
        // SAFETY: the crate's contract for callers.
        if let Ok(fence) = unsafe { borrow(lock) }.and_then(|state| state.fence.enter()) {
            fence.set_scoped();
        }
    });
}

/// Declares that the lock's work will have ended when its client is closed or the process has run its
/// exit handlers. Both then release it, whichever threads or operations have used it. Does nothing with
/// NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_lock_release_at_close(lock: *const quorate_lock_t) {
    plain((), || {
        // SAFETY: the crate's contract for callers.
        if let Ok(fence) = unsafe { borrow(lock) }.and_then(|state| state.fence.enter()) {
            fence.release_at_close();
        }
    });
}

/// Declares that the leader's work will have ended at the close; see quorate_lock_release_at_close().
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_leadership_release_at_close(
    leadership: *const quorate_leadership_t,
) {
    plain((), || {
        // SAFETY: the crate's contract for callers.
        if let Ok(fence) = unsafe { borrow(leadership) }.and_then(|state| state.fence.enter()) {
            fence.release_at_close();
        }
    });
}

/// Frees the lock, for a caller that cannot know whether the work has ended, such as a garbage
/// collector. A lock that was not unlocked is lost, and passes on after its TTL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_lock_abandon(lock: *mut *mut quorate_lock_t) {
    plain((), || {
        // SAFETY: the crate's contract for callers.
        if let Some(state) = unsafe { take(lock) } {
            state.fence.abandon(&state.holding);
        }
    });
}

/// Frees the leadership without releasing it; see quorate_lock_abandon().
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_leadership_abandon(leadership: *mut *mut quorate_leadership_t) {
    plain((), || {
        // SAFETY: the crate's contract for callers.
        if let Some(state) = unsafe { take(leadership) } {
            state.fence.abandon(&state.holding);
        }
    });
}
