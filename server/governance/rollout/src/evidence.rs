//! The calls of a step, as the rates that the judge compares.
//!
//! Two kinds of calls say nothing about the canary, and are left out: those of a period in which both sides failed, and
//! those that a provider refused because of their caller, their key or a fleet limit.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_policy::Policy;
use quorate_proto::v1::{
    RolloutBound, RolloutCalls, RolloutEvidence, RolloutPlan, ServiceStatistics, TrafficCounts,
    TrafficPoint, TrafficRow,
};
use quorate_traffic::Counts as _;

use crate::judge::{Comparison, Rate, Sides};
use crate::outages::Outages;
use crate::rejections::Rejections;

/// A side that fails this fraction of its calls is failing, unless the plan's bound on errors allows more.
pub(crate) const FAILING_RATE: f64 = 0.1;

/// The calls on a rollout's route in one step.
#[derive(Clone, Debug)]
pub(crate) struct Evidence {
    pub(crate) failures: Comparison,
    /// `overloaded` is compared by itself, or the limits of one side would hide the errors of the other.
    pub(crate) overload: Comparison,
    /// Whether the policy has a limit whose refusals a caller may have reported as overload.
    pub(crate) is_overload_ambiguous: bool,
    pub(crate) slow: Comparison,
    /// For each bound of the plan.
    pub(crate) bounds: Vec<Sides>,
    /// The calls that were left out of `failures`.
    pub(crate) outage: Sides,
    /// Whether that outage lasts.
    pub(crate) is_in_outage: bool,
    /// The calls that were meant for a target with no usable instance, and went to stable.
    pub(crate) diverted: u64,
    /// The calls that were left out, because their errors cannot be told from rejections.
    pub(crate) unfit: u64,
    /// The fraction of failed calls from which a side counts as failing.
    pub(crate) failing_rate: f64,
}

/// The rows of a route's split.
struct Rows<'a> {
    plan: &'a RolloutPlan,
    rows: Vec<(&'a TrafficRow, &'a TrafficCounts)>,
}

impl Evidence {
    /// `statistics` has rows by caller, route and subset, with their series.
    pub(crate) fn of(plan: &RolloutPlan, policy: &Policy, statistics: &ServiceStatistics) -> Self {
        // A call without a subset took a lane, or found no instance.
        let rows = statistics
            .rows
            .iter()
            .filter(|row| row.route == plan.route && !row.subset.is_empty());
        let rejections = Rejections::of(policy, statistics);
        let (unfit, rows): (Vec<_>, _) = rows
            .filter_map(|row| Some((row, row.counts.as_ref()?)))
            .partition(|(row, _)| rejections.hide_in(row.caller.as_ref()));
        let rows = Rows { plan, rows };
        let on_errors = plan.bounds.iter().filter(|bound| is_on_errors(bound));
        let failing_rate = on_errors.fold(FAILING_RATE, |rate, bound| rate.max(bound.max_rate));
        let mut outages = Outages::of(&rows.stable_periods(), failing_rate);
        let without = |starts: &BTreeSet<u64>| {
            rows.compare(|row, counts| {
                let is_left_out = |point: &TrafficPoint| {
                    starts.contains(&point.from_ms) || rejections.may_follow(counts, point)
                };
                failures(counts).less(failures_during(row, is_left_out))
            })
        };
        let during = |starts: &BTreeSet<u64>| {
            let sides =
                rows.compare(|row, _| failures_during(row, |it| starts.contains(&it.from_ms)));
            sides.all
        };
        let (mut failures, inner) = (without(&outages.periods), during(&outages.inner));
        // A stable side that fails most of the time, and a canary that does much better or much worse, share no outage.
        let (canary, stable) = (inner.canary.ratio(), inner.stable.ratio());
        if inner.stable.calls > failures.all.stable.calls
            && canary.max(stable) >= plan.worse * canary.min(stable)
        {
            (outages.periods, outages.lasts) = (&outages.periods - &outages.inner, false);
            failures = without(&outages.periods);
        }
        let bounded = |bound: &RolloutBound| match (bound.status, bound.latency_micros) {
            (0, 0) => failures.all,
            (0, micros) => rows.compare(|_, counts| slower_than(counts, micros)).all,
            (status, _) => rows.compare(|_, counts| with_status(counts, status)).all,
        };

        let mut overload = rows.compare(|_, counts| Rate {
            calls: self::failures(counts)
                .calls
                .saturating_add(counts.overloaded),
            bad: counts.overloaded,
        });
        // Callers and providers report at different times, so their counts differ a little.
        let overloaded = overload.all.canary.plus(overload.all.stable).bad;
        let excused = rejections.as_overload;
        if rejections.is_overload_ambiguous && overloaded <= excused.saturating_add(excused / 4) {
            overload = Comparison::default();
        }
        let stable_rows = rows
            .rows
            .iter()
            .filter(|(row, _)| row.subset != plan.subset);
        Self {
            bounds: plan.bounds.iter().map(bounded).collect(),
            slow: match plan.slow_micros {
                0 => Comparison::default(),
                micros => rows.compare(|_, counts| slower_than(counts, micros)),
            },
            diverted: stable_rows.fold(0, |sum, (_, counts)| counts.fallbacks.saturating_add(sum)),
            is_overload_ambiguous: rejections.is_overload_ambiguous,
            unfit: unfit
                .iter()
                .fold(0, |sum, (_, counts)| counts.calls().saturating_add(sum)),
            is_in_outage: outages.lasts,

            failures,
            overload,
            outage: during(&outages.periods),
            failing_rate,
        }
    }

