//! Stopping the runtime when nothing uses it any more, for a host that must be left without our threads and descriptors.
//!
//! Each client, call and stream has a [`RuntimeLease`]. The end of the last one stops the runtime, and the next one starts
//! another. A binding that takes leases must take one for every use.

use std::mem::ManuallyDrop;
use std::ops::Deref;
use std::os::unix::thread::JoinHandleExt;
use std::sync::Arc;
use std::thread::{self, JoinHandle};

use quorate::Client;
use quorate_types::Error;
use tokio::runtime::{Handle, Runtime};
use tokio_util::task::TaskTracker;

use crate::fork;
use crate::runtime::{Process, Runtimes, SHUTDOWN_TIMEOUT, stop};
use crate::signals::with_signals_blocked;
use crate::wait::wait;

/// The leases of one process.
#[derive(Debug, Default)]
pub(crate) struct Leases {
    count: usize,
    /// One task for each client, which has its lease.
    clients: TaskTracker,
    /// The latest thread that stops a runtime. It joins the one before it.
    stopping: Option<JoinHandle<()>>,
}

/// Keeps the runtime running, except at an exit.
#[derive(Debug)]
pub struct RuntimeLease {
    handle: Handle,
    // The last field, because a handle keeps the runtime's descriptors open.
    _count: Count,
}

/// A lease for a thread that blocks on the runtime; see [`Runtimes::hold`].
#[derive(Debug)]
pub struct BlockingLease {
    runtime: Arc<Runtime>,
    _count: Count,
}

#[derive(Debug)]
struct Count {
    process: &'static Process,
    depth: usize,
}

impl Runtimes {
    /// The runtime of this process, started if need be.
    ///
    /// # Errors
    /// As [`handle`](Self::handle).
    pub fn lease(&'static self) -> Result<RuntimeLease, Error> {
        let BlockingLease { runtime, _count } = self.lease_for_blocking()?;
        let handle = runtime.handle().clone();
        Ok(RuntimeLease { handle, _count })
    }

    /// The same, for a thread that blocks on it.
    ///
    /// # Errors
    /// As [`handle`](Self::handle).
    pub fn lease_for_blocking(&'static self) -> Result<BlockingLease, Error> {
        let process = self.process()?;
        let mut leases = process.leases.lock();
        let runtime = self.hold()?;
        leases.count += 1;
        let depth = fork::depth();
        let _count = Count { process, depth };
        Ok(BlockingLease { runtime, _count })
    }

    /// Drops a client. If that was the last one and none of its handles is left, waits for the runtime's end: for at most
    /// 100 ms for the client's last requests, after which the runtime ends in the background.
    pub fn drop_client<T>(&'static self, client: T) {
        let lease = self.lease_for_blocking();
        drop(client);
        if let Ok(lease) = lease
            && self.clients().is_empty()
        {
            let clients = lease._count.process.leases.lock().clients.clone();
            // Only a closed tracker can be awaited. It still accepts new tasks.
            clients.close();
            let gone = async {
                clients.wait().await;
                Ok(())
            };
            let _ = wait(lease.handle(), gone, Some(SHUTDOWN_TIMEOUT), || false);
        }
    }

    /// Waits for a runtime that is stopping in the background, before the library is unloaded.
    pub fn join_stopping(&self) {
        if let Ok(process) = self.process() {
            process.join_stopping();
        }
    }
}

impl RuntimeLease {
    /// Keeps this lease until the client and all its handles are gone.
    pub fn keep_for(self, client: &Client) {
        let clients = self._count.process.leases.lock().clients.clone();
        let (gone, handle) = (client.gone(), self.handle.clone());
        let keep = async move {
            gone.await;
            drop(self);
        };
        clients.spawn_on(keep, &handle);
    }
}

impl Process {
    fn join_stopping(&self) {
        let stopping = self.leases.lock().stopping.take();
        // The last thread of a process runs its exit handlers, and that can be this one.
        #[allow(unsafe_code)]
        // SAFETY: the call has no conditions.
        let this_thread = unsafe { libc::pthread_self() } as usize;
        if let Some(thread) =
            stopping.filter(|thread| thread.as_pthread_t() as usize != this_thread)
        {
            let _ = thread.join();
        }
    }
}

impl Drop for Count {
    fn drop(&mut self) {
        if self.depth != fork::depth() {
            return;
        }
        let process = self.process;
        let mut leases = process.leases.lock();
        leases.count -= 1;
        if leases.count > 0 {
            return;
        }
        let Some(runtime) = process.take_runtime() else {
            return;
        };
        // A runtime cannot be stopped from inside, nor by an exiting thread. If no thread starts, it must not be dropped here.
        let runtime = ManuallyDrop::new(runtime);
        let earlier = leases.stopping.take();
        let stop = move || {
            stop(ManuallyDrop::into_inner(runtime), SHUTDOWN_TIMEOUT);
            let _ = earlier.map(JoinHandle::join);
        };
        let thread = thread::Builder::new().name(Runtimes::THREAD_NAME.to_owned());
        leases.stopping = with_signals_blocked(|| thread.spawn(stop)).ok();
        drop(leases);
        // The thread waits for the runtime's own threads, so those must not wait for it.
        if Handle::try_current().is_err() {
            process.join_stopping();
        }
    }
}

impl Deref for RuntimeLease {
    type Target = Handle;

    fn deref(&self) -> &Handle {
        &self.handle
    }
}

impl Deref for BlockingLease {
    type Target = Runtime;

    fn deref(&self) -> &Runtime {
        &self.runtime
    }
}
