//! The settings that only etcd's flags can change.

use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use super::spelling::Spelling;
use crate::{ListenAddress, Role};

/// The default is the behaviour of `quorate serve`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EtcdOptions {
    /// Whether a membership change needs a healthy cluster.
    pub strict_reconfig_check: bool,
    /// `None`: no limit.
    pub max_learners: Option<usize>,
    /// The role that `--proxy` selects.
    pub proxy: Option<Role>,
    /// `--metrics extensive`.
    pub extensive_metrics: bool,
    /// A unary request that takes longer is logged.
    pub slow_request: Option<Duration>,
    pub wal_dir: Option<PathBuf>,
    pub reuse_port: bool,
    pub keepalive: Keepalive,
    /// The local address of connections to other members.
    pub peer_source: Option<IpAddr>,
    /// Empty: stderr.
    pub log_targets: Vec<LogTarget>,
    pub log_rotation: Option<LogRotation>,
    /// Why these settings cannot start a new member. One that has data ignores it.
    pub bootstrap_error: Option<String>,
    pub spelling: Spelling,
    pub(crate) discovery_server_name: String,
    // The others are used up while the flags are read.
    pub(super) listen_http: Vec<ListenAddress>,
    pub(super) binds_peer_source: bool,
    pub(super) warnings: Vec<String>,
}

/// HTTP/2 pings to clients. A zero disables them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Keepalive {
    pub(super) interval: Duration,
    pub timeout: Duration,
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
    pub fn interval(self) -> Option<Duration> {
        let is_enabled = !self.interval.is_zero() && !self.timeout.is_zero();
        is_enabled.then(|| self.interval.max(Duration::from_secs(1)))
    }
}

/// One of `--log-outputs`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LogTarget {
    Stderr,
    Stdout,
    File(PathBuf),
}

/// `--log-rotation-config-json`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Deserialize)]
#[serde(default)]
pub struct LogRotation {
    /// In MiB; 0 means 100.
    maxsize: u32,
    /// In days; 0 means no limit.
    pub maxage: i64,
    /// 0 means no limit.
    pub maxbackups: i64,
    pub compress: bool,
}

impl LogRotation {
    pub fn max_bytes(self) -> u64 {
        u64::from(if self.maxsize == 0 { 100 } else { self.maxsize }) << 20
    }
}
