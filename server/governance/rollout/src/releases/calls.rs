//! Judges a version by the calls that each service's instances serve, and by those that each program makes.

use quorate_proto::v1::{RolloutCalls, RolloutCheckState as State, RolloutEvidence};
use quorate_traffic::success;

use super::WORSE;
use super::comparison::{self, Finding};
use super::listeners::{Group, Step};
use super::measures::Measure;
use super::past::{pooled, raised};
use super::sources::{Subject, made, served};
use crate::checks::{Checks, LATENCY, MADE_CALLS, SERVED_CALLS};
use crate::evidence::{FAILING_RATE, failures_in};
use crate::judge::{ROLLBACK_SCORE, Rate};

/// Enough to notice a version that fails every call, where `min_calls` cannot be reached.
const FEW_CALLS: u64 = 10;
/// The number of [`Measure`]s.
const MEASURES: usize = 3;

/// Returns the served calls as they are shown, and a text about them.
pub(super) fn judge(step: &Step<'_>, checks: &mut Checks) -> (RolloutEvidence, String) {
    let mut subjects = Vec::from_iter(served(step).into_iter().chain(made(step)));
    let is_shared_outage = subjects.iter().any(Subject::has_outage);
    subjects.retain(|subject| {
        let mut sources = subject.sources.iter();
        subject.points().next().is_some() && sources.any(|source| source.group != Group::Other)
    });
    for (check, why) in [
        (
            SERVED_CALLS,
            "neither a caller nor middleware has reported calls to the chosen listeners' instances",
        ),
        (LATENCY, "no caller has reported latencies"),
        (
            MADE_CALLS,
            "no chosen listener has reported calls of its own",
        ),
    ] {
        checks.note(check, State::NotChecked, why);
    }
    let services = subjects
        .iter_mut()
        .filter(|subject| subject.check == SERVED_CALLS && subject.is_shown);
    if let [only] = &mut Vec::from_iter(services)[..] {
        only.needs_min_calls = !only.is_self_reported;
    }
    // Each further comparison is a further chance of a wrong rollback.
    let threshold = ROLLBACK_SCORE + ((MEASURES * subjects.len()) as f64).ln();
    let (mut served, mut made) = (Vec::new(), Vec::new());
    for subject in &subjects {
        if subject.is_self_reported && subject.is_shown {
            subject.judge_silence(checks);
        }
        let mut judge =
            |measure| comparison::judge(subject, measure, threshold, is_shared_outage, checks);
        let failed = judge(Measure::Failed);
        let mut points = subject.sources.iter().flat_map(|source| &source.since);
        let unsuccessful =
            match points.any(|point| Rate::from(success::of_point(point)) != failures_in(point)) {
                true => judge(Measure::Unsuccessful),
                false => failed,
            };
        let findings = [failed, unsuccessful, judge(Measure::Slow)];
        match subject.check {
            _ if !subject.is_shown => {}
            MADE_CALLS => made.push(findings),
            _ => served.push(findings),
        }
    }
    let [failed, unsuccessful, slow] = std::array::from_fn(|index| total(&served, index));
    let text = |finding: Finding| match finding.lacks_others {
        true => format!(
            "failed calls: {} (stable is also the time before the release)",
            finding.sides
        ),
        false => format!("failed calls: {}", finding.sides),
    };
    let made = total(&made, 0);
    for (check, finding, text) in [
        (SERVED_CALLS, failed, text(failed)),
        (MADE_CALLS, made, text(made)),
        (LATENCY, slow, format!("slow periods: {}", slow.sides)),
    ] {
        if finding.sides.canary.calls > 0 {
            checks.note(check, State::Passed, text);
        }
    }
    let side = |failed: Rate, slow: Rate| RolloutCalls {
        calls: failed.calls,
        failures: failed.bad,
        slow: slow.bad,
    };
    let evidence = RolloutEvidence {
        canary: Some(side(failed.sides.canary, slow.sides.canary)),
        stable: Some(side(failed.sides.stable, slow.sides.stable)),
        canary_success: Some(unsuccessful.sides.canary.into()),
        stable_success: Some(unsuccessful.sides.stable.into()),
        failure_score: failed.score.max(unsuccessful.score),
        slow_score: slow.score,
        outage_calls: failed.outage_calls,
        ..RolloutEvidence::default()
    };
    match failed.sides.canary.calls {
        0 => (evidence, "no calls to compare".to_owned()),
        _ => (evidence, text(failed)),
    }
}

