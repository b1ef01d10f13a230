//! Carries out what the engine decides: connections, calls, streams, tasks.

mod cache_file;
pub(crate) mod cache_names;
pub(crate) mod call;
pub(crate) mod channel;
mod cluster;
mod config_file;
pub(crate) mod connection;
pub(crate) mod connector;
pub(crate) mod dialer;
pub(crate) mod disk;
pub(crate) mod duplex;
pub(crate) mod holders;
pub(crate) mod installation;
pub(crate) mod leader_check;
pub(crate) mod leases;
mod login;
mod multiplex;
mod policy_file;
pub(crate) mod promotion;
pub(crate) mod protocol;
pub(crate) mod reachability;
pub(crate) mod servers;
pub(crate) mod session;
pub(crate) mod silence;
pub(crate) mod sites;
mod socket;
pub(crate) mod tls_outage;
mod transport;
pub(crate) mod watch_buffer;
mod watch_starts;
pub(crate) mod watches;

use std::time::Instant;

/// The monotonic time the engine is given; follows tokio's clock, so that tests can hold it.
pub(crate) fn now() -> Instant {
    tokio::time::Instant::now().into_std()
}
