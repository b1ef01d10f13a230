//! Whether a defragmentation is worthwhile, and whether the cluster can afford one now. Pure.

use std::time::{Duration, Instant};

use quorate_proto::v1::{DiskReport, DiskState, MemberStatus};

const MIN_FREE: u64 = 16 << 20;
/// Without compactions, writes are projected over this many waiting periods. By default that is a day, for a nightly job.
const PROJECTED_PERIODS: f64 = 12.0;

/// The store's file at one moment.
#[derive(Clone, Copy)]
pub(super) struct Sample {
    pub(super) at: Instant,
    pub(super) on_disk: u64,
    pub(super) free: u64,
    /// The compacted revision.
    pub(super) compacted: i64,
}

impl Sample {
    fn has_surplus_after(self, reused: u64) -> bool {
        self.free.saturating_sub(reused) >= MIN_FREE.max(self.on_disk / 3)
    }
}

/// A period in which a third of the file has been free throughout.
#[derive(Clone, Copy)]
pub(super) struct Surplus {
    began: Instant,
    last_compaction: Instant,
    /// The first sample with the most free space.
    peak: Sample,
    now: Sample,
}

impl Surplus {
    /// The period after another sample.
    pub(super) fn with(before: Option<Self>, now: Sample) -> Option<Self> {
        let mut surplus = before.unwrap_or(Self {
            began: now.at,
            last_compaction: now.at,
            peak: now,
            now,
        });
        if now.compacted != surplus.now.compacted {
            surplus.last_compaction = now.at;
        }
        if now.free > surplus.peak.free {
            surplus.peak = now;
        }
        now.has_surplus_after(0).then_some(Self { now, ..surplus })
    }

    /// Whether it has lasted for `after`, and either until a later compaction, or writes are too slow to end it.
    pub(super) fn is_lasting(self, after: Duration) -> bool {
        let (began, peak, now) = (self.began, self.peak, self.now);
        let seconds = (now.at - peak.at).as_secs_f64().max(f64::EPSILON);
        let rate = (peak.free - now.free) as f64 / seconds;
        let reused = rate * after.as_secs_f64() * PROJECTED_PERIODS;
        self.last_compaction - began >= after
            || (now.at - began >= after && now.has_surplus_after(reused as u64))
    }
}

/// Why a worthwhile defragmentation waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Obstacle {
    #[error("the disk has no room for a copy of the store")]
    NoRoom,
    #[error("member {0:x} does not respond")]
    Down(u64),
    #[error("member {0:x} is catching up, or has no leader")]
    Behind(u64),
    #[error("the disk of member {0:x} is slow")]
    SlowDisk(u64),
    #[error("another member has its turn")]
    Taken,
}

/// The highest commit index that a member knows.
pub(super) fn committed(members: &[MemberStatus]) -> u64 {
    let statuses = members
        .iter()
        .filter_map(|member| member.report.as_ref()?.status.as_ref());
    statuses.map(|status| status.raft_index).max().unwrap_or(0)
}

/// The reason why the member `own` cannot start, if any. All members must have applied what was `committed` at the
/// previous survey.
pub(super) fn obstacle(own: u64, members: &[MemberStatus], committed: u64) -> Option<Obstacle> {
    let unwell = members.iter().find_map(|member| {
        let Some(report) = &member.report else {
            return Some(Obstacle::Down(member.id));
        };
        let status = report.status.as_ref();
        if status.is_none_or(|status| status.leader == 0 || status.raft_applied_index < committed) {
            return Some(Obstacle::Behind(member.id));
        }
        let disk = report.disk.as_ref().map(DiskReport::state);
        matches!(disk, Some(DiskState::Slow | DiskState::Hung))
            .then_some(Obstacle::SlowDisk(member.id))
    });
    let others = members.iter().filter(|member| member.id != own);
    let is_taken = others
        .filter_map(|member| member.report.as_ref())
        .any(|report| report.is_defragmenting);
    unwell.or(is_taken.then_some(Obstacle::Taken))
}

#[cfg(test)]
mod tests {
    use quorate_proto::etcdserverpb::StatusResponse;
    use quorate_proto::v1::MemberReport;

    use super::*;

    /// The first minute of a week in which a defragmentation is due. Of a file of `size` MiB, `idle` MiB are always
    /// free. A compaction frees another `churn` MiB every `period` minutes, which writes reuse until the next.
    fn due(size: u64, idle: u64, churn: u64, period: u64) -> Option<u64> {
        let (start, mut surplus) = (Instant::now(), None);
        (0..7 * 1440).find(|minute| {
            let sample = Sample {
                at: start + Duration::from_secs(minute * 60),
                on_disk: size << 20,
                free: (idle + churn - churn * (minute % period) / period) << 20,
                compacted: (minute / period).cast_signed(),
            };
            surplus = Surplus::with(surplus, sample);
            surplus.is_some_and(|surplus| surplus.is_lasting(Duration::from_secs(2 * 3600)))
        })
    }

    #[test]
    fn space_that_the_next_period_reuses_stays() {
        for period in [5, 60, 119, 121, 360, 1440] {
            assert_eq!(due(30_000, 0, 27_000, period), None, "{period}");
            assert_eq!(due(30_000, 5_000, 20_000, period), None, "{period}");
        }
    }

    #[test]
    fn a_third_that_stays_free_is_returned() {
        assert_eq!(due(30_000, 10_000, 0, u64::MAX), Some(120));
        assert_eq!(due(30_000, 10_000, 15_000, 5), Some(120));
        assert_eq!(due(30_000, 10_000, 15_000, 1440), Some(1440));
        assert_eq!(due(30_000, 20_000, 1_000, 1440), Some(120));
        assert_eq!(due(30_000, 9_999, 0, 5), None);
        assert_eq!(due(16, 15, 0, 5), None);
    }

    #[test]
    fn every_member_must_be_current_and_no_other_may_defragment() {
        let report = |leader, raft_applied_index, disk: DiskState, is_defragmenting| MemberReport {
            status: Some(StatusResponse {
                leader,
                raft_applied_index,
                ..StatusResponse::default()
            }),
            disk: Some(DiskReport {
                state: disk.into(),
                ..DiskReport::default()
            }),
            is_defragmenting,
            ..MemberReport::default()
        };
        let healthy = DiskState::Healthy;
        for (other, expected) in [
            (Some(report(1, 9, healthy, false)), None),
            (Some(report(1, 9, healthy, true)), Some(Obstacle::Taken)),
            (
                Some(report(1, 8, healthy, false)),
                Some(Obstacle::Behind(2)),
            ),
            (
                Some(report(0, 9, healthy, false)),
                Some(Obstacle::Behind(2)),
            ),
            (
                Some(report(1, 9, DiskState::Hung, false)),
                Some(Obstacle::SlowDisk(2)),
            ),
            (None, Some(Obstacle::Down(2))),
        ] {
            let members =
                [(1, Some(report(1, 9, healthy, true))), (2, other)].map(|(id, report)| {
                    MemberStatus {
                        id,
                        report,
                        ..MemberStatus::default()
                    }
                });
            assert_eq!(obstacle(1, &members, 9), expected);
        }
    }
}
