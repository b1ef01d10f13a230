//! The release of a configuration document's version. It is a rollout whose canary is the listeners that get the
//! version, and the instances that their programs have registered.

use std::collections::{BTreeMap, HashMap};

use quorate_policy::Policy;
use quorate_proto::v1::{
    ConfigPlan, Rollout, RolloutPlan, ServiceStatistics, Signature, TrafficPoint, TrafficRow,
};
use quorate_traffic::Counts as _;
use quorate_types::{Error, ErrorCode, ServiceKey};

use crate::actions::{DEFAULT_MAX_WAIT, begin};
use crate::evidence::Evidence;
use crate::judge::{Comparison, ROLLBACK_SCORE, Rate, Sides};
use crate::steps::{Findings, Outcome, decide};
use crate::stopwatch::Elapsed;
use crate::targets::Side;
use crate::verdict;

const CANARY: &str = "canary";
const DEFAULT_STEPS: [u32; 2] = [10, 50];
const DEFAULT_HOLD_MS: u64 = 120_000;
const DEFAULT_MIN_CALLS: u64 = 100;
const WORSE: f64 = 3.0;
const MAX_STEPS: usize = 10;
/// Traffic statistics are kept for an hour.
const MAX_HOLD_MS: u64 = 3_600_000;
/// An instance has no latency histogram, only a mean for each period. Its calls in so long a time count as one.
const SLOW_PERIOD_MS: u64 = 5_000;
/// Without a threshold, an instance is slow above twice stable's mean, plus this.
const SLOW_MARGIN_MICROS: u64 = 5_000;

/// The listeners of one side.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Listeners {
    /// When the step began.
    pub expected: u32,
    /// Now.
    pub present: u32,
    /// Of those: the ones that have their version in force.
    pub in_force: u32,
    /// Of those present: the ones that have not started lately, as a program does that keeps crashing.
    pub steady: u32,
}

/// The calls to a service whose instances listen.
#[derive(Clone, Debug, Default)]
pub struct Calls {
    /// The trusted calls of the step by instance, with series.
    pub statistics: ServiceStatistics,
    /// By id: whether the instance has the new version.
    pub instances: HashMap<String, bool>,
}

/// The facts for one look.
#[derive(Clone, Debug, Default)]
pub struct Observation {
    /// Those that get the new version.
    pub canary: Listeners,
    /// The others.
    pub stable: Listeners,
    /// Who rejects the new version, and why.
    pub rejection: Option<String>,
    /// Whether the canary [has been missing](Self::is_missing) for some time.
    pub has_vanished: bool,
    /// For each service.
    pub calls: Vec<Calls>,
    /// The times of the step.
    pub elapsed: Elapsed,
    /// As in a rollout's observation.
    pub looking_ms: u64,
}

impl Observation {
    /// Whether the canary has kept less than half as much of its listeners as stable.
    pub fn is_missing(&self) -> bool {
        self.kept(|side| side.present) < 0.5
    }

    /// The canary's share of its expected listeners, relative to stable's.
    fn kept(&self, count: fn(&Listeners) -> u32) -> f64 {
        let share = |side: &Listeners| match side.expected {
            0 => 1.0,
            expected => (f64::from(count(side)) / f64::from(expected)).min(1.0),
        };
        (share(&self.canary) / share(&self.stable)).min(1.0)
    }
}

