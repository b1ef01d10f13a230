//! Logs unary RPCs that take longer than etcd's `--warning-unary-request-duration`.

use std::sync::OnceLock;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::{Method, code_name};

/// A stall makes every request slow, so the log gets one of them in this time.
const LOG_INTERVAL: Duration = Duration::from_secs(1);

static THRESHOLD: OnceLock<Duration> = OnceLock::new();
static LAST_LOGGED: Mutex<Option<Instant>> = Mutex::new(None);

/// Turns the warnings on for this process.
pub fn warn_above(threshold: Duration) {
    THRESHOLD.get_or_init(|| threshold);
}

#[inline]
pub(super) fn check(method: Method, code: u16, took: Duration, now: Instant) {
    if THRESHOLD.get().is_some_and(|threshold| took > *threshold) {
        log(method, code, took, now);
    }
}

#[cold]
fn log(method: Method, code: u16, took: Duration, now: Instant) {
    // Locks and elections wait by design.
    let Some(rpc) = method.rpc().filter(|rpc| rpc.starts_with("etcdserverpb.")) else {
        return;
    };
    let mut last = LAST_LOGGED.lock();
    if last.is_none_or(|last| now - last >= LOG_INTERVAL) {
        *last = Some(now);
        drop(last);
        let code = code_name(method.api, code);
        tracing::warn!(method = rpc, %code, ?took, "slow request");
    }
}
