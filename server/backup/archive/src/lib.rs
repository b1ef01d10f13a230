//! A backup location: snapshots, and the Raft log between them. The leader writes it, and `snapshot restore` reads it.
//!
//! A *history* is a run of log entries that are known to follow each other in one cluster. It has a random id, which is in
//! the names of its backups and log files. Files of different histories are never combined.
//!
//! - `destination`: a directory, or `s3`; `name`: the files' names; `format`: the content of the archive's files;
//! - `encryption`: the age format around any file; `fault`: the kinds of errors;
//! - `range`: the states that a set of files can restore; `plan`: the files for one of them. Both are pure;
//! - `ancestry`: which histories have the same log.

#![allow(missing_docs, reason = "only the server's own crates use this one")]

mod ancestry;
mod destination;
mod encryption;
mod fault;
mod format;
mod name;
mod plan;
mod range;
mod s3;
#[cfg(test)]
mod tests;

pub use destination::{Destination, Receipt, create_private};
pub use encryption::{Identities, Recipients, is_encrypted};
pub use fault::FaultKind;
pub use format::{LogFile, batch_of};
pub use name::{LogName, NO_HISTORY, Name};
pub use plan::{Plan, Stop, Target};
pub use range::Range;

/// Runs work that blocks for a disk.
pub async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> anyhow::Result<T> + Send + 'static,
) -> anyhow::Result<T> {
    tokio::task::spawn_blocking(work).await?
}
