//! Counts failed handshakes, and logs a bounded number of them.

use std::collections::HashSet;
use std::net::IpAddr;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use quorate_server_base::printable::printable;

/// Within one interval, each cause is logged once per source, and at most `MAX_LINES` in all.
const INTERVAL: Duration = Duration::from_secs(60);
const MAX_LINES: usize = 32;
/// Maximum length of a logged cause, which may contain names that the remote side chose.
const MAX_CAUSE: usize = 512;

#[derive(Debug, Default)]
pub(super) struct Failures {
    count: AtomicU64,
    logged: Mutex<Logged>,
}

#[derive(Debug, Default)]
struct Logged {
    since: Option<Instant>,
    lines: HashSet<(IpAddr, String)>,
}

impl Failures {
    pub(super) fn record(&self, port: &str, from: IpAddr, why: &str) {
        self.count.fetch_add(1, Relaxed);
        if let Some(why) = self.unless_logged(from, why) {
            tracing::warn!(%from, %why, "rejected a connection to the {port} port");
        }
    }

    /// Logs a member that would be rejected if the port required TLS.
    pub(super) fn tolerate(&self, from: IpAddr, why: &str) {
        if let Some(why) = self.unless_logged(from, why) {
            tracing::warn!(%from, %why, "admitting a member only because plaintext is still allowed");
        }
    }

    fn unless_logged(&self, from: IpAddr, why: &str) -> Option<String> {
        let why = printable(why, MAX_CAUSE);
        let mut logged = self.logged.lock();
        if logged.since.is_none_or(|since| since.elapsed() > INTERVAL) {
            logged.since = Some(Instant::now());
            logged.lines.clear();
        }
        (logged.lines.len() < MAX_LINES && logged.lines.insert((from, why.clone()))).then_some(why)
    }

    pub(super) fn count(&self) -> u64 {
        self.count.load(Relaxed)
    }
}
