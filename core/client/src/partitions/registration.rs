//! The instance of a worker that takes calls. Its metadata states the worker's partitions.

use std::future::pending;

use quorate_partition::routing::{METADATA, max_bytes};
use quorate_types::{Backoff, Error, ErrorCode};

use super::Partitions;
use super::worker::Worker;
use crate::InstanceUpdate;
use crate::notice::notice;

/// Checks that the instance is valid, and that its metadata has room for any share.
pub(super) fn check(group: &Partitions) -> Result<(), Error> {
    let Some(registration) = &group.registration else {
        return Ok(());
    };
    group.client.check_registration(registration)?;
    let bytes = max_bytes(group.count);
    let largest = registration.clone().metadata(METADATA, "-".repeat(bytes));
    group.client.check_registration(&largest).map_err(|error| {
        let problem = format!(
            "the partitions need {bytes} bytes of the metadata: {}",
            error.message()
        );
        group.error(error.code(), problem)
    })
}

/// Keeps the instance registered and current, from the worker's first join on. Returns an error that no retry can cure.
pub(super) async fn maintain(worker: &Worker) -> Error {
    let Some(registration) = &worker.group.registration else {
        return pending().await;
    };
    let (mut statement, mut backoff) = (worker.statement.subscribe(), Backoff::default());
    let _ = statement.wait_for(Option::is_some).await;
    let mut registered: Option<crate::Registered> = None;
    loop {
        let value = statement.borrow_and_update().clone().unwrap_or_default();
        let current = registration.clone().metadata(METADATA, value);
        let result = if let Some(registered) = &registered {
            let update = InstanceUpdate {
                metadata: Some(current.into_metadata()),
                ..InstanceUpdate::default()
            };
            registered.update(update).await
        } else {
            let result = worker.group.client.register(current).await;
            result.map(|handle| registered = Some(handle))
        };
        match result {
            // A registration that another program has replaced keeps the change for its return.
            Err(error)
                if error.code() == ErrorCode::NotFound
                    && registered
                        .as_ref()
                        .is_some_and(crate::Registered::is_active) =>
            {
                let _ = statement.changed().await;
            }
            Ok(()) => {
                backoff.reset();
                let _ = statement.changed().await;
            }
            Err(error) if error.code() == ErrorCode::NotFound => {
                notice!(
                    "{}: calls no longer reach this worker: {error}",
                    worker.group
                );
                return pending().await;
            }
            Err(error) => {
                if let Err(error) = worker.retry_after(error, &mut backoff).await {
                    return error;
                }
            }
        }
    }
}
