//! Ends a program's own retry loop when it has no untried instance left.
//!
//! That loop picks with the tried ids excluded, and then asks `may_retry`. A pick ignores the exclusion rather than
//! fail, and `may_retry` is not given the pick, so the thread remembers whether its latest pick was such a repeat.
//! Any report forgets it: a program that asks before it picks gets the budget's answer alone.

use std::cell::Cell;

use quorate::Pick;
use quorate_types::worker;

thread_local! {
    static IS_REPEAT: Cell<bool> = const { Cell::new(false) };
}

/// Records this thread's latest pick, which was asked to avoid the ids in `excluded`.
#[inline]
pub fn note_pick(pick: &Pick, excluded: &[&str]) {
    // The id of a worker excludes its whole address.
    let is_picked =
        |id: &&str| *id == pick.id() || worker::endpoint_id(id) == pick.instance().endpoint_id();
    IS_REPEAT.set(excluded.iter().any(is_picked));
}

/// Records that this thread has reported a pick.
#[inline]
pub fn note_report() {
    IS_REPEAT.set(false);
}

/// False once after a repeat. Otherwise the answer of `budget`, which a repeat does not spend.
pub fn may_retry(budget: impl FnOnce() -> bool) -> bool {
    !IS_REPEAT.take() && budget()
}
