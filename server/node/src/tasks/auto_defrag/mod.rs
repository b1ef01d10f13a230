//! Returns the lasting free space in this member's store to the file system.
//!
//! A member first shows in its report that it defragments, and then reads all the others' reports. Of two members that
//! try at once, at least one sees the other and withdraws. So turns depend on no leader or clock, and end with a crash.

mod rules;

use std::time::{Duration, Instant};

use self::rules::{Obstacle, Sample, Surplus};
use crate::member::Member;
use crate::member::quota::FileSpace;

const MIN_INTERVAL: Duration = Duration::from_millis(100);
const MAX_INTERVAL: Duration = Duration::from_secs(60);

/// Runs until this future is dropped. `after` is `--auto-defrag-after`.
pub async fn defragment(member: Member, after: Duration) {
    if after.is_zero() {
        return;
    }
    let interval = (after / 100).clamp(MIN_INTERVAL, MAX_INTERVAL);
    let (mut surplus, mut committed, mut logged) = (None, None, None);
    loop {
        // The jitter separates members that have both withdrawn.
        tokio::time::sleep(interval.mul_f64(0.5 + fastrand::f64())).await;
        let space = FileSpace::of(&member);
        let sample = Sample {
            at: Instant::now(),
            on_disk: space.on_disk,
            free: space.reclaimable,
            compacted: member.store().compacted_revision(),
        };
        surplus = Surplus::with(surplus, sample);
        if member.is_defragmenting() || !surplus.is_some_and(|surplus| surplus.is_lasting(after)) {
            (committed, logged) = (None, None);
            continue;
        }
        let obstacle = if !space.has_ample_room() {
            committed = None;
            Obstacle::NoRoom
        } else {
            let turn = member.defragmentation_turn().await;
            let members = member.survey().await.members;
            let Some(earlier) = committed.replace(rules::committed(&members)) else {
                continue;
            };
            let Some(obstacle) = rules::obstacle(member.options().member_id, &members, earlier)
            else {
                // A failure is logged, and the next attempt waits as long as the first.
                let _ = turn.defragment().await;
                surplus = None;
                continue;
            };
            obstacle
        };
        if logged.replace(obstacle) != Some(obstacle) {
            tracing::info!("automatic defragmentation waits, because {obstacle}");
        }
    }
}
