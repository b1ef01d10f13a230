//! The queue through which everything comes that nobody waits for: read one by one, polled by a
//! descriptor, or handed to a callback.

use std::ffi::c_void;
use std::os::fd::AsRawFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use quorate::{Error, ErrorCode};
use quorate_bridge::wakeup::Wakeup;
use quorate_bridge::{EventQueue, Inherited};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use tokio::sync::OwnedSemaphorePermit;
use tokio_util::sync::CancellationToken;

use crate::arguments::{invalid, timeout};
use crate::callback_thread::CallbackThread;
use crate::cancel::{Interrupt, cancelled, optional, quorate_cancel_t};
use crate::error::{entry, output_entry, plain, quorate_code_t, quorate_error_t};
use crate::event::{Event, quorate_event_free, quorate_event_t};
use crate::handle::{borrow, give, opaque, peek, take};
use crate::log;
use crate::watch::Origin;

/// A queue of events. One is enough for a program; there may be several.
pub struct quorate_queue_t {
    _opaque: [u8; 0],
}
opaque!(quorate_queue_t, Inherited<Arc<Queue>>, "queue", b"QUqueued");

/// What is called for each event, on the queue's own thread. The event is freed when it returns. It
/// may call every function of this library; it must not throw or jump out.
pub type quorate_callback_t =
    Option<unsafe extern "C" fn(event: *const quorate_event_t, user_data: *mut c_void)>;

/// What waits in a queue.
enum Waiting {
    Event(Box<Event>, Arc<Origin>, Option<OwnedSemaphorePermit>),
    /// Log records wait in the drain; see [`crate::log`].
    Logs,
}

/// The place of [`Waiting::Logs`], of which one is enough.
const LOGS: u64 = 1;

pub(crate) struct Queue {
    waiting: EventQueue<Waiting>,
    /// Readable while something waits, or when it is closed.
    bell: Arc<Wakeup>,
    closed: CancellationToken,
    /// Whether a callback takes the events.
    dispatched: AtomicBool,
    dispatcher: CallbackThread,
    /// Whether an event pauses its watch until it is freed, instead of until it is taken.
    pauses_until_freed: AtomicBool,
}

pub(crate) fn closed() -> Error {
    Error::new(ErrorCode::Closed, "the queue was closed")
}

impl Queue {
    pub(crate) fn new() -> std::io::Result<Self> {
        let bell = Arc::new(Wakeup::new()?);
        let wake = Arc::clone(&bell);
        Ok(Self {
            // Each source bounds what it has in it.
            waiting: EventQueue::new(usize::MAX, move || wake.wake()),
            bell,
            closed: CancellationToken::new(),
            dispatched: AtomicBool::new(false),
            dispatcher: CallbackThread::default(),
            pauses_until_freed: AtomicBool::new(false),
        })
    }

    pub(crate) fn push(
        &self,
        event: Event,
        origin: Arc<Origin>,
        permit: Option<OwnedSemaphorePermit>,
    ) {
        self.waiting
            .push(None, Waiting::Event(Box::new(event), origin, permit));
    }

    /// Says that log records wait.
    pub(crate) fn push_logs(&self) {
        self.waiting.push(Some(LOGS), Waiting::Logs);
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.closed.is_cancelled()
    }

    pub(crate) async fn closed(&self) {
        self.closed.cancelled().await;
    }

    /// The next event that somebody still wants.
    pub(crate) fn take(&self) -> Option<*mut quorate_event_t> {
        loop {
            let taken = self.waiting.pop();
            if self.waiting.is_empty() {
                self.unring();
            }
            match taken? {
                Waiting::Event(event, origin, permit) => {
                    if !origin.is_stopped() {
                        let permit =
                            permit.filter(|_| self.pauses_until_freed.load(Ordering::SeqCst));
                        return Some(event.read(origin.user_data(), permit));
                    }
                }
                Waiting::Logs => {
                    if let Some((record, lost)) = log::take(self) {
                        // There may be more.
                        self.push_logs();
                        return Some(Event::Log(record, lost).read(std::ptr::null_mut(), None));
                    }
                }
            }
        }
    }

