//! Shares a result that takes requests to other members, so that their number does not grow with that of the clients.

use std::sync::Arc;
use std::time::Duration;

use quorate_server_base::service_error::ServiceError;
use tokio::sync::Mutex;
use tokio::time::Instant;

/// The newest result of a computation that is the same for every caller.
pub(super) struct Recent<T>(Arc<Mutex<Option<Timed<T>>>>);

type Timed<T> = (Instant, Arc<T>);

impl<T: Send + Sync + 'static> Recent<T> {
    pub(super) fn new() -> Self {
        Self(Arc::default())
    }

    /// Waits for a computation in progress, and runs `compute` only if none has finished within `max_age`.
    pub(super) async fn get(
        &self,
        max_age: Duration,
        compute: impl Future<Output = T> + Send + 'static,
    ) -> Result<Arc<T>, ServiceError> {
        let mut newest = Arc::clone(&self.0).lock_owned().await;
        if let Some((finished, result)) = &*newest
            && finished.elapsed() < max_age
        {
            return Ok(Arc::clone(result));
        }
        // In a task of its own, or clients that give up would each start it again.
        let computing = tokio::spawn(async move {
            let result = Arc::new(compute.await);
            *newest = Some((Instant::now(), Arc::clone(&result)));
            result
        });
        let failed = |error| ServiceError::internal(format!("a request handler panicked: {error}"));
        computing.await.map_err(failed)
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
    }
}
