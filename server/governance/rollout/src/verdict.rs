//! The conclusions that a step's evidence allows: that the canary has failed, or that it has not passed yet.

use std::time::Duration;

use quorate_proto::v1::{RolloutBound, RolloutPlan};
use quorate_types::status;

use crate::evidence::{Evidence, MAX_UNSUCCESSFUL, is_on_errors};
use crate::judge::{ROLLBACK_SCORE, Sides};

/// Fewer diverted calls than this can come from callers that had not yet heard of the canary.
const MIN_DIVERTED: u64 = 20;
/// A bound rolls back no canary on fewer calls, unless `min_calls` is lower: the first ones are often slow.
const MIN_BOUNDED_CALLS: u64 = 100;
/// Latencies and statuses must be known for at least one in so many of `min_calls`.
const MEASURED_PART: u64 = 10;

/// Why the calls show that the canary has failed, if they do.
pub(crate) fn failure(plan: &RolloutPlan, evidence: &Evidence) -> Option<String> {
    let (failures, unsuccessful, diverted) = (
        &evidence.failures,
        &evidence.unsuccessful,
        evidence.diverted,
    );
    let overload = Some(evidence.overload).filter(|_| !evidence.is_overload_ambiguous);
    for (kind, comparison) in [
        ("failed calls", *failures),
        ("failed calls, from overload", overload.unwrap_or_default()),
        (&slower_than(plan.slow_micros), evidence.slow),
    ] {
        if comparison.total >= ROLLBACK_SCORE {
            return Some(format!("too many {kind}: {}", comparison.all));
        }
    }
    let mut bounds = plan.bounds.iter().zip(&evidence.bounds);
    let exceeded = bounds.find(|(bound, sides)| {
        sides.canary.calls >= plan.min_calls.min(MIN_BOUNDED_CALLS)
            && sides.canary.is_clearly_above(bound.max_rate)
            && sides.stable.ratio() <= bound.max_rate
    });
    exceeded
        .map(|(bound, sides)| excess(bound, sides))
        .or_else(|| {
            (unsuccessful.total >= ROLLBACK_SCORE && unsuccessful.all.differ())
                .then(|| format!("too many unsuccessful calls: {}", unsuccessful.all))
        })
        .or_else(|| {
            is_shut_out(evidence).then(|| {
                format!(
                    "circuit breakers kept {diverted} calls from the canary; failed calls: {}",
                    failures.all
                )
            })
        })
}

/// Whether the callers have ejected the canary themselves. Open breakers let only their probes through, so the score
/// would take minutes to grow: most of its calls are diverted, the rest mostly fail, and stable has been well.
fn is_shut_out(evidence: &Evidence) -> bool {
    let Sides { canary, stable } = evidence.failures.all;
    evidence.diverted >= canary.calls.max(MIN_DIVERTED)
        && canary.bad >= canary.calls.div_ceil(2).max(2)
        && stable.ratio() <= evidence.failing_rate
        && evidence.outage == Sides::default()
}

/// Why the calls do not show that the canary works, if they do not.
pub(crate) fn doubt(plan: &RolloutPlan, percent: u32, evidence: &Evidence) -> Option<String> {
    let (failures, unsuccessful) = (&evidence.failures, &evidence.unsuccessful);
    let (slow, outage, failing_rate) = (&evidence.slow, evidence.outage, evidence.failing_rate);
    let Sides { canary, stable } = failures.all;
    // Half of what stable gets beside `min_calls` at this split, and no more than half of `min_calls`.
    let stable_share = u64::from(100u32.saturating_sub(percent).min(percent));
    let min_stable = plan.min_calls.saturating_mul(stable_share) / u64::from(percent.max(1)) / 2;
    if canary.calls < plan.min_calls {
        let calls = format!(
            "the canary has had {} of {} calls",
            canary.calls, plan.min_calls
        );
        return Some(match outage.stable.calls {
            0 => calls,
            _ => format!(
                "{calls}; no verdict rests on the time in which stable or both sides were failing (failed calls then: {outage})"
            ),
        });
    }
    if evidence.is_in_outage {
        return Some(format!(
            "stable or both sides are failing (failed calls: {outage})"
        ));
    }
    if stable.calls < min_stable.max(1) {
        return Some(format!(
            "stable has had {} calls, too few to compare",
            stable.calls
        ));
    }
    let compared = [
        ("failed", failures),
        ("overloaded", &evidence.overload),
        ("slow", slow),
        ("unsuccessful", unsuccessful),
    ];
    // A caller's few error statuses may be its own mistakes, so those must also be beyond the tolerance of all calls.
    let counted = &compared[..compared.len() - usize::from(!unsuccessful.all.differ())];
    if let Some((kind, one)) = counted
        .iter()
        .find(|(_, one)| one.highest >= ROLLBACK_SCORE)
    {
        return Some(format!("one caller has too many {kind} calls: {}", one.all));
    }
    if canary.ratio() >= failing_rate {
        return Some(format!(
            "{} or more of the canary's calls fail ({}); if that is normal, set rollout.max_error_rate",
            percentage(failing_rate),
            failures.all
        ));
    }
    let min_measured = plan.min_calls.div_ceil(MEASURED_PART);
    let unmeasured = |what: &str, sides: &Sides| {
        let calls = sides.canary.calls;
        (calls < min_measured).then(|| {
            format!("the {what} of only {calls} of the canary's calls is known, of the {min_measured} needed; see 'quorate policy status'")
        })
    };
    let mut bounds = plan.bounds.iter().zip(&evidence.bounds);
    let bounds = bounds.find_map(|(bound, sides)| {
        let what = if bound.status == 0 {
            "latency"
        } else {
            "status"
        };
        unmeasured(what, sides)
            .or_else(|| (sides.canary.ratio() > bound.max_rate).then(|| excess(bound, sides)))
    });
    let inconclusive = [
        ("failed", failures),
        ("slow", slow),
        ("unsuccessful", unsuccessful),
    ]
    .into_iter()
    .find(|(_, one)| one.is_inconclusive());
    bounds
        .or_else(|| unmeasured("latency", &slow.all).filter(|_| plan.slow_micros > 0))
        .or_else(|| {
            inconclusive.map(|(kind, one)| format!("{kind} calls are inconclusive: {}", one.all))
        })
}

/// A reason to wait if hardly any call succeeds. For some services that is usual, such as a block list's 404s.
pub(crate) fn collapse(evidence: &Evidence) -> Option<String> {
    let sides = evidence.unsuccessful.all;
    (sides.canary.ratio() >= MAX_UNSUCCESSFUL)
        .then(|| format!("hardly any call succeeds; unsuccessful calls: {sides}"))
}

/// The calls that count against a bound, such as `calls with status 404`.
pub fn bound_name(bound: &RolloutBound) -> String {
    match bound.status {
        _ if is_on_errors(bound) => "failed calls".to_owned(),
        0 => slower_than(bound.latency_micros),
        code => format!("calls with status {}", status::name(code)),
    }
}

fn excess(bound: &RolloutBound, sides: &Sides) -> String {
    format!(
        "{} exceed {}: {sides}",
        bound_name(bound),
        percentage(bound.max_rate)
    )
}

fn slower_than(micros: u64) -> String {
    format!("calls slower than {:?}", Duration::from_micros(micros))
}

/// A fraction such as `0.5%`.
pub fn percentage(fraction: f64) -> String {
    format!("{}%", (fraction * 1e8).round() / 1e6)
}
