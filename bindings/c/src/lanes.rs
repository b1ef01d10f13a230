//! The lanes of every `run`, as threads. The core's runner starts them, and decides what a job's end does.

use std::sync::atomic::{AtomicI32, Ordering::SeqCst};
use std::sync::{Arc, mpsc};
use std::{panic, thread};

use quorate::runner::{Failure, Outcome, Runner, Subject};
use quorate::{Error, ErrorCode};
use quorate_bridge::Granted;
use tokio_util::task::AbortOnDropHandle;

use crate::cancel::{Interrupt, block_for};
use crate::handle::{Opaque, borrow, give, take};
use crate::lock::{Kind, State};
use crate::runtime;
use crate::thread_cancellation::Deferred;

/// The usual stack of a C program's thread. Rust's default is a quarter of it.
const STACK_BYTES: usize = 8 << 20;

/// Lends each guard to `job`, until `cancel` is fired or the process exits. Returns the code of the last job that ended with
/// its guard held.
///
/// # Safety
/// `job` neither keeps nor frees the handle.
pub(crate) unsafe fn run_jobs<H: Opaque<State = State>>(
    runner: Runner,
    cancel: Option<&Interrupt>,
    kind: Kind,
    job: impl Fn(*mut H, &Subject) -> i32 + Send + Sync + 'static,
) -> Result<i32, Error> {
    let (runner, last) = (Arc::new(runner), Arc::new(AtomicI32::new(0)));
    let (fired, exit) = (
        cancel.map(|cancel| cancel.fired.clone()),
        runtime::exit_for_caller(),
    );
    let (stopped, is_exiting) = (runner.clone(), move || {
        exit.is_some_and(|exit| exit.is_cancelled())
    });
    let stop_if_asked = move || {
        if is_exiting() || fired.as_ref().is_some_and(|fired| fired.load(SeqCst)) {
            stopped.stop();
        }
    };
    stop_if_asked();
    let asked = Interrupt::fired_or_exit(cancel)?;
    let (stopped, code) = (runner.clone(), last.clone());
    let _stopping = AbortOnDropHandle::new(runtime::handle()?.spawn(async move {
        asked.await;
        stopped.stop();
    }));
    let lane = Arc::new(move |first: Granted| {
        // The job may run on a thread of ours, outside any exported function.
        let _cancellation = Deferred::new();
        let mut turn = Some(first);
        while let Some(granted) = turn {
            let mut handle = give::<H>(State::new(granted, kind));
            // SAFETY: the handle is freed only below.
            let state = unsafe { borrow(handle) }?;
            let number = job(handle, state.subject.get()?);
            if !state.holding.is_lost()? {
                code.store(number, SeqCst);
            }
            // The task above may be late, and the next job must not start.
            stop_if_asked();
            let next = state.complete(outcome(number, state.job_error.get()));
            // SAFETY: nothing uses the handle any more.
            drop(unsafe { take(&raw mut handle) });
            turn = block_for(next?, None, None)?;
        }
        Ok::<_, Error>(())
    });
    let mut threads = Vec::<thread::JoinHandle<_>>::new();
    let result = (|| {
        while let Some(turn) = block_for(runner.next(), None, None)? {
            if runner.is_serial() {
                lane(turn.into())?;
                continue;
            }
            // The turn follows through a channel, so that it is still here if the thread does not start.
            let ((sender, receiver), lane) = (mpsc::channel(), lane.clone());
            let thread = thread::Builder::new()
                .name("quorate-job".to_owned())
                .stack_size(STACK_BYTES);
            match thread.spawn(move || receiver.recv().map(&*lane)) {
                Ok(thread) => {
                    let _ = sender.send(turn.into());
                    threads.retain(|thread| !thread.is_finished());
                    threads.push(thread);
                }
                Err(error) => {
                    let failure = format!("cannot start a thread for the job: {error}");
                    let guard = Granted::from(turn).deliver().0;
                    block_for(
                        guard.complete(Outcome::NotStarted(failure.into()))?,
                        None,
                        None,
                    )?;
                }
            }
        }
        Ok::<_, Error>(last.load(SeqCst))
    })();
    // An abandoned job still uses the program's data. Only a worker that has too many leaves them behind.
    if !result
        .as_ref()
        .is_err_and(|error| error.code() == ErrorCode::ResourceExhausted)
    {
        for thread in threads {
            let _ = thread
                .join()
                .unwrap_or_else(|defect| panic::resume_unwind(defect));
        }
    }
    if is_exiting() {
        Err(runtime::exiting())
    } else {
        result
    }
}

/// The failure that a job's code stands for.
pub(crate) fn failure(number: i32) -> Failure {
    let code = u16::try_from(number).ok().and_then(ErrorCode::from_number);
    let name = code.map(|code| format!(" ({})", code.name()));
    let summary = format!("the job returned {number}{}", name.unwrap_or_default());
    Failure {
        code,
        ..summary.into()
    }
}

fn outcome(number: i32, described: Option<&String>) -> Outcome {
    let mut failure = match number {
        0 => return Outcome::Returned,
        _ => failure(number),
    };
    failure.summary = described.cloned().unwrap_or(failure.summary);
    Outcome::Failed(failure)
}
