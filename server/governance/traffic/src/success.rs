//! The share of calls that succeed: the measure of rollouts, releases, a service's health and its alert.
//!
//! A call succeeds if it gets a response whose status is no error. Calls that a caller list or a per-key limit refuses,
//! and those that their caller cancels early, say nothing about the service and are left out. Many sound services respond
//! to some calls with 404, so the share is compared with that of another side or an earlier time. Only a share near 0 is a
//! problem by itself.

use quorate_balance::Outcome;
use quorate_proto::v1::{TrafficCounts, TrafficPoint, TrafficRow, TrafficSuccess};
use quorate_types::status::GRPC_NAMES;

use crate::counts::Counts as _;
use crate::shares::reconcile;

/// Two shares that differ by no more than this part of the calls are as good as each other.
pub const TOLERANCE: f64 = 0.002;
/// A share that falls to this part of the usual one has dropped, however low that was.
pub const DROP: f64 = 0.8;
/// The standard errors by which a drop must exceed chance.
const DEVIATIONS: f64 = 4.0;
/// A share below this is near 0. It leaves room for a few probes, and is seldom reached by one broken caller's retries.
const HARDLY_ANY: f64 = 0.01;
/// Fewer calls than this prove nothing, as for alerts.
const MIN_CALLS: u64 = 20;

/// The calls that count, and those that have not succeeded.
#[must_use]
pub fn of(counts: &TrafficCounts) -> TrafficSuccess {
    // The other error statuses have an outcome of their own.
    let is_among_ok = |status: u32| match (status as usize) < GRPC_NAMES.len() {
        true => Outcome::of_grpc(i32::from(status as u16), None) == Outcome::Ok,
        false => Outcome::of_http(status as u16, None) == Outcome::Ok,
    };
    let declined = counts
        .statuses
        .iter()
        .filter(|(status, _)| is_among_ok(**status));
    let declined = declined.fold(0, |sum, (_, count)| count.saturating_add(sum));
    // A limit responds with 429 or `RESOURCE_EXHAUSTED`, so `overloaded` leaves out the 503s with `Retry-After`.
    let with = |status: u32| counts.statuses.get(&status).copied().unwrap_or(0);
    let unavailable = counts
        .overloaded
        .saturating_sub(with(429))
        .saturating_sub(with(8))
        .min(with(503));
    let lost = counts
        .errors()
        .saturating_add(counts.overloaded)
        .saturating_add(counts.overdue.min(counts.cancelled));
    TrafficSuccess {
        calls: lost.saturating_add(counts.ok),
        unsuccessful: lost.saturating_add(declined.min(counts.ok)),
        overloaded: counts.overloaded - unavailable,
    }
}

/// The same for a period. Without `success`, its errors are all that is unsuccessful.
#[must_use]
pub fn of_point(point: &TrafficPoint) -> TrafficSuccess {
    point.success.unwrap_or(TrafficSuccess {
        calls: point.calls.saturating_sub(point.undecided),
        unsuccessful: point.errors,
        overloaded: 0,
    })
}

/// The same for a row. A service's total includes the calls that only its instances report.
#[must_use]
pub fn of_row(row: &TrafficRow) -> TrafficSuccess {
    row.success
        .or_else(|| row.counts.as_ref().map(of))
        .unwrap_or_default()
}

/// Gives a row the success by its callers' counts and by the `served` ones together.
pub(crate) fn join(row: &mut TrafficRow, served: &TrafficCounts) {
    let called = row.counts.get_or_insert_default();
    row.success = Some(of_both(called, served));
    row.not_found = not_found(called).max(not_found(served));
}

fn not_found(counts: &TrafficCounts) -> u64 {
    let with = |status: u32| counts.statuses.get(&status).copied().unwrap_or(0);
    with(404).saturating_add(with(5))
}

/// A row's responses with 404 or `NOT_FOUND`.
pub(crate) fn misses(row: &TrafficRow) -> u64 {
    row.counts.as_ref().map_or(0, not_found).max(row.not_found)
}

/// Joins the callers' and the instances' counts of one time. A call that both may have counted is counted once.
pub(crate) fn of_both(called: &TrafficCounts, served: &TrafficCounts) -> TrafficSuccess {
    let (called, served) = (of(called), of(served));
    TrafficSuccess {
        calls: called.calls.max(served.calls),
        unsuccessful: called.unsuccessful.max(served.unsuccessful),
        overloaded: called.overloaded.max(served.overloaded),
    }
}

/// From 0 to 1; `None` without calls.
#[must_use]
pub fn share(success: TrafficSuccess) -> Option<f64> {
    (success.calls > 0).then(|| succeeded(success) as f64 / success.calls as f64)
}

fn succeeded(success: TrafficSuccess) -> u64 {
    success.calls.saturating_sub(success.unsuccessful)
}

/// Whether hardly any of a row's calls succeed, whatever is usual.
///
/// Two kinds of unsuccessful calls are intended, and so are left out: the rejections of the service's own policy, and the
/// 404s of a lookup that seldom finds anything, such as a block list. A service with no success now or earlier is no such lookup.
pub(crate) fn is_near_zero(row: &TrafficRow) -> bool {
    let now = of_row(row);
    let has_never_succeeded =
        succeeded(now) == 0 && row.usual_success.is_some_and(|usual| succeeded(usual) == 0);
    let calls = [
        if has_never_succeeded { 0 } else { misses(row) },
        row.limited.min(now.overloaded),
        reconcile(row).denied_as_ok,
    ]
    .into_iter()
    .fold(now.calls, u64::saturating_sub);
    calls >= MIN_CALLS && (succeeded(now) as f64) < HARDLY_ANY * calls as f64
}

/// The usual share, if that of a service's total has fallen to [`DROP`] of it, on more calls than chance explains.
#[must_use]
pub fn dropped_from(total: &TrafficRow) -> Option<TrafficSuccess> {
    (total.usual_success).filter(|usual| has_dropped(of_row(total), *usual))
}

/// Whether a row's share is low enough to be a drop.
pub(crate) fn is_low(row: &TrafficRow) -> bool {
    share(of_row(row)).is_some_and(|share| share <= DROP)
}

/// Whether a service's history is evidence against its calls: its share has dropped, or has always been 0.
pub(crate) fn is_abnormal(now: TrafficSuccess, usual: TrafficSuccess) -> bool {
    has_dropped(now, usual) || (succeeded(now) == 0 && succeeded(usual) == 0)
}

fn has_dropped(now: TrafficSuccess, usual: TrafficSuccess) -> bool {
    let (Some(own), Some(other)) = (share(now), share(usual)) else {
        return false;
    };
    // A share's variance is at most a quarter for each call.
    let error = (0.25 / now.calls as f64 + 0.25 / usual.calls as f64).sqrt();
    own <= DROP * other && other - own >= DEVIATIONS * error
}
