//! The thread consensus runs on: a tokio runtime of one thread, which it shares with the connections to other members.
//!
//! Whatever holds up those holds up consensus anyway, and between two threads each append and its answer would be four
//! more wakings.

use std::sync::mpsc;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::oneshot;

use crate::error::RaftFault;
use crate::fault::Fault;

/// How long work on the disk that nobody waits for may hold up the end.
const ENDS_WITHIN: Duration = Duration::from_secs(2);

/// The thread for a [`Node`](crate::Node)'s consensus. It ends with that, or when it is dropped, and so do all tasks on it.
#[derive(Debug)]
pub struct ConsensusThread {
    runtime: Handle,
    stop: Option<oneshot::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl ConsensusThread {
    /// Starts it, with nothing to do.
    ///
    /// # Errors
    /// The system gives no more threads or file descriptors.
    pub fn start() -> std::io::Result<Self> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .thread_name("quorate-disk")
            .build()?;
        let handle = runtime.handle().clone();
        let (stop, stopped) = oneshot::channel();
        let thread = thread::Builder::new()
            .name("quorate-raft".to_owned())
            .spawn(move || {
                let _ = runtime.block_on(stopped);
                runtime.shutdown_timeout(ENDS_WITHIN);
            })?;
        Ok(Self {
            runtime: handle,
            stop: Some(stop),
            thread: Some(thread),
        })
    }

    /// For the connections to other members. Nothing may block there: heartbeats would wait.
    #[must_use]
    pub fn runtime(&self) -> &Handle {
        &self.runtime
    }

    /// Has it end, and does not wait for that.
    pub(crate) fn stop(&mut self) {
        self.stop = None;
    }

    /// Blocks until `setup` has run there.
    pub(crate) fn set_up<T: Send + 'static>(
        &self,
        setup: impl Future<Output = Result<T, RaftFault>> + Send + 'static,
    ) -> Result<T, RaftFault> {
        let (ready, is_ready) = mpsc::sync_channel(1);
        self.runtime
            .spawn(async move { drop(ready.send(setup.await)) });
        is_ready.recv().unwrap_or_else(|_| {
            Err(RaftFault::Failed(Fault::Consensus(
                "the Raft thread panicked during startup".to_owned(),
            )))
        })
    }
}

impl Drop for ConsensusThread {
    fn drop(&mut self) {
        self.stop();
        if let Some(thread) = self.thread.take()
            && thread.thread().id() != thread::current().id()
        {
            // A panic of consensus was reported by whoever waited for it.
            let _ = thread.join();
        }
    }
}
