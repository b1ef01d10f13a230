//! Orders a client's writes after its new watches.
//!
//! A watch without a start revision begins when a server receives it, and a write travels on another stream. So a
//! write waits until every earlier watch has a start revision: from the server's confirmation or, if that is late,
//! pinned by a read. A watch stream that is down therefore never blocks a write.

use std::collections::{BTreeSet, HashMap};

use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::engine::watches::WatchKey;

/// The watches without a start revision that no server has confirmed yet.
#[derive(Clone, Debug, Default)]
pub(super) struct WatchStarts(watch::Sender<State>);

#[derive(Debug, Default)]
struct State {
    waiting: BTreeSet<WatchKey>,
    pinned: HashMap<WatchKey, PinnedStart>,
}

/// The latest revision at which a watch may start.
#[derive(Clone, Debug)]
pub(super) struct PinnedStart {
    pub(super) revision: i64,
    /// Cancelled when the revision's cluster is replaced.
    pub(super) replaced: CancellationToken,
}

impl WatchStarts {
    pub(super) fn add(&self, watch: WatchKey) {
        self.0.send_modify(|state| {
            state.waiting.insert(watch);
        });
    }

    /// Removes a watch that was confirmed or has ended, and returns its pinned start.
    pub(super) fn remove(&self, watch: WatchKey) -> Option<PinnedStart> {
        let mut pinned = None;
        self.0.send_if_modified(|state| {
            pinned = state.pinned.remove(&watch);
            state.waiting.remove(&watch)
        });
        pinned
    }

    /// The newest watch that a write has to wait for.
    pub(super) fn newest(&self) -> Option<WatchKey> {
        self.0.borrow().waiting.last().copied()
    }

    /// Waits until all watches up to `newest` have a start revision.
    pub(super) async fn wait(&self, newest: WatchKey) {
        let started = |state: &State| state.waiting.first().is_none_or(|&oldest| oldest > newest);
        // Cannot fail: `self` is the sender.
        let _ = self.0.subscribe().wait_for(started).await;
    }

    /// Pins the start of all waiting watches up to `newest`.
    pub(super) fn pin(&self, newest: WatchKey, start: &PinnedStart) {
        self.0.send_modify(|state| {
            let later = state.waiting.split_off(&(newest + 1));
            for watch in std::mem::replace(&mut state.waiting, later) {
                state.pinned.insert(watch, start.clone());
            }
        });
    }
}
