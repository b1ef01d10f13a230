//! Scheduled backups. The leader saves a snapshot, verifies it, stores it, and deletes the oldest ones. In between it archives
//! the log.
//!
//! The stored files are the only record, so a new leader continues from them. `quorate-server-archive` defines those files.
//!
//! - `leader`: runs the next two during each term; `schedule`: the backups; `archiver`: the log;
//! - `file`: saves and verifies a snapshot; `retention`: deletes old files.

mod archiver;
mod file;
mod leader;
mod retention;
mod schedule;

pub use leader::{destination, run};
pub use quorate_server_archive::Destination;
