//! Work that may take long, away from the thread that serves others.

use tokio_util::task::AbortOnDropHandle;

use crate::service_error::ServiceError;

/// Does it on a thread of its own. A caller that gives up takes it out of the queue.
pub async fn away<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, ServiceError> + Send + 'static,
) -> Result<T, ServiceError> {
    let permit = quorate_scheduler::blocking_permit().await;
    let work = move || {
        let _permit = permit;
        work()
    };
    AbortOnDropHandle::new(tokio::task::spawn_blocking(work))
        .await
        .map_err(|error| ServiceError::internal(format!("a request handler panicked: {error}")))?
}
