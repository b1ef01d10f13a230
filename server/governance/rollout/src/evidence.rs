//! The calls of a step, as the rates that the judge compares.
//!
//! Two kinds of calls say nothing about the canary, and are left out: those of a period in which both sides failed, and
//! those that a provider refused because of their caller, their key or a fleet limit.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_policy::Policy;
use quorate_proto::v1::{
    AdmissionTraffic, RolloutBound, RolloutCalls, RolloutEvidence, RolloutPlan, ServiceStatistics,
    TrafficCounts, TrafficPoint, TrafficRow,
};
use quorate_traffic::{Counts as _, success};
use quorate_types::worker;

use crate::instances::Sighting;
use crate::judge::{Comparison, Rate, Sides};
use crate::outages::Outages;
use crate::rejections::Rejections;

/// A side that fails this fraction of its calls is failing, unless the plan's bound on errors allows more.
pub(crate) const FAILING_RATE: f64 = 0.1;

/// A side is not sound if this fraction of its calls does not succeed, unless that is usual.
pub(crate) const MAX_UNSUCCESSFUL: f64 = 0.95;

/// The calls on a rollout's route in one step.
#[derive(Clone, Debug)]
pub(crate) struct Evidence {
    /// The calls that have not succeeded, for any reason.
    pub(crate) unsuccessful: Comparison,
    /// The errors among them are also compared by themselves, or a steady share of 404s would hide them.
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
        let mut outages = Outages::of(&rows.stable_periods(failures_in), failing_rate);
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
        let unsuccessful_in = |point: &TrafficPoint| {
            let measured = success::of_point(point);
            let calls = if rejections.is_overload_ambiguous {
                measured.overloaded
            } else {
                0
            };
            Rate::from(measured).less(Rate { calls, bad: calls })
        };
        let unusual = Outages::of(&rows.stable_periods(unsuccessful_in), f64::INFINITY).periods;
        let left_out = &unusual | &outages.periods;
        let callers = rows.by_caller(|row, counts| {
            let points = row.series.iter().filter(|point| {
                !left_out.contains(&point.from_ms) && !rejections.may_follow(counts, point)
            });
            let all: Rate = points.map(unsuccessful_in).sum();
            // A status that has a bound is judged by that, since the plan says how much of it is acceptable.
            let bounded = plan
                .bounds
                .iter()
                .map(|bound| with_status(counts, bound.status).bad);
            all.less(Rate {
                calls: 0,
                bad: bounded.fold(0, u64::saturating_add),
            })
        });
        let unsuccessful = Comparison::by(&callers, |sides| sides.success_score(plan.worse));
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
            unsuccessful,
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
        let (failures, mut others) = (self.failures.total, self.overload.total);
        if self.unsuccessful.all != self.failures.all && self.unsuccessful.all.differ() {
            others = others.max(self.unsuccessful.total);
        }
        RolloutEvidence {
            canary: Some(side(|sides| sides.canary)),
            stable: Some(side(|sides| sides.stable)),
            failure_score: if others > 0.0 {
                failures.max(others)
            } else {
                failures
            },
            slow_score: self.slow.total,
            outage_calls: self.outage.canary.plus(self.outage.stable).calls,
            bounds: self.bounds.iter().map(bound).collect(),
            checks: Vec::new(),
            canary_success: Some(self.unsuccessful.all.canary.into()),
            stable_success: Some(self.unsuccessful.all.stable.into()),
        }
    }
}

impl Rows<'_> {
    /// Compares one kind of bad call, caller by caller.
    fn compare(&self, rate: impl Fn(&TrafficRow, &TrafficCounts) -> Rate) -> Comparison {
        Comparison::of(&self.by_caller(rate), self.plan.worse)
    }

    fn by_caller(&self, rate: impl Fn(&TrafficRow, &TrafficCounts) -> Rate) -> Vec<Sides> {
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
        callers.into_values().collect()
    }

    /// Stable's bad calls in each period in which either side had calls, by its start.
    fn stable_periods(&self, rate: impl Fn(&TrafficPoint) -> Rate) -> BTreeMap<u64, Rate> {
        let mut periods = BTreeMap::<u64, Rate>::new();
        for (row, _) in &self.rows {
            for point in &row.series {
                let sum = periods.entry(point.from_ms).or_default();
                if row.subset != self.plan.subset {
                    *sum = sum.plus(rate(point));
                }
            }
        }
        periods
    }
}

/// The calls that the instances report, as rows of the route, if no caller reports any. An instance does not know a call's
/// route or caller, so the callers' reports compare better.
pub(crate) fn served(
    plan: &RolloutPlan,
    statistics: &ServiceStatistics,
    instances: &[Sighting],
) -> Option<ServiceStatistics> {
    if !statistics.rows.is_empty() || statistics.untrusted_calls > 0 {
        return None;
    }
    let sides = BTreeMap::from_iter(
        instances
            .iter()
            .map(|one| (worker::endpoint_id(&one.id), one.is_canary)),
    );
    let rows = statistics.served.iter().filter_map(|row| {
        let subset = if *sides.get(&*row.instance)? {
            &*plan.subset
        } else {
            "(stable)"
        };
        Some(TrafficRow {
            route: plan.route.clone(),
            subset: subset.to_owned(),
            ..row.clone()
        })
    });
    // The rows name no caller.
    let admissions = statistics.admissions.iter().map(|one| AdmissionTraffic {
        caller: String::new(),
        ..one.clone()
    });
    Some(ServiceStatistics {
        rows: rows.collect(),
        admissions: admissions.collect(),
        ..ServiceStatistics::default()
    })
}

/// A row's failures in some periods.
fn failures_during(row: &TrafficRow, is_wanted: impl Fn(&TrafficPoint) -> bool) -> Rate {
    let points = row.series.iter().filter(|point| is_wanted(point));
    points.map(failures_in).sum()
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
