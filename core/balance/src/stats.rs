//! What is known about one endpoint. Atomics only: picks and reports of all threads meet here.

use crate::breaker;
use crate::call::Outcome;
use crate::config::BreakerConfig;
use crate::endpoint::CallCounts;
use crate::gate::{AtomicGate, Event, Gate};
use crate::history::{History, ServiceHistory};
use crate::moment::{Moment, saturating_nanos};
use crate::window::{Count, Window};
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU16, AtomicU32, AtomicU64, Ordering};
use std::time::Duration;

/// The time for which an overloaded endpoint is avoided if it names none, and the longest that it can ask for.
const OVERLOAD: Duration = Duration::from_secs(5);
const MAX_OVERLOAD: Duration = Duration::from_secs(300);

/// Lives longer than the snapshots that point to it. Aligned, so that two busy endpoints share no cache line; and in
/// this order, so that a pick needs only one.
#[derive(Debug, Default)]
#[repr(C, align(64))]
pub(crate) struct EndpointStats {
    pub(crate) gate: AtomicGate,
    /// Low half: requests in flight. High half: calls completed since the last take. A report changes both at once.
    requests: AtomicU64,
    pub(crate) history: History,
    /// The sum of those calls' latencies, in microseconds.
    latency_sum: AtomicU64,
    /// The failures among them.
    failures: AtomicU32,
    /// The calls among them whose status is known.
    with_status: AtomicU32,
    /// Failures in a row.
    row: AtomicU32,
    /// How often the sweep ejected it lately: each ejection is longer.
    ejections: AtomicU16,
    /// How often the breaker tripped since it last closed: each wait is longer.
    trips: AtomicU8,
    /// Whether the latest failure was a report of overload.
    overloaded: AtomicBool,
    pub(crate) window: Window,
}

/// What a report did to the gate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shift {
    /// It shut.
    Shut,
    /// It opened again.
    Reopened,
}

/// One report.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Report<'a> {
    pub(crate) outcome: Outcome,
    pub(crate) latency: Duration,
    pub(crate) now: Moment,
    /// Whether this request was the probe.
    pub(crate) probe: bool,
    pub(crate) turn: u16,
    /// Whether its latency shows how fast the endpoint works.
    pub(crate) is_typical: bool,
    /// The number of its pick, and of the service's latest one.
    pub(crate) number: u64,
    pub(crate) picks: u64,
    pub(crate) service: &'a ServiceHistory,
}

impl EndpointStats {
    /// Requests under way.
    #[inline]
    pub(crate) fn outstanding(&self) -> u32 {
        self.requests.load(Ordering::Relaxed) as u32
    }

    /// Whether it has failed in the last 10 s, and the latest failure was a report of overload.
    pub(crate) fn is_overloaded(&self, now: Moment) -> bool {
        self.overloaded.load(Ordering::Relaxed) && self.window.totals(now).1 > 0
    }

    /// The requests under way, without those that a quick one has overtaken.
    #[inline]
    pub(crate) fn waiting(&self) -> u32 {
        match self.outstanding() {
            all @ 1.. if self.history.slow_row().is_empty() => {
                all.min(self.history.waiting.count().into())
            }
            all => all,
        }
    }

    /// A request begins. Returns its turn.
    #[inline]
    pub(crate) fn begin(&self, now: Moment) -> u16 {
        self.requests.fetch_add(1, Ordering::Relaxed);
        self.history.waiting.begin(now)
    }

