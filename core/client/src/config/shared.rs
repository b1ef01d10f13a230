//! The state that a configuration's handles and tasks share, and waiting for it to change.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use antidote::Mutex;
use arc_swap::ArcSwap;
use quorate_types::{Error, ErrorCode};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use crate::engine::config::{ConfigSnapshot, ConfigState, Rejection, Values};
use crate::error::Operation;

pub(super) struct Shared {
    pub(super) prefix: String,
    /// The accepted snapshot, for reads without the lock.
    pub(super) current: ArcSwap<Values>,
    pub(super) state: Mutex<ConfigState>,
    pub(super) changed: Notify,
    /// Cancelled when the configuration or its client is closed.
    pub(super) stop: CancellationToken,
    /// Whether a panic or an exception has closed it.
    pub(super) has_failed: AtomicBool,
    /// Set, under the lock, while the cache file is being changed. `None` without a cache directory.
    pub(super) is_saving: Option<AtomicBool>,
    pub(super) request_timeout: Duration,
}

/// Closes the configuration with its last handle.
pub(super) struct StopOnDrop(pub(super) Arc<Shared>);

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        self.0
            .has_failed
            .fetch_or(std::thread::panicking(), Ordering::Relaxed);
        self.0.stop.cancel();
    }
}

impl Shared {
    pub(super) fn operation(&self) -> Operation<'_> {
        Operation::on("config", self.prefix.as_bytes())
    }

    pub(super) fn closed(&self) -> Error {
        let operation = self.operation();
        let message = format!("{operation}: the configuration or its client is closed");
        Error::new(ErrorCode::Closed, message)
    }

    /// Changes the state, and wakes all waiters.
    pub(super) fn update<T>(&self, change: impl FnOnce(&mut ConfigState) -> T) -> T {
        let result = self.with_state(change);
        self.changed.notify_waiters();
        result
    }

    /// Locks the state. After a new rejection, logs it and wakes all waiters.
    fn with_state<T>(&self, change: impl FnOnce(&mut ConfigState) -> T) -> T {
        let mut state = self.state.lock();
        let before = state.rejection().map(|rejection| rejection.revision);
        let result = change(&mut state);
        let new = state.rejection().filter(|new| Some(new.revision) != before);
        let new = new.cloned();
        drop(state);
        if let Some(Rejection { revision, key, .. }) = new {
            // Without the message: a validator may quote a secret.
            tracing::warn!(
                prefix = ?self.prefix, revision, key = key.map(tracing::field::debug),
                "rejected the newest values of a configuration; its rejection has the reason"
            );
            self.changed.notify_waiters();
        }
        result
    }

    /// Calls `ready` now and after each update, until it returns a value.
    pub(super) async fn wait<T>(&self, mut ready: impl FnMut() -> Option<T>) -> T {
        loop {
            // Created before the check, so that no notification falls in between.
            let changed = self.changed.notified();
            if let Some(value) = ready() {
                return value;
            }
            changed.await;
        }
    }

    pub(super) async fn wait_while_open<T>(
        &self,
        ready: impl FnMut() -> Option<T>,
    ) -> Result<T, Error> {
        tokio::select! {
            biased;
            () = self.stop.cancelled() => Err(self.closed()),
            value = self.wait(ready) => Ok(value),
        }
    }

    pub(super) async fn next_candidate(&self) -> Result<ConfigSnapshot, Error> {
        let candidate = || self.with_state(ConfigState::candidate).transpose();
        self.wait_while_open(candidate).await?
    }

    pub(super) fn accept(&self) {
        self.update(|state| {
            if let Some(snapshot) = state.accept() {
                self.current.store(Arc::clone(&snapshot.0));
            }
        });
    }

    pub(super) fn reject(&self, message: String) {
        self.update(|state| state.reject(None, message));
    }

    pub(super) async fn saved(&self) {
        let Some(is_saving) = &self.is_saving else {
            return;
        };
        let is_saved = || {
            let state = self.state.lock();
            (!state.has_cache_update() && !is_saving.load(Ordering::Relaxed)).then_some(())
        };
        // A slow disk must not keep a program from starting.
        let _ = tokio::time::timeout(self.request_timeout, self.wait(is_saved)).await;
    }
}
