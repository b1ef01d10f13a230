//! Raises the `NOSPACE` alarm through the log when [`Space`] reports a shortage on this member, and clears it when
//! there is room again. Logs a warning as the quota gets near.
//!
//! The alarm stops the whole cluster. So a full disk raises it only if no majority has room, a follower does not
//! raise it for its own lag, and the leader clears the alarm of a member that cannot do so itself.

use std::time::{Duration, Instant};

use quorate_proto::etcdserverpb::AlarmType;
use quorate_proto::etcdserverpb::alarm_request::AlarmAction;
use quorate_server_base::quota::QUOTA_ADVICE;

use crate::member::Member;
use crate::member::disk::is_working;
use crate::member::quota::{Shortage, Space};

/// Interval between checks. Writes between two checks can exceed the quota.
const EVERY: Duration = Duration::from_millis(250);
/// The least time between two warnings that the quota is near.
const WARNING_INTERVAL: Duration = Duration::from_secs(600);
/// Under `quorate etcd`, how long the alarm stays once there is space. etcd's procedure ends with `alarm disarm`, and
/// scripts expect that to find the alarm.
const DISARM_GRACE: Duration = Duration::from_secs(10);

/// Number of consecutive surveys that must agree, since a single response may be late.
const SURVEYS: u32 = 3;

/// Watches until this future is dropped.
pub async fn keep(member: Member) {
    Box::pin(futures::future::join(
        keep_own(&member),
        clear_abandoned(&member),
    ))
    .await;
}

/// Clears the alarms of members that are down, while the others have room. If the data is over the quota, the others
/// have alarms of their own.
async fn clear_abandoned(member: &Member) {
    let mut surveys = 0;
    loop {
        tokio::time::sleep(member.options().timing.election).await;
        let mut alarms = member.store().alarms();
        alarms.retain(|known| known.alarm() == AlarmType::Nospace);
        let is_over_quota = || {
            matches!(
                Space::of(member).shortage(true),
                Some(Shortage::Quota { .. })
            )
        };
        if alarms.is_empty() || !member.node().is_leader() || is_over_quota() {
            surveys = 0;
            continue;
        }
        let survey = member.survey().await;
        let is_down = |id| {
            survey
                .members
                .iter()
                .any(|one| one.id == id && !is_working(one))
        };
        alarms.retain(|known| is_down(known.member_id) && survey.majority_has_room(true));
        surveys = if alarms.is_empty() { 0 } else { surveys + 1 };
        if surveys < SURVEYS {
            continue;
        }
        for known in alarms {
            let cleared = member.set_alarm(AlarmAction::Deactivate, known.member_id, known.alarm);
            if cleared.await.is_ok() {
                let id = format!("{:x}", known.member_id);
                tracing::info!(
                    member = id,
                    "cleared the NOSPACE alarm of a member that is down"
                );
            }
        }
    }
}

/// Whether a follower may be over its quota only because it has yet to apply or finish a compaction.
async fn is_only_lag(member: &Member, has_alarm: bool) -> bool {
    // An alarm that was due stays until there is space: a small compaction must not let writes through.
    if has_alarm || member.node().is_leader() {
        return false;
    }
    member.read_barrier().await.is_err()
        || member.store().is_compacting()
        || !matches!(
            Space::of(member).shortage(false),
            Some(Shortage::Quota { .. })
        )
}

async fn keep_own(member: &Member) {
    let member_id = member.options().member_id;
    let mut warned: Option<Instant> = None;
    // The stored bytes when the alarm was last seen on; `None` once they have grown without it.
    let mut stored_under_alarm = None;
    let mut last_short = Instant::now();
    // The surveys in a row that found no majority with room.
    let mut without_room = 0;
    loop {
        tokio::time::sleep(EVERY).await;
        let store = member.store();
        let is_on = store
            .alarms()
            .iter()
            .any(|known| known.member_id == member_id && known.alarm() == AlarmType::Nospace);
        let space = Space::of(member);
        if space.is_near_quota() && warned.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
            warned = Some(Instant::now());
            tracing::warn!(
                used = space.used(),
                quota = space.quota,
                "the store uses 75% or more of its quota; {QUOTA_ADVICE}"
            );
        }
        let mut shortage = space.shortage(is_on);
        if matches!(shortage, Some(Shortage::Disk { .. })) && member.has_leader() {
            let survey = member.survey().await;
            without_room = if survey.majority_has_room(is_on) {
                0
            } else {
                SURVEYS.min(without_room + 1)
            };
            let is_certain =
                is_on || without_room == SURVEYS || survey.members.iter().all(|one| one.responded);
            shortage = shortage.filter(|_| without_room > 0 && is_certain);
        } else if matches!(shortage, Some(Shortage::Disk { .. })) {
            // A proposal would wait for the next leader, and be outdated by then.
            without_room = 0;
            continue;
        } else {
            without_room = 0;
        }
        if matches!(shortage, Some(Shortage::Quota { .. })) && is_only_lag(member, is_on).await {
            shortage = None;
        }
        if shortage.is_some() {
            last_short = Instant::now();
        }
        // As in etcd, a disarmed alarm returns only with the next write. A full disk does not wait for that.
        let is_disarmed = !is_on
            && matches!(shortage, Some(Shortage::Quota { .. }))
            && stored_under_alarm.is_some_and(|before| space.stored <= before);
        stored_under_alarm = (is_on || is_disarmed).then_some(space.stored);
        let awaits_disarm =
            is_on && member.options().etcd.awaits_disarm && last_short.elapsed() < DISARM_GRACE;
        if shortage.is_some() == is_on || is_disarmed || awaits_disarm {
            continue;
        }
        let action = match shortage {
            Some(_) => AlarmAction::Activate,
            None => AlarmAction::Deactivate,
        };
        let changed = member.set_alarm(action, member_id, AlarmType::Nospace);
        match (changed.await, shortage) {
            (Ok(_), Some(why)) => {
                stored_under_alarm = Some(store.stored_bytes());
                tracing::warn!(%why, "NOSPACE alarm raised: writes that add data are rejected");
            }
            (Ok(_), None) => tracing::info!("NOSPACE alarm cleared: all writes are accepted again"),
            // Without a leader nothing is written anyway.
            (Err(status), _) => {
                tracing::debug!(%status, "cannot update the NOSPACE alarm; will retry")
            }
        }
    }
}
