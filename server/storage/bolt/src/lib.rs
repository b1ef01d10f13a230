//! Reads and bulk-writes bbolt files, the format of etcd's snapshots.
//!
//! A file is a sequence of equal pages. The first two are meta pages, which name the root of a B+tree whose entries
//! are the buckets. Each bucket is another B+tree. A node that is larger than a page continues in the next ones.
//!
//! Only what etcd uses is supported: top-level buckets, in little-endian byte order. The [`Reader`] trusts nothing in
//! the file and holds one path of nodes in memory. The [`Writer`] takes sorted entries and never goes back to a page.

mod layout;
mod reader;
#[cfg(test)]
mod tests;
mod writer;

pub use layout::has_magic;
pub use reader::{Error, Reader};
pub use writer::{Bucket, HEADER_BYTES, Writer};
