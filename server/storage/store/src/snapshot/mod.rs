//! Snapshots: the whole state, put away in a file or sent to another member.
//!
//! A snapshot is its magic number; then [parts](quorate_proto::snapshot::Part), each behind its
//! length as a varint: the head, leases, rows in the order of their revisions, the end; then zeros
//! up to a multiple of 512 bytes, and the SHA-256 of all that. etcd's tools expect that much of a
//! snapshot, and no more. A saved one holds what replicas have in common, so that those of one
//! revision are the same on all members; one for a member also says where in the log it is.
//!
//! - `source`: making one while writes go on;
//! - `checksum`: SHA-256, or a faster one between members;
//! - `large_head`: a head whose catalog takes several parts;
//! - `parser`: taking one apart as it comes, and trusting nothing in it;
//! - `filling`: a store's file made of its parts;
//! - `file`: checking a saved one, and restoring it;
//! - `receive`: taking another member's over;
//! - `write_back`: syncing its file meanwhile;
//! - `etcd`: converting from and to etcd's format;
//! - `error`: why a saved one can't be used.

mod checksum;
mod error;
mod etcd;
mod file;
mod filling;
mod large_head;
mod parser;
mod receive;
mod source;
#[cfg(test)]
mod tests;
mod write_back;

pub use error::SnapshotError;
pub use file::{
    HashCheck, Progress, RevisionBump, convert_to_etcd, inspect_snapshot, is_etcd_snapshot,
    restore_edited_snapshot, restore_snapshot,
};
pub use parser::SnapshotSummary;
pub use receive::{Incoming, Received};
pub(crate) use source::Receiver;
pub use source::SnapshotSource;
pub use source::replay::Replay;

/// What a snapshot begins with.
const MAGIC: &[u8; 8] = b"quorsnap";
/// The format that this version writes, and the newest that it reads. Each older one is a subset.
const FORMAT: u32 = 6;
/// What is before the checksum is a multiple of it.
const BLOCK: usize = 512;
/// The length of the checksum.
const CHECKSUM: usize = 32;
/// No part is longer. Each row and each document came with a request, which is far smaller.
const LARGEST_PART: usize = 256 << 20;
/// About how much is read at a time, in bytes.
const PIECE: usize = 256 << 10;
/// How many leases are in a part.
const LEASES_PER_PART: usize = 4096;
/// No revision, version or log index gets this far, and counting on from here cannot overflow.
const MAX_REVISION: i64 = 1 << 62;
