//! Partitions: the rules by which a group of workers divides them. No I/O and no clock.
//!
//! The assignment is separate from ownership. One worker, the *coordinator*, writes a *plan* for each worker
//! ([`Group::replan`]). Each worker claims and releases the owner keys of its plan ([`Share`]). Only those keys
//! exclude, so plans that are stale or half written cost time, but never give a partition two owners.
//!
//! ```text
//!  set, workers/ID ──► Group::replan ──► plans/ID ──► Share ──► owners/PARTITION
//!                      (coordinator)                (worker)         │
//!  a caller's pick ◄── routing::Owners ◄── the instance's metadata ◄─┘
//! ```

mod assignment;
mod group;
pub mod keys;
pub mod records;
pub mod routing;
mod share;
mod status;

pub use group::{Change, Group};
pub use share::{Batch, Ending, RECOVERY, Share};
pub use status::{PartitionState, PartitionStatus, Status, WorkerState, WorkerStatus};

/// The highest count. Two bitmaps of this size fit into an instance's metadata.
pub const MAX_COUNT: u32 = 16_384;
/// The most names in a set. One plan with all of them fits into a request.
pub const MAX_NAMES: usize = 10_000;
/// The most bytes in the name of a partition or a worker.
pub const MAX_NAME_BYTES: usize = 128;
