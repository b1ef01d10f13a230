//! The client's log records on their way into a queue.

use std::io::{self, Write};
use std::ptr;
use std::sync::{Arc, OnceLock, Weak};

use antidote::Mutex;
use quorate_bridge::fork::{MAX_DEPTH, depth};
use quorate_bridge::{LogDrain, LogLevel, LogRecord};

use crate::arguments::choice;
use crate::error::{entry, quorate_code_t, quorate_error_t};
use crate::event::quorate_log_level_t;
use crate::queue::{self, Queue, quorate_queue_t};

static DRAIN: OnceLock<LogDrain> = OnceLock::new();

/// Where records go, for each generation of forks: an inherited one may be locked for ever.
static TO: [Mutex<Weak<Queue>>; MAX_DEPTH] = [const { Mutex::new(Weak::new()) }; MAX_DEPTH];

/// Puts what the client has to say into the queue, as QUORATE_EVENT_LOG: records of this
/// quorate_log_level_t and above, of all clients of this process. At most 1024 records wait; how
/// many were dropped is in the next one. Without a queue, or with QUORATE_LOG_OFF, nothing more
/// comes. Records go to one queue at a time.
///
/// Notices, such as that of an outage, are warnings with the target `quorate::notice`. They go to
/// standard error until this is called, after the queue is closed, and in a forked child.
///
/// Errors: QUORATE_INVALID_ARGUMENT, QUORATE_CLOSED, QUORATE_FORKED.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_log(
    queue: *mut quorate_queue_t,
    level: i32,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: as the crate's page asks of every caller.
    unsafe {
        entry(error, || {
            let mut all = vec![(quorate_log_level_t::QUORATE_LOG_OFF as i32, None)];
            all.extend(LogLevel::ALL.map(|at| (quorate_log_level_t::from(at) as i32, Some(at))));
            let at_least = choice(level, "log_level", &all)?;
            let queue = (!queue.is_null()).then(|| queue::queue(queue));
            send(queue.transpose()?.zip(at_least));
            Ok(())
        })
    }
}

fn send(to: Option<(Arc<Queue>, LogLevel)>) {
    let Some(place) = TO.get(depth()) else { return };
    let Some((queue, at_least)) = to else {
        *place.lock() = Weak::new();
        drain().stop();
        return;
    };
    *place.lock() = Arc::downgrade(&queue);
    drain().set_level(at_least);
    queue.push_logs();
}

fn drain() -> &'static LogDrain {
    DRAIN.get_or_init(|| LogDrain::new(LogLevel::Error, wake).install())
}

/// Announces the waiting records to their queue. Without one, prints the notices among them.
pub(crate) fn wake() {
    let to = TO.get(depth()).and_then(|place| place.lock().upgrade());
    if let Some(queue) = to.filter(|queue| !queue.is_closed()) {
        queue.push_logs();
    } else if let Some(drain) = DRAIN.get() {
        for record in drain.drain(usize::MAX) {
            if record.target == "quorate::notice" {
                let line = format!("quorate: warning: {}\n", record.message);
                // Standard error may be closed.
                let _ = io::stderr().write_all(line.as_bytes());
            }
        }
    }
}

/// The next record, and how many were dropped before it, if they go to this queue.
pub(crate) fn take(queue: &Queue) -> Option<(LogRecord, u64)> {
    let to = TO.get(depth())?.lock().as_ptr();
    if !ptr::eq(to, queue) {
        return None;
    }
    let drain = DRAIN.get()?;
    let record = drain.drain(1).pop()?;
    Some((record, drain.take_lost()))
}
