//! Defragmentation: the store's rows are copied into a new file on a thread of its own, and the applier changes over
//! to it between two transactions.

use std::time::{Duration, Instant};

use quorate_store::{Defragmentation, Store, StoreFault};

use super::Node;
use crate::machine::Machine;

/// How long compaction may take to delete what is to be left out of the new file. It waits while somebody reads a
/// snapshot.
const COMPACTED_WITHIN: Duration = Duration::from_secs(60);
/// How often it is told how far it is.
const TOLD_EVERY: Duration = Duration::from_secs(5);

/// Why the old file stays in use.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum DefragmentError {
    /// The new one can't be written.
    #[error(transparent)]
    Disk(#[from] StoreFault),
    /// It was given up, or this member stops.
    #[error("defragmentation was cancelled")]
    GivenUp,
}

impl Node {
    /// Gives the system back what the store's file has in holes: writes a new one while everything goes on. It needs as
    /// much space as is stored. `is_wanted` is asked now and then whether to go on; dropping the future does not end it.
    ///
    /// # Errors
    /// The old file stays in use.
    pub async fn defragment(
        &self,
        is_wanted: impl Fn() -> bool + Send + 'static,
    ) -> Result<(), DefragmentError> {
        let store = self.inner.store.clone();
        let compacted = store.compaction_finished(store.compacted_revision());
        // Otherwise it makes new holes, in the new file: no harm.
        let _ = tokio::time::timeout(COMPACTED_WITHIN, compacted).await;
        let (began, before) = (Instant::now(), store.size_bytes());
        tracing::info!(bytes = before, "defragmentation started");
        let copied = tokio::task::spawn_blocking({
            let store = store.clone();
            move || copy(&store, is_wanted)
        });
        let new = copied.await.map_err(|_| DefragmentError::GivenUp)??;
        let changed = Machine::change_file(&self.inner.queue, new).await;
        changed.map_err(|_| DefragmentError::GivenUp)??;
        let (took, now) = (began.elapsed(), store.size_bytes());
        tracing::info!(before, now, ?took, "defragmentation finished");
        Ok(())
    }
}

/// Copies all but what can be copied in one go.
fn copy(store: &Store, is_wanted: impl Fn() -> bool) -> Result<Defragmentation, DefragmentError> {
    let mut new = store.defragment()?;
    let mut told = Instant::now();
    while new.step()? {
        if !is_wanted() {
            return Err(DefragmentError::GivenUp);
        }
        if told.elapsed() >= TOLD_EVERY {
            told = Instant::now();
            let (copied, of) = (new.copied(), store.stored_bytes());
            tracing::info!(copied, of, "defragmenting");
        }
    }
    Ok(new)
}
