//! When an endpoint that `p2c` avoids gets a probe. After an open breaker, that breaker's backoff decides instead.
//!
//! The probe of a slow or hung endpoint costs a caller its whole timeout, so it waits for both time and other calls.

use crate::moment::Moment;
use crate::stats::Report;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// A probe needs this many picks since the endpoint's last bad call, which keeps its share under 2%.
const PICKS_BETWEEN: u64 = 80;
/// A slow endpoint that still responds gets a probe after this many picks, however little time has passed.
const MAX_PICKS_BETWEEN: u64 = 1000;
/// A probe also waits this many times as long as the last bad call took, within these bounds in milliseconds.
const WAIT_FACTOR: f32 = 15.0;
const MIN_WAIT: f32 = 1000.0;
pub(crate) const MAX_WAIT: f32 = 15_000.0;
/// Each probe costs the service this many picks, so all failed ones stay under 5% of its calls.
const PROBE_COST: u64 = 20;
/// A probe that passes earns this many back, up to `MAX_CREDIT`. So the endpoints of a large fleet return together.
const PASS_REWARD: u64 = 2 * PROBE_COST;
const MAX_CREDIT: u64 = 16 * PROBE_COST;

/// The probes of all endpoints of a service. The fields are counted in its picks.
#[derive(Debug, Default)]
pub(crate) struct ServiceProbes {
    /// The next probe may be sent from then on.
    next: AtomicU64,
    /// Probes that have passed pay for further ones.
    credit: AtomicU64,
    /// When a hung endpoint last recovered. Others may have hung for the same reason, so their probes are due.
    recovery: AtomicU64,
}

impl ServiceProbes {
    pub(crate) fn has_recovered_since(&self, pick: u64) -> bool {
        pick < self.recovery.load(Relaxed)
    }

    /// Whether the service can afford a probe at this pick. Pays for it if so.
    fn spend(&self, pick: u64) -> bool {
        let pay = |credit: u64| credit.checked_sub(PROBE_COST);
        if self.credit.fetch_update(Relaxed, Relaxed, pay).is_ok() {
            return true;
        }
        let is_free = pick >= self.next.load(Relaxed);
        if is_free {
            self.next.store(pick + PROBE_COST, Relaxed);
        }
        is_free
    }
}

/// The probes of one endpoint.
#[derive(Debug, Default)]
pub(crate) struct ProbeSchedule {
    /// The nanosecond from which a probe is due.
    due_at: AtomicU64,
    /// The count of picks after its last bad call or probe.
    last_bad: AtomicU64,
    /// The number of the pick that last showed a recovery.
    last_passed: AtomicU64,
}

impl ProbeSchedule {
    /// A bad call with this pick number has taken `cost` milliseconds.
    pub(crate) fn postpone(&self, cost: f32, pick: u64, now: Moment) {
        let wait = Duration::from_millis((cost * WAIT_FACTOR).clamp(MIN_WAIT, MAX_WAIT) as u64);
        self.due_at.store(now.after(wait).as_nanos(), Relaxed);
        self.last_bad.fetch_max(pick + 1, Relaxed);
    }

    /// Whether this pick becomes the probe. `is_slow`: the endpoint responds, but late.
    pub(crate) fn claim(
        &self,
        service: &ServiceProbes,
        is_slow: bool,
        pick: u64,
        now: Moment,
    ) -> bool {
        let last_bad = self.last_bad.load(Relaxed);
        let has_waited =
            now.as_nanos() >= self.due_at.load(Relaxed) && pick >= last_bad + PICKS_BETWEEN;
        let is_starved = is_slow && pick >= last_bad + MAX_PICKS_BETWEEN;
        let is_claimed = (has_waited || is_starved || service.has_recovered_since(last_bad))
            && service.spend(pick);
        if is_claimed {
            // Its report may never come.
            self.postpone(MAX_WAIT, pick, now);
        }
        is_claimed
    }

    /// The probe was cancelled early, so another is due.
    pub(crate) fn withdraw(&self) {
        self.due_at.store(0, Relaxed);
    }

    pub(crate) fn pass(&self, report: &Report<'_>, was_hung: bool) {
        let service = &report.service.probes;
        self.last_passed.store(report.number, Relaxed);
        let credit = service.credit.load(Relaxed) + PASS_REWARD;
        service.credit.store(credit.min(MAX_CREDIT), Relaxed);
        if was_hung {
            service.recovery.store(report.picks + 1, Relaxed);
        }
    }

    pub(crate) fn has_passed_since(&self, pick: u64) -> bool {
        pick < self.last_passed.load(Relaxed)
    }
}
