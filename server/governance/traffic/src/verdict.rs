//! Judges the calls of a service, of its edges and of its instances. Every view shows these verdicts.

use quorate_proto::v1::{TrafficCounts, TrafficRow};
use serde::Serialize;
use utoipa::ToSchema;

use crate::counts::Counts as _;
use crate::shares::reconcile;
use crate::success;

/// A service or an edge is failing from this error ratio on.
pub const FAILING_RATIO: f64 = 0.05;
/// The highest probability that chance alone makes one of a service's instances an outlier.
const FALSE_ALARMS: f64 = 0.001;
/// Sound services lose this share of their calls, so a single failure is no evidence against an instance.
const ORDINARY_LOSS: f64 = 0.01;

/// The first of these that applies. `failing`: at least 5% of the calls are errors. `unsuccessful`: fewer than 1% of at
/// least 20 calls succeed. `refused`: the policy refuses at least 5%. `declining`: the share that succeeds has dropped.
/// An instance is `failing` if its service is too, or if 5% more of its calls are unsuccessful than at the other
/// instances, on more calls than chance explains.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[allow(missing_docs, reason = "OpenAPI shows only the type's description")]
pub enum CallProblem {
    Failing,
    Unsuccessful,
    Refused,
    Declining,
}

/// The verdict on one row.
#[derive(Clone, Copy)]
pub(crate) struct Verdict {
    pub(crate) problem: Option<CallProblem>,
    /// Whether the row is of an instance that does worse than the others.
    pub(crate) is_outlier: bool,
}

/// The verdict on each of a service's rows.
pub(crate) fn judge(rows: &[TrafficRow]) -> Vec<Verdict> {
    let is_instance = |row: &TrafficRow| !row.instance.is_empty();
    let (mut counts, mut all, mut instances) = (TrafficCounts::default(), Losses::default(), 0.0);
    for row in rows.iter().filter(|row| is_instance(row)) {
        row.counts.iter().for_each(|own| counts.add(own));
        let own = Losses::of(row);
        (all.lost, all.calls) = (all.lost + own.lost, all.calls + own.calls);
        instances += 1.0;
    }
    let is_service_failing = has_many_errors(&counts);
    let verdict = |row| {
        let is_outlier = is_instance(row) && Losses::of(row).stand_out_from(all, instances);
        let may_fail = !is_instance(row) || is_outlier || is_service_failing;
        Verdict {
            problem: problem(row, may_fail).or(is_outlier.then_some(CallProblem::Failing)),
            is_outlier,
        }
    };
    rows.iter().map(verdict).collect()
}

fn has_many_errors(counts: &TrafficCounts) -> bool {
    (counts.error_ratio()).is_some_and(|ratio| ratio >= FAILING_RATIO)
}

fn problem(row: &TrafficRow, may_fail: bool) -> Option<CallProblem> {
    let calls = reconcile(row);
    // Refusals among an unknown number of calls count as many.
    let is_refused =
        calls.refused > 0 && calls.refused as f64 >= FAILING_RATIO * calls.offered as f64;
    if may_fail && row.counts.as_ref().is_some_and(has_many_errors) {
        Some(CallProblem::Failing)
    } else if success::is_near_zero(row) {
        Some(CallProblem::Unsuccessful)
    } else if is_refused {
        Some(CallProblem::Refused)
    } else {
        success::dropped_from(row).map(|_| CallProblem::Declining)
    }
}

/// The unsuccessful calls without the 404s, of which the shards of a cache have different shares.
#[derive(Clone, Copy, Default)]
struct Losses {
    lost: f64,
    calls: f64,
}

impl Losses {
    fn of(row: &TrafficRow) -> Self {
        let measured = success::of_row(row);
        Self {
            lost: measured.unsuccessful.saturating_sub(success::misses(row)) as f64,
            calls: measured.calls as f64,
        }
    }

    /// Hoeffding's bound (1963, theorems 1 and 4): `n` random calls of `all` lose the share `own` or more with a
    /// probability of at most `exp(-n D)`, where `D` is the Kullback-Leibler divergence from the share of all.
    fn stand_out_from(self, all: Self, instances: f64) -> bool {
        if self.calls == 0.0 || self.calls >= all.calls {
            return false;
        }
        let own = self.lost / self.calls;
        let others = (all.lost - self.lost) / (all.calls - self.calls);
        let expected = (all.lost / all.calls).max(ORDINARY_LOSS);
        let term = |share: f64, of: f64| match share > 0.0 {
            true => share * (share / of).ln(),
            false => 0.0,
        };
        let divergence = term(own, expected) + term(1.0 - own, 1.0 - expected);
        own - others >= FAILING_RATIO && self.calls * divergence >= (instances / FALSE_ALARMS).ln()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The instances with a problem. Each has a number of calls, of which some have got the status.
    fn blamed(status: u32, instances: &[(u64, u64)]) -> Vec<usize> {
        let row = |&(calls, lost): &(u64, u64)| {
            let fail = if status >= 500 { lost } else { 0 };
            TrafficRow {
                instance: "an id".to_owned(),
                counts: Some(TrafficCounts {
                    ok: calls - fail,
                    fail,
                    statuses: [(status, lost)].into(),
                    ..TrafficCounts::default()
                }),
                ..TrafficRow::default()
            }
        };
        let verdicts = judge(&Vec::from_iter(instances.iter().map(row)));
        let blamed = verdicts.iter().enumerate();
        Vec::from_iter(blamed.filter_map(|(index, verdict)| verdict.problem.map(|_| index)))
    }

    #[test]
    fn an_instance_that_does_worse_than_the_others_is_failing() {
        assert_eq!(blamed(500, &[(5_000, 0), (6, 3), (5_000, 0)]), [1]);
        assert_eq!(blamed(401, &[(100, 20), (100, 0), (100, 1)]), [0]);
        assert_eq!(blamed(401, &[(300, 90), (300, 240)]), [1]);
        assert_eq!(blamed(500, &[(20, 4), (20, 3)]), [0, 1]);
    }

    #[test]
    fn chance_and_uneven_lookups_blame_no_instance() {
        assert_eq!(blamed(500, &[(5_000, 0), (10, 1)]), [0; 0]);
        assert_eq!(blamed(404, &[(5_000, 500), (5_000, 4_000)]), [0; 0]);
        assert_eq!(blamed(401, &[(5_000, 1_000), (5_000, 1_200)]), [0; 0]);
        assert_eq!(blamed(401, &[(100, 50)]), [0; 0]);
        let mut random = fastrand::Rng::with_seed(1);
        let mut is_blamed = |status, percent: u8| {
            let lost = |_| (0..40).filter(|_| random.u8(..100) < percent).count() as u64;
            let instances = Vec::from_iter((0..100).map(lost).map(|lost| (40, lost)));
            !blamed(status, &instances).is_empty()
        };
        let alarms = (0..500).filter(|_| is_blamed(500, 2) || is_blamed(401, 30));
        assert!(alarms.count() <= 1);
    }
}
