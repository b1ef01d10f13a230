//! Closing the clients when a signal that the program does not handle ends the process.
//!
//! A JavaScript listener cannot do this: a busy event loop would become immune to Ctrl-C, and
//! libraries such as signal-exit would take it for the program's own. The handler here blocks the
//! thread that it interrupts, normally the main one, so that its guards can be released. Those of
//! other threads, which run on meanwhile, expire.

use std::io::{self, Read, Write};
use std::os::unix::net::UnixStream;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use std::{mem, process, ptr, thread};

use libc::c_int;
use napi::Env;
use napi_derive::napi;
use quorate::Closing;

use crate::delivery::Deliveries;
use crate::runtime::RUNTIMES;

/// Each signal, with the action that the handler replaced. nodemon restarts with SIGUSR2.
static SIGNALS: [(c_int, OnceLock<libc::sigaction>); 4] = [
    (libc::SIGHUP, OnceLock::new()),
    (libc::SIGINT, OnceLock::new()),
    (libc::SIGTERM, OnceLock::new()),
    (libc::SIGUSR2, OnceLock::new()),
];

/// Closing has a shorter limit of its own, but may need a lock that the interrupted thread holds.
const TIMEOUT: Duration = Duration::from_secs(3);

/// The process that has the closing thread, and the socket to that thread.
static CLOSER: OnceLock<io::Result<(u32, UnixStream)>> = OnceLock::new();

/// The main thread, and the number of its environment.
static MAIN: OnceLock<(libc::pthread_t, u64)> = OnceLock::new();

fn current_thread() -> libc::pthread_t {
    // SAFETY: it has no preconditions, and is async-signal-safe.
    unsafe { libc::pthread_self() }
}

/// Has each termination signal that nothing handles close all clients before it ends the process.
/// A later listener takes the signal over.
#[napi]
pub fn close_at_fatal_signals(env: &Env, is_main_thread: bool) {
    if is_main_thread && let Ok(deliveries) = Deliveries::of(env) {
        MAIN.get_or_init(|| (current_thread(), deliveries.environment()));
    }
    // The kernel does not let these signals end process 1.
    if process::id() == 1 || CLOSER.get_or_init(start_closer).is_err() {
        return;
    }
    for (signal, replaced) in &SIGNALS {
        // SAFETY: zeros are a valid `sigaction`, both calls get valid pointers, and `handle` is
        // async-signal-safe.
        unsafe {
            let mut action: libc::sigaction = mem::zeroed();
            libc::sigaction(*signal, ptr::null(), &raw mut action);
            // Node's default is a one-shot handler that restores the terminal and raises the signal again.
            if action.sa_sigaction == libc::SIG_DFL || action.sa_flags & libc::SA_RESETHAND != 0 {
                replaced.get_or_init(|| action);
                action.sa_sigaction = handle as extern "C" fn(c_int) as libc::sighandler_t;
                action.sa_flags = libc::SA_RESTART;
                libc::sigaction(*signal, &raw const action, ptr::null_mut());
            }
        }
    }
}

fn start_closer() -> io::Result<(u32, UnixStream)> {
    let (handler, mut closer) = UnixStream::pair()?;
    handler.set_read_timeout(Some(TIMEOUT))?;
    let thread = thread::Builder::new().name("quorate-signals".into());
    // Dropping its socket wakes the handler.
    thread.spawn(move || {
        let mut is_main = [0];
        if closer.read_exact(&mut is_main).is_ok() {
            RUNTIMES.note_exit_code(128 + libc::SIGTERM);
            if let Some((_, blocked)) = MAIN.get().filter(|_| is_main == [1]) {
                RUNTIMES.close_environment(*blocked);
            }
            RUNTIMES.close_all(Closing::Running);
        }
    })?;
    Ok((process::id(), handler))
}

/// Uses only atomics and async-signal-safe system calls.
extern "C" fn handle(signal: c_int) {
    static IS_ENDING: AtomicBool = AtomicBool::new(false);
    // A launcher such as npm forwards a signal that the whole process group has received.
    if IS_ENDING.swap(true, Ordering::Relaxed) {
        return;
    }
    if let Some(Ok((owner, socket))) = CLOSER.get()
        && *owner == process::id()
    {
        let mut socket: &UnixStream = socket;
        let is_main = MAIN.get().is_some_and(|main| main.0 == current_thread());
        let _ = socket
            .write_all(&[u8::from(is_main)])
            .and_then(|()| socket.read_exact(&mut [0]));
    }
    let entry = SIGNALS.iter().find(|(number, _)| *number == signal);
    if let Some(replaced) = entry.and_then(|(_, replaced)| replaced.get()) {
        // SAFETY: the action came from the kernel. The signal is delivered when this handler returns.
        unsafe {
            libc::sigaction(signal, replaced, ptr::null_mut());
            libc::raise(signal);
        }
    }
}
