//! The settings of scheduled backups.

use std::time::Duration;

use super::ServeArguments;
use super::values::period_or;

const DEFAULT_INTERVAL: Duration = Duration::from_secs(3_600);
const MAX_INTERVAL: Duration = Duration::from_secs(366 * 86_400);
const DEFAULT_KEEP: usize = 48;
const DEFAULT_LOG_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupSettings {
    /// A directory, or `s3://BUCKET/PREFIX`.
    pub to: String,
    /// Public keys, as they were given.
    pub encrypt_to: Vec<String>,
    /// Whether the operator has declined encryption.
    pub may_be_plain: bool,
    pub interval: Duration,
    /// Number of backups to keep, at least 1.
    pub keep: usize,
    /// `None`: the log is not archived.
    pub log_interval: Option<Duration>,
}

impl BackupSettings {
    /// `None` without `--backup-to`.
    pub(super) fn of(settings: &ServeArguments) -> Result<Option<Self>, String> {
        let Some(to) = settings.backup_to.clone().filter(|to| !to.is_empty()) else {
            if settings.backup_interval.is_some()
                || settings.backup_encrypt_to.is_some()
                || settings.backup_keep.is_some()
                || settings.backup_log_interval.is_some()
            {
                return Err("'--backup-interval', '--backup-keep', '--backup-encrypt-to' and '--backup-log-interval' have no effect without '--backup-to'; set that too".to_owned());
            }
            return Ok(None);
        };
        let interval = period_or(settings.backup_interval, DEFAULT_INTERVAL);
        if !(Duration::from_secs(1)..=MAX_INTERVAL).contains(&interval) {
            return Err("'--backup-interval' must be from 1 second to 366 days".to_owned());
        }
        let keep = settings.backup_keep.map_or(DEFAULT_KEEP, |count| count.0);
        let log_interval = period_or(settings.backup_log_interval, DEFAULT_LOG_INTERVAL);
        if !log_interval.is_zero()
            && !(Duration::from_secs(1)..=MAX_INTERVAL).contains(&log_interval)
        {
            return Err(
                "'--backup-log-interval' must be 0, or from 1 second to 366 days".to_owned(),
            );
        }
        let log_interval = Some(log_interval).filter(|time| !time.is_zero());
        // Elsewhere an empty value means none. Here it may come from a missing key file, and must not turn encryption off.
        let encrypt_to = settings.backup_encrypt_to.clone().unwrap_or_default();
        if encrypt_to.is_empty()
            && (settings.backup_encrypt_to.is_some()
                || std::env::var_os("QUORATE_BACKUP_ENCRYPT_TO").is_some())
        {
            return Err("'--backup-encrypt-to' is empty; give a public key, or remove the setting for unencrypted backups".to_owned());
        }
        Ok(Some(Self {
            to,
            encrypt_to,
            may_be_plain: settings.backup_unencrypted.unwrap_or_default(),
            interval,
            keep,
            log_interval,
        }))
    }
}