/// The calls of all subjects by one measure, with the highest score.
fn total(subjects: &[[Finding; MEASURES]], measure: usize) -> Finding {
    let findings = subjects.iter().map(|findings| findings[measure]);
    let total = findings.reduce(|sum, finding| Finding {
        sides: sum.sides.plus(finding.sides),
        score: sum.score.max(finding.score),
        outage_calls: sum.outage_calls.saturating_add(finding.outage_calls),
        lacks_others: sum.lacks_others || finding.lacks_others,
    });
    total.unwrap_or_default()
}

impl Subject<'_> {
    /// Whether the sources that this step has not changed have been failing in it, far more often than before the release.
    fn has_outage(&self) -> bool {
        let all = Measure::Failed.series(self);
        let spared = Vec::from_iter(all.iter().filter(|own| own.source.group != Group::Fresh));
        let before = pooled(&spared, |series| &series.before);
        let limit = raised(before.into_values().sum::<Rate>().ratio(), WORSE);
        let since = pooled(&spared, |series| &series.since);
        let mut rates = since.values();
        rates.any(|rate| rate.ratio() >= FAILING_RATE && rate.is_clearly_above(limit))
    }

    /// The time for which a step waits for more calls.
    fn budget_ms(&self) -> u64 {
        self.step.plan.hold_ms + self.step.plan.max_wait_ms / 2
    }

    /// The score up to which the calls pass. One that waiting has not brought halfway to a rollback is taken for chance.
    pub(super) fn passing_score(&self) -> f64 {
        match self.step.observation.elapsed.held > self.budget_ms() {
            true => ROLLBACK_SCORE / 2.0,
            false => 0.0,
        }
    }

    /// For so many sources: `min_calls`, or a few where the traffic would not bring those in half of `max_wait`.
    pub(super) fn needed_calls(&self, sources: usize, has_siblings: bool) -> u64 {
        let (step, plan, budget_ms) = (self.step, &self.step.plan, self.budget_ms());
        if self.needs_min_calls && has_siblings {
            return plan.min_calls;
        }
        let first_ms = self.points().map(|point| point.from_ms).min().unwrap_or(0);
        let unwatched_ms = first_ms + step.release_ms.saturating_sub(step.step_ms);
        let watched_ms = step.observation.now_ms.saturating_sub(unwatched_ms);
        let calls = self.points().map(failures_in).sum::<Rate>().calls as f64 * sources as f64
            / self.sources.len().max(1) as f64;
        let expected = (calls * budget_ms as f64
            / watched_ms.max(step.observation.interval_ms).max(1) as f64)
            as u64;
        let needed = match step.observation.elapsed.held {
            held if held > budget_ms => 0,
            _ if expected / 2 >= plan.min_calls => plan.min_calls,
            // Such calls may be only health checks, which must not pause a release.
            _ if self.is_self_reported => expected / 2,
            _ => (expected / 4).min(FEW_CALLS).min(plan.min_calls),
        };
        // Middleware reports nothing of a request that hangs, so instances that were busy must respond again.
        let earlier = self.sources.iter().flat_map(|source| &source.before);
        let was_busy =
            earlier.map(failures_in).sum::<Rate>().calls >= FEW_CALLS * self.sources.len() as u64;
        needed.max(u64::from(self.is_self_reported && was_busy))
    }
}
