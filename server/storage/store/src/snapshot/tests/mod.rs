//! Saved snapshots, and those for another member.

mod etcd;
mod received;
mod saved;
