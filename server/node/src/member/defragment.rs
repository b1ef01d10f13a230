//! Defragments this member's store, without letting the copy stop writes for lack of space.

use std::time::Duration;

use futures::FutureExt as _;
use quorate_raft::DefragmentError;
use quorate_server_base::blocking::away;
use quorate_server_base::service_error::{ServiceError, from_code, server_stopped};
use quorate_store::Store;
use quorate_types::ErrorCode;
use tokio::sync::SemaphorePermit;

use super::Member;
use super::quota::{FileSpace, Shortage, Space};

/// How long to wait for a compaction that frees nothing, as while somebody reads a snapshot.
const COMPACTION_TIMEOUT: Duration = Duration::from_secs(60);

/// The sole right to defragment a member. The member's report shows that it exists.
pub(crate) struct Turn<'a> {
    member: &'a Member,
    _permit: SemaphorePermit<'a>,
}

impl Member {
    /// Defragments the store, after any defragmentation in progress. Do not drop the future before the member stops.
    pub async fn defragment(&self) -> Result<(), ServiceError> {
        self.defragmentation_turn().await.defragment().await
    }

    pub fn is_defragmenting(&self) -> bool {
        self.0.defragmentation.available_permits() == 0
    }

    pub(crate) async fn defragmentation_turn(&self) -> Turn<'_> {
        let permit = self.0.defragmentation.acquire().await;
        Turn {
            member: self,
            _permit: permit.expect("the semaphore is never closed"),
        }
    }
}

impl Turn<'_> {
    /// Logs a failure.
    pub(crate) async fn defragment(self) -> Result<(), ServiceError> {
        let done = defragment(self.member).await;
        done.inspect_err(|error| tracing::warn!(error = error.message(), "defragmentation failed"))
    }
}

async fn defragment(member: &Member) -> Result<(), ServiceError> {
    let stopping = member.stopping();
    tokio::select! {
        () = await_compaction(member.store()) => {}
        () = stopping.cancelled() => return Err(server_stopped()),
    }
    let measured = member.clone();
    let file = away(move || Ok(measure(&measured))).await?;
    let reserve = file.reserve_for_copy();
    if let Some(missing) = file.missing_for_share(1.0, reserve) {
        let why = format!(
            "not enough disk space for a copy of the store; free at least {missing} more bytes"
        );
        return Err(from_code(ErrorCode::ResourceExhausted, &why));
    }
    let (checked, before) = (member.clone(), Space::of(member));
    let done = member
        .node()
        .defragment(move |copied| check(&checked, before, reserve, copied));
    done.await.map_err(|error| match error {
        DefragmentError::GivenUp => server_stopped(),
        DefragmentError::NoRoom(_) => from_code(ErrorCode::ResourceExhausted, &error.to_string()),
        _ => from_code(ErrorCode::Io, &error.to_string()),
    })
}

/// Waits for a running compaction. Rows that it has yet to delete would be copied, and be holes in the new file.
async fn await_compaction(store: &Store) {
    let revision = store.compacted_revision();
    loop {
        let before = store.stored_bytes();
        let finished =
            tokio::time::timeout(COMPACTION_TIMEOUT, store.compaction_finished(revision));
        if finished.await.is_ok() || store.stored_bytes() >= before {
            return;
        }
    }
}

/// Blocks for the disk. A copy can write more than the reserve between two periodic samples.
fn measure(member: &Member) -> FileSpace {
    member.sample_disk_free();
    FileSpace::of(member)
}

/// Fails if the copy must end. Blocks for the disk.
fn check(member: &Member, before: Space, reserve: u64, copied: u64) -> Result<(), DefragmentError> {
    if member.0.stopping.is_cancelled() {
        return Err(DefragmentError::GivenUp);
    }
    let (store, space) = (member.store(), Space::of(member));
    let left = space.stored.saturating_sub(copied) as f64 / space.stored.max(1) as f64;
    if measure(member).missing_for_share(left, reserve).is_some() {
        return Err(DefragmentError::NoRoom(
            "the disk is nearly full; free some space, and try again",
        ));
    }
    let approaches_quota = space.stored > before.stored
        && matches!(space.shortage(true), Some(Shortage::Quota { .. }));
    let compaction = store.compaction_finished(store.compacted_revision());
    if approaches_quota && compaction.now_or_never().is_none() {
        return Err(DefragmentError::NoRoom(
            "it delays a compaction, and the store is nearly at its quota; compact more of the history or raise \
             the quota, and try again",
        ));
    }
    Ok(())
}
