//! The program's statements about the work under a guard, which decide whether a close or an exit releases it.

use quorate::lock::Fence;

use crate::election::quorate_leadership_t;
use crate::error::plain;
use crate::handle::{borrow, take};
use crate::lock::quorate_lock_t;

/// # Safety
/// As [`borrow`].
unsafe fn declare(lock: *const quorate_lock_t, statement: fn(&Fence)) {
    plain((), || {
        // SAFETY: as the caller promises.
        drop(unsafe { borrow(lock) }.and_then(|state| state.fence().map(statement)));
    });
}

/// Declares that the lock will be unlocked, completed or freed as soon as its work has ended. After a
/// loss or a close it then stays renewed, so that no other holder starts beside that work. Does nothing
/// with NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_lock_set_scoped(lock: *const quorate_lock_t) {
    // SAFETY: the crate's contract for callers.
    unsafe { declare(lock, Fence::set_scoped) }
}

/// Declares that the lock's work will have ended when its client is closed or the process has run its
/// exit handlers. Both then release it. Does nothing with NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_lock_release_at_close(lock: *const quorate_lock_t) {
    // SAFETY: the crate's contract for callers.
    unsafe { declare(lock, Fence::release_at_close) }
}

/// Declares that the leader's work will have ended at the close; see quorate_lock_release_at_close().
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_leadership_release_at_close(
    leadership: *const quorate_leadership_t,
) {
    // SAFETY: the crate's contract for callers.
    unsafe { declare(leadership.cast(), Fence::release_at_close) }
}

/// Frees the lock, for a caller that cannot know whether the work has ended, such as a garbage
/// collector. A lock that was not unlocked is lost, and passes on after its TTL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_lock_abandon(lock: *mut *mut quorate_lock_t) {
    plain((), || {
        // SAFETY: the crate's contract for callers.
        if let Some(state) = unsafe { take(lock) }
            && let (Ok(fence), Ok(Some(()))) = (state.fence(), state.holding.ask(|_| ()))
        {
            fence.set_collectable();
            fence.interrupt();
        }
    });
}

/// Frees the leadership without releasing it; see quorate_lock_abandon().
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_leadership_abandon(leadership: *mut *mut quorate_leadership_t) {
    // SAFETY: the crate's contract for callers.
    unsafe { quorate_lock_abandon(leadership.cast()) }
}
