//! The client's log records on their way to Python's `logging`.
//!
//! Our threads never call Python's logging, which would need the interpreter's lock and could
//! wait for us. They put records into a queue and make a descriptor readable; a Python thread or
//! greenlet waits for that, and takes the records.

use std::io;
use std::os::fd::AsRawFd;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::UNIX_EPOCH;

use pyo3::prelude::*;
use quorate_bridge::fork::{MAX_DEPTH, depth};
use quorate_bridge::wakeup::Wakeup;
use quorate_bridge::{LogDrain, LogLevel};

static DRAIN: OnceLock<LogDrain> = OnceLock::new();

/// One for each generation of forks: an inherited one is the parent's.
static READERS: [OnceLock<Reader>; MAX_DEPTH] = [const { OnceLock::new() }; MAX_DEPTH];

/// A record as (logging level, module, message, seconds since 1970).
type Record = (u8, &'static str, String, f64);

/// The state of the thread or greenlet that takes this process's records.
struct Reader {
    wakeup: Wakeup,
    stopped: AtomicBool,
}

fn reader() -> io::Result<&'static Reader> {
    let cell = READERS.get(depth());
    let cell = cell.ok_or_else(|| io::Error::other("too many nested forks"))?;
    if let Some(reader) = cell.get() {
        return Ok(reader);
    }
    let wakeup = Wakeup::new()?;
    let stopped = AtomicBool::new(false);
    Ok(cell.get_or_init(|| Reader { wakeup, stopped }))
}

fn wake() {
    if let Ok(reader) = reader() {
        reader.wakeup.wake();
    }
}

/// Ends the thread that waits for records.
pub(crate) fn stop() {
    if let Some(reader) = READERS.get(depth()).and_then(OnceLock::get) {
        reader.stopped.store(true, Ordering::SeqCst);
        reader.wakeup.wake();
    }
}

fn drain() -> &'static LogDrain {
    DRAIN.get_or_init(|| LogDrain::new(LogLevel::Warn, wake).install())
}

/// Collects records of this level of `logging` and above from now on.
#[pyfunction]
pub(crate) fn set_log_level(level: i32) {
    drain().set_level(match level {
        ..10 => LogLevel::Trace,
        10..20 => LogLevel::Debug,
        20..30 => LogLevel::Info,
        30..40 => LogLevel::Warn,
        _ => LogLevel::Error,
    });
}

/// The descriptor that is readable while there are records.
#[pyfunction]
pub(crate) fn log_fileno() -> PyResult<i32> {
    Ok(reader()?.wakeup.descriptor().as_raw_fd())
}

/// Returns how many records were dropped, and the queued records. With `block`, waits until there
/// are some; `None` if there are none and the process exits, or without `block`.
#[pyfunction]
pub(crate) fn next_logs(py: Python<'_>, block: bool) -> PyResult<Option<(u64, Vec<Record>)>> {
    let (drain, reader) = (drain(), reader()?);
    loop {
        reader.wakeup.clear();
        let records = drain.drain(usize::MAX);
        if !records.is_empty() {
            let records = records.into_iter().map(|record| {
                let since = record.time.duration_since(UNIX_EPOCH).unwrap_or_default();
                let level = level_number(record.level);
                (level, record.target, record.message, since.as_secs_f64())
            });
            return Ok(Some((drain.take_lost(), records.collect())));
        }
        if !block || reader.stopped.load(Ordering::SeqCst) {
            return Ok(None);
        }
        py.detach(|| reader.wakeup.wait())?;
    }
}

fn level_number(level: LogLevel) -> u8 {
    match level {
        LogLevel::Trace => 5,
        LogLevel::Debug => 10,
        LogLevel::Info => 20,
        LogLevel::Warn => 30,
        LogLevel::Error => 40,
    }
}
