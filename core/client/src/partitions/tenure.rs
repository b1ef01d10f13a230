//! One owner's time with one partition: its guard, the request to stop, and the deadline for that.

use std::future::pending;
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use antidote::Mutex;
use quorate_partition::{Ending, RECOVERY, keys};
use quorate_types::Error;
use tokio::time::sleep;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::Partitions;
use super::checkpoint::{CheckpointKey, Saved};
use crate::engine::hold::Event;
use crate::fence::Fence;
use crate::holding::{Grant, Holding};
use crate::kv::KeyValue;
use crate::lock::LockGuard;
use crate::notice::notice;
use crate::waiting::WITHDRAWAL;

/// A handover that takes longer is shown as slow.
const SLOW_HANDOVER: Duration = Duration::from_secs(5);
/// A worker that stops goes on for up to this time until its partitions have new plans, so that their next owners are
/// already waiting.
const PLAN_WAIT: Duration = Duration::from_millis(250);

/// An owned partition. As a [`LockGuard`], it has the partition's name and a fencing token, reports its loss and offers
/// fenced writes.
#[derive(Debug)]
pub struct Partition {
    guard: LockGuard,
    pub(crate) tenure: Tenure,
}

impl Partition {
    /// The partition's number; `None` in a group without a count.
    #[must_use]
    pub fn index(&self) -> Option<u32> {
        self.tenure.index()
    }

    /// The checkpoint that the previous owner has left, or that this one has last saved.
    #[must_use]
    pub fn checkpoint(&self) -> Option<Vec<u8>> {
        self.tenure.checkpoint()
    }

    /// Stores the checkpoint, if the partition is still owned. That includes the time of a handover.
    ///
    /// # Errors
    /// `InvalidArgument` above [`MAX_CHECKPOINT_BYTES`](super::MAX_CHECKPOINT_BYTES); otherwise as [`Fence::txn`].
    pub async fn save(&self, checkpoint: impl Into<Vec<u8>>) -> Result<(), Error> {
        self.tenure.save(checkpoint).await
    }

    /// Whether the work should end: the partition is being handed over, or it is lost.
    #[must_use]
    pub fn is_stopping(&self) -> bool {
        self.tenure.is_stopping()
    }

    /// Resolves when the work should end.
    pub fn stopping(&self) -> impl Future<Output = ()> + Send + use<> {
        self.tenure.stopping()
    }
}

impl Deref for Partition {
    type Target = LockGuard;

    fn deref(&self) -> &LockGuard {
        &self.guard
    }
}

#[doc(hidden)]
impl From<Partition> for LockGuard {
    fn from(partition: Partition) -> Self {
        partition.guard
    }
}

#[doc(hidden)]
impl AsRef<LockGuard> for Partition {
    fn as_ref(&self) -> &LockGuard {
        &self.guard
    }
}

/// For the bindings: the methods that a [`Partition`] adds to its guard. It does not keep the partition owned.
#[derive(Clone, Debug)]
pub struct Tenure(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    fence: Fence,
    index: Option<u32>,
    asked: CancellationToken,
    checkpoint: Mutex<Option<Vec<u8>>>,
    key: CheckpointKey,
    /// The checkpoint's mod revision. Locked during a save.
    revision: tokio::sync::Mutex<i64>,
}