/// A release at its first step. `first` is the percentage of the listeners that the plan's target has, if it has one.
///
/// # Errors
/// `InvalidArgument`.
pub fn start(
    document: &ServiceKey,
    version: u64,
    (plan, first): (&ConfigPlan, Option<u32>),
    signature: &Signature,
) -> Result<Rollout, Error> {
    let invalid = |why: String| Err(Error::new(ErrorCode::InvalidArgument, why));
    let given = &plan.steps;
    if given.len() > MAX_STEPS
        || !given.is_sorted_by(|a, b| a < b)
        || given.iter().any(|step| !(1..=100).contains(step))
    {
        return invalid(format!(
            "the steps must be up to {MAX_STEPS} ascending percentages from 1 to 100, such as 10,50"
        ));
    }
    let hold_ms = plan.hold_ms.unwrap_or(DEFAULT_HOLD_MS);
    if hold_ms > MAX_HOLD_MS {
        return invalid(
            "a step is held for at most 1h; to stay longer, pause the release".to_owned(),
        );
    }
    let first = first.map(|percent| percent.clamp(1, 99));
    let later = if given.is_empty() && first.is_none() {
        &DEFAULT_STEPS[..]
    } else {
        given
    };
    let later = later
        .iter()
        .copied()
        .filter(|step| Some(*step) > first && *step < 100);
    let plan = RolloutPlan {
        subset: CANARY.to_owned(),
        steps: first.into_iter().chain(later).chain([100]).collect(),
        hold_ms,
        min_calls: if plan.min_calls == 0 {
            DEFAULT_MIN_CALLS
        } else {
            plan.min_calls
        },
        worse: WORSE,
        slow_micros: plan.slow_micros,
        max_wait_ms: plan
            .max_wait_ms
            .unwrap_or(DEFAULT_MAX_WAIT.as_millis() as u64),
        ..RolloutPlan::default()
    };
    Ok(begin(document, version, plan, signature))
}

/// Judges an active release. `now_ms` is the Unix time for its history, and decides nothing.
pub fn look(rollout: &Rollout, observation: &Observation, now_ms: u64) -> Outcome {
    let Observation { canary, calls, .. } = observation;
    let stored = rollout.plan.clone().unwrap_or_default();
    let plan = RolloutPlan {
        slow_micros: 0,
        ..stored.clone()
    };
    let statistics = ServiceStatistics {
        rows: calls.iter().flat_map(rows_by_side).collect(),
        ..Default::default()
    };
    let mut evidence = Evidence::of(&plan, &Policy::default(), &statistics);
    let slow = Vec::from_iter(
        calls
            .iter()
            .map(|calls| slow_periods(calls, stored.slow_micros)),
    );
    let slow = Comparison::of(&slow, plan.worse);
    let Sides {
        canary: own,
        stable: others,
    } = evidence.failures.all.plus(evidence.outage);
    let has_side = |side| {
        calls
            .iter()
            .any(|one| one.instances.values().any(|is_canary| *is_canary == side))
    };
    // Programs that take no calls are judged by their validators, and by whether they stay.
    let is_compared = own.calls + others.calls > 0 && has_side(true) && has_side(false);

    let chosen = |count| format!("{count} of the {} chosen listeners", canary.expected);
    let failure = (observation.rejection.clone())
        .or_else(|| {
            observation.has_vanished.then(|| {
                format!(
                    "{} have disappeared",
                    chosen(canary.expected.saturating_sub(canary.present))
                )
            })
        })
        .or_else(|| verdict::failure(&plan, &evidence))
        .or_else(|| calls.iter().find_map(ejection))
        .or_else(|| {
            (slow.total >= ROLLBACK_SCORE)
                .then(|| format!("the instances have become slow; slow periods: {}", slow.all))
        });
    let doubt = if canary.present == 0 {
        Some("no chosen listener is connected".to_owned())
    } else if canary.in_force < canary.present {
        Some(format!(
            "the version is in force at {} of {} chosen listeners",
            canary.in_force, canary.present
        ))
    } else if observation.kept(|side| side.steady) < 0.75 {
        Some(format!("only {} have kept running", chosen(canary.steady)))
    } else if is_compared {
        verdict::doubt(&plan, rollout.percent(), &evidence).or_else(|| {
            (slow.total > 0.0).then(|| format!("slow periods are inconclusive: {}", slow.all))
        })
    } else {
        None
    };
    let proof = match is_compared {
        true => format!("failed calls: {}", evidence.failures.all),
        false => "no calls to compare".to_owned(),
    };
    let proof = format!(
        "in force at {} of {} listeners; {proof}",
        canary.in_force,
        canary.present + observation.stable.present
    );
    evidence.slow = slow;
    let findings = Findings {
        evidence: evidence.summary(),
        failure,
        doubt,
        proof,
        stable: Side::Up,
    };
    decide(
        rollout,
        findings,
        &observation.elapsed,
        observation.looking_ms,
        now_ms,
    )
}

