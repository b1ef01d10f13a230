//! The behaviour that all recipe workloads share: random pauses, cancellations and losses, and recording results.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate::lock::LockGuard;
use quorate::{Client, Error};
use tokio::sync::watch;
use tokio::time::sleep;

use super::History;

/// One task of a replica.
pub(super) struct Worker {
    pub(super) client: Client,
    pub(super) random: fastrand::Rng,
    pub(super) history: Arc<Mutex<History>>,
    /// Changes when the workloads are to stop.
    pub(super) stop: watch::Receiver<()>,
}

impl Worker {
    /// Sleeps for a random time up to `max_ms`, which limits the load. False once the workloads are to stop.
    pub(super) async fn pause(&mut self, max_ms: u64) -> bool {
        sleep(Duration::from_millis(self.random.u64(..max_ms))).await;
        matches!(self.stop.has_changed(), Ok(false))
    }

    pub(super) fn one_in(&mut self, n: u8) -> bool {
        self.random.u8(..n) == 0
    }

    /// Awaits an acquisition. Some are cancelled at about the time of their grant, and all at the stop.
    pub(super) async fn acquire<T>(
        &mut self,
        call: impl Future<Output = Result<T, Error>>,
    ) -> Option<T> {
        let is_cancelled = self.one_in(5);
        let delay = Duration::from_millis(self.random.u64(..100));
        let mut stop = self.stop.clone();
        let result = tokio::select! {
            result = call => result,
            () = sleep(delay), if is_cancelled => return None,
            _ = stop.changed() => return None,
        };
        self.tolerate(result)
    }

    /// Sometimes deletes the guard's key, as the expiry of its lease would, so that losses do not depend on faults.
    pub(super) async fn maybe_lose(&mut self, guard: &LockGuard) {
        if self.one_in(10) {
            let deleted = self.client.delete(guard.key()).await;
            self.tolerate(deleted);
        }
    }

    /// Records an error.
    pub(super) fn tolerate<T>(&self, result: Result<T, Error>) -> Option<T> {
        if let Err(error) = &result {
            self.history
                .lock()
                .errors
                .insert(error.code().name(), error.to_string());
        }
        result.ok()
    }

    /// Records a success or an error. True for a success.
    pub(super) fn count<T>(&self, operation: &'static str, result: Result<T, Error>) -> bool {
        let succeeded = self.tolerate(result).is_some();
        if succeeded {
            *self.history.lock().successes.entry(operation).or_default() += 1;
        }
        succeeded
    }
}