    fn unring(&self) {
        if self.closed.is_cancelled() {
            return;
        }
        self.bell.clear();
        // What came meanwhile may have rung before.
        if !self.waiting.is_empty() || self.closed.is_cancelled() {
            self.bell.wake();
        }
    }

    /// Waits for the next event.
    fn next(
        &self,
        at_most: Option<Duration>,
        cancel: Option<&Interrupt>,
    ) -> Result<*mut quorate_event_t, Error> {
        // A timeout too long to add to the clock is none.
        let deadline = at_most.and_then(|at_most| Instant::now().checked_add(at_most));
        loop {
            if self.closed.is_cancelled() {
                return Err(closed());
            }
            if cancel.is_some_and(Interrupt::is_fired) {
                return Err(cancelled());
            }
            if let Some(event) = self.take() {
                return Ok(event);
            }
            let left = deadline.map(|deadline| deadline.saturating_duration_since(Instant::now()));
            if left.is_some_and(|left| left.is_zero()) {
                let waited = at_most.unwrap_or_default();
                return Err(Error::new(
                    ErrorCode::Timeout,
                    format!("no event within {waited:?}"),
                ));
            }
            self.poll(left, cancel)?;
        }
    }

    /// Waits until the bell or the cancel handle is rung, or a signal comes.
    fn poll(&self, at_most: Option<Duration>, cancel: Option<&Interrupt>) -> Result<(), Error> {
        let at_most = at_most.and_then(|at_most| Timespec::try_from(at_most).ok());
        let rung = self.bell.descriptor();
        let cancel = cancel.map_or(rung, Interrupt::descriptor);
        let mut descriptors = [rung, cancel].map(|of| PollFd::from_borrowed_fd(of, PollFlags::IN));
        match poll(&mut descriptors, at_most.as_ref()) {
            Ok(_) | Err(rustix::io::Errno::INTR) => Ok(()),
            Err(error) => Err(Error::new(
                ErrorCode::Internal,
                format!("cannot wait for events: {error}"),
            )),
        }
    }

    /// Ends it; waits for a callback that runs, unless it is that which calls.
    fn close(&self) {
        self.closed.cancel();
        self.waiting.close();
        self.bell.wake();
        self.dispatcher.join();
        while self.waiting.pop().is_some() {}
        // The drain announces no further record while unread ones wait.
        log::wake();
    }
}

/// The queue behind a handle, in the process that made it.
///
/// # Safety
/// As [`borrow`].
pub(crate) unsafe fn queue(queue: *const quorate_queue_t) -> Result<Arc<Queue>, Error> {
    // SAFETY: as the caller promises.
    let queue = Arc::clone(unsafe { borrow(queue) }?.get()?);
    if queue.closed.is_cancelled() {
        return Err(closed());
    }
    Ok(queue)
}

/// Makes a queue. Free it with quorate_queue_free().
///
/// Errors: QUORATE_RESOURCE_EXHAUSTED without free descriptors.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_queue_open(
    queue: *mut *mut quorate_queue_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: as the crate's page asks of every caller.
    unsafe {
        output_entry(queue, "queue", error, || {
            let made = Queue::new().map_err(|error| {
                Error::new(
                    ErrorCode::ResourceExhausted,
                    format!("cannot create a queue: {error}"),
                )
            })?;
            Ok(give(Inherited::new(Arc::new(made))))
        })
    }
}

/// From now on an event counts as unread until it is freed, instead of until it is taken. A watch
/// pauses at 16 unread events, so a program that hands events on to slower consumers stays bounded.
///
/// Errors: QUORATE_INVALID_ARGUMENT, QUORATE_CLOSED.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_queue_pause_until_freed(
    queue: *mut quorate_queue_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            let queue = self::queue(queue)?;
            queue.pauses_until_freed.store(true, Ordering::SeqCst);
            Ok(())
        })
    }
}

