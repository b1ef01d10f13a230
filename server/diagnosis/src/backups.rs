//! The findings on scheduled backups.

use quorate_proto::v1::BackupReport;

use super::checks::{Finding, error, warning};
use super::view::{ClusterView, MemberView};

fn report(member: &MemberView) -> Option<&BackupReport> {
    member.report.as_ref()?.backups.as_ref()
}

impl ClusterView {
    /// The leader's report, if it takes backups.
    pub fn backups(&self) -> Option<&BackupReport> {
        self.leader_report()?.backups.as_ref()
    }

    /// The findings on the cluster's scheduled backups.
    pub fn backup_findings(&self) -> Vec<Finding> {
        let mut findings = Vec::new();
        if let Some(report) = self.backups() {
            findings.extend(report.failure.iter().map(|failure| {
                error(
                    "backup_failed",
                    failure.as_str(),
                    "check the location in --backup-to, its free space and the leader's access to it; the leader tries again by itself",
                )
            }));
            findings.extend(report.is_late.then(|| {
                warning(
                    "backup_late",
                    "no backup has been stored for twice --backup-interval",
                    "read the leader's log; if a backup takes longer than the interval, raise --backup-interval",
                )
            }));
        }
        let without = self
            .voters()
            .filter(|voter| voter.report.is_some() && report(voter).is_none());
        let without = Vec::from_iter(without.map(MemberView::label)).join(", ");
        if !without.is_empty() && self.members.iter().any(|member| report(member).is_some()) {
            findings.push(warning(
                "backup_not_everywhere",
                format!("no backups are taken while one of these voters leads: {without}"),
                "set the same --backup-to on every voter",
            ));
        }
        let keys = Vec::from_iter(
            self.voters()
                .filter_map(report)
                .map(|report| report.keys_id),
        );
        if keys.iter().any(|id| *id != keys[0]) {
            findings.push(warning(
                "backup_keys_differ",
                "whether and to which keys backups are encrypted depends on the voter that leads",
                "set the same --backup-encrypt-to on every voter",
            ));
        }
        findings
    }
}
