//! Refusals that say nothing about a version, but that their callers could not report as such.
//!
//! An older SDK reports them as overload, and an xDS client as successes. Providers count them too, though without a
//! subset.

use quorate_policy::{LimitKind, Policy};
use quorate_proto::v1::{ServiceStatistics, TrafficCounts};

/// The refusals by caller lists, limits per caller and fleet limits that no caller has reported as `refused`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Unreported {
    /// Whether the policy has such a limit.
    pub(crate) are_possible: bool,
    calls: u64,
    /// Those that are not reported as overload either, less those of fleet limits, which hit both sides alike.
    hidden: f64,
}

impl Unreported {
    pub(crate) fn of(policy: &Policy, statistics: &ServiceStatistics) -> Self {
        let by_providers = |is_counted: &dyn Fn(&str) -> bool| {
            let counted = statistics
                .admissions
                .iter()
                .filter(|one| is_counted(&one.limit));
            counted.fold(0, |sum, one| {
                one.limited.saturating_add(one.denied).saturating_add(sum)
            })
        };
        let by_callers = |count: fn(&TrafficCounts) -> u64| {
            let counts = statistics.rows.iter().flat_map(|row| &row.counts);
            counts.map(count).fold(0, u64::saturating_add)
        };
        let is_fleet = |kind| matches!(kind, LimitKind::Rate { fleet: true, .. });
        let limit = |name: &str| policy.limits.iter().find(|limit| &*limit.name == name);
        // Denials and the overflow series have no limit's name.
        let of_callers = by_providers(&|name| limit(name).is_none_or(|one| one.is_per_caller()));
        let of_callers = of_callers.saturating_sub(by_callers(|counts| counts.refused));
        let of_fleet = by_providers(&|name| {
            limit(name).is_some_and(|one| !one.is_per_caller() && is_fleet(one.kind))
        });
        let calls = of_callers.saturating_add(of_fleet);
        let hidden = calls.saturating_sub(by_callers(|counts| counts.overloaded));
        Self {
            are_possible: policy
                .limits
                .iter()
                .any(|one| one.is_per_caller() || is_fleet(one.kind)),
            hidden: hidden as f64 * of_callers as f64 / calls.max(1) as f64,
            calls,
        }
    }

    /// Whether they can be all of so many reports of overload. Callers and providers report at different times, so
    /// their counts differ a little.
    pub(crate) fn explain(self, overloaded: u64) -> bool {
        self.are_possible && overloaded <= self.calls.saturating_add(self.calls / 4)
    }

    /// The fractions of the canary's and of stable's successes, as xDS clients report them, that were admitted. A sticky
    /// split keeps a refused user on one side, so the refusals are taken from the side that is above its share.
    pub(crate) fn admitted(self, [canary, stable]: [u64; 2], percent: u32) -> [f64; 2] {
        let (canary, stable) = (canary as f64, stable as f64);
        let hidden = self.hidden.min(canary + stable);
        let share = (canary + stable - hidden) * f64::from(percent) / 100.0;
        let of_canary = (canary - share).clamp(0.0, hidden);
        [
            1.0 - of_canary / canary.max(1.0),
            (1.0 - (hidden - of_canary) / stable.max(1.0)).max(0.0),
        ]
    }
}
