//! Non-blocking calls: a call that is given an operation runs on the client's threads, announces its
//! end in a queue, and hands over its result when the program finishes it.

use std::ffi::c_void;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use antidote::Mutex;
use futures::FutureExt;
use futures::future::BoxFuture;
use quorate::{Error, ErrorCode};
use quorate_bridge::polling::on_capable_thread;
use quorate_bridge::{Inherited, ending};
use tokio::sync::oneshot::{self, error::TryRecvError};
use tokio_util::sync::CancellationToken;

use crate::arguments::{invalid, timeout};
use crate::cancel::{Cancel, block_for, cancelled, optional, quorate_cancel_t};
use crate::error::{Progress, entry, output_entry, quorate_code_t, quorate_error_t};
use crate::event::Event;
use crate::handle::{borrow, give};
use crate::queue::{self, Queue, quorate_queue_t};
use crate::runtime;
use crate::watch::{Source, UserData};

type Work<T> = BoxFuture<'static, Result<T, Error>>;

/// A cancel handle that makes calls non-blocking, one at a time.
pub(crate) struct Operation {
    queue: Arc<Queue>,
    user_data: UserData,
    fired: Mutex<CancellationToken>,
    pending: Mutex<Option<Pending>>,
}

/// A call that returned QUORATE_PENDING. Dropping it cancels the call, or drops its result.
struct Pending {
    _source: Source,
    /// Writes the result to the call's output pointers, if the call has ended.
    deliver: Box<dyn FnMut() -> Result<Progress, Error>>,
}

// SAFETY: `deliver` owns a result that is `Send`, and the program's output pointers, which are valid
// on whichever thread the program finishes the call.
unsafe impl Send for Pending {}

impl Operation {
    pub(crate) fn fire(&self) {
        // Unlocked first: once the call has ended, another thread may free the operation.
        let fired = self.fired.lock().clone();
        fired.cancel();
    }

    pub(crate) fn is_fired(&self) -> bool {
        self.fired.lock().is_cancelled()
    }

    pub(crate) fn reset(&self) {
        *self.fired.lock() = CancellationToken::new();
    }

    /// Drops the pending call. Its event can reach another thread before [`Self::start`] has returned,
    /// so that thread waits here before it frees the operation.
    pub(crate) fn abandon(&self) {
        self.pending.lock().take();
    }

    fn start<T: Send + 'static>(
        &self,
        begin: impl FnOnce() -> Result<Work<T>, Error>,
        at_most: Option<Duration>,
        deliver: impl FnOnce(T) -> Result<(), Error> + 'static,
    ) -> Result<Progress, Error> {
        let mut pending = self.pending.lock();
        if pending.is_some() {
            return Err(Error::new(
                ErrorCode::FailedPrecondition,
                "the operation has a pending call: finish it first, or open another operation",
            ));
        }
        let (fired, queue) = (self.fired.lock().clone(), Arc::clone(&self.queue));
        let mut work = ending(limited(begin()?, at_most, fired, queue)).boxed();
        let runtime = runtime::hold()?;
        let poll = || {
            let _inside = runtime.enter();
            (&mut work).now_or_never()
        };
        // As in a blocking call, the work has begun when the function returns.
        if let Some(result) = on_capable_thread(poll) {
            return deliver(result?).map(|()| Progress::Done);
        }
        let (sender, mut receiver) = oneshot::channel();
        let done = work.map(|result| sender.send(result).ok().map(|()| Event::Done));
        let source = Source::single(Arc::clone(&self.queue), self.user_data.0, done)?;
        let mut deliver = Some(deliver);
        let deliver = move || match receiver.try_recv() {
            Ok(result) => {
                let result = result?;
                deliver.take().map_or(Ok(()), |deliver| deliver(result))?;
                Ok(Progress::Done)
            }
            Err(TryRecvError::Empty) => Ok(Progress::Pending),
            Err(TryRecvError::Closed) => Err(runtime::exiting()),
        };
        *pending = Some(Pending {
            _source: source,
            deliver: Box::new(deliver),
        });
        Ok(Progress::Pending)
    }

    fn finish(&self) -> Result<Progress, Error> {
        let mut pending = self.pending.lock();
        let mut call = pending.take().ok_or_else(|| {
            Error::new(
                ErrorCode::FailedPrecondition,
                "the operation has no pending call",
            )
        })?;
        let progress = (call.deliver)()?;
        if progress == Progress::Pending {
            *pending = Some(call);
        }
        Ok(progress)
    }
}

/// Ends the work when the time is up, the operation is fired or its queue is closed.
async fn limited<T>(
    work: Work<T>,
    at_most: Option<Duration>,
    fired: CancellationToken,
    queue: Arc<Queue>,
) -> Result<T, Error> {
    let work = async {
        let Some(at_most) = at_most else {
            return work.await;
        };
        let timed = tokio::time::timeout(at_most, work).await;
        timed.unwrap_or_else(|_| Err(runtime::timed_out(at_most)))
    };
    tokio::select! {
        biased;
        () = fired.cancelled() => Err(cancelled()),
        () = queue.closed() => Err(queue::closed()),
        result = work => result,
    }
}

