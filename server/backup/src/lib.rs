//! Scheduled backups. The leader saves a snapshot, verifies it, stores it, and deletes the oldest ones.
//!
//! The stored files are the only record, so a new leader continues the schedule from their names.
//!
//! - `schedule`: when a backup is due, and the state that the alerts read; `name`: the files' names;
//! - `file`: saves and verifies a snapshot; `destination`: a directory, or `s3`.

mod destination;
mod file;
mod name;
mod s3;
mod schedule;

pub use destination::Destination;
pub use schedule::run;

/// Runs work that blocks for a disk.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> anyhow::Result<T> + Send + 'static,
) -> anyhow::Result<T> {
    tokio::task::spawn_blocking(work).await?
}
