//! The client's log records, which a Java thread pulls and passes to SLF4J.

use std::sync::LazyLock;

use antidote::{Condvar, Mutex};
use quorate_bridge::{LogDrain, LogLevel};

/// Held from finding no record until waiting, so that no wake-up is missed.
static READING: Mutex<()> = Mutex::new(());
static HAS_RECORDS: Condvar = Condvar::new();

static DRAIN: LazyLock<LogDrain> = LazyLock::new(|| {
    let drain = LogDrain::new(LogLevel::Warn, || {
        let _reading = READING.lock();
        HAS_RECORDS.notify_all();
    });
    drain.install()
});

#[derive(uniffi::Record)]
pub(crate) struct RawLog {
    /// From 1 for trace to 5 for error.
    level: i32,
    target: String,
    message: String,
}

/// Collects records of this level and above from now on.
#[uniffi::export]
fn set_log_level(level: i32) {
    DRAIN.set_level(match level {
        ..=1 => LogLevel::Trace,
        2 => LogLevel::Debug,
        3 => LogLevel::Info,
        4 => LogLevel::Warn,
        _ => LogLevel::Error,
    });
}

/// Takes the queued records. With `block`, waits until there are some.
#[uniffi::export]
fn next_logs(block: bool) -> Vec<RawLog> {
    let mut reading = READING.lock();
    let records = loop {
        let records = DRAIN.drain(usize::MAX);
        if !block || !records.is_empty() {
            break records;
        }
        reading = HAS_RECORDS.wait(reading);
    };
    drop(reading);
    let lost = DRAIN.take_lost();
    let warning = (lost > 0).then(|| RawLog {
        level: LogLevel::Warn as i32,
        target: "quorate".to_owned(),
        message: format!("{lost} log records were dropped because the logger was too slow"),
    });
    let records = records.into_iter().map(|record| RawLog {
        level: record.level as i32,
        target: record.target.to_owned(),
        message: record.message,
    });
    warning.into_iter().chain(records).collect()
}
