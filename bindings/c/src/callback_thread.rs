//! A thread that calls the program's callbacks, so that the client's threads never do.

use std::sync::{Arc, OnceLock};
use std::thread::{self, JoinHandle, ThreadId};

use antidote::Mutex;
use quorate::{Error, ErrorCode};
use quorate_bridge::signals::with_signals_blocked;

use crate::thread_cancellation::Deferred;

/// A callback thread that is started at most once, and joined by every caller that closes its
/// owner.
#[derive(Default)]
pub(crate) struct CallbackThread {
    /// Locked during a join, so that a second caller waits too.
    handle: Mutex<Option<JoinHandle<()>>>,
    id: Arc<OnceLock<ThreadId>>,
}

impl CallbackThread {
    pub(crate) fn start(
        &self,
        name: &str,
        run: impl FnOnce() + Send + 'static,
    ) -> Result<(), Error> {
        let id = Arc::clone(&self.id);
        let run = move || {
            let _cancellation = Deferred::new();
            let _ = id.set(thread::current().id());
            run();
        };
        // Locked before the spawn, so that a join cannot miss a running thread.
        let mut handle = self.handle.lock();
        let thread =
            with_signals_blocked(|| thread::Builder::new().name(name.to_owned()).spawn(run));
        *handle = Some(thread.map_err(|error| {
            Error::new(
                ErrorCode::ResourceExhausted,
                format!("cannot start the callback thread: {error}"),
            )
        })?);
        Ok(())
    }

    /// Waits for the thread's end, unless a callback is the caller.
    pub(crate) fn join(&self) {
        if self.id.get() == Some(&thread::current().id()) {
            return;
        }
        let mut handle = self.handle.lock();
        if let Some(thread) = handle.take() {
            // A panic on that thread has been printed already.
            let _ = thread.join();
        }
    }
}
