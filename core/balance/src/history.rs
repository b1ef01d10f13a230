//! The recent calls of one endpoint, as evidence that it is slow or failing. `avoidance` draws the conclusions.
//!
//! Evidence is counted in calls and does not age, so it serves one call an hour as it does thousands a second.
//! Concurrent reports may overwrite each other's updates, which loses only a sample. Latencies are in milliseconds.

use crate::call::Outcome;
use crate::latency::{AtomicF32, CREEP, OVERDUE, SLOW, WARM, millis};
use crate::moment::Moment;
use crate::probes::{ProbeSchedule, ServiceProbes};
use crate::slow_row::SlowRow;
use crate::stats::Report;
use crate::waiting::Waiting;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU32, AtomicU64};

/// The mean latency is that of about this many calls.
const SAMPLES: u8 = 16;
/// A failure adds 1 to the score, and a success keeps a part of it. Up to `TOLERATED_SCORE`, an endpoint has its full share.
const TOLERATED_SCORE: f32 = 1.0;
const MAX_SCORE: f32 = 4.0;
const SCORE_KEPT: f32 = 0.8;
/// A lower score becomes 0, so that reports take the short path again.
const NEGLIGIBLE_SCORE: f32 = 0.01;
/// The part of its share that an endpoint keeps for each point above the tolerated score.
const SHARE_KEPT: f32 = 0.25;
/// The longest row of late cancellations that can be a service's habit, and the picks in which that allowance falls by 1.
const MAX_EXCUSED: u8 = 16;
const PICKS_PER_EXCUSED: u64 = 500;

/// The history that all endpoints of a service share.
#[derive(Debug)]
#[repr(align(64))]
pub(crate) struct ServiceHistory {
    /// The lowest mean latency among the endpoints that have responded lately; infinite before the first success.
    /// An endpoint that is not slow even by this measure needs no comparison with others.
    fastest: AtomicF32,
    pub(crate) probes: ServiceProbes,
    /// The count of picks at which no late cancellation is excused any more.
    excused_until: AtomicU64,
}

impl ServiceHistory {
    pub(crate) fn new() -> Self {
        Self {
            fastest: AtomicF32::new(f32::INFINITY),
            probes: ServiceProbes::default(),
            excused_until: AtomicU64::new(0),
        }
    }
}

/// The fields that every pick reads come first.
#[derive(Debug, Default)]
#[repr(C)]
pub(crate) struct History {
    /// Whether the slow row is full, or the failure score above the tolerated.
    is_flagged: AtomicBool,
    samples: AtomicU8,
    /// The late cancellations since the last response.
    abandoned: AtomicU8,
    /// The mean latency of successes.
    mean: AtomicF32,
    pub(crate) waiting: Waiting,
    slow_row: AtomicU64,
    /// The highest number of a pick that got a quick response.
    last_quick: AtomicU64,
    /// The pick number of the latest slow success, above its latency in 16 bits.
    last_slow: AtomicU64,
    pub(crate) probes: ProbeSchedule,
    failure_score: AtomicF32,
    /// The second until which slow responses are put down to a cold cache.
    cold_until: AtomicU32,
}

impl History {
    /// Excuses a new endpoint's slow responses until then, or until it is about as fast as the others.
    pub(crate) fn allow_warm_up(&self, until: Moment) {
        self.cold_until.store(second(until), Relaxed);
    }

    pub(crate) fn is_cold(&self, now: Moment) -> bool {
        second(now) < self.cold_until.load(Relaxed)
    }

    /// Whether a pick has to compare the endpoint with others.
    #[inline]
    pub(crate) fn is_suspect(&self, service: &ServiceHistory, now: Moment) -> bool {
        self.is_flagged()
            || (self.waiting.silence(now))
                .is_some_and(|silence| silence > SLOW.above(service.fastest.get()))
    }

    /// Whether calls that have ended speak against it.
    #[inline]
    pub(crate) fn is_flagged(&self) -> bool {
        self.is_flagged.load(Relaxed)
    }

    pub(crate) fn mean(&self) -> Option<f32> {
        (self.samples.load(Relaxed) > 0).then(|| self.mean.get())
    }

    #[inline]
    pub(crate) fn slow_row(&self) -> SlowRow {
        SlowRow(self.slow_row.load(Relaxed))
    }

    /// The pick number and the latency of the latest slow success.
    pub(crate) fn last_slow(&self) -> (u64, f32) {
        let word = self.last_slow.load(Relaxed);
        (word >> u16::BITS, f32::from(word as u16))
    }

    /// The part of its weight that its failures leave it. Endpoints that fail equally often keep their ratios.
    pub(crate) fn reliability(&self) -> f32 {
        SHARE_KEPT.powf((self.failure_score.get() - TOLERATED_SCORE).max(0.0))
    }

    /// Notes a cancelled call, and returns whether it was in effect a timeout: its caller waited much longer than a
    /// response takes, and the endpoint has responded to no later call. Users also abandon a service's slow routes, so
    /// a row counts only beyond the length after which endpoints have lately responded.
    pub(crate) fn note_cancellation(&self, report: &Report<'_>) -> bool {
        let usual = self.mean().unwrap_or_else(|| report.service.fastest.get());
        if millis(report.latency) <= OVERDUE.above(usual) || self.was_overtaken(report) {
            return false;
        }
        let before = self.abandoned.load(Relaxed);
        self.abandoned.store(before.saturating_add(1), Relaxed);
        report.picks + u64::from(before) * PICKS_PER_EXCUSED
            >= report.service.excused_until.load(Relaxed)
    }

