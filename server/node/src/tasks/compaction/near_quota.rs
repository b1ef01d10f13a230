//! Compacts the oldest history when the store nearly fills a quota or a disk, so that history alone never stops writes.
//!
//! Each step is decided from the store as it is, so a new leader or a restarted one simply continues.

use std::time::{Duration, Instant};

use quorate_proto::etcdserverpb::AlarmType;
use quorate_server_base::blocking::away;
use quorate_server_base::service_error::{ServiceError, refused};
use quorate_store::EtcdError;

use super::limits::OthersLimits;
use super::slow_snapshots;
use crate::member::Member;
use crate::member::quota::Space;

const INTERVAL: Duration = Duration::from_millis(100);
const WARNING_INTERVAL: Duration = Duration::from_secs(600);
/// One step compacts this fraction of the limit, and leaves at least as much history for watchers and mirrors.
const STEPS_PER_LIMIT: u64 = 32;

/// Compacts until this future is dropped.
pub async fn compact(member: Member, keeps_all_history: bool) {
    let limits = OthersLimits::default();
    if keeps_all_history {
        return slow_snapshots::end(&member, &limits, || false).await;
    }
    let may_compact = || {
        member.node().is_leader()
            // A standby's copy has no history, and ends in a compaction.
            && member.store().standby().1.copying_revision == 0
    };
    tokio::join!(
        Box::pin(limits.follow(&member)),
        Box::pin(slow_snapshots::end(&member, &limits, may_compact)),
        Box::pin(stay_below(&member, &limits, may_compact)),
    );
}

async fn stay_below(member: &Member, limits: &OthersLimits, may_compact: impl Fn() -> bool) {
    let store = member.store();
    let mut warned: Option<Instant> = None;
    // The usage when the history was last found too short for a step. Measuring it reads the disk.
    let mut too_short_at: Option<u64> = None;
    let mut has_compacted = false;
    loop {
        if !std::mem::take(&mut has_compacted) {
            tokio::time::sleep(INTERVAL).await;
        }
        // The usage falls only when the rows are deleted, which a snapshot can delay for long.
        store.compaction_finished(store.compacted_revision()).await;
        let space = Space::of(member);
        let (used, limits) = (space.used(), limits.with_own(space));
        let (quota, limit) = (limits.quota, limits.least());
        if used < limit - limit / 10 || !may_compact() {
            continue;
        }
        // Live data can exceed the limit of one disk, which stops no writes.
        let step = used.clamp(limit, quota) / STEPS_PER_LIMIT;
        let has_alarm = (store.alarms().iter()).any(|one| one.alarm() == AlarmType::Nospace);
        // Live data then takes nearly all of the space, and the newest history is all that can go.
        let is_last_resort = used >= quota - step || (has_alarm && used + 2 * step >= limit);
        if !is_last_resort && too_short_at.is_some_and(|then| used.abs_diff(then) < step / 4) {
            continue;
        }
        match compact_oldest(member, step, is_last_resort).await {
            Ok(None) => too_short_at = Some(used),
            Ok(Some(revision)) => {
                (too_short_at, has_compacted) = (None, true);
                if warned.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
                    warned = Some(Instant::now());
                    tracing::warn!(
                        revision,
                        used,
                        quota,
                        limit,
                        "compacted the oldest history, because the store uses 90% or more of its quota or of the room \
                         on a member's disk; choose how much to keep with --auto-compaction-retention, or raise that limit"
                    );
                }
            }
            // Another compaction came first.
            Err(status) if status.is(EtcdError::Compacted) => {}
            Err(status) => {
                tracing::debug!(%status, "cannot compact the oldest history; will retry")
            }
        }
    }
}

/// Returns the revision that it has compacted, if any.
async fn compact_oldest(
    member: &Member,
    step: u64,
    is_last_resort: bool,
) -> Result<Option<i64>, ServiceError> {
    let store = member.store().clone();
    let (compacted, newest) = (store.compacted_revision(), store.revision());
    let oldest = away(move || store.end_of_oldest(step).map_err(refused)).await?;
    // The decision to compact is outdated if a client has compacted meanwhile.
    let is_current = member.store().compacted_revision() == compacted;
    let revision = oldest.or(is_last_resort.then_some(newest));
    let Some(revision) = revision.filter(|revision| is_current && *revision > compacted) else {
        return Ok(None);
    };

    member.compact_to(revision).await?;
    Ok(Some(revision))
}
