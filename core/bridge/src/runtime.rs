//! The threads the client works on: made at first use, stopped within a bound.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use antidote::Mutex;
use quorate_types::{Error, ErrorCode};
use tokio::runtime::{Builder, Handle, Runtime};

use crate::exit::OpenClients;
use crate::fork::{self, MAX_DEPTH};
use crate::lease::Leases;
use crate::{signal_pipe, signals};

/// Heartbeats and streams are little work; a second thread keeps one slow task from delaying
/// them. Not one per core: we are a guest in this process.
const WORKERS: usize = 2;
/// Time for the remaining tasks when the runtime stops.
pub(crate) const SHUTDOWN_TIMEOUT: Duration = Duration::from_millis(100);

/// One runtime per process, also after forks: a child makes its own and never touches the
/// parent's, whose lock another thread may have held when it forked.
#[derive(Debug, Default)]
pub struct Runtimes {
    by_depth: [OnceLock<Process>; MAX_DEPTH],
}

#[derive(Debug, Default)]
pub(crate) struct Process {
    /// Locked before `state`.
    pub(crate) leases: Mutex<Leases>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
enum State {
    #[default]
    Unused,
    Running(Arc<Runtime>, OpenClients),
    Stopped,
}

impl Runtimes {
    /// The name of every runtime thread.
    pub const THREAD_NAME: &str = "quorate";

    /// None yet; to be put into a `static`.
    #[must_use]
    pub const fn new() -> Self {
        Self {
            by_depth: [const { OnceLock::new() }; MAX_DEPTH],
        }
    }

    /// The runtime of this process, made if need be.
    ///
    /// # Errors
    /// [`ErrorCode::Closed`] after [`shut_down`](Self::shut_down); [`ErrorCode::Internal`] if
    /// the system gives no threads; [`ErrorCode::ResourceExhausted`] 16 forks deep.
    pub fn handle(&self) -> Result<Handle, Error> {
        Ok(self.hold()?.handle().clone())
    }

    /// The same, for a thread of the host's that blocks on it: it is not shut down while it is held,
    /// since a timer that is waited for then would panic.
    ///
    /// # Errors
    /// As [`handle`](Self::handle).
    pub fn hold(&self) -> Result<Arc<Runtime>, Error> {
        let mut state = self.state()?.lock();
        if let State::Unused = *state {
            let runtime = signals::with_signals_blocked(start).map_err(|error| {
                Error::new(
                    ErrorCode::Internal,
                    format!("cannot start the client's threads: {error}"),
                )
            })?;
            *state = State::Running(Arc::new(runtime), OpenClients::default());
        }
        match &*state {
            State::Running(runtime, _) => Ok(Arc::clone(runtime)),
            State::Unused | State::Stopped => Err(Error::new(
                ErrorCode::Closed,
                "the process is exiting; clients can no longer be used",
            )),
        }
    }

    /// Calls `call` under this process's lock, if its runtime is running.
    pub(crate) fn if_running<R>(
        &self,
        call: impl FnOnce(&Arc<Runtime>, &mut OpenClients) -> R,
    ) -> Option<R> {
        match &mut *self.state().ok()?.lock() {
            State::Running(runtime, open) => Some(call(runtime, open)),
            State::Unused | State::Stopped => None,
        }
    }

    /// Stops this process's runtime, if there is one; remaining tasks get 100 ms. For the host's
    /// exit hook, after [`close_all`](Self::close_all).
    pub fn shut_down(&self) {
        self.shut_down_within(SHUTDOWN_TIMEOUT);
    }

    fn shut_down_within(&self, at_most: Duration) {
        let Ok(state) = self.state() else { return };
        let state = std::mem::replace(&mut *state.lock(), State::Stopped);
        if let State::Running(runtime, _) = state {
            stop(runtime, at_most);
        }
    }

    fn state(&self) -> Result<&Mutex<State>, Error> {
        Ok(&self.process()?.state)
    }