/// A descriptor that is readable while events wait, for poll(2) and event loops: when it is, call
/// quorate_queue_next() with a `timeout_ms` of 0 until it answers QUORATE_TIMEOUT. That may be at
/// once. Neither read nor close the descriptor; it lives as long as the queue. -1 for no queue and
/// in a forked child.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_queue_fd(queue: *const quorate_queue_t) -> i32 {
    plain(-1, || {
        // SAFETY: as the crate's page asks of every caller.
        let queue = unsafe { borrow(queue) }.and_then(Inherited::get);
        queue.map_or(-1, |queue| queue.bell.descriptor().as_raw_fd())
    })
}

/// Takes the next event, waiting for one as long as `timeout_ms` allows: 0 does not wait. Signals
/// do not end the wait. Several threads may wait: each event goes to one of them. Free the event
/// with quorate_event_free().
///
/// Errors: QUORATE_TIMEOUT without an event, QUORATE_CANCELLED, QUORATE_CLOSED once the queue is
/// closed, QUORATE_FAILED_PRECONDITION if a callback takes the events, QUORATE_FORKED.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_queue_next(
    queue: *mut quorate_queue_t,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    event: *mut *mut quorate_event_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: as the crate's page asks of every caller.
    unsafe {
        output_entry(event, "event", error, || {
            let queue = self::queue(queue)?;
            let cancel = optional(cancel)?;
            if queue.dispatched.load(Ordering::SeqCst) {
                return Err(Error::new(
                    ErrorCode::FailedPrecondition,
                    "this queue delivers its events to a callback",
                ));
            }
            queue.next(timeout(timeout_ms), cancel)
        })
    }
}

/// From now on calls `callback` with `user_data` for each event, one after the other on a thread of
/// the queue's own, until the queue is closed. Instead of quorate_queue_next(), and only once.
///
/// Errors: QUORATE_FAILED_PRECONDITION the second time, QUORATE_INVALID_ARGUMENT, QUORATE_CLOSED,
/// QUORATE_RESOURCE_EXHAUSTED if there is no thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_queue_dispatch(
    queue: *mut quorate_queue_t,
    callback: quorate_callback_t,
    user_data: *mut c_void,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: as the crate's page asks of every caller.
    unsafe {
        entry(error, || {
            let queue = self::queue(queue)?;
            let callback = callback.ok_or_else(|| invalid("the callback is NULL"))?;
            if queue.dispatched.swap(true, Ordering::SeqCst) {
                return Err(Error::new(
                    ErrorCode::FailedPrecondition,
                    "this queue already has a callback",
                ));
            }
            // A number: what it points to is the program's affair.
            let user_data = user_data.expose_provenance();
            let taken = Arc::clone(&queue);
            let dispatch = move || {
                while let Ok(mut event) = taken.next(None, None) {
                    let user_data = std::ptr::with_exposed_provenance_mut(user_data);
                    callback(event, user_data);
                    quorate_event_free(&raw mut event);
                }
            };
            let started = queue.dispatcher.start("quorate-events", dispatch);
            started.inspect_err(|_| queue.dispatched.store(false, Ordering::SeqCst))
        })
    }
}

/// Closes a queue: whoever waits for its next event gets QUORATE_CLOSED, and no callback is called
/// any more. Waits for a callback that runs, unless that is what calls. Pending calls are cancelled.
/// Its watches and operations still have to be freed.
///
/// Errors: QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_queue_close(
    queue: *mut quorate_queue_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: as the crate's page asks of every caller.
    unsafe {
        entry(error, || {
            borrow(queue)?.get()?.close();
            Ok(())
        })
    }
}

/// Closes a queue, frees it and sets the program's pointer to NULL. A running callback may use the
/// queue until it returns. No thread may be waiting for its next event. Does nothing with NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_queue_free(queue: *mut *mut quorate_queue_t) {
    plain((), || {
        // SAFETY: as the crate's page asks of every caller.
        let state = unsafe { queue.as_ref().and_then(|&handle| peek(handle)) };
        // A reference of its own: the callback that `close` waits for may free the handle.
        if let Some(open) = state.and_then(|state| state.get().ok().cloned()) {
            open.close();
        }
        // SAFETY: as above; and no callback runs any more, unless it is the caller.
        drop(unsafe { take(queue) });
    });
}
