//! The settings that only etcd's flags can change.

use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use super::spelling::Spelling;
use crate::config::{ListenAddress, Role};

/// The default is the behaviour of `quorate serve`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct EtcdOptions {
    /// Whether a membership change needs a healthy cluster.
    pub(crate) strict_reconfig_check: bool,
    /// `None`: no limit.
    pub(crate) max_learners: Option<usize>,
    /// The role that `--proxy` selects.
    pub(crate) proxy: Option<Role>,
    /// `--metrics extensive`.
    pub(crate) extensive_metrics: bool,
    /// A unary request that takes longer is logged.
    pub(crate) slow_request: Option<Duration>,
    pub(crate) wal_dir: Option<PathBuf>,
    pub(crate) reuse_port: bool,
    pub(crate) keepalive: Keepalive,
    /// The local address of connections to other members.
    pub(crate) peer_source: Option<IpAddr>,
    /// Empty: stderr.
    pub(crate) log_targets: Vec<LogTarget>,
    pub(crate) log_rotation: Option<LogRotation>,
    /// Why these settings cannot start a new member. One that has data ignores it.
    pub(crate) bootstrap_error: Option<String>,
    pub(crate) spelling: Spelling,
    pub(in crate::config) discovery_server_name: String,
    // The others are used up while the flags are read.
    pub(super) listen_http: Vec<ListenAddress>,
    pub(super) binds_peer_source: bool,
    pub(super) warnings: Vec<String>,
}

/// HTTP/2 pings to clients. A zero disables them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Keepalive {
    pub(super) interval: Duration,
    pub(crate) timeout: Duration,
}

impl Default for Keepalive {
    fn default() -> Self {
        Self {
            interval: Duration::from_secs(30),
            timeout: Duration::from_secs(20),
        }
    }
}

impl Keepalive {
    /// The idle time before a ping. gRPC for Go has the same minimum.
    pub(crate) fn interval(self) -> Option<Duration> {
        let is_enabled = !self.interval.is_zero() && !self.timeout.is_zero();
        is_enabled.then(|| self.interval.max(Duration::from_secs(1)))
    }
}

/// One of `--log-outputs`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum LogTarget {
    Stderr,
    Stdout,
    File(PathBuf),
}

/// `--log-rotation-config-json`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Deserialize)]
#[serde(default)]
pub(crate) struct LogRotation {
    /// In MiB; 0 means 100.
    maxsize: u32,
    /// In days; 0 means no limit.
    pub(crate) maxage: i64,
    /// 0 means no limit.
    pub(crate) maxbackups: i64,
    pub(crate) compress: bool,
}

impl LogRotation {
    pub(crate) fn max_bytes(self) -> u64 {
        u64::from(if self.maxsize == 0 { 100 } else { self.maxsize }) << 20
    }
}