/// The rows of the instances that listen, each with whether it is the canary's.
fn sides(calls: &Calls) -> impl Iterator<Item = (&TrafficRow, bool)> {
    let rows = calls.statistics.rows.iter();
    rows.filter_map(|row| Some((row, *calls.instances.get(&row.instance)?)))
}

/// The rows as those of a route's split. The service stands for the caller, so that each is compared with itself.
fn rows_by_side(calls: &Calls) -> Vec<TrafficRow> {
    let [canary, stable] = [true, false].map(|side| {
        let rows = sides(calls).filter(|(_, is_canary)| *is_canary == side);
        let sum = rows
            .flat_map(|(row, _)| &row.counts)
            .fold(0, |sum, counts| counts.calls().saturating_add(sum));
        (
            sum,
            calls
                .instances
                .values()
                .filter(|is_canary| **is_canary == side)
                .count() as u64,
        )
    });
    // The calls that the canary lacks of its even share, as when circuit breakers keep them away.
    let mut diverted = (stable.0 / stable.1.max(1))
        .saturating_mul(canary.1)
        .saturating_sub(canary.0);
    let rows = sides(calls).map(|(row, is_canary)| {
        let mut row = row.clone();
        row.caller.clone_from(&calls.statistics.service);
        (if is_canary { CANARY } else { "stable" }).clone_into(&mut row.subset);
        row.counts.get_or_insert_default().fallbacks = if is_canary {
            0
        } else {
            std::mem::take(&mut diverted)
        };
        row
    });
    rows.collect()
}

fn ejection(calls: &Calls) -> Option<String> {
    let ejections = calls.statistics.ejections.iter();
    let mut ids = ejections.map(|one| &one.id);
    // One that was ejected before the step has had no failures in it.
    let has_failed = |id: &String| {
        let mut own = sides(calls).filter(|(row, is_canary)| *is_canary && row.instance == *id);
        own.any(|(row, _)| {
            row.counts
                .as_ref()
                .is_some_and(|counts| counts.errors() > 0)
        })
    };
    let id = ids.find(|id| has_failed(id))?;
    Some(format!(
        "the instance {id}, which has the version, was ejected for all callers"
    ))
}

fn slow_periods(calls: &Calls, threshold: u64) -> Sides {
    let points = || {
        let all = sides(calls)
            .flat_map(|(row, is_canary)| row.series.iter().map(move |point| (point, is_canary)));
        all.filter(|(point, _)| point.mean_us > 0)
    };
    // By period: the sum of stable's latencies, and its calls.
    let mut usual = BTreeMap::<u64, (u128, u128)>::new();
    for (point, _) in points().filter(|(_, is_canary)| !is_canary) {
        let (sum, count) = usual.entry(point.from_ms).or_default();
        *sum = sum.saturating_add(u128::from(point.mean_us) * u128::from(point.calls));
        *count += u128::from(point.calls);
    }
    let rate = |point: &TrafficPoint| {
        let (sum, count) = usual.get(&point.from_ms)?;
        let limit = match threshold {
            0 => (sum / count.max(&1))
                .saturating_mul(2)
                .saturating_add(SLOW_MARGIN_MICROS.into()),
            micros => micros.into(),
        };
        let calls = (point.to_ms.saturating_sub(point.from_ms) / SLOW_PERIOD_MS)
            .min(point.calls)
            .max(1);
        Some(Rate {
            calls,
            bad: if u128::from(point.mean_us) > limit {
                calls
            } else {
                0
            },
        })
    };
    points().fold(Sides::default(), |mut sum, (point, is_canary)| {
        let side = if is_canary {
            &mut sum.canary
        } else {
            &mut sum.stable
        };
        *side = side.plus(rate(point).unwrap_or_default());
        sum
    })
}

#[cfg(test)]
mod tests {
    use quorate_proto::v1::{RolloutState, TrafficCounts};

    use super::*;

    const WHOLE: Listeners = Listeners {
        expected: 4,
        present: 4,
        in_force: 4,
        steady: 4,
    };

