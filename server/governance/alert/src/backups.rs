//! The conditions on scheduled backups.

use std::collections::BTreeMap;
use std::time::Instant;

use crate::rules::{Condition, Finding};

pub(crate) const NAMES: [&str; 2] = ["BackupFailed", "BackupLate"];

/// What the leader knows of its backups. The default is that of a cluster that takes none.
#[derive(Clone, Debug)]
pub struct Backups {
    /// Whether this leader has finished its first look at the stored backups.
    pub is_known: bool,
    /// Why the latest attempt has failed, if it has.
    pub failure: Option<String>,
    /// When the newest backup is two intervals old.
    pub late_from: Option<Instant>,
}

impl Default for Backups {
    fn default() -> Self {
        Self {
            is_known: true,
            ..Self::unknown()
        }
    }
}

impl Backups {
    /// The state of a new leader, under which alerts neither fire nor resolve.
    pub const fn unknown() -> Self {
        Self {
            is_known: false,
            failure: None,
            late_from: None,
        }
    }

    /// The conditions that hold at `now`, or are unknown.
    pub fn findings(&self, now: Instant) -> Vec<Finding> {
        let late = self.late_from.filter(|from| now >= *from);
        let late = late.map(|_| "no backup has been stored for twice --backup-interval".to_owned());
        let finding = |(name, summary): (&'static str, Option<String>)| {
            let unknown = (!self.is_known).then_some(Condition::Unknown);
            Some(Finding {
                name,
                service: None,
                condition: summary.map(Condition::Holds).or(unknown)?,
                pending: None,
                labels: BTreeMap::new(),
            })
        };
        NAMES
            .into_iter()
            .zip([self.failure.clone(), late])
            .filter_map(finding)
            .collect()
    }
}
