//! What has threads of its own otherwise, as tasks of one runtime: with a clock that is held and randomness that is
//! seeded, a member then does the same every time. See [`Node::simulate`](crate::Node::simulate).
//!
//! The log keeps its thread, but that works only while this one waits for it.

use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

use quorate_wal::{Appended, Batch, Completion, Wal, WalError};
use tokio::sync::mpsc;

use crate::machine::Applier;

thread_local! {
    static IS_ON: Cell<bool> = const { Cell::new(false) };
}

/// From now on, all members on this thread are simulated.
pub(crate) fn begin() {
    IS_ON.set(true);
}

pub(crate) fn is_on() -> bool {
    IS_ON.get()
}

/// What a disk takes: little, and now and then much.
async fn take_time() {
    let most = if fastrand::u8(..50) == 0 { 80 } else { 4 };
    tokio::time::sleep(Duration::from_millis(fastrand::u64(1..=most))).await;
}

/// Applies what is committed, until the queue is closed.
pub(crate) async fn apply(mut applier: Applier) {
    let past = std::time::Instant::now().into();
    loop {
        take_time().await;
        match applier.turn(&mut Vec::new(), Some(past)) {
            Ok(true) => {}
            Ok(false) => return,
            Err(fault) => return applier.fault.report(fault),
        }
    }
}

/// Makes appends durable after a simulated time, in order. A crash until then loses them.
pub(crate) struct Syncs(mpsc::UnboundedSender<(u64, Completion)>);

impl Syncs {
    pub(crate) fn start(wal: Arc<Wal>) -> Self {
        let (sender, mut waiting) = mpsc::unbounded_channel::<(u64, Completion)>();
        tokio::spawn(async move {
            while let Some((last, completion)) = waiting.recv().await {
                if wal.flushed() < last {
                    take_time().await;
                }
                completion(wal.sync());
            }
        });
        Self(sender)
    }

    /// As [`Wal::append`].
    pub(crate) fn append(
        &self,
        wal: &Wal,
        batch: Batch,
        completion: Completion,
    ) -> Result<Appended, WalError> {
        let appended = wal.append_relaxed(batch)?;
        self.0
            .send((appended.last, completion))
            .map_err(|_| WalError::Closed)?;
        Ok(appended)
    }
}
