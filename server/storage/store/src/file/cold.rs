//! Keeps reads that miss the page cache off the threads that serve clients.
//!
//! A small read is tried in place, under [`if_cached`]. A miss cannot be an I/O error, because redb fails for good after
//! one. So it unwinds, as salsa cancels a query. That is sound in redb 4.4: a read transaction holds no lock while it
//! calls the backend, and caches a page only afterwards (`PagedCachedFile::read`).

use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use tokio::sync::oneshot;

use super::pool;
use crate::store::Store;

/// After so many fetches a read waits for the disk in place, so that it ends however small the cache is.
const MAX_FETCHES: usize = 3;

thread_local! {
    static MUST_NOT_BLOCK: Cell<bool> = const { Cell::new(false) };
}

struct Miss;

/// Runs `read`, unless it needs the disk. It may be cut off at any row, so it must change nothing before its last one.
pub(crate) fn if_cached<R>(read: impl FnOnce() -> R) -> Option<R> {
    let outer = MUST_NOT_BLOCK.replace(true);
    let result = catch_unwind(AssertUnwindSafe(read));
    MUST_NOT_BLOCK.set(outer);
    match result {
        Ok(result) => Some(result),
        Err(payload) if payload.is::<Miss>() => None,
        Err(panic) => resume_unwind(panic),
    }
}

/// Exempts work that must not be cut off from an enclosing [`if_cached`].
pub(super) fn may_block(work: impl FnOnce()) {
    let outer = MUST_NOT_BLOCK.replace(false);
    work();
    MUST_NOT_BLOCK.set(outer);
}

/// Whether this thread is within [`if_cached`].
pub(super) fn must_not_block() -> bool {
    MUST_NOT_BLOCK.get()
}

/// Ends the enclosing [`if_cached`], if there is one.
pub(super) fn before_blocking() {
    if must_not_block() {
        resume_unwind(Box::new(Miss));
    }
}

impl Store {
    /// Runs a read of a few rows on this thread, and awaits the pages that are not in memory. `read` may run several
    /// times and be cut off at any row, so it must only read. Safe to drop.
    pub async fn read_small<Q, R>(
        &self,
        request: &Q,
        read: impl Fn(&Self, &Q) -> R + Copy + Send + 'static,
    ) -> R
    where
        Q: Clone + Send + 'static,
    {
        for _ in 0..MAX_FETCHES {
            if let Some(response) = if_cached(|| read(self, request)) {
                return response;
            }
            // Only the pages are kept: a response that waits for its caller would be in no memory budget.
            let (store, request) = (self.clone(), request.clone());
            let (done, fetched) = oneshot::channel();
            let _queued = pool::run(
                move || drop(read(&store, &request)),
                move |result| drop(done.send(result)),
            );
            if let Ok(Err(panic)) = fetched.await {
                resume_unwind(panic);
            }
        }
        read(self, request)
    }
}
