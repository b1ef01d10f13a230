//! The client against a real etcd. Set `QUORATE_ETCD` to the path of an etcd binary, with
//! etcdctl beside it, and pass `--ignored`, as `make test-foreign` does.
//!
//! etcd before 3.5.7 can crash when a read-only transaction is cancelled. Tests that cancel requests in flight have
//! `at_any_point` in their names, and need a newer etcd or Quorate.

mod auth;
mod barriers;
mod config;
mod elections;
mod keys;
mod locks;
mod partitions;
mod schedules;
mod server;
mod shared_locks;
mod worker_loop;
