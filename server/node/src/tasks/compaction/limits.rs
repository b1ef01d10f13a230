//! The usage that compaction keeps the store below. All members hold the same rows, so the leader follows the one with
//! the least room.

use std::time::Duration;

use parking_lot::Mutex;
use quorate_proto::v1::MemberReport;

use crate::member::Member;
use crate::member::quota::Space;

const INTERVAL: Duration = Duration::from_millis(500);
/// A steady store needs a survey only so often, for a member that restarts with a smaller quota or loses disk space.
const STEADY_ROUNDS: u64 = 10;
/// The usage counts as steady while it moves by less than this fraction of the limit.
const STEADY_DIVISOR: u64 = 16;

/// Limits on this member's usage, in bytes; `u64::MAX` if there is none.
#[derive(Clone, Copy)]
pub(super) struct Limits {
    pub(super) quota: u64,
    /// See [`Space::disk_limit`].
    disk: u64,
}

impl Limits {
    fn new(quota: u64, disk: Option<u64>) -> Self {
        Self {
            quota: if quota == 0 { u64::MAX } else { quota },
            // A member without a quota keeps all history, whatever its disk.
            disk: disk.filter(|_| quota > 0).unwrap_or(u64::MAX),
        }
    }

    fn min(self, other: Self) -> Self {
        Self {
            quota: self.quota.min(other.quota),
            disk: self.disk.min(other.disk),
        }
    }

    pub(super) fn least(self) -> u64 {
        self.quota.min(self.disk)
    }
}

/// The least limits among the other members that are up, while this member leads.
#[derive(Default)]
pub(super) struct OthersLimits(Mutex<Option<Limits>>);

impl OthersLimits {
    /// The limits for a member with this space.
    pub(super) fn with_own(&self, space: Space) -> Limits {
        let own = Limits::new(space.quota, space.disk_limit());
        self.0.lock().map_or(own, |others| own.min(others))
    }

    /// Surveys the members until this future is dropped.
    pub(super) async fn follow(&self, member: &Member) {
        let mut surveyed_at: Option<u64> = None;
        for round in 0_u64.. {
            tokio::time::sleep(INTERVAL).await;
            if !member.node().is_leader() {
                (surveyed_at, *self.0.lock()) = (None, None);
                continue;
            }
            let space = Space::of(member);
            let tolerance = self.with_own(space).least() / STEADY_DIVISOR;
            let is_steady = surveyed_at.is_some_and(|then| space.used().abs_diff(then) < tolerance)
                && member.store().alarms().is_empty();
            if !is_steady || round % STEADY_ROUNDS == 0 {
                surveyed_at = Some(space.used());
                let least = survey(member).await;
                *self.0.lock() = least;
            }
        }
    }
}

async fn survey(member: &Member) -> Option<Limits> {
    let members = member.survey().await.members.into_iter();
    let (own, others): (Vec<_>, Vec<_>) =
        members.partition(|one| one.id == member.options().member_id);
    let own = own.first()?.report.as_ref()?;
    let limits = others
        .iter()
        .filter_map(|other| in_own_bytes(member, own, other.report.as_ref()?));
    limits.reduce(Limits::min)
}

/// The usage at which a snapshot of this member has that size. `None` if the part that no compaction frees is larger.
fn usage_for_snapshot(member: &Member, size: u64) -> Option<u64> {
    let excess = member.store().copy_bytes().saturating_sub(size);
    Space::of(member)
        .used()
        .checked_sub(excess)
        .filter(|usage| *usage > 0)
}

/// The usage of this member at which the other reaches its limits. Another release may count the same rows as up to twice
/// as large. Between equal releases, a higher usage is only lag, which more compaction would not cure.
fn in_own_bytes(member: &Member, own: &MemberReport, other: &MemberReport) -> Option<Limits> {
    let (ours, theirs) = (own.status.as_ref()?, other.status.as_ref()?);
    let ratio = match own.version == other.version {
        true => 1.0,
        false => (ours.db_size_in_use as f64 / theirs.db_size_in_use.max(1) as f64).clamp(0.5, 1.0),
    };
    let quota = (theirs.db_size_quota as f64 * ratio) as u64;
    let for_snapshot = other
        .snapshot_room_bytes
        .and_then(|room| usage_for_snapshot(member, room));
    let disk = other.disk_limit_bytes.into_iter().chain(for_snapshot).min();
    Some(Limits::new(quota, disk))
}
