//! The conditions on scheduled backups.

use std::time::Instant;

use quorate_proto::v1::BackupReport;

use crate::rules::{Condition, Finding};

pub(crate) const NAMES: [&str; 2] = ["BackupFailed", "BackupLate"];

/// The state of a member's backups. The default is for a member that takes none.
#[derive(Clone, Debug, Default)]
pub struct Backups {
    /// Whether it has `--backup-to`.
    pub is_enabled: bool,
    /// A hash of the keys in `--backup-encrypt-to`.
    pub keys_id: Option<u64>,
    /// Whether it leads, and has finished its first look at the stored backups. Until then alerts neither fire nor resolve.
    pub is_known: bool,
    /// Why the latest backup has failed, if it has.
    pub failure: Option<String>,
    /// The same, for the log archive.
    pub log_failure: Option<String>,
    /// When the newest backup is two intervals old.
    pub late_from: Option<Instant>,
    /// The time of the newest backup, in Unix ms.
    pub stored_at_ms: Option<u64>,
    /// The latest time at which the log archive had every applied entry, in Unix ms.
    pub archived_at_ms: Option<u64>,
    /// The backups that have failed since the member started.
    pub failures: u64,
    /// The same, for writes to the log archive.
    pub log_failures: u64,
    /// How often it could not continue the log archive.
    pub log_gaps: u64,
}

impl Backups {
    /// Becomes the state of a member that takes backups, but does not lead.
    pub fn stand_by(&mut self) {
        *self = Self {
            is_enabled: true,
            keys_id: self.keys_id,
            failures: self.failures,
            log_failures: self.log_failures,
            log_gaps: self.log_gaps,
            ..Self::default()
        };
    }

    /// `None` if the member takes no backups.
    pub fn report(&self, now: Instant) -> Option<BackupReport> {
        self.is_enabled.then(|| BackupReport {
            failure: self.failure.clone().or_else(|| self.log_failure.clone()),
            is_late: self.late_from.is_some_and(|from| now >= from),
            keys_id: self.keys_id,
            stored_at_ms: self.stored_at_ms,
            archived_at_ms: self.archived_at_ms,
        })
    }

    /// The conditions that hold at `now`, or are unknown.
    pub fn findings(&self, now: Instant) -> Vec<Finding> {
        let Some(report) = self.report(now) else {
            return Vec::new();
        };
        let late = report
            .is_late
            .then(|| "no backup has been stored for twice --backup-interval".to_owned());
        let finding = |(name, summary): (&'static str, Option<String>)| {
            let unknown = (!self.is_known).then_some(Condition::Unknown);
            let condition = summary.map(Condition::Holds).or(unknown)?;
            Some(Finding::of_cluster(name, condition))
        };
        NAMES
            .into_iter()
            .zip([report.failure, late])
            .filter_map(finding)
            .collect()
    }
}
