//! The quota that the leader compacts for. Any member's alarm stops all writes, so it is the least among the members.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use quorate_proto::v1::MemberReport;

use crate::member::Member;

const INTERVAL: Duration = Duration::from_millis(500);
/// A store that does not change needs no survey, unless a member restarts with a smaller quota.
const IDLE_ROUNDS: u64 = 10;

/// Keeps `quota` current while this member leads, until this future is dropped.
pub(super) async fn follow(member: &Member, quota: &AtomicU64) {
    let mut surveyed = None;
    for round in 0_u64.. {
        tokio::time::sleep(INTERVAL).await;
        let state = Some((member.store().revision(), round / IDLE_ROUNDS));
        if !member.node().is_leader() {
            surveyed = None;
            quota.store(member.options().quota_bytes, Ordering::Relaxed);
        } else if std::mem::replace(&mut surveyed, state) != state {
            let members = member.survey().await.members;
            let own = members
                .iter()
                .find(|one| one.id == member.options().member_id);
            if let Some(own) = own.and_then(|own| own.report.as_ref()) {
                let all = members
                    .iter()
                    .filter_map(|one| in_own_bytes(own, one.report.as_ref()?));
                quota.store(
                    all.fold(member.options().quota_bytes, u64::min),
                    Ordering::Relaxed,
                );
            }
        }
    }
}

/// The usage of this member at which the other reaches its quota. Another release may count the same rows as up to twice
/// as large. Between equal releases, a higher usage is only lag, which more compaction would not cure.
fn in_own_bytes(own: &MemberReport, other: &MemberReport) -> Option<u64> {
    let (ours, theirs) = (own.status.as_ref()?, other.status.as_ref()?);
    let ratio = match own.version == other.version {
        true => 1.0,
        false => (ours.db_size_in_use as f64 / theirs.db_size_in_use.max(1) as f64).clamp(0.5, 1.0),
    };
    (theirs.db_size_quota > 0).then_some((theirs.db_size_quota as f64 * ratio) as u64)
}