    /// Twelve periods of an instance, each with these successes, failures and mean latency.
    fn row(id: usize, (ok, fail, mean_us): (u64, u64, u64)) -> TrafficRow {
        let point = |n: u64| TrafficPoint {
            from_ms: n * 10_000,
            to_ms: (n + 1) * 10_000,
            calls: ok + fail,
            errors: fail,
            mean_us,
            ..Default::default()
        };
        TrafficRow {
            instance: id.to_string(),
            counts: Some(TrafficCounts {
                ok: 12 * ok,
                fail: 12 * fail,
                ..Default::default()
            }),
            series: (0..12).map(point).collect(),
            ..Default::default()
        }
    }

    /// The first of five instances has the version.
    fn calls(canary: (u64, u64, u64), stable: (u64, u64, u64)) -> Vec<Calls> {
        let rows = (0..5)
            .map(|id| row(id, if id == 0 { canary } else { stable }))
            .collect();
        let instances = (0..5).map(|id| (id.to_string(), id == 0)).collect();
        vec![Calls {
            statistics: ServiceStatistics {
                rows,
                ..Default::default()
            },
            instances,
        }]
    }

    fn judged(change: impl FnOnce(&mut Observation)) -> String {
        let document = ServiceKey::new("", "a").unwrap();
        let rollout = start(
            &document,
            2,
            (&ConfigPlan::default(), None),
            &Signature::default(),
        )
        .unwrap();
        let elapsed = Elapsed {
            judged: DEFAULT_HOLD_MS,
            held: DEFAULT_HOLD_MS,
            slow_start_left: 0,
        };
        let mut observation = Observation {
            canary: WHOLE,
            stable: WHOLE,
            elapsed,
            ..Default::default()
        };
        change(&mut observation);
        observation.has_vanished = observation.is_missing();
        let (Outcome::Changed(next) | Outcome::Waiting(next)) = look(&rollout, &observation, 0);
        let prefix = if next.state() == RolloutState::RolledBack {
            "rolled back: "
        } else {
            ""
        };
        format!("{prefix}{}", next.reason)
    }

    #[test]
    fn calls_judge_a_version_only_against_the_other_instances() {
        let well = (100, 0, 2_000);
        for (canary, stable, expected) in [
            (well, well, "passed at 10%"),
            ((95, 5, 2_000), well, "rolled back: too many failed calls"),
            ((98, 2, 2_000), (98, 2, 2_000), "passed at 10%"),
            ((50, 50, 2_000), (50, 50, 2_000), "waiting: "),
            (
                (100, 0, 30_000),
                well,
                "rolled back: the instances have become slow",
            ),
            ((100, 0, 6_000), well, "passed at 10%"),
            ((100, 0, 90_000), (100, 0, 80_000), "passed at 10%"),
            (
                (1, 0, 2_000),
                well,
                "waiting: the canary has had 12 of 100 calls",
            ),
        ] {
            let reason = judged(|seen| seen.calls = calls(canary, stable));
            assert!(reason.starts_with(expected), "{canary:?}: {reason}");
        }
    }

    #[test]
    fn listeners_must_confirm_and_stay_unless_the_others_leave_too() {
        let left = |count| Listeners {
            expected: 4,
            present: count,
            in_force: count,
            steady: count,
        };
        for (canary, stable, expected) in [
            (
                WHOLE,
                WHOLE,
                "passed at 10%; in force at 4 of 8 listeners; no calls",
            ),
            (
                Listeners {
                    in_force: 3,
                    ..WHOLE
                },
                WHOLE,
                "waiting: the version is in force at 3 of 4",
            ),
            (
                Listeners { steady: 1, ..WHOLE },
                WHOLE,
                "waiting: only 1 of the 4 chosen listeners have kept running",
            ),
            (
                left(1),
                WHOLE,
                "rolled back: 3 of the 4 chosen listeners have disappeared",
            ),
            (left(1), left(1), "passed"),
            (left(0), left(0), "waiting: no chosen listener"),
        ] {
            let reason = judged(|seen| (seen.canary, seen.stable) = (canary, stable));
            assert!(reason.starts_with(expected), "{canary:?}: {reason}");
        }
    }
}
