//! Defragmentation: the store's rows are copied into a new file on a thread of its own, and the applier changes over
//! to it between two transactions.

use std::time::{Duration, Instant};

use quorate_store::{Defragmentation, Store, StoreFault};

use super::Node;
use crate::machine::Machine;

/// How often it is told how far it is.
const TOLD_EVERY: Duration = Duration::from_secs(5);
/// How long to wait for the old file to close. A long read can keep it open.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(3);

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
    /// Continuing could stop writes, for this reason.
    #[error("defragmentation was abandoned, because {0}")]
    NoRoom(&'static str),
}

impl Node {
    /// Gives the system back what the store's file has in holes: writes a new one while everything goes on. It needs
    /// [`Store::copy_bytes`]. `check` runs after each piece with the stored bytes copied so far, may block, and ends the copy
    /// with its error; dropping the future does not end it.
    ///
    /// # Errors
    /// The old file stays in use.
    pub async fn defragment(
        &self,
        check: impl Fn(u64) -> Result<(), DefragmentError> + Send + 'static,
    ) -> Result<(), DefragmentError> {
        let store = self.inner.store.clone();
        let closed = store.file_closed();
        let (began, before) = (Instant::now(), store.disk_bytes());
        tracing::info!(bytes = before, "defragmentation started");
        let copied = tokio::task::spawn_blocking({
            let store = store.clone();
            move || copy(&store, check)
        });
        let new = copied.await.map_err(|_| DefragmentError::GivenUp)??;
        let changed = Machine::change_file(&self.inner.queue, new).await;
        changed.map_err(|_| DefragmentError::GivenUp)??;
        // The caller may need the space at once, as for another member on the same disk.
        let _ = tokio::time::timeout(CLOSE_TIMEOUT, closed).await;
        let (took, now) = (began.elapsed(), store.disk_bytes());
        tracing::info!(before, now, ?took, "defragmentation finished");
        Ok(())
    }
}

/// Copies all but what can be copied in one go.
fn copy(
    store: &Store,
    check: impl Fn(u64) -> Result<(), DefragmentError>,
) -> Result<Defragmentation, DefragmentError> {
    let mut new = store.defragment()?;
    let mut told = Instant::now();
    while new.step()? {
        check(new.copied())?;
        if told.elapsed() >= TOLD_EVERY {
            told = Instant::now();
            let (copied, of) = (new.copied(), store.stored_bytes());
            tracing::info!(copied, of, "defragmenting");
        }
    }
    Ok(new)
}
