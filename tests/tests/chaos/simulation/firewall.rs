//! Resets and refuses connections between simulated members. turmoil cannot tell a refusal from a partition.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use tokio::sync::watch;

/// A pair is the member that connects, and the one that listens.
#[derive(Default)]
struct Rules {
    rejected: BTreeSet<(u64, u64)>,
    /// Dropping a sender resets the pair's connections.
    open: BTreeMap<(u64, u64), watch::Sender<()>>,
    blind: BTreeSet<u64>,
}

thread_local! {
    static RULES: RefCell<Rules> = RefCell::default();
}

pub(super) fn reset(from: u64, to: u64) {
    RULES.with_borrow_mut(|rules| rules.open.remove(&(from, to)));
}

pub(super) async fn until_reset(from: u64, to: u64) {
    let mut open =
        RULES.with_borrow_mut(|rules| rules.open.entry((from, to)).or_default().subscribe());
    let _ = open.changed().await;
}

/// Resets the pair's connections, and refuses new ones.
pub(super) fn reject(from: u64, to: u64) {
    RULES.with_borrow_mut(|rules| rules.rejected.insert((from, to)));
    reset(from, to);
}

pub(super) fn allow(from: u64, to: u64) {
    RULES.with_borrow_mut(|rules| rules.rejected.remove(&(from, to)));
}

pub(super) fn rejects(from: u64, to: u64) -> bool {
    RULES.with_borrow(|rules| rules.rejected.contains(&(from, to)))
}

/// From now on the member starts no election on evidence against a leader, like one of an older release.
pub(super) fn hide_refusals_from(id: u64) {
    RULES.with_borrow_mut(|rules| rules.blind.insert(id));
}

pub(super) fn shows_refusal(from: u64, to: u64) -> bool {
    rejects(from, to) && !is_blind(from)
}

pub(super) fn is_blind(id: u64) -> bool {
    RULES.with_borrow(|rules| rules.blind.contains(&id))
}
