//! Publishes the applied users and roles to the threads that serve requests.
//!
//! A new state is published before the keys that were written after it. So whoever reads keys and then finds the
//! [epoch](AuthFeed::epoch) unchanged has read nothing that the rights it checked earlier do not cover.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use arc_swap::ArcSwap;
use quorate_auth::AuthState;
use tokio::sync::watch;

/// The newest [`AuthState`], readable without a lock. Clones share it.
#[derive(Clone, Default)]
pub struct AuthFeed(Arc<Shared>);

#[derive(Default)]
struct Shared {
    state: ArcSwap<AuthState>,
    epoch: AtomicU64,
    changes: watch::Sender<()>,
}

impl AuthFeed {
    /// Looks at the newest state, without touching a reference count that threads share.
    pub fn with<T>(&self, look: impl FnOnce(&AuthState) -> T) -> T {
        look(&self.0.state.load())
    }

    /// The newest state.
    #[must_use]
    pub fn state(&self) -> Arc<AuthState> {
        self.0.state.load_full()
    }

    /// Grows with every signal.
    #[must_use]
    pub fn epoch(&self) -> u64 {
        self.0.epoch.load(Ordering::SeqCst)
    }

    /// Signals after each change.
    #[must_use]
    pub fn changes(&self) -> watch::Receiver<()> {
        self.0.changes.subscribe()
    }

    /// Makes streams check their rights again.
    pub fn signal(&self) {
        self.0.epoch.fetch_add(1, Ordering::SeqCst);
        self.0.changes.send_replace(());
    }

    pub(crate) fn of(state: &Arc<AuthState>) -> Self {
        let feed = Self::default();
        feed.publish(state);
        feed
    }

    /// Makes this the newest state, and signals if it is another one.
    pub fn publish(&self, state: &Arc<AuthState>) {
        if !Arc::ptr_eq(&self.0.state.load(), state) {
            self.0.state.store(Arc::clone(state));
            self.signal();
        }
    }
}
