//! The rejections that callers have reported as something else. The providers' own counts reveal them.
//!
//! An older SDK reports a refusal as overload, as every caller does the rejection by a fleet limit. gRPC's xDS clients
//! report both as errors, unless the provider sends an ORCA metric and the client counts it.

use std::collections::{BTreeMap, BTreeSet};

use quorate_policy::Policy;
use quorate_proto::v1::{ServiceStatistics, TrafficCounts, TrafficName, TrafficPoint};
use quorate_traffic::{Counts as _, refused_caller};

/// Errors count although one in so many of them may be a rejection.
const NEGLIGIBLE_PART: u64 = 20;

/// The rejections of a step that show no overload.
pub(crate) struct Rejections {
    /// Whether the policy has a limit whose rejections a caller may have reported as overload.
    pub(crate) is_overload_ambiguous: bool,
    /// The rejections that callers have reported as overload.
    pub(crate) as_overload: u64,
    /// The callers whose errors cannot be told from rejections.
    unfit: BTreeSet<Name>,
    to_ms: u64,
}

type Name = Option<(String, String)>;

/// One caller's calls.
#[derive(Default)]
struct Caller {
    /// The rejected calls, as the providers count them.
    rejected: u64,
    reported: TrafficCounts,
    /// About how many of its rejections fall into one period. Providers may be that far ahead with their reports.
    lag: u64,
}

impl Caller {
    /// Whether it has reported rejections that its providers count under its name.
    fn tells_rejections(&self) -> bool {
        let reported = &self.reported;
        reported.maybe_rejected == 0
            && reported.refused.saturating_add(reported.overloaded) > reported.unnamed_rejections
    }
}

impl Rejections {
    pub(crate) fn of(policy: &Policy, statistics: &ServiceStatistics) -> Self {
        let limits = policy.limits.iter().filter(|limit| !limit.shows_overload());
        let limits: BTreeSet<&str> = limits.map(|limit| &*limit.name).collect();
        let mut callers = BTreeMap::<Name, Caller>::new();
        for one in &statistics.admissions {
            let is_excused = one.overflow || limits.contains(&*one.limit);
            let limited = if is_excused { one.limited } else { 0 };
            let sum = &mut callers
                .entry(name(refused_caller(one)))
                .or_default()
                .rejected;
            *sum = sum.saturating_add(one.denied).saturating_add(limited);
        }
        for row in &statistics.rows {
            let caller = callers.entry(name(row.caller.clone())).or_default();
            row.counts.iter().for_each(|it| caller.reported.add(it));
            let latest = row.series.iter().rev().take(2).map(|point| point.undecided);
            let unnamed = row.counts.as_ref().map_or(0, |it| it.unnamed_rejections);
            caller.lag = (caller.lag).saturating_add(latest.max().unwrap_or(0).min(unnamed));
        }

        // A provider knows a gRPC client by no name, or by that of a certificate.
        let is_known = |name: &Name, caller: &Caller| name.is_some() && caller.tells_rejections();
        let unknown = callers.iter().filter(|(name, it)| !is_known(name, it));
        let mut unattributed = unknown.fold(0, |sum, (_, it)| it.rejected.saturating_add(sum));
        let (mut as_overload, mut suspect_errors) = (0_u64, 0_u64);
        for (name, caller) in &callers {
            let reported = &caller.reported;
            let claimed = reported.unnamed_rejections.min(unattributed);
            unattributed -= claimed;
            let rejected = match is_known(name, caller) {
                true => caller.rejected.saturating_add(claimed),
                false => caller.rejected.max(claimed),
            };
            let unreported = rejected.saturating_sub(reported.refused);
            as_overload = as_overload.saturating_add(unreported.min(reported.overloaded));
            suspect_errors = suspect_errors.saturating_add(reported.maybe_rejected);
        }
        // A caller that has reported rejections as such is no suspect, if the errors of the others explain the rest.
        let is_silent = |caller: &Caller| caller.reported.unnamed_rejections == 0;
        let silent = callers.values().filter(|caller| is_silent(caller));
        let explained = silent.fold(0, |sum, it| it.reported.maybe_rejected.saturating_add(sum));
        let lag = callers
            .values()
            .fold(0, |sum, it| it.lag.saturating_add(sum));
        let is_explained = explained > 0
            && explained.saturating_add(explained / NEGLIGIBLE_PART)
                >= unattributed.saturating_sub(lag);
        callers.retain(|_, caller| {
            caller.reported.maybe_rejected > 0
                && (is_silent(caller) || !is_explained)
                && unattributed.saturating_sub(caller.lag) > suspect_errors / NEGLIGIBLE_PART
        });
        Self {
            is_overload_ambiguous: !limits.is_empty(),
            as_overload,
            unfit: callers.into_keys().collect(),
            to_ms: statistics.to_ms,
        }
    }

    /// Whether a caller's calls are no evidence, because its errors may be rejections.
    pub(crate) fn hide_in(&self, caller: Option<&TrafficName>) -> bool {
        self.unfit.contains(&name(caller.cloned()))
    }

    /// Whether a period of a row may have rejections that their providers have not reported yet.
    pub(crate) fn may_follow(&self, counts: &TrafficCounts, point: &TrafficPoint) -> bool {
        let length = point.to_ms.saturating_sub(point.from_ms);
        counts.maybe_rejected > 0 && point.to_ms.saturating_add(length) >= self.to_ms
    }
}

fn name(name: Option<TrafficName>) -> Name {
    name.map(|name| (name.namespace, name.name))
}
