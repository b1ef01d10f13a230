//! The keys of a group, relative to its prefix. Their order lets one range serve each reader.

/// Followed by a partition: its checkpoint.
pub const CHECKPOINTS: &str = "checkpoints/";
/// Followed by a partition: the id of its owner, on that worker's lease. A status reads all keys from here on.
pub const OWNERS: &str = "owners/";
/// Followed by a partition that nobody may own. The coordinator reads all keys from here on.
pub const PAUSED: &str = "paused/";
/// Followed by a worker's id: its [`Plan`](crate::records::Plan).
pub const PLANS: &str = "plans/";
/// The [`Set`](crate::records::Set).
pub const SET: &str = "set";
/// Followed by a name in the set.
pub const NAMES: &str = "set/";
/// Followed by a worker's id: its [`Worker`](crate::records::Worker) record, on its lease.
pub const WORKERS: &str = "workers/";
