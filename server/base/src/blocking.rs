//! Runs blocking work off the threads that serve requests.

use tokio::sync::oneshot;
use tokio_util::task::AbortOnDropHandle;

use crate::service_error::ServiceError;

/// Runs `work` on a blocking thread. Dropping the future cancels the work if it has not started.
pub async fn away<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, ServiceError> + Send + 'static,
) -> Result<T, ServiceError> {
    let (sender, receiver) = oneshot::channel();
    run(Box::new(move || drop(sender.send(work())))).await?;
    receiver.await.map_err(panicked)?
}

/// Spawns the work. This function is not generic, because tokio's task code is large, and would be compiled again for
/// each caller.
async fn run(work: Box<dyn FnOnce() + Send>) -> Result<(), ServiceError> {
    let permit = quorate_scheduler::blocking_permit().await;
    let work = move || {
        let _permit = permit;
        work();
    };
    AbortOnDropHandle::new(tokio::task::spawn_blocking(work))
        .await
        .map_err(panicked)
}

fn panicked(error: impl std::fmt::Display) -> ServiceError {
    ServiceError::internal(format!("a request handler panicked: {error}"))
}
