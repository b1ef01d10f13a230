//! The client's threads in this process, and their end with the last client or with the process.
//!
//! An exit has two steps. The first asks the program's other threads to stop, because an exit handler may join them: it
//! signals the loss of all guards, and ends their calls and watches. The exiting thread can use the clients until the
//! second step closes them.

use std::future::{Future, pending};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Once, OnceLock};
use std::time::Duration;
use std::{fs, hint, thread};

use futures::FutureExt;
use futures::future::BoxFuture;
use quorate::{Client, Closing, Error, ErrorCode};
use quorate_bridge::fork::{MAX_DEPTH, depth};
use quorate_bridge::lease::{BlockingLease, RuntimeLease};
use quorate_bridge::signals::with_signals_blocked;
use quorate_bridge::{Runtimes, wait};
use tokio_util::sync::CancellationToken;

use crate::error::plain;

static RUNTIMES: Runtimes = Runtimes::new();
static EXIT_HANDLER: Once = Once::new();
/// Cancelled by the first step of an exit. Each generation of forks has its own, because an inherited one may be locked.
static EXIT: [OnceLock<CancellationToken>; MAX_DEPTH] = [const { OnceLock::new() }; MAX_DEPTH];
/// A `pthread_t`, because the exiting thread has lost its thread-local storage.
static EXITING_THREAD: AtomicUsize = AtomicUsize::new(0);

/// The runtime of this process. It runs while the result or a client exists.
pub(crate) fn handle() -> Result<RuntimeLease, Error> {
    RUNTIMES.lease()
}

/// The same, for a thread that blocks on it.
pub(crate) fn hold() -> Result<BlockingLease, Error> {
    RUNTIMES.lease_for_blocking()
}

/// Keeps the runtime for this client, and closes the client when the process exits. Fails if another thread is exiting.
pub(crate) fn adopt(client: &Client) -> Result<(), Error> {
    if exit_for_caller().is_some_and(CancellationToken::is_cancelled) {
        return Err(exiting());
    }
    EXIT_HANDLER.call_once(|| {
        // A linker takes only the referenced objects from the static library.
        hint::black_box(&DESTRUCTOR);
        // SAFETY: the handler has no arguments and lives as long as the library. It fails only
        // without memory; then other threads are not asked to stop.
        let _ = unsafe { libc::atexit(begin_exit) };
    });
    handle()?.keep_for(client);
    RUNTIMES.track(client);
    Ok(())
}

/// Drops the program's reference to a client, and with the last client the runtime.
pub(crate) fn release(client: Arc<Client>) {
    RUNTIMES.drop_client(client);
}

/// The error of a call that has reached the program's time limit. It names the servers that are silent.
pub(crate) fn timed_out(after: Duration) -> Error {
    let mut causes = Vec::from_iter(RUNTIMES.clients().iter().map(Client::timeout_cause));
    causes.sort();
    causes.dedup();
    let error = wait::timed_out(after);
    Error::new(error.code(), [error.message(), &causes.concat()].concat())
}

/// The error of a call that comes after the exit has begun.
pub(crate) fn exiting() -> Error {
    let message = "the process is exiting; clients can no longer be used";
    Error::new(ErrorCode::Closed, message)
}

/// Resolves when an exit begins, unless the caller is an exit handler.
pub(crate) fn exit_begun() -> impl Future<Output = ()> + Send + 'static {
    let exit = exit_for_caller();
    async move {
        match exit {
            Some(exit) => exit.cancelled().await,
            None => pending().await,
        }
    }
}

/// Ends `work` at [`exit_begun`]. A result that is ready comes first, such as the loss that the exit has signalled.
pub(crate) fn until_exit<'a, T: 'a>(
    work: impl Future<Output = Result<T, Error>> + Send + 'a,
) -> BoxFuture<'a, Result<T, Error>> {
    let (work, exit) = (work.boxed(), exit_begun());
    Box::pin(async move {
        tokio::select! {
            biased;
            result = work => result,
            () = exit => Err(exiting()),
        }
    })
}

fn exit_token() -> Option<&'static CancellationToken> {
    Some(EXIT.get(depth())?.get_or_init(CancellationToken::new))
}

/// Cancelled when an exit begins; `None` in an exit handler.
pub(crate) fn exit_for_caller() -> Option<&'static CancellationToken> {
    exit_token().filter(|_| EXITING_THREAD.load(Ordering::Relaxed) != this_thread())
}

fn this_thread() -> usize {
    // SAFETY: the call has no conditions.
    unsafe { libc::pthread_self() as usize }
}

/// Exit handlers and C++ globals that are older than the first client end after this.
extern "C" fn begin_exit() {
    EXITING_THREAD.store(this_thread(), Ordering::Relaxed);
    plain((), || {
        on_new_thread(|| {
            RUNTIMES.clients().iter().for_each(Client::stop_guards);
            if let Some(exit) = exit_token() {
                exit.cancel();
            }
        });
    });
}

/// Runs after the exit handlers. With static linking, its priority also puts it after the destructor functions of
/// the same program or plugin, whose priorities start at 101.
// SAFETY: these sections hold pointers to C functions without arguments.
#[used]
#[cfg_attr(
    target_vendor = "apple",
    unsafe(link_section = "__DATA,__mod_term_func,mod_term_funcs")
)]
#[cfg_attr(
    not(target_vendor = "apple"),
    unsafe(link_section = ".fini_array.00100")
)]
static DESTRUCTOR: extern "C" fn() = finish_exit;

extern "C" fn finish_exit() {
    plain((), || {
        if EXIT_HANDLER.is_completed() {
            // Other threads run until the process is gone.
            let closing = match program_threads() {
                Some(1) => Closing::Ended,
                _ => Closing::Running,
            };
            on_new_thread(move || RUNTIMES.finish_exit(closing));
        }
        RUNTIMES.join_stopping();
    });
}

/// The number of threads that can run the program's code; `None` without Linux's `/proc`.
fn program_threads() -> Option<usize> {
    /// The kernel's flag of a thread that has ended, but is still listed.
    const PF_EXITING: u32 = 4;
    let mut count = 0;
    for thread in fs::read_dir("/proc/self/task").ok()? {
        let directory = thread.ok()?.path();
        let stat = match fs::read_to_string(directory.join("stat")) {
            Err(_) if !directory.exists() => continue,
            stat => stat.ok()?,
        };
        let (name, fields) = stat.split_once('(')?.1.rsplit_once(") ")?;
        let flags: u32 = fields.split(' ').nth(6)?.parse().ok()?;
        count += usize::from(name != Runtimes::THREAD_NAME && flags & PF_EXITING == 0);
    }
    Some(count)
}

/// The exiting thread has lost its thread-local storage, without which it cannot wait for a future.
fn on_new_thread(work: impl FnOnce() + Send + 'static) {
    let thread = thread::Builder::new().name("quorate-exit".to_owned());
    if let Ok(working) = with_signals_blocked(|| thread.spawn(work)) {
        let _ = working.join();
    }
}
