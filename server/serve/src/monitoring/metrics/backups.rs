//! The metrics of scheduled backups and their log archive.

use std::fmt;

use quorate_server_api::sheet::Sheet;

use super::Watched;

impl Watched {
    pub(super) fn backups(&self, to: &mut Sheet<'_>) -> fmt::Result {
        let state = self.member.backups().lock().clone();
        let seconds = |unix_ms: Option<u64>| unix_ms.unwrap_or(0) as f64 / 1e3;
        to.gauge(
            "quorate_backup_last_success_timestamp_seconds",
            "Unix time of the newest scheduled backup; 0 without one, and on every member but the leader",
            seconds(state.stored_at_ms),
        )?;
        to.counter(
            "quorate_backup_failures",
            "Scheduled backups that have failed on this member",
            state.failures,
        )?;
        to.gauge(
            "quorate_backup_log_last_success_timestamp_seconds",
            "Latest Unix time at which the log archive had every write; 0 without an archive, and on every member but the leader",
            seconds(state.archived_at_ms),
        )?;
        to.counter(
            "quorate_backup_log_failures",
            "Writes to the log archive that have failed on this member",
            state.log_failures,
        )?;
        to.counter(
            "quorate_backup_log_gaps",
            "Times that this member could not continue the log archive, and began again with a new backup",
            state.log_gaps,
        )
    }
}