impl Tenure {
    /// The partition's name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.0.fence.hold.name
    }

    /// See [`Partition::index`].
    #[must_use]
    pub fn index(&self) -> Option<u32> {
        self.0.index
    }

    /// See [`Partition::checkpoint`].
    #[must_use]
    pub fn checkpoint(&self) -> Option<Vec<u8>> {
        self.0.checkpoint.lock().clone()
    }

    /// See [`Partition::save`].
    ///
    /// # Errors
    /// The same.
    pub async fn save(&self, checkpoint: impl Into<Vec<u8>>) -> Result<(), Error> {
        let (Shared { fence, key, .. }, checkpoint) = (&*self.0, checkpoint.into());
        let mut revision = self.0.revision.lock().await;
        loop {
            let result = fence.txn(key.save(&checkpoint, *revision)?).await?;
            match key.saved(&mut revision, result) {
                Saved::Stored => break,
                Saved::Removed => break self.ask_to_stop(),
                Saved::Outdated => {}
            }
        }
        *self.0.checkpoint.lock() = Some(checkpoint);
        Ok(())
    }

    /// See [`Partition::is_stopping`].
    #[must_use]
    pub fn is_stopping(&self) -> bool {
        self.0.asked.is_cancelled() || self.0.fence.hold.has_ended()
    }

    /// See [`Partition::stopping`].
    pub fn stopping(&self) -> impl Future<Output = ()> + Send + use<> {
        let shared = self.0.clone();
        async move {
            let ended = shared.fence.hold.ended();
            shared.asked.run_until_cancelled(ended).await;
        }
    }

    /// Waits until the work should end; `false` after the timeout.
    pub fn wait_stopping(
        &self,
        timeout: Option<Duration>,
    ) -> impl Future<Output = Result<bool, Error>> + Send + use<> {
        let (stopping, limit) = (self.stopping(), timeout.unwrap_or(Duration::MAX));
        async move { Ok(tokio::time::timeout(limit, stopping).await.is_ok()) }
    }

    /// The create revision of the owner key.
    pub(super) fn token(&self) -> i64 {
        self.0.fence.hold.token
    }

    /// The error that the work has named.
    pub(super) fn error(&self) -> Option<String> {
        self.0.fence.hold.verdict.lock().error.clone()
    }

    pub(super) fn ask_to_stop(&self) {
        self.0.asked.cancel();
    }

    pub(super) fn lose(&self) {
        self.0.fence.hold.apply(Event::Lost);
    }

    /// Applies the worker's stop and the handover timeout. Returns when the owner key may be released.
    pub(super) async fn supervise(
        &self,
        stopped: CancellationToken,
        timeout: Duration,
        report_slow: impl FnOnce(),
        report_recovery: impl FnOnce(),
    ) -> Ending {
        let hold = &self.0.fence.hold;
        let stop = async {
            stopped.cancelled().await;
            sleep(PLAN_WAIT).await;
            self.ask_to_stop();
        };
        let deadline = async {
            self.stopping().await;
            sleep(timeout).await;
            notice!(
                "the work under the {hold} has not ended within its handover timeout of {timeout:?}; the next owner starts after the TTL"
            );
            hold.apply(Event::Abandoned("its handover timeout has passed"));
        };
        let slow = async {
            self.stopping().await;
            sleep(SLOW_HANDOVER).await;
            report_slow();
        };
        let recovery = async {
            sleep(RECOVERY).await;
            report_recovery();
        };
        let all = async {
            tokio::join!(stop, deadline, slow, recovery);
            pending::<()>().await;
        };
        hold.settled.run_until_cancelled(all).await;
        if self.error().is_some() {
            Ending::Failed
        } else if self.0.asked.is_cancelled() || hold.is_lost() {
            Ending::Asked
        } else {
            Ending::Returned
        }
    }
}

/// The guard of a claimed owner key. The worker drops the second result when it has released that key.
pub(super) fn begin(
    group: &Partitions,
    name: &str,
    grant: Grant,
    token: i64,
    checkpoint: Option<KeyValue>,
) -> Result<(Partition, DropGuard), Error> {
    let (inner, of) = (&group.client.inner, Some(group.name.clone()));
    let key = group.key(keys::OWNERS, name).into();
    let holding = Holding::in_group(inner, "partition", name, of, grant, key, token)?;
    let fence = holding.fence().clone();
    fence.set_scoped();
    let tenure = Tenure(Arc::new(Shared {
        fence,
        index: group.count.and_then(|_| name.parse().ok()),
        asked: CancellationToken::new(),
        key: CheckpointKey::new(group, name, group.count.is_none(), token),
        revision: checkpoint.as_ref().map_or(0, |kv| kv.mod_revision).into(),
        checkpoint: Mutex::new(checkpoint.map(|kv| kv.value.into())),
    }));
    let released = CancellationToken::new();
    let release = released.clone().drop_guard();
    // The wait is for a program that ends right after its work. The worker logs a loss once for all its partitions.
    let guard = LockGuard::new(holding).on_unlock(|holding| async move {
        holding.end_work();
        let _ = tokio::time::timeout(WITHDRAWAL, released.cancelled()).await;
        Ok(())
    });
    Ok((Partition { guard, tenure }, release))
}
