//! The wall clock, and a monotonic clock for durations.

use std::sync::LazyLock;
use std::time::{Instant, SystemTime, UNIX_EPOCH};

/// The wall clock in Unix ms. The v2 API publishes expiry times, so they cannot be on a monotonic clock.
pub fn now_ms() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.map_or(0, |since| since.as_millis() as u64)
}

/// A clock that never steps, in ms. It begins at the wall clock's time, and so equals it until that is set.
pub fn steady_ms() -> u64 {
    static ORIGIN: LazyLock<(u64, Instant)> = LazyLock::new(|| (now_ms(), Instant::now()));
    ORIGIN.0 + ORIGIN.1.elapsed().as_millis() as u64
}
