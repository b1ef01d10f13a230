//! Judges a version by the calls that each service's instances serve, and by those that each program makes.

use quorate_proto::v1::{RolloutCalls, RolloutCheckState as State, RolloutEvidence};
use quorate_traffic::success;

use super::comparison::{self, Finding};
use super::latency;
use super::listeners::{Group, Step};
use super::measures::Measure;
use super::sources::{made, served};
use crate::checks::{Checks, LATENCY, MADE_CALLS, SERVED_CALLS};
use crate::evidence::failures_in;
use crate::judge::{ROLLBACK_SCORE, Rate};

/// The number of [`Measure`]s.
const MEASURES: usize = 3;

/// Returns the served calls as they are shown, and a text about them.
pub(super) fn judge(step: &Step<'_>, checks: &mut Checks) -> (RolloutEvidence, String) {
    let mut subjects = Vec::from_iter(served(step).into_iter().chain(made(step)));
    subjects.retain(|subject| {
        let mut sources = subject.sources.iter();
        subject.points().next().is_some() && sources.any(|source| source.group != Group::Other)
    });
    let why =
        "neither a caller nor middleware has reported calls to the chosen listeners' instances";
    checks.note(SERVED_CALLS, State::NotChecked, why);
    let why = "no caller has reported latencies";
    checks.note(LATENCY, State::NotChecked, why);
    let why = "no chosen listener has reported calls of its own";
    checks.note(MADE_CALLS, State::NotChecked, why);
    // Each further comparison is a further chance of a wrong rollback.
    let threshold = ROLLBACK_SCORE + ((MEASURES * subjects.len()) as f64).ln();
    let (mut served, mut made) = (Vec::new(), Vec::new());
    for subject in &subjects {
        latency::judge_new_hosts(subject, checks);
        if subject.is_self_reported && subject.is_shown {
            subject.judge_silence(checks);
        }
        let mut judge = |measure| comparison::judge(subject, measure, threshold, checks);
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
    for (check, kind, Finding { sides, .. }) in [
        (SERVED_CALLS, "failed calls", failed),
        (MADE_CALLS, "failed calls", total(&made, 0)),
        (LATENCY, "slow periods", slow),
    ] {
        if sides.canary.calls > 0 {
            checks.note(check, State::Passed, format!("{kind}: {sides}"));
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
        _ => (evidence, format!("failed calls: {}", failed.sides)),
    }
}

/// The calls of all subjects by one measure, with the highest score.
fn total(subjects: &[[Finding; MEASURES]], measure: usize) -> Finding {
    let findings = subjects.iter().map(|findings| findings[measure]);
    let total = findings.reduce(|sum, finding| Finding {
        sides: sum.sides.plus(finding.sides),
        score: sum.score.max(finding.score),
        outage_calls: sum.outage_calls.saturating_add(finding.outage_calls),
    });
    total.unwrap_or_default()
}
