//! Watches over the space this member has, and tells all members when it has none left, and when it has again: as
//! [`Space`] says, through the log. Logs a warning before that.

use std::time::{Duration, Instant};

use quorate_auth::Actor;
use quorate_proto::etcdserverpb::alarm_request::AlarmAction;
use quorate_proto::etcdserverpb::{AlarmRequest, AlarmType};

use crate::member::Member;
use crate::member::quota::{QUOTA_ADVICE, Space};

/// How often to look: what is written in between goes beyond the quota.
const EVERY: Duration = Duration::from_millis(250);
/// The least time between two warnings that the quota is near.
const WARNING_INTERVAL: Duration = Duration::from_secs(600);

/// Watches until this future is dropped.
pub(crate) async fn keep(member: Member) {
    let member_id = member.options().member_id;
    let mut warned: Option<Instant> = None;
    loop {
        tokio::time::sleep(EVERY).await;
        let store = member.store();
        let is_on = store
            .alarms()
            .iter()
            .any(|known| known.member_id == member_id && known.alarm() == AlarmType::Nospace);
        let space = Space::of(&member);
        if space.is_near_quota() && warned.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
            warned = Some(Instant::now());
            tracing::warn!(
                used = space.used(),
                quota = space.quota,
                "the store uses 75% or more of its quota; {QUOTA_ADVICE}"
            );
        }
        let shortage = space.shortage(is_on);
        if shortage.is_some() == is_on {
            continue;
        }
        let action = match shortage {
            Some(_) => AlarmAction::Activate,
            None => AlarmAction::Deactivate,
        };
        let request = AlarmRequest {
            action: action.into(),
            member_id,
            alarm: AlarmType::Nospace.into(),
        };
        match (member.alarm(Actor::Server, request).await, shortage) {
            (Ok(_), Some(why)) => {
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
