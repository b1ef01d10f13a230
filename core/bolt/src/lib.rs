//! Reads and bulk-writes bbolt files, the format of etcd's snapshots.
