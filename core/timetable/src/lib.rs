//! The times of scheduled jobs, and the records of their runs. The SDK and the server share them.
//!
//! Times are Unix milliseconds, as in a job's keys.

pub mod period;
pub mod records;
mod timetable;

pub use timetable::Timetable;

use std::time::{Duration, SystemTime};

/// A time in Unix milliseconds, rounded down; 0 before 1970.
#[must_use]
pub fn millis(time: SystemTime) -> i64 {
    let since_epoch = time.duration_since(SystemTime::UNIX_EPOCH);
    i64::try_from(since_epoch.unwrap_or_default().as_millis()).unwrap_or(i64::MAX)
}

/// The inverse of [`millis`].
#[must_use]
pub fn from_millis(millis: i64) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_millis(millis.max(0).unsigned_abs())
}
