//! Saved snapshots, and those for another member.

mod contents;
mod etcd;
mod received;
mod saved;