/// Runs the work of a function that waits, and passes its result to `deliver` on a thread of the
/// program: before returning, or in quorate_operation_finish() if `cancel` is an operation.
///
/// # Safety
/// `cancel` as [`borrow`] wants it. `deliver` owns nothing but output pointers and what is `Send`.
/// Neither it nor `work` may borrow an argument or a handle's state. The compiler does not check that,
/// because references that are made from the program's pointers have any lifetime.
pub(crate) unsafe fn complete<T: Send + 'static>(
    work: impl Future<Output = Result<T, Error>> + Send + 'static,
    timeout_ms: i64,
    cancel: *const quorate_cancel_t,
    deliver: impl FnOnce(T) + 'static,
) -> Result<Progress, Error> {
    let deliver = |result| {
        deliver(result);
        Ok(())
    };
    // SAFETY: as the caller promises.
    unsafe { try_complete(work, timeout_ms, cancel, deliver) }
}

/// [`complete`], for a `deliver` that can fail.
///
/// # Safety
/// As [`complete`].
pub(crate) unsafe fn try_complete<T: Send + 'static>(
    work: impl Future<Output = Result<T, Error>> + Send + 'static,
    timeout_ms: i64,
    cancel: *const quorate_cancel_t,
    deliver: impl FnOnce(T) -> Result<(), Error> + 'static,
) -> Result<Progress, Error> {
    let begin = || Ok(runtime::until_exit(work));
    // SAFETY: as the caller promises.
    unsafe { run(begin, timeout_ms, cancel, deliver) }
}

/// [`complete`], for a call that takes effect as soon as `begin` has returned its work, such as a
/// release. An exit does not end it. `begin` does not run if `cancel` is invalid, or is an operation with a pending call.
///
/// # Safety
/// As [`complete`].
pub(crate) unsafe fn begin_and_complete<F>(
    begin: impl FnOnce() -> Result<F, Error>,
    timeout_ms: i64,
    cancel: *const quorate_cancel_t,
) -> Result<Progress, Error>
where
    F: Future<Output = Result<(), Error>> + Send + 'static,
{
    // SAFETY: as the caller promises.
    unsafe { run(|| Ok(begin()?.boxed()), timeout_ms, cancel, Ok) }
}

/// # Safety
/// As [`complete`].
unsafe fn run<T: Send + 'static>(
    begin: impl FnOnce() -> Result<Work<T>, Error>,
    timeout_ms: i64,
    cancel: *const quorate_cancel_t,
    deliver: impl FnOnce(T) -> Result<(), Error> + 'static,
) -> Result<Progress, Error> {
    if !cancel.is_null()
        // SAFETY: as the caller promises.
        && let Cancel::Operation(operation) = unsafe { borrow(cancel) }?.get()?
    {
        return operation.start(begin, timeout(timeout_ms), deliver);
    }
    // SAFETY: as the caller promises.
    let cancel = unsafe { optional(cancel) }?;
    deliver(block_for(begin()?, timeout(timeout_ms), cancel)?).map(|()| Progress::Done)
}

/// Makes an operation: a cancel handle with which a function does not block. It needs no descriptor
/// and no thread. Free it with quorate_cancel_free().
///
/// A function that is given an operation as its `cancel` copies its arguments, and either ends at
/// once, as usual, or returns QUORATE_PENDING. In that case one QUORATE_EVENT_DONE with `user_data`
/// follows in the queue: call quorate_operation_finish() then. Until that call or the operation's end,
/// the function's output pointers other than `error` must stay valid; handles may be freed.
///
/// An operation serves one call at a time. quorate_queue_next(), quorate_run_once() and
/// quorate_config_open() with a validator refuse it.
///
/// Errors: QUORATE_INVALID_ARGUMENT, QUORATE_CLOSED.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_operation_open(
    queue: *mut quorate_queue_t,
    user_data: *mut c_void,
    operation: *mut *mut quorate_cancel_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        output_entry(operation, "operation", error, || {
            Ok(give(Inherited::new(Cancel::Operation(Operation {
                queue: queue::queue(queue)?,
                user_data: UserData(user_data),
                fired: Mutex::new(CancellationToken::new()),
                pending: Mutex::new(None),
            }))))
        })
    }
}

/// Ends the operation's pending call: returns that call's code and error, and writes its results to the
/// output pointers that it was given. No other function or thread writes to them. Never waits: returns
/// QUORATE_PENDING if the call is still running. Afterwards the operation can serve another call.
///
/// Errors: those of the call; QUORATE_CLOSED if the queue was closed before it ended;
/// QUORATE_FAILED_PRECONDITION if no call is pending; QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_operation_finish(
    operation: *mut quorate_cancel_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || match borrow(operation)?.get()? {
            Cancel::Operation(operation) => operation.finish(),
            Cancel::Blocking(_) => Err(invalid(
                "the cancel handle is not an operation: use quorate_operation_open()",
            )),
        })
    }
}
