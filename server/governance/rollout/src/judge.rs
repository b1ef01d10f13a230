//! Wald's sequential probability ratio test, on the side that each bad call falls on.
//!
//! If the canary is as good as stable, a bad call is the canary's with probability `s`, its share of the calls. If it
//! is `worse` times as bad, with `q = worse·s / (1 + (worse − 1)·s)`. For `a` bad calls of the canary and `b` of stable,
//! the log-likelihood ratio is `a·ln(q/s) + b·ln((1−q)/(1−s))`. With independent calls and an equal canary, it ever
//! reaches ln 100 with a probability of at most 1%, however often it is looked at. No base rate is needed, so a fault
//! that hits both sides is not held against the canary.

use std::collections::BTreeMap;
use std::f64::consts::LN_10;
use std::time::Duration;

use quorate_proto::v1::{RolloutCalls, RolloutEvidence, RolloutPlan, TrafficRow};
use quorate_traffic::Counts as _;

/// The score at which a canary is rolled back: ln 100.
pub const ROLLBACK_SCORE: f64 = 2.0 * LN_10;
/// One caller's failures are not independent of each other, so a minority caller needs a second one to agree.
const CALLER_CAP: f64 = ROLLBACK_SCORE / 2.0;

/// One calling service's calls on the rollout's route.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct CallerCalls {
    /// To the canary.
    pub canary: RolloutCalls,
    /// To the route's other targets.
    pub stable: RolloutCalls,
    /// Those of the stable calls that were meant for a target with no usable instance.
    pub diverted: u64,
}

/// The evidence of one kind of bad call.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Score {
    /// The sum over the callers, in which those with a minority of the calls are capped.
    pub(crate) total: f64,
    /// The highest score of a single caller, without the cap.
    pub(crate) highest: f64,
}

/// The evidence of a step.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Judgement {
    pub(crate) all: CallerCalls,
    pub(crate) failures: Score,
    pub(crate) slow: Score,
}

impl Judgement {
    pub(crate) fn of(callers: &[CallerCalls], worse: f64) -> Self {
        let mut all = CallerCalls::default();
        callers.iter().for_each(|one| all.add(one));
        let has_both = |one: &&CallerCalls| one.canary.calls > 0 && one.stable.calls > 0;
        let compared: f64 = callers
            .iter()
            .filter(has_both)
            .map(CallerCalls::calls)
            .sum();
        let score = |bad: fn(&RolloutCalls) -> u64| {
            callers.iter().fold(Score::default(), |sum, one| {
                // Callers differ in their own error rates, so each is compared with itself where it can be. A sticky
                // split may keep one on the canary alone; its comparison with the others is weaker, and always capped.
                let is_one_sided = one.stable.calls == 0;
                let stable = if is_one_sided { all.stable } else { one.stable };
                let own = log_ratio([one.canary, stable], bad, worse);
                let is_capped = is_one_sided || one.calls() * 2.0 < compared;
                let cap = if is_capped { CALLER_CAP } else { f64::MAX };
                Score {
                    total: sum.total + own.clamp(-cap, cap),
                    highest: sum.highest.max(own),
                }
            })
        };
        Self {
            all,
            failures: score(|side| side.failures),
            slow: score(|side| side.slow),
        }
    }

    pub(crate) fn evidence(&self) -> RolloutEvidence {
        RolloutEvidence {
            canary: Some(self.all.canary),
            stable: Some(self.all.stable),
            failure_score: self.failures.total,
            slow_score: self.slow.total,
        }
    }
}

fn log_ratio(
    [canary, stable]: [RolloutCalls; 2],
    bad: fn(&RolloutCalls) -> u64,
    worse: f64,
) -> f64 {
    if canary.calls == 0 || stable.calls == 0 {
        return 0.0;
    }
    let share = canary.calls as f64 / (canary.calls as f64 + stable.calls as f64);
    let per_stable = -((worse - 1.0) * share).ln_1p();
    bad(&canary) as f64 * (worse.ln() + per_stable) + bad(&stable) as f64 * per_stable
}

impl CallerCalls {
    /// Each caller's calls on the plan's route, from rows by caller, route and subset.
    pub fn of(plan: &RolloutPlan, rows: &[TrafficRow]) -> Vec<Self> {
        let slow = (plan.slow_micros > 0).then(|| Duration::from_micros(plan.slow_micros));
        let mut callers = BTreeMap::<_, Self>::new();
        // A call without a subset took a lane, or found no instance.
        let is_split = |row: &&TrafficRow| row.route == plan.route && !row.subset.is_empty();
        for row in rows.iter().filter(is_split) {
            let Some(counts) = &row.counts else { continue };
            // A canary that sheds far more load than stable must not get more of it, so `overloaded` counts here.
            let failures =
                (counts.errors() - counts.no_endpoints).saturating_add(counts.overloaded);
            let calls = RolloutCalls {
                calls: counts.ok.saturating_add(failures),
                failures,
                slow: slow.map_or(0, |slow| counts.slower_than(slow)),
            };
            let mut one = Self::default();
            if row.subset == plan.subset {
                one.canary = calls;
            } else {
                (one.stable, one.diverted) = (calls, counts.fallbacks);
            }
            let caller = row
                .caller
                .as_ref()
                .map(|name| (&name.namespace, &name.name));
            callers.entry(caller).or_default().add(&one);
        }
        callers.into_values().collect()
    }

    pub(crate) fn add(&mut self, other: &Self) {
        for (sum, side) in [
            (&mut self.canary, other.canary),
            (&mut self.stable, other.stable),
        ] {
            sum.calls = sum.calls.saturating_add(side.calls);
            sum.failures = sum.failures.saturating_add(side.failures);
            sum.slow = sum.slow.saturating_add(side.slow);
        }
        self.diverted = self.diverted.saturating_add(other.diverted);
    }

    fn calls(&self) -> f64 {
        self.canary.calls as f64 + self.stable.calls as f64
    }
}