    /// The form in which it is stored and shown. There, overload counts among the failures.
    pub(crate) fn summary(&self) -> RolloutEvidence {
        let side = |of: fn(&Sides) -> Rate| {
            let (failed, overloaded) = (of(&self.failures.all), of(&self.overload.all).bad);
            RolloutCalls {
                calls: failed.calls.saturating_add(overloaded),
                failures: failed.bad.saturating_add(overloaded),
                slow: of(&self.slow.all).bad,
            }
        };
        let bound = |sides: &Sides| RolloutCalls {
            calls: sides.canary.calls,
            failures: sides.canary.bad,
            slow: 0,
        };
        let (failures, overload) = (self.failures.total, self.overload.total);
        RolloutEvidence {
            canary: Some(side(|sides| sides.canary)),
            stable: Some(side(|sides| sides.stable)),
            failure_score: if overload > 0.0 {
                failures.max(overload)
            } else {
                failures
            },
            slow_score: self.slow.total,
            outage_calls: self.outage.canary.plus(self.outage.stable).calls,
            bounds: self.bounds.iter().map(bound).collect(),
            checks: Vec::new(),
        }
    }
}

impl Rows<'_> {
    /// Compares one kind of bad call, caller by caller.
    fn compare(&self, rate: impl Fn(&TrafficRow, &TrafficCounts) -> Rate) -> Comparison {
        let mut callers = BTreeMap::<_, Sides>::new();
        for (row, counts) in &self.rows {
            let caller = row
                .caller
                .as_ref()
                .map(|name| (&name.namespace, &name.name));
            let sides = callers.entry(caller).or_default();
            let side = if row.subset == self.plan.subset {
                &mut sides.canary
            } else {
                &mut sides.stable
            };
            *side = side.plus(rate(row, counts));
        }
        Comparison::of(&Vec::from_iter(callers.into_values()), self.plan.worse)
    }

    /// Stable's failures in each period in which either side had calls, by its start.
    fn stable_periods(&self) -> BTreeMap<u64, Rate> {
        let mut periods = BTreeMap::<u64, Rate>::new();
        for (row, _) in &self.rows {
            for point in &row.series {
                let sum = periods.entry(point.from_ms).or_default();
                if row.subset != self.plan.subset {
                    *sum = sum.plus(failures_in(point));
                }
            }
        }
        periods
    }
}

/// A row's failures in some periods.
fn failures_during(row: &TrafficRow, is_wanted: impl Fn(&TrafficPoint) -> bool) -> Rate {
    let points = row.series.iter().filter(|point| is_wanted(point));
    points.map(failures_in).fold(Rate::default(), Rate::plus)
}

pub(crate) fn is_on_errors(bound: &RolloutBound) -> bool {
    (bound.status, bound.latency_micros) == (0, 0)
}

fn failures(counts: &TrafficCounts) -> Rate {
    let bad = counts.errors() - counts.no_endpoints;
    Rate {
        calls: counts.ok.saturating_add(bad),
        bad,
    }
}

pub(crate) fn failures_in(point: &TrafficPoint) -> Rate {
    Rate {
        calls: point.calls.saturating_sub(point.undecided),
        bad: point.errors,
    }
}

fn slower_than(counts: &TrafficCounts, micros: u64) -> Rate {
    Rate {
        calls: counts.measured(),
        bad: counts.slower_than(Duration::from_micros(micros)),
    }
}

fn with_status(counts: &TrafficCounts, status: u32) -> Rate {
    Rate {
        calls: counts.with_status,
        bad: counts.statuses.get(&status).copied().unwrap_or(0),
    }
}
