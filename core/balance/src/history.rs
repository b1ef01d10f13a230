//! The recent calls of one endpoint, as evidence that it is slow or failing. `avoidance` draws the conclusions.
//!
//! Evidence is counted in calls and does not age, so it serves one call an hour as it does thousands a second.
//! Concurrent reports may overwrite each other's updates, which loses only a sample. Latencies are in milliseconds.

use crate::call::Outcome;
use crate::moment::Moment;
use crate::stats::Report;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU32, AtomicU64};
use std::time::Duration;

/// This many slow or unanswered calls in a row are no accident. `slow_calls` has room for as many.
const IN_A_ROW: u8 = 4;
/// The latency of a call that timed out.
pub(crate) const TIMED_OUT: f32 = u16::MAX as f32;
/// The value of `slow_calls` after as many timeouts as it has room for.
const HUNG: u64 = u64::MAX;
/// The mean latency is that of about this many calls.
const SAMPLES: u8 = 16;
/// The failure score up to which an endpoint keeps its full share, and the highest one. A failure adds 1.
const TOLERATED_SCORE: f32 = 1.0;
const MAX_SCORE: f32 = 4.0;
/// The part of the failure score that remains after a success.
const SCORE_KEPT: f32 = 0.8;
/// The longest row of late cancellations that can be a service's habit, and the picks in which that allowance falls by 1.
const MAX_EXCUSED: u8 = 16;
const PICKS_PER_EXCUSED: u64 = 500;
/// A trial call needs this many picks since the endpoint's last bad call, which keeps its share under 2%.
const TRIAL_PICKS: u64 = 80;
/// A slow endpoint that still responds gets a trial after this many picks, however little time has passed.
const MAX_TRIAL_PICKS: u64 = 1000;
/// The picks between two trials of a service, unless the first succeeds. All failed trials thus stay under 5%.
const TRIAL_SPACING: u64 = 20;
/// A trial also waits this many times as long as the last bad call took, within these bounds.
const TRIAL_FACTOR: f32 = 15.0;
const MIN_TRIAL_WAIT: f32 = 1000.0;
const MAX_TRIAL_WAIT: f32 = 15_000.0;

/// The latency above which a call is slow, where calls usually take `usual`.
#[inline]
pub(crate) fn slow_above(usual: f32) -> f32 {
    3.0 * usual + 5.0
}

#[inline]
fn millis(duration: Duration) -> f32 {
    duration.as_secs_f32() * 1000.0
}

#[derive(Debug, Default)]
struct AtomicF32(AtomicU32);

impl AtomicF32 {
    #[inline]
    fn get(&self) -> f32 {
        f32::from_bits(self.0.load(Relaxed))
    }

    #[inline]
    fn set(&self, value: f32) {
        self.0.store(value.to_bits(), Relaxed);
    }
}

/// The history that all endpoints of a service share.
#[derive(Debug)]
#[repr(align(64))]
pub(crate) struct ServiceHistory {
    /// The lowest mean latency among the endpoints that have responded lately; infinite before the first success.
    /// An endpoint that is not slow even by this measure needs no comparison with others.
    fastest: AtomicF32,
    /// The count of picks from which the next trial may be sent.
    next_trial: AtomicU64,
    /// The count of picks when a hung endpoint last recovered. Others may have hung for the same reason.
    recovery: AtomicU64,
    /// The count of picks at which no late cancellation is excused any more.
    excused_until: AtomicU64,
}

impl ServiceHistory {
    pub(crate) fn new() -> Self {
        Self {
            fastest: AtomicF32(f32::INFINITY.to_bits().into()),
            next_trial: AtomicU64::new(0),
            recovery: AtomicU64::new(0),
            excused_until: AtomicU64::new(0),
        }
    }
}

/// The fields that every pick reads come first.
#[derive(Debug, Default)]
#[repr(C)]
pub(crate) struct History {
    /// Whether `slow_calls` is full, or `failure_score` above the tolerated.
    is_flagged: AtomicBool,
    /// The calls sent since the last response, up to `IN_A_ROW`.
    unanswered: AtomicU8,
    is_on_trial: AtomicBool,
    samples: AtomicU8,
    /// The mean latency of successes.
    mean: AtomicF32,
    /// The nanosecond at which `unanswered` reached its limit.
    silent_since: AtomicU64,
    /// The latencies of the latest slow calls in a row, in 16 bits each.
    slow_calls: AtomicU64,
    /// The highest number of a pick that got a quick response.
    last_quick: AtomicU64,
    /// The number of the pick that last showed a recovery.
    last_passed: AtomicU64,
    /// The nanosecond from which a trial is due.
    trial_at: AtomicU64,
    /// The service's count of picks at the last bad call or trial.
    picks_then: AtomicU64,
    failure_score: AtomicF32,
    /// The late cancellations since the last response.
    abandoned: AtomicU8,
}

