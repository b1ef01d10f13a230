//! Reconciles the callers' and the providers' counts of the same calls.
//!
//! Either side may report later than the other, or not at all. A call that both may have counted is counted once.

use quorate_proto::v1::{TrafficCounts, TrafficRow};
use serde::Serialize;
use utoipa::ToSchema;

use crate::counts::Counts;

/// Parts of all calls, from 0 to 1. No call is in two of them, so their sum is at most 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, ToSchema)]
#[schema(as = TrafficShares)]
pub struct Shares {
    /// Absent if callers report no outcome.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub errors: Option<f64>,
    /// Calls that callers report as overloaded, as after a limit that is not per caller or key. Absent with `errors`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub overloaded: Option<f64>,
    /// Refused calls that are not in `overloaded`. Absent if the number of all calls is unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub refused: Option<f64>,
}

/// One row's calls, by both sides' reports.
#[derive(Default)]
pub(crate) struct Reconciled {
    /// The calls refused by caller lists and by all limits.
    pub(crate) refused: u64,
    /// The calls that they are a part of; 0 if that number is unknown.
    pub(crate) offered: u64,
    /// The caller lists' refusals that callers report as ordinary responses.
    pub(crate) denied_as_ok: u64,
    pub(crate) shares: Shares,
}

pub(crate) fn reconcile(row: &TrafficRow) -> Reconciled {
    let none = TrafficCounts::default();
    let counts = row.counts.as_ref().unwrap_or(&none);
    let refused = by_providers(row).max(counts.refused);
    if counts.calls() == 0 && row.admitted == 0 {
        return Reconciled {
            refused,
            ..Reconciled::default()
        };
    }
    // Without the header `quorate-refused`, a 429 is reported as overloaded and a 403 as ok.
    let unmarked = refused - counts.refused;
    let as_overloaded = unmarked.min(row.limited).min(counts.overloaded);
    let as_ok = (unmarked - as_overloaded)
        .min(row.denied)
        .min(maybe_denied(counts));
    let unreported = unmarked - as_overloaded - as_ok;
    // `admitted` includes callers without an SDK, but is not kept by caller.
    let offered = counts.calls().saturating_add(unreported);
    let offered = offered.max(row.admitted.saturating_add(refused));
    let share = |calls: u64| calls as f64 / offered as f64;

    // The known outcomes of the calls that were not refused stand for all such calls.
    let (errors, overloaded) = (counts.errors(), counts.overloaded - as_overloaded);
    let known = counts
        .ok
        .saturating_add(errors)
        .saturating_add(overloaded)
        .min(offered - refused);
    let estimate = |calls: u64| calls as f64 / known.max(1) as f64 * share(offered - refused);
    let has_outcomes = counts.calls() > counts.cancelled;
    Reconciled {
        refused,
        offered,
        denied_as_ok: as_ok,
        shares: Shares {
            errors: has_outcomes.then(|| estimate(errors)),
            overloaded: has_outcomes.then(|| estimate(overloaded) + share(as_overloaded)),
            refused: Some(share(refused - as_overloaded)),
        },
    }
}

/// Moves the providers' refusals of unnamed callers to the callers that report more refusals than providers count for
/// them. A provider does not know the name of a caller that it cannot verify. `rows` are sorted, the unnamed one first.
pub(crate) fn attribute_unnamed(rows: &mut Vec<TrafficRow>) {
    let by_callers = |row: &TrafficRow| row.counts.as_ref().map_or(0, |counts| counts.refused);
    let Some((unnamed, named)) = rows.split_first_mut() else {
        return;
    };
    if unnamed.caller.is_some() {
        return;
    }
    let before = by_providers(unnamed);
    for row in named {
        let spare = by_providers(unnamed).saturating_sub(by_callers(unnamed));
        let moved = by_callers(row).saturating_sub(by_providers(row)).min(spare);
        let denied = moved.min(unnamed.denied);
        unnamed.denied -= denied;
        row.denied += denied;
        unnamed.limited -= moved - denied;
        row.limited += moved - denied;
    }
    let mut moved = before - by_providers(unnamed);
    unnamed.series.retain_mut(|point| {
        let part = moved.min(point.refused);
        moved -= part;
        point.refused -= part;
        point.calls > 0 || point.refused > 0
    });
    let is_idle = unnamed.subscribers == 0 && unnamed.counts.iter().all(|it| it.calls() == 0);
    if is_idle && before > 0 && by_providers(unnamed) == 0 {
        rows.remove(0);
    }
}

/// The calls with the outcome ok whose status is 403, `PERMISSION_DENIED` or unknown.
fn maybe_denied(counts: &TrafficCounts) -> u64 {
    let unknown = counts.ok.saturating_sub(counts.with_status);
    let denied = [403, 7].iter().filter_map(|code| counts.statuses.get(code));
    denied
        .copied()
        .fold(unknown, u64::saturating_add)
        .min(counts.ok)
}

fn by_providers(row: &TrafficRow) -> u64 {
    row.denied.saturating_add(row.limited)
}
