//! The settings that only etcd's flags can change.

use std::time::Duration;

use crate::config::Role;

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
}