    /// A request ends.
    #[inline]
    pub(crate) fn end(&self, outcome: Outcome, has_status: bool, latency: Duration) {
        let calls = u64::from(outcome != Outcome::Cancelled) << 32;
        self.requests
            .fetch_add(calls.wrapping_sub(1), Ordering::Relaxed);
        if has_status && outcome != Outcome::Cancelled {
            self.with_status.fetch_add(1, Ordering::Relaxed);
        }
        if matches!(outcome, Outcome::Ok | Outcome::Fail | Outcome::Timeout) {
            self.latency_sum
                .fetch_add(saturating_nanos(latency) / 1000, Ordering::Relaxed);
        }
        if matches!(
            outcome,
            Outcome::Fail | Outcome::Timeout | Outcome::ConnectFail
        ) {
            self.failures.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// The counts since the last take; `None` if no call completed.
    pub(crate) fn take_counts(&self) -> Option<CallCounts> {
        let calls = self.requests.fetch_and(u32::MAX.into(), Ordering::Relaxed) >> 32;
        (calls > 0).then(|| CallCounts {
            calls,
            // A report that runs now may have counted only its call or only its failure.
            failures: calls.min(self.failures.swap(0, Ordering::Relaxed).into()),
            with_status: calls.min(self.with_status.swap(0, Ordering::Relaxed).into()),
            latency_sum_us: self.latency_sum.swap(0, Ordering::Relaxed),
        })
    }

    /// The outcome that a report counts as. Call it once for each.
    #[inline]
    pub(crate) fn judge(&self, report: &Report<'_>) -> Outcome {
        match report.outcome {
            Outcome::Timeout | Outcome::Cancelled if self.history.is_outdated(report) => {
                Outcome::Cancelled
            }
            Outcome::Cancelled if self.history.note_cancellation(report) => Outcome::Timeout,
            outcome => outcome,
        }
    }

    /// Takes a report in, with the outcome from `judge`. `chance` gives a number in 0..1 if a wait needs jitter.
    #[inline]
    pub(crate) fn record(
        &self,
        config: &BreakerConfig,
        report: &Report<'_>,
        outcome: Outcome,
        chance: impl Fn() -> f64,
    ) -> Option<Shift> {
        if outcome == Outcome::Cancelled {
            self.history.withdraw(report);
            if report.probe {
                self.gate.apply(Event::Cancelled {
                    now: report.now.as_millis(),
                });
            }
            return None;
        }
        self.history.record(outcome, report);
        match outcome {
            Outcome::Ok => self.succeeded(report),
            _ => self.failed(config, report, outcome, chance),
        }
    }

    #[inline]
    fn succeeded(&self, report: &Report<'_>) -> Option<Shift> {
        // Read first: a store would claim the cache line on every success.
        if self.row.load(Ordering::Relaxed) != 0 {
            self.row.store(0, Ordering::Relaxed);
        }
        if report.probe && self.gate.apply(Event::Passed) {
            // A clean slate, or the failures of before would trip it again.
            self.trips.store(0, Ordering::Relaxed);
            self.window.clear();
            self.window.add(Count::First, report.now);
            return Some(Shift::Reopened);
        }
        self.window.add(Count::First, report.now);
        None
    }

    #[cold]
    fn failed(
        &self,
        config: &BreakerConfig,
        report: &Report<'_>,
        outcome: Outcome,
        chance: impl Fn() -> f64,
    ) -> Option<Shift> {
        let is_overload = matches!(report.outcome, Outcome::Overloaded { .. });
        self.overloaded.store(is_overload, Ordering::Relaxed);
        if is_overload {
            let time = outcome.retry_after().unwrap_or(OVERLOAD).min(MAX_OVERLOAD);
            self.gate.note_overload(report.now.after(time));
        }
        // Cancelled calls count only in a row: a program may well cancel half of its calls, such as its long polls.
        if report.outcome != Outcome::Cancelled {
            self.window.add(Count::Second, report.now);
        }
        let row = match breaker::step(config, outcome) {
            Some(step) => self
                .row
                .fetch_add(step, Ordering::Relaxed)
                .saturating_add(step),
            None => self.row.load(Ordering::Relaxed),
        };
        let was_open = match self.gate.load() {
            Gate::Probing { .. } if report.probe => true,
            Gate::Closed if breaker::trips(config, row, self.window.totals(report.now)) => false,
            _ => return None,
        };
        let trips = self.trips.load(Ordering::Relaxed);
        let wait = breaker::backoff(config, trips.into(), chance());
        let until = report.now.after(wait).as_millis();
        let event = if was_open {
            Event::Failed { until }
        } else {
            Event::Trip { until }
        };
        if !self.gate.apply(event) {
            return None;
        }
        self.trips.store(trips.saturating_add(1), Ordering::Relaxed);
        self.row.store(0, Ordering::Relaxed);
        (!was_open).then_some(Shift::Shut)
    }

    /// Shuts an outlier; for how long depends on how often that happened. Whether it was open before.
    pub(crate) fn eject(&self, until: impl Fn(u32) -> Moment) -> bool {
        let times = self.ejections.load(Ordering::Relaxed).saturating_add(1);
        let until = until(times.into()).as_millis();
        let ejected = self.gate.apply(Event::Eject { until });
        if ejected {
            self.ejections.store(times, Ordering::Relaxed);
        }
        ejected
    }

    /// A sweep found nothing wrong: the next ejection is shorter.
    pub(crate) fn forgive(&self) {
        let times = self.ejections.load(Ordering::Relaxed);
        self.ejections
            .store(times.saturating_sub(1), Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn three_cache_lines() {
        assert_eq!(
            (size_of::<EndpointStats>(), align_of::<EndpointStats>()),
            (192, 64)
        );
    }

    fn report(stats: &EndpointStats, outcome: Outcome, millis: u64, probe: bool) -> Option<Shift> {
        let report = Report {
            outcome,
            latency: Duration::from_millis(2),
            now: Moment::from_millis(millis),
            probe,
            turn: 0,
            number: 0,
            is_typical: true,
            picks: 0,
            service: &ServiceHistory::new(),
        };
        stats.record(
            &BreakerConfig::default(),
            &report,
            stats.judge(&report),
            || 0.0,
        )
    }

    #[test]
    fn a_life_of_a_breaker() {
        let stats = EndpointStats::default();
        for _ in 0..4 {
            assert_eq!(report(&stats, Outcome::Fail, 0, false), None);
        }
        assert_eq!(report(&stats, Outcome::Fail, 0, false), Some(Shift::Shut));
        assert_eq!(stats.gate.load(), Gate::Tripped { until: 1000 });
        // What was under way before changes nothing.
        assert_eq!(report(&stats, Outcome::Ok, 10, false), None);
        for _ in 0..9 {
            assert_eq!(report(&stats, Outcome::Fail, 20, false), None);
        }
        assert_eq!(stats.gate.load(), Gate::Tripped { until: 1000 });
        // The probe fails: twice as long.
        stats.gate.apply(Event::Claim {
            now: 1000,
            lost_at: 11_000,
        });
        assert_eq!(report(&stats, Outcome::Timeout, 1500, true), None);
        assert_eq!(stats.gate.load(), Gate::Tripped { until: 3500 });
        // The next is given up: at once due again.
        stats.gate.apply(Event::Claim {
            now: 3500,
            lost_at: 13_500,
        });
        assert_eq!(report(&stats, Outcome::Cancelled, 4000, true), None);
        assert_eq!(stats.gate.load(), Gate::Tripped { until: 4000 });
        // The third passes: everything is forgotten.
        stats.gate.apply(Event::Claim {
            now: 4000,
            lost_at: 14_000,
        });
        assert_eq!(
            report(&stats, Outcome::Ok, 4002, true),
            Some(Shift::Reopened)
        );
        assert_eq!(stats.gate.load(), Gate::Closed);
        assert_eq!(stats.window.totals(Moment::from_millis(4002)), (1, 0));
        assert_eq!(stats.history.reliability(), 1.0);
        for _ in 0..4 {
            assert_eq!(report(&stats, Outcome::Fail, 4100, false), None);
        }
        assert_eq!(
            report(&stats, Outcome::Fail, 4100, false),
            Some(Shift::Shut)
        );
        assert_eq!(stats.gate.load(), Gate::Tripped { until: 5100 });
    }

    #[test]
    fn two_refused_connects_are_enough() {
        let stats = EndpointStats::default();
        assert_eq!(report(&stats, Outcome::ConnectFail, 0, false), None);
        assert_eq!(
            report(&stats, Outcome::ConnectFail, 0, false),
            Some(Shift::Shut)
        );
    }

    #[test]
    fn a_success_ends_the_row() {
        let stats = EndpointStats::default();
        for _ in 0..5 {
            assert_eq!(report(&stats, Outcome::ConnectFail, 0, false), None);
            assert_eq!(report(&stats, Outcome::Ok, 0, false), None);
        }
    }

    #[test]
    fn overload_trips_by_rate_only() {
        let stats = EndpointStats::default();
        let overloaded = Outcome::Overloaded { retry_after: None };
        for _ in 0..19 {
            assert_eq!(report(&stats, overloaded, 0, false), None);
        }
        assert_eq!(report(&stats, overloaded, 0, false), Some(Shift::Shut));
    }

    #[test]
    fn ejections_grow_and_are_forgiven() {
        let stats = EndpointStats::default();
        let until = |times: u32| Moment::from_millis(u64::from(times));
        assert!(stats.eject(until));
        assert!(!stats.eject(until));
        assert_eq!(stats.gate.load(), Gate::Ejected { until: 1 });
        stats.gate.apply(Event::Expire { now: 1 });
        assert!(stats.eject(until));
        assert_eq!(stats.gate.load(), Gate::Ejected { until: 2 });
        stats.gate.apply(Event::Expire { now: 2 });
        stats.forgive();
        stats.forgive();
        stats.forgive();
        assert!(stats.eject(until));
        assert_eq!(stats.gate.load(), Gate::Ejected { until: 1 });
    }
}