    /// Whether the call was sent before the endpoint recovered, or before another did that hung like it. Such calls go
    /// on timing out, and would undo that recovery.
    pub(crate) fn is_outdated(&self, report: &Report<'_>) -> bool {
        self.probes.has_passed_since(report.number)
            || (self.slow_row().is_hung()
                && report.service.probes.has_recovered_since(report.number))
    }

    fn was_overtaken(&self, report: &Report<'_>) -> bool {
        report.number < self.last_quick.load(Relaxed)
    }

    /// A call has ended without evidence.
    pub(crate) fn withdraw(&self, report: &Report<'_>) {
        if report.probe {
            self.probes.withdraw();
        }
        self.waiting.withdraw();
    }

    /// A call has ended with this outcome, which is not `Cancelled`.
    #[inline]
    pub(crate) fn record(&self, outcome: Outcome, report: &Report<'_>) {
        let (latency, fastest) = (millis(report.latency), report.service.fastest.get());
        let is_slow = outcome == Outcome::Timeout || latency > SLOW.above(fastest);
        let is_ordinary = outcome == Outcome::Ok
            && !is_slow
            && !report.probe
            && self.abandoned.load(Relaxed) == 0
            && self.slow_row().is_empty()
            && self.failure_score.get() == 0.0;
        if !is_ordinary {
            self.update_evidence(outcome, report, is_slow);
        }
        if !is_slow && !self.was_overtaken(report) {
            self.last_quick.store(report.number, Relaxed);
        }
        if outcome != Outcome::Timeout {
            self.waiting.answer(report.turn, report.now);
        }
        if outcome == Outcome::Ok && report.is_typical {
            let samples = (self.samples.load(Relaxed) + 1).min(SAMPLES);
            let before = self.mean.get();
            let mean = before + (latency - before) / f32::from(samples);
            self.samples.store(samples, Relaxed);
            self.mean.set(mean);
            if self.cold_until.load(Relaxed) != 0
                && samples == SAMPLES
                && mean <= WARM.above(fastest)
            {
                self.cold_until.store(0, Relaxed);
            }
            report.service.fastest.set(mean.min(CREEP.above(fastest)));
        }
    }

    #[cold]
    fn update_evidence(&self, outcome: Outcome, report: &Report<'_>, is_slow: bool) {
        let (latency, mut row) = (millis(report.latency), self.slow_row());
        if outcome != Outcome::Timeout {
            let abandoned = self.abandoned.swap(0, Relaxed).min(MAX_EXCUSED);
            if !row.is_full() {
                let until = report.picks + u64::from(abandoned) * PICKS_PER_EXCUSED;
                report.service.excused_until.fetch_max(until, Relaxed);
            }
        }
        self.schedule_probe(outcome, report, is_slow);
        if is_slow && outcome == Outcome::Ok {
            self.last_slow.fetch_max(
                report.number << u16::BITS | u64::from(latency as u16),
                Relaxed,
            );
        }
        if !is_slow {
            if row.is_full() {
                // The mean is that of the trouble that has just ended.
                self.samples.store(0, Relaxed);
            }
            row = SlowRow::default();
        } else if !self.was_overtaken(report) {
            // The slow calls of a batch all end last, so only the order of sending makes a row.
            row = row.with((outcome != Outcome::Timeout).then_some(latency));
        }
        let score = match (report.outcome, self.failure_score.get()) {
            (Outcome::Cancelled, score) => score,
            (Outcome::Ok, score) if report.probe || score < NEGLIGIBLE_SCORE => 0.0,
            (Outcome::Ok, score) => score * SCORE_KEPT,
            (_, score) => (score + 1.0).min(MAX_SCORE),
        };
        self.slow_row.store(row.0, Relaxed);
        self.failure_score.set(score);
        self.is_flagged
            .store(row.is_full() || score > TOLERATED_SCORE, Relaxed);
    }

    /// Any response of a hung endpoint counts as its probe.
    fn schedule_probe(&self, outcome: Outcome, report: &Report<'_>, is_slow: bool) {
        let (latency, row) = (millis(report.latency), self.slow_row());
        let is_test = report.probe || row.is_hung();
        // In a large or mixed fleet, a recovered endpoint is still slower than the fastest.
        let has_improved = is_test && SLOW.above(latency) < row.latest();
        if outcome != Outcome::Ok || (is_slow && !has_improved) {
            // Slow responses may only have been a queue, so the first probe comes early.
            let is_proven = report.probe || outcome != Outcome::Ok;
            self.probes.postpone(
                if is_proven { latency } else { 0.0 },
                report.number,
                report.now,
            );
        } else if is_test {
            self.probes.pass(report, has_improved && row.is_hung());
        }
    }
}

fn second(time: Moment) -> u32 {
    (time.as_millis() / 1000) as u32
}