impl History {
    /// A call begins.
    #[inline]
    pub(crate) fn begin(&self, now: Moment) {
        let unanswered = self.unanswered.load(Relaxed);
        if unanswered < IN_A_ROW {
            self.unanswered.store(unanswered + 1, Relaxed);
            self.silent_since.store(now.as_nanos(), Relaxed);
        }
    }

    /// Whether a pick has to compare the endpoint with others.
    #[inline]
    pub(crate) fn is_suspect(&self, service: &ServiceHistory, now: Moment) -> bool {
        self.is_flagged.load(Relaxed)
            || (self.silence(now))
                .is_some_and(|silence| silence > slow_above(service.fastest.get()))
    }

    pub(crate) fn mean(&self) -> Option<f32> {
        (self.samples.load(Relaxed) > 0).then(|| self.mean.get())
    }

    /// For how long several calls in a row have all had no response.
    #[inline]
    pub(crate) fn silence(&self, now: Moment) -> Option<f32> {
        let nanos = || {
            now.as_nanos()
                .saturating_sub(self.silent_since.load(Relaxed))
        };
        (self.unanswered.load(Relaxed) >= IN_A_ROW).then(|| nanos() as f32 / 1e6)
    }

    /// The latencies of the latest calls while they were slow, and 0 from the latest quick one on.
    pub(crate) fn slow_calls(&self) -> impl Iterator<Item = u16> {
        let word = self.slow_calls.load(Relaxed);
        (0..IN_A_ROW).map(move |lane| (word >> (16 * lane)) as u16)
    }

    /// The part of its weight that its failures leave it: all after one, and a quarter with each further one.
    /// Endpoints that fail equally often lose equal parts, so their weights hold.
    pub(crate) fn reliability(&self) -> f32 {
        0.25_f32.powf((self.failure_score.get() - TOLERATED_SCORE).max(0.0))
    }

    /// Notes a cancelled call, and returns whether it was in effect a timeout: its caller waited much longer than a
    /// response takes, and the endpoint has responded to no later call. Users also abandon a service's slow routes, so
    /// a row counts only beyond the length after which endpoints have lately responded.
    pub(crate) fn note_cancellation(&self, report: &Report<'_>) -> bool {
        let usual = self.mean().unwrap_or_else(|| report.service.fastest.get());
        if millis(report.latency) <= 2.0 * usual + 25.0 || self.was_overtaken(report) {
            return false;
        }
        let before = self.abandoned.load(Relaxed);
        self.abandoned.store(before.saturating_add(1), Relaxed);
        report.picks + u64::from(before) * PICKS_PER_EXCUSED
            >= report.service.excused_until.load(Relaxed)
    }

    /// Whether the call was sent before the endpoint recovered, or before another did that hung like it. Such calls go
    /// on timing out, and would be taken for the next trial or probe.
    pub(crate) fn is_outdated(&self, report: &Report<'_>) -> bool {
        report.number < self.last_passed.load(Relaxed)
            || (self.slow_calls.load(Relaxed) == HUNG
                && report.number < report.service.recovery.load(Relaxed))
    }

    fn was_overtaken(&self, report: &Report<'_>) -> bool {
        report.number < self.last_quick.load(Relaxed)
    }

    /// A call has ended without evidence. If it was the trial, another is due.
    pub(crate) fn withdraw(&self) {
        if self.is_on_trial.swap(false, Relaxed) {
            self.trial_at.store(0, Relaxed);
        }
        (self.unanswered).store(self.unanswered.load(Relaxed).saturating_sub(1), Relaxed);
    }

    /// A call has ended with this outcome, which is not `Cancelled`.
    #[inline]
    pub(crate) fn record(&self, outcome: Outcome, report: &Report<'_>) {
        let (latency, service) = (millis(report.latency), report.service);
        let fastest = service.fastest.get();
        let is_slow = outcome == Outcome::Timeout || latency > slow_above(fastest);
        let is_ordinary = outcome == Outcome::Ok
            && !is_slow
            && !report.probe
            && self.abandoned.load(Relaxed) == 0
            && self.slow_calls.load(Relaxed) == 0
            && self.failure_score.get() == 0.0
            && !self.is_on_trial.load(Relaxed);
        if !is_ordinary {
            self.update_evidence(outcome, report, is_slow);
        }
        if !is_slow && !self.was_overtaken(report) {
            self.last_quick.store(report.number, Relaxed);
        }
        if outcome != Outcome::Timeout {
            self.unanswered.store(0, Relaxed);
        }
        if outcome == Outcome::Ok && report.is_typical {
            let (samples, before) = (
                (self.samples.load(Relaxed) + 1).min(SAMPLES),
                self.mean.get(),
            );
            let mean = before + (latency - before) / f32::from(samples);
            self.samples.store(samples, Relaxed);
            self.mean.set(mean);
            // The value creeps up, so that it forgets an endpoint that has left or slowed down.
            service.fastest.set(mean.min(fastest * 1.02 + 0.01));
        }
    }

