//! The consistent state machine: MVCC, transactions, leases, watches.
//!
//! [`Store::apply`] takes committed commands and is deterministic: the same log gives the same
//! state on every node, however it is cut into batches, and [`Store::hash_kv`] proves it. Below
//! lies redb; semantics and error texts are etcd v3's.
//!
//! A write: [`Store::apply`] runs a batch's commands (`writer`, `apply`, `txn`, `writing`), which add
//! rows to the `memtable`, then publishes a new `view` to readers and hands the changes to the watch
//! hub (`watch`). Meanwhile another thread writes the memtable to the database (`commit`):
//! [`Store::flush`] without sync, [`Store::checkpoint`] with it. After a crash the log is applied
//! again from the last checkpoint.
//!
//! The whole state can be put away in a file, to make a new store of it, and sent to another
//! member, to be taken over there in place of its own; both while writes go on ([`snapshot`]).
//!
//! A read: it takes the newest `view`, the `index` in memory says which revisions it wants as of
//! the view's, and it reads their `rows`. It holds no lock meanwhile. Every page that
//! comes from the disk is checked against a checksum (`integrity`).

mod alarms;
mod apply;
mod auth_feed;
mod authorize;
mod browse;
mod catalog;
mod changed_keys;
mod clock;
mod coalesce;
mod commit;
mod compaction;
mod compare;
pub mod consul;
mod defragment;
mod draft;
mod error;
mod file;
mod hash;
mod holds;
mod index;
mod integrity;
mod key_range;
pub mod kinds;
mod lease_clock;
mod lease_rows;
mod lease_table;
mod leases;
mod lock_keys;
mod memtable;
mod oldest_history;
mod operations;
mod queue;
mod range;
mod read_ahead;
mod record;
mod recovery;
mod response_size;
mod revision;
mod revision_jump;
mod rows;
pub mod snapshot;
mod space;
mod standby;
mod store;
mod tables;
#[cfg(test)]
mod testing;
mod txn;
mod v2;
mod validate;
mod view;
mod watch;
mod writer;
mod writing;

#[cfg(test)]
mod properties;

pub use apply::{AppliedMark, ApplyBatch, CommandWithTime, Outcome, Reply};
pub use auth_feed::AuthFeed;
pub use authorize::changes_rights;
pub use browse::{
    Contender, DeletedKeys, KeyHistory, KeyVersion, Listed, Listing, ListingPage, Lock,
    VisibleKeys, prefix_end,
};
pub use catalog::Catalog;
pub use clock::{Clock, MonotonicClock};
pub use defragment::Defragmentation;
pub use error::{EtcdError, GrpcCode, StoreFault};
pub use hash::HashKv;
pub use lease_table::MAXIMUM_LEASE_TTL;
pub use leases::{DueCheckpoint, LeaseInfo, Leases};
pub use lock_keys::{LockMode, contender_of};
pub use operations::{Counter, Operations, WatchCounts};
pub use queue::{QueueKeys, QueueReadError};
pub use revision_jump::revision_after_recovery;
pub use snapshot::{Incoming, Received};
pub use standby::MAX_MIRROR_BATCH_BYTES;
pub use store::{Store, StoreOptions};
pub use txn::is_read_only;
pub use v2::{V2Keys, V2ReadError};
pub use watch::{StreamOverrun, WatchLimits, WatchStream, watched_key};
