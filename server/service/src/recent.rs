//! Shares a result that takes requests to other members, so that their number does not grow with that of the clients.

use std::sync::Arc;
use std::time::Duration;

use quorate_server_base::service_error::ServiceError;
use tokio::sync::Mutex;
use tokio::time::Instant;

/// An older result does not stand in for one that is late. Members are scraped at least once a minute.
const MAX_STAND_IN_AGE: Duration = Duration::from_secs(90);

/// The newest result of a computation that is the same for every caller.
pub(super) struct Recent<T> {
    /// Locked during a computation.
    turn: Arc<Mutex<()>>,
    newest: Arc<parking_lot::Mutex<Option<Timed<T>>>>,
}

struct Timed<T> {
    started: Instant,
    finished: Instant,
    result: Arc<T>,
}

impl<T: Send + Sync + 'static> Recent<T> {
    pub(super) fn new() -> Self {
        Self {
            turn: Arc::default(),
            newest: Arc::default(),
        }
    }

    /// The newest result, if it was finished within `max_age`.
    pub(super) fn newest(&self, max_age: Duration) -> Option<Arc<T>> {
        self.newest_if(|timed| timed.finished.elapsed() < max_age)
    }

    fn newest_if(&self, is_recent: impl Fn(&Timed<T>) -> bool) -> Option<Arc<T>> {
        let newest = self.newest.lock();
        let recent = newest.as_ref().filter(|timed| is_recent(timed));
        recent.map(|timed| Arc::clone(&timed.result))
    }

    /// Waits for a computation in progress. Runs `compute` only if none has finished within `max_age`, or has started
    /// after this call.
    pub(super) async fn get(
        &self,
        max_age: Duration,
        compute: impl Future<Output = T> + Send + 'static,
    ) -> Result<Arc<T>, ServiceError> {
        let asked = Instant::now();
        let turn = Arc::clone(&self.turn).lock_owned().await;
        let is_recent =
            |timed: &Timed<T>| timed.finished.elapsed() < max_age || timed.started > asked;
        if let Some(result) = self.newest_if(is_recent) {
            return Ok(result);
        }
        // In a task of its own, or clients that give up would each start it again.
        let newest = Arc::clone(&self.newest);
        let computing = tokio::spawn(async move {
            let (started, result) = (Instant::now(), Arc::new(compute.await));
            *newest.lock() = Some(Timed {
                started,
                finished: Instant::now(),
                result: Arc::clone(&result),
            });
            drop(turn);
            result
        });
        let failed = |error| ServiceError::internal(format!("a request handler panicked: {error}"));
        computing.await.map_err(failed)
    }

    /// Like [`get`](Self::get), but after `patience` it returns the previous result, if there is one.
    pub(super) async fn get_or_previous(
        &self,
        max_age: Duration,
        patience: Duration,
        compute: impl Future<Output = T> + Send + 'static,
    ) -> Option<Arc<T>> {
        drop(tokio::time::timeout(patience, self.get(max_age, compute)).await);
        self.newest(MAX_STAND_IN_AGE)
    }
}

#[cfg(test)]
mod tests {
    use futures::future::join_all;
    use tokio::time::{sleep, timeout};

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[tokio::test(start_paused = true)]
    async fn callers_share_one_computation_even_if_the_first_gives_up() {
        let recent = Recent::new();
        let get = |number: u32| {
            recent.get(SECOND, async move {
                sleep(2 * SECOND).await;
                number
            })
        };
        assert!(timeout(SECOND, get(1)).await.is_err());
        for result in join_all([get(2), get(3)]).await {
            assert_eq!(*result.unwrap(), 1);
        }
        sleep(SECOND).await;
        assert_eq!(*get(4).await.unwrap(), 4);
        let late = recent.get_or_previous(Duration::ZERO, SECOND, std::future::pending());
        assert_eq!(late.await.as_deref(), Some(&4));
    }
}