    #[cold]
    fn update_evidence(&self, outcome: Outcome, report: &Report<'_>, is_slow: bool) {
        let (latency, mut slow_calls) = (millis(report.latency), self.slow_calls.load(Relaxed));
        let was_tested = self.is_on_trial.swap(false, Relaxed) || report.probe;
        if outcome != Outcome::Timeout {
            let row = self.abandoned.swap(0, Relaxed).min(MAX_EXCUSED);
            if !is_full(slow_calls) {
                let until = report.picks + u64::from(row) * PICKS_PER_EXCUSED;
                report.service.excused_until.fetch_max(until, Relaxed);
            }
        }
        // In a large or mixed fleet, a recovered endpoint is still slower than the fastest.
        let has_improved = (was_tested || slow_calls == HUNG)
            && outcome == Outcome::Ok
            && slow_above(latency) < f32::from(slow_calls as u16);
        if has_improved && slow_calls == HUNG {
            report.service.recovery.store(report.picks + 1, Relaxed);
        }
        if (is_slow && !has_improved) || outcome != Outcome::Ok {
            // Slow responses may only have been a queue, so the first trial comes early.
            let is_proven = was_tested || outcome != Outcome::Ok;
            let wait = if is_proven {
                latency * TRIAL_FACTOR
            } else {
                0.0
            };
            self.postpone_trial(wait, report.number, report.now);
        } else if was_tested || slow_calls == HUNG {
            self.last_passed.store(report.number, Relaxed);
            report.service.next_trial.store(0, Relaxed);
        }
        if !is_slow {
            if is_full(slow_calls) {
                // The mean is that of the trouble that has just ended.
                self.samples.store(0, Relaxed);
            }
            slow_calls = 0;
        } else if !self.was_overtaken(report) {
            // The slow calls of a batch all end last, so only the order of sending makes a row.
            let delay = match outcome {
                Outcome::Timeout => TIMED_OUT,
                _ => latency.min(TIMED_OUT - 1.0),
            };
            slow_calls = slow_calls << 16 | delay as u64;
        }
        let score = match (report.outcome, self.failure_score.get()) {
            (Outcome::Cancelled, score) => score,
            (Outcome::Ok, score) if was_tested || score < 0.01 => 0.0,
            (Outcome::Ok, score) => score * SCORE_KEPT,
            (_, score) => (score + 1.0).min(MAX_SCORE),
        };
        self.slow_calls.store(slow_calls, Relaxed);
        self.failure_score.set(score);
        self.is_flagged
            .store(is_full(slow_calls) || score > TOLERATED_SCORE, Relaxed);
    }

    fn postpone_trial(&self, wait: f32, picks: u64, now: Moment) {
        let wait = Duration::from_millis(wait.clamp(MIN_TRIAL_WAIT, MAX_TRIAL_WAIT) as u64);
        self.trial_at.store(now.after(wait).as_nanos(), Relaxed);
        self.picks_then.fetch_max(picks + 1, Relaxed);
    }

    /// Whether an avoided endpoint gets this call, to show that it has recovered. `picks` is the service's count.
    pub(crate) fn claim_trial(&self, service: &ServiceHistory, picks: u64, now: Moment) -> bool {
        let then = self.picks_then.load(Relaxed);
        let has_waited =
            now.as_nanos() >= self.trial_at.load(Relaxed) && picks >= then + TRIAL_PICKS;
        let slow_calls = self.slow_calls.load(Relaxed);
        let is_starved =
            is_full(slow_calls) && slow_calls != HUNG && picks >= then + MAX_TRIAL_PICKS;
        let is_due = (has_waited || is_starved || service.recovery.load(Relaxed) > then)
            && picks >= service.next_trial.load(Relaxed)
            // Until then, the calls in flight are the trial.
            && (self.is_flagged.load(Relaxed) || self.silence(now) >= Some(MAX_TRIAL_WAIT));
        if is_due {
            service.next_trial.store(picks + TRIAL_SPACING, Relaxed);
            self.postpone_trial(MAX_TRIAL_WAIT, picks, now);
            self.is_on_trial.store(true, Relaxed);
        }
        is_due
    }
}

fn is_full(slow_calls: u64) -> bool {
    slow_calls >> (16 * (IN_A_ROW - 1)) != 0
}
