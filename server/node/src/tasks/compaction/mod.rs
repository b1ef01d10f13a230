//! Compacts history by itself, as [`CompactionSchedule`] says; through the log, as if a client
//! had asked.

mod limits;
pub mod near_quota;
mod schedule;
mod slow_snapshots;

use std::time::Instant;

use quorate_server_config::Retention;
use quorate_store::EtcdError;

use self::schedule::CompactionSchedule;
use crate::member::Member;

/// Compacts until this future is dropped.
pub async fn compact(member: Member, retention: Retention) {
    let origin = Instant::now();
    let mut schedule = CompactionSchedule::new(retention, origin.elapsed());
    loop {
        let due = schedule.tick(origin.elapsed(), member.store().revision());
        // Whoever leads does it; the others are ready to.
        if let Some(revision) = due.filter(|_| member.node().is_leader()) {
            match member.compact_to(revision).await {
                Ok(_) => {
                    tracing::info!(revision, "compacted the history");
                    schedule.done(origin.elapsed(), revision);
                }
                // Somebody else was faster.
                Err(status) if status.is(EtcdError::Compacted) => {
                    schedule.done(origin.elapsed(), revision);
                }
                Err(status) => tracing::warn!(%status, "automatic compaction failed; will retry"),
            }
        }
        tokio::time::sleep(schedule.interval()).await;
    }
}