    pub(crate) fn process(&self) -> Result<&Process, Error> {
        let cell = self.by_depth.get(fork::depth()).ok_or_else(|| {
            Error::new(
                ErrorCode::ResourceExhausted,
                format!("this process is more than {MAX_DEPTH} forks deep"),
            )
        })?;
        Ok(cell.get_or_init(Process::default))
    }
}

impl Process {
    /// Takes the running runtime away, so that the next use starts another.
    pub(crate) fn take_runtime(&self) -> Option<Arc<Runtime>> {
        let mut state = self.state.lock();
        let State::Running(runtime, _) = &*state else {
            return None;
        };
        let runtime = Arc::clone(runtime);
        *state = State::Unused;
        Some(runtime)
    }
}

pub(crate) fn stop(runtime: Arc<Runtime>, at_most: Duration) {
    match Arc::try_unwrap(runtime) {
        Ok(runtime) => runtime.shutdown_timeout(at_most),
        // Its threads end with the process, as the one that holds it does.
        Err(held) => std::mem::forget(held),
    }
}

fn start() -> std::io::Result<Runtime> {
    let _pipe = signal_pipe::reserve()?;
    Builder::new_multi_thread()
        .worker_threads(WORKERS)
        .thread_name(Runtimes::THREAD_NAME)
        // A blocking call can start a thread for file access, which inherits the caller's mask.
        .on_thread_start(|| {
            signals::block();
        })
        .enable_all()
        .build()
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use super::*;

    #[test]
    fn one_runtime_serves_all_until_it_is_shut_down() {
        let runtimes = Runtimes::new();
        let handle = runtimes.handle().unwrap();
        assert_eq!(handle.id(), runtimes.handle().unwrap().id());
        assert_eq!(handle.block_on(async { 1 + 1 }), 2);
        runtimes.shut_down();
        assert_eq!(runtimes.handle().unwrap_err().code(), ErrorCode::Closed);
        runtimes.shut_down();
    }

    #[test]
    fn shutting_down_ends_tasks_that_never_end_by_themselves() {
        struct Noticed(Arc<AtomicBool>);
        impl Drop for Noticed {
            fn drop(&mut self) {
                self.0.store(true, Ordering::SeqCst);
            }
        }
        let runtimes = Runtimes::new();
        let ended = Arc::new(AtomicBool::new(false));
        let noticed = Noticed(ended.clone());
        let started = Arc::new(tokio::sync::Notify::new());
        let handle = runtimes.handle().unwrap();
        handle.spawn({
            let started = started.clone();
            async move {
                let _noticed = noticed;
                started.notify_one();
                std::future::pending::<()>().await;
            }
        });
        handle.block_on(started.notified());
        runtimes.shut_down_within(Duration::from_secs(10));
        assert!(ended.load(Ordering::SeqCst));
    }

    #[test]
    fn a_thread_that_blocks_while_the_process_ends_keeps_its_timers() {
        let runtimes = Runtimes::new();
        let held = runtimes.hold().unwrap();
        runtimes.shut_down_within(Duration::from_secs(10));
        let never = std::future::pending::<Result<(), Error>>();
        let waited =
            crate::wait::wait(held.handle(), never, Some(Duration::from_millis(5)), || {
                false
            });
        assert_eq!(waited.unwrap_err().code(), ErrorCode::Timeout);
        assert_eq!(runtimes.hold().unwrap_err().code(), ErrorCode::Closed);
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn our_threads_block_signals_and_the_callers_does_not() {
        fn blocked() -> [bool; 3] {
            let status = std::fs::read_to_string("/proc/thread-self/status").unwrap();
            let mask = status.lines().find_map(|line| line.strip_prefix("SigBlk:"));
            let mask = u64::from_str_radix(mask.unwrap().trim(), 16).unwrap();
            [libc::SIGTERM, libc::SIGPIPE, libc::SIGSEGV]
                .map(|signal| mask & (1 << (signal - 1)) != 0)
        }
        let runtimes = Runtimes::new();
        let handle = runtimes.handle().unwrap();
        for task in [
            handle.spawn(async { blocked() }),
            handle.spawn_blocking(blocked),
        ] {
            assert_eq!(handle.block_on(task).unwrap(), [true, true, false]);
        }
        assert_eq!(blocked(), [false; 3]);
    }

    #[test]
    fn shutting_down_an_unused_one_makes_none() {
        let runtimes = Runtimes::new();
        runtimes.shut_down();
        assert_eq!(runtimes.handle().unwrap_err().code(), ErrorCode::Closed);
    }
}
