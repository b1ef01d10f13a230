//! The settings that a staging copy ignores, because they may have come with the original's configuration file.

/// One of `--staging-allow`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum OutsideSetting {
    /// The location of --backup-to
    Backups,
    /// The receivers of alerts
    Alerts,
    /// The servers of --eureka-peers
    EurekaPeers,
    /// The keys of --auth-token
    Jwt,
}

impl super::Config {
    /// Whether a setting that is given must have no effect. That is logged.
    pub fn staging_ignores(&self, setting: OutsideSetting) -> bool {
        let is_ignored = self.is_staging && !self.staging_allow.contains(&setting);
        if is_ignored && let Some(value) = clap::ValueEnum::to_possible_value(&setting) {
            let name = value.get_name();
            tracing::warn!(
                "this staging copy ignores its settings for {name}; if they are not the original's, add --staging-allow {name}"
            );
        }
        is_ignored
    }
}
