//! The JSON documents of the HTTP API and the command line. The comments are their descriptions in OpenAPI.
#![allow(missing_docs)]

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::ops::Not;
use std::time::Duration;

use quorate_policy::qualified_name;
use quorate_proto::v1;
use quorate_types::status;
use serde::Serialize;
use utoipa::ToSchema;

use crate::counts::Counts;
use crate::name::service_key;
use crate::remote::RemoteCalls;
pub use crate::shares::Shares;
use crate::shares::reconcile;
use crate::success;
pub use crate::verdict::{CallProblem, FAILING_RATIO};
use crate::verdict::{Verdict, judge};

/// Between the namespace and the name in a page's `next`, as in the list of services.
pub const SEPARATOR: char = '~';

/// Stands for the id in the template of links to traces.
pub const TRACE_ID: &str = "{trace_id}";

/// Stands for a caller without a name. No name has parentheses.
pub const UNNAMED: &str = "(unnamed)";

/// Stands for the series over a limit.
pub const OTHER: &str = "(other)";

/// The metadata of a page.
#[derive(Debug, Serialize, ToSchema)]
#[schema(as = TrafficPage)]
pub struct Page {
    /// The report interval.
    pub interval_ms: u32,
    /// Why calls may be missing; empty if the page is complete.
    pub partial: Vec<String>,
    /// Pass it as `after` for the next page. Absent on the last page.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub next: Option<String>,
    /// Only the services that the user may discover are included.
    #[serde(skip_serializing_if = "Not::not")]
    pub filtered: bool,
}

#[derive(Debug, Serialize, ToSchema)]
pub struct Traffic {
    /// Services without calls or subscribers are left out.
    pub services: Vec<Service>,
    #[serde(flatten)]
    pub page: Page,
}

#[derive(Debug, Serialize, ToSchema)]
#[schema(as = ServiceTraffic)]
pub struct Service {
    #[serde(skip)]
    pub qualified_name: String,
    pub namespace: String,
    pub name: String,
    /// Unix time at which the counts begin.
    pub from_ms: u64,
    pub to_ms: u64,
    pub rows: Vec<Row>,
    pub refusals: Vec<Refusal>,
    pub ejections: Vec<Ejection>,
    /// Calls in the rows that are no evidence for ejections, rollouts and alerts, because an untrusted user reported them.
    pub untrusted_calls: u64,
}

#[derive(Debug, Serialize, ToSchema)]
#[schema(as = TrafficRow)]
pub struct Row {
    /// `namespace/name` of the called service.
    pub service: String,
    /// The calling service, as `namespace/name`. Absent if it is unnamed or not grouped by.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub caller: Option<String>,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub route: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub subset: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub instance: String,
    /// The sum of the series over the limit.
    #[serde(skip_serializing_if = "Not::not")]
    pub overflow: bool,
    /// Whether the row is of an instance that does worse than the others.
    #[serde(skip)]
    pub is_outlier: bool,
    /// Sessions that subscribe now; 0 in rows by route, subset or instance.
    pub subscribers: u32,
    #[serde(flatten)]
    pub figures: Figures,
    pub outcomes: Outcomes,
    /// Responses by HTTP status from 400 on, such as `404`, and by gRPC code, such as `NOT_FOUND`. Refused calls are
    /// left out. Absent without any.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub statuses: BTreeMap<String, u64>,
    /// The traces of the latest failed attempts and of the slowest others, up to 3 of each. Absent without any.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub traces: Vec<Trace>,
    /// The refused calls that caller lists refused (403), as providers count them.
    pub denied: u64,
    /// The refused calls that limits refused (429), as providers count them. This and `denied` include the refusals that
    /// this caller reports and that providers count without a name.
    pub limited: u64,
    pub retries: u64,
    /// Picks that left their target subset or lane.
    pub fallbacks: u64,
    /// The oldest first. Periods without calls are left out, and older ones are longer.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub series: Vec<Point>,
}

/// An attempt that was part of a sampled trace.
#[derive(Debug, Serialize, ToSchema)]
#[schema(as = TrafficTrace)]
pub struct Trace {
    /// The W3C trace id, in hexadecimal.
    pub trace_id: String,
    /// Whether the attempt was an error. If not, it was slow.
    pub failed: bool,
    pub latency_ms: f64,
    /// The server's `--trace-url` with this id. Absent without that setting.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub url: Option<String>,
}

/// Rate, errors, refusals and latency.
#[derive(Clone, Debug, Default, Serialize, ToSchema)]
#[schema(as = TrafficFigures)]
pub struct Figures {
    /// Attempts of every outcome.
    pub calls: u64,
    /// Calls per second.
    pub rate: f64,
    /// The outcomes fail, timeout, connect_fail and no_endpoints.
    pub errors: u64,
    /// Errors as a part of the calls that were neither cancelled nor refused, as alerts judge them. For a part of all
    /// calls, see `shares`. Absent in a series.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub error_ratio: Option<f64>,
    /// The calls that got a response without an error status, as a part of those that were neither refused nor cancelled
    /// early. A service's total and an instance's row include the calls that only the middleware reports. Absent without
    /// calls.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub success_ratio: Option<f64>,
    /// The `success_ratio` of the hour before, if it has since dropped by a fifth or more. Other rows than a
    /// service's total have it only if the total has dropped too.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub success_dropped_from: Option<f64>,
    /// Absent if the calls show none, and in a series.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub problem: Option<CallProblem>,
    /// Whether some unsuccessful calls are neither errors nor overloaded.
    #[serde(skip)]
    has_other_losses: bool,
    /// Calls that the providers refused by caller lists and limits. They are not among the errors. Rows by route, subset
    /// or instance have only those that callers report: by a caller list or a per-key limit.
    pub refused: u64,
    /// Refused calls per second.
    pub refusal_rate: f64,
    /// Refused calls as a part of all. Absent without any, in a series, and for a caller that reports no calls.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub refusal_ratio: Option<f64>,
    /// Empty in a series.
    pub shares: Shares,
    /// Mean latency of the outcomes ok, fail and timeout.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub mean_ms: Option<f64>,
    /// Within 4.4 %. Instances have no percentiles.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub p50_ms: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub p90_ms: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub p99_ms: Option<f64>,
}

#[derive(Debug, Serialize, ToSchema)]
#[schema(as = TrafficOutcomes)]
pub struct Outcomes {
    pub ok: u64,
    pub fail: u64,
    pub timeout: u64,
    pub connect_fail: u64,
    pub overloaded: u64,
    pub cancelled: u64,
    pub no_endpoints: u64,
    /// Rejected by a caller list or a per-key limit.
    pub refused: u64,
}

#[derive(Debug, Serialize, ToSchema)]
#[schema(as = TrafficPoint)]
pub struct Point {
    /// Unix time.
    pub from_ms: u64,
    pub to_ms: u64,
    #[serde(flatten)]
    pub figures: Figures,
}

#[derive(Debug, Serialize, ToSchema)]
#[schema(as = TrafficRefusal)]
pub struct Refusal {
    /// The caller's name, as `admit` received it. Absent if it is unnamed.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub caller: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub limit: String,
    /// The sum of the series over the limit.
    #[serde(skip_serializing_if = "Not::not")]
    pub overflow: bool,
    /// Refused by the caller lists.
    pub denied: u64,
    /// Admitted only because the lists are in audit mode.
    pub audited: u64,
    /// Refused by the limit.
    pub limited: u64,
}

#[derive(Debug, Serialize, ToSchema)]
#[schema(as = TrafficEjection)]
pub struct Ejection {
    pub instance: String,
    /// The subsets within which it was compared.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub subset: String,
    /// Unix time.
    pub since_ms: u64,
    pub remaining_ms: u32,
    /// 1 for a first ejection.
    pub times: u32,
    /// Client processes that saw it fail, counted up to 16.
    pub callers: u32,
    pub error_ratio: f64,
    pub peer_error_ratio: f64,
}

/// The rows of a query by caller, as edges.
#[derive(Debug, Serialize, ToSchema)]
pub struct Graph {
    /// The named ends of the edges, sorted.
    pub nodes: BTreeSet<String>,
    pub edges: Vec<Row>,
    /// The called services' calls to other regions, up to 16 regions for each. Absent without any.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub remote: Vec<RemoteCalls>,
    #[serde(flatten)]
    pub page: Page,
}

impl From<v1::TrafficResponse> for Traffic {
    fn from(wire: v1::TrafficResponse) -> Self {
        let next = |next: v1::TrafficName| format!("{}{SEPARATOR}{}", next.namespace, next.name);
        let services = wire.services.into_iter();
        Self {
            services: services.map(|one| service(one, &wire.trace_url)).collect(),
            page: Page {
                interval_ms: wire.interval_ms,
                partial: wire.partial,
                next: wire.next.map(next),
                filtered: wire.filtered,
            },
        }
    }
}

impl From<v1::TrafficResponse> for Graph {
    fn from(wire: v1::TrafficResponse) -> Self {
        let Traffic { services, page } = wire.into();
        let edges: Vec<_> = services.into_iter().flat_map(|one| one.rows).collect();
        let ends = edges.iter();
        let ends = ends.flat_map(|edge| edge.caller.iter().chain([&edge.service]));
        Self {
            nodes: ends.cloned().collect(),
            edges,
            remote: Vec::new(),
            page,
        }
    }
}

impl From<v1::FleetEjection> for Ejection {
    fn from(wire: v1::FleetEjection) -> Self {
        Self {
            instance: wire.id,
            subset: wire.subset,
            since_ms: wire.since_ms,
            remaining_ms: wire.remaining_ms,
            times: wire.times,
            callers: wire.callers,
            error_ratio: wire.error_ratio,
            peer_error_ratio: wire.peer_error_ratio,
        }
    }
}

impl Row {
    /// The caller's name, or words in parentheses, which no name has.
    #[must_use]
    pub fn caller_label(&self) -> &str {
        match &self.caller {
            Some(caller) => caller,
            None if self.overflow => OTHER,
            None => UNNAMED,
        }
    }
}

impl Figures {
    /// The calls that did not succeed, from 0 to 1.
    #[must_use]
    pub fn unsuccessful_ratio(&self) -> Option<f64> {
        self.success_ratio.map(|ratio| 1.0 - ratio)
    }

    /// Whether callers or the middleware have reported any call.
    #[must_use]
    pub fn has_calls(&self) -> bool {
        self.calls > 0 || self.success_ratio.is_some()
    }

    /// The problem in words.
    #[must_use]
    pub fn problem_text(&self) -> Option<String> {
        let share = percent(self.success_ratio.unwrap_or(0.0));
        Some(match (self.problem?, self.success_dropped_from) {
            (CallProblem::Failing, _) => format!("calls are failing ({})", self.summary()),
            (CallProblem::Refused, _) => format!("calls are being refused ({})", self.summary()),
            (_, Some(usual)) => {
                format!("{share} of the calls succeed, down from {}", percent(usual))
            }
            (_, None) => format!("{share} of the calls succeed"),
        })
    }

    /// Such as `12.5/s, 0.4% errors, 5% overloaded, 20% refused, 9% unsuccessful, p99 31ms`. The unsuccessful calls
    /// include the errors and the overloaded ones, and are named only if there are more.
    #[must_use]
    pub fn summary(&self) -> String {
        let has_refusals = self
            .shares
            .refused
            .map_or(self.refused > 0, |share| share > 0.0);
        let refused = has_refusals.then(|| format!("{} refused", self.refusals()));
        if self.calls == 0 {
            return refused.unwrap_or_else(|| "no calls".to_owned());
        }
        let (rate, errors) = (significant(self.rate), self.shares.errors.unwrap_or(0.0));
        let overloaded = self.shares.overloaded.filter(|share| *share > 0.0);
        let unsuccessful = self.unsuccessful_ratio().filter(|_| self.has_other_losses);
        let parts = [
            Some(format!("{rate}/s, {} errors", percent(errors))),
            overloaded.map(|share| format!("{} overloaded", percent(share))),
            refused,
            unsuccessful.map(|share| format!("{} unsuccessful", percent(share))),
            self.p99_ms.map(|ms| format!("p99 {}ms", significant(ms))),
        ];
        Vec::from_iter(parts.into_iter().flatten()).join(", ")
    }

    /// The share of refused calls in percent, or their rate if the number of all calls is unknown.
    #[must_use]
    pub fn refusals(&self) -> String {
        match self.shares.refused {
            None if self.refused > 0 => format!("{}/s", significant(self.refusal_rate)),
            share => percent(share.unwrap_or(0.0)),
        }
    }
}

/// Such as `12.5%` for 0.125.
#[must_use]
pub fn percent(ratio: f64) -> String {
    format!("{}%", significant(ratio * 100.0))
}

/// Rounds to three significant digits, or to a whole number if that has more.
#[must_use]
pub fn significant(number: f64) -> f64 {
    let scale = 10f64.powf((2.0 - number.log10().floor()).clamp(0.0, 9.0));
    (number * scale).round() / scale
}

fn qualified(name: Option<&v1::TrafficName>) -> Option<String> {
    service_key(name).as_ref().map(qualified_name)
}

fn rate(calls: u64, from_ms: u64, to_ms: u64) -> f64 {
    calls as f64 * 1e3 / to_ms.saturating_sub(from_ms).max(1) as f64
}

fn service(wire: v1::ServiceStatistics, trace_url: &str) -> Service {
    let service = qualified(wire.service.as_ref()).unwrap_or_default();
    let name = wire.service.unwrap_or_default();
    let (rows, period) = (
        with_served(wire.rows, wire.served),
        (wire.from_ms, wire.to_ms),
    );
    let rows = judge(&rows).into_iter().zip(rows);
    let rows = rows.map(|(verdict, counted)| row(&service, counted, verdict, period, trace_url));
    let refusals = wire.admissions.into_iter().map(|one| Refusal {
        caller: one.caller,
        limit: one.limit,
        overflow: one.overflow,
        denied: one.denied,
        audited: one.audited,
        limited: one.limited,
    });
    Service {
        namespace: name.namespace,
        name: name.name,
        from_ms: wire.from_ms,
        to_ms: wire.to_ms,
        rows: rows.collect(),
        refusals: refusals.collect(),
        ejections: wire.ejections.into_iter().map(Ejection::from).collect(),
        untrusted_calls: wire.untrusted_calls,
        qualified_name: service,
    }
}

/// Joins the rows by instance with the instances' own reports.
fn with_served(mut rows: Vec<v1::TrafficRow>, served: Vec<v1::TrafficRow>) -> Vec<v1::TrafficRow> {
    for own in served.into_iter().filter(|own| !own.overflow) {
        let place = (false, &own.instance);
        let found = rows.binary_search_by(|row| (row.overflow, &row.instance).cmp(&place));
        let index = found.unwrap_or_else(|index| {
            let row = v1::TrafficRow {
                instance: own.instance,
                ..v1::TrafficRow::default()
            };
            rows.insert(index, row);
            index
        });
        success::join(&mut rows[index], &own.counts.unwrap_or_default());
    }
    rows
}

/// A row's refused calls, and the calls that they are a part of; 0 if that number is unknown.
#[must_use]
pub fn refused_of_offered(row: &v1::TrafficRow) -> (u64, u64) {
    let calls = reconcile(row);
    (calls.refused, calls.offered)
}

fn trace(wire: &v1::TraceSample, template: &str) -> Trace {
    let mut trace_id = String::new();
    for byte in &wire.trace_id {
        let _ = write!(trace_id, "{byte:02x}");
    }
    Trace {
        url: (!template.is_empty()).then(|| template.replace(TRACE_ID, &trace_id)),
        trace_id,
        failed: wire.failed,
        latency_ms: wire.latency_us as f64 / 1e3,
    }
}

fn row(
    service: &str,
    wire: v1::TrafficRow,
    verdict: Verdict,
    (from_ms, to_ms): (u64, u64),
    trace_url: &str,
) -> Row {
    let reconciled = reconcile(&wire);
    let (refused, offered) = (reconciled.refused, reconciled.offered);
    let now = success::of_row(&wire);
    let dropped_from = success::dropped_from(&wire);
    let counts = wire.counts.unwrap_or_default();
    let refusal_ratio = (refused > 0 && offered > 0).then(|| refused as f64 / offered as f64);
    let millis = |latency: Option<Duration>| Some(latency?.as_micros() as f64 / 1e3);
    let (statuses, traces) = (counts.statuses.iter(), counts.traces.iter());
    Row {
        service: service.to_owned(),
        caller: qualified(wire.caller.as_ref()),
        route: wire.route,
        subset: wire.subset,
        instance: wire.instance,
        overflow: wire.overflow,
        is_outlier: verdict.is_outlier,
        subscribers: wire.subscribers,
        figures: Figures {
            calls: counts.calls(),
            rate: rate(counts.calls(), from_ms, to_ms),
            errors: counts.errors(),
            error_ratio: counts.error_ratio(),
            success_ratio: success::share(now),
            success_dropped_from: dropped_from.and_then(success::share),
            problem: verdict.problem,
            has_other_losses: now.unsuccessful > counts.errors().saturating_add(counts.overloaded),
            refused,
            refusal_rate: rate(refused, from_ms, to_ms),
            refusal_ratio,
            shares: reconciled.shares,
            mean_ms: millis(counts.mean()),
            p50_ms: millis(counts.quantile(0.5)),
            p90_ms: millis(counts.quantile(0.9)),
            p99_ms: millis(counts.quantile(0.99)),
        },
        outcomes: Outcomes {
            ok: counts.ok,
            fail: counts.fail,
            timeout: counts.timeout,
            connect_fail: counts.connect_fail,
            overloaded: counts.overloaded,
            cancelled: counts.cancelled,
            no_endpoints: counts.no_endpoints,
            refused: counts.refused,
        },
        statuses: statuses
            .map(|(code, count)| (status::name(*code), *count))
            .collect(),
        traces: traces.map(|one| trace(one, trace_url)).collect(),
        denied: wire.denied,
        limited: wire.limited,
        retries: counts.retries,
        fallbacks: counts.fallbacks,
        series: wire.series.into_iter().map(point).collect(),
    }
}

fn point(wire: v1::TrafficPoint) -> Point {
    let millis = |micros: u64| (micros > 0).then(|| micros as f64 / 1e3);
    Point {
        from_ms: wire.from_ms,
        to_ms: wire.to_ms,
        figures: Figures {
            calls: wire.calls,
            rate: rate(wire.calls, wire.from_ms, wire.to_ms),
            errors: wire.errors,
            // A point does not count cancelled calls apart.
            success_ratio: wire.success.and_then(success::share),
            refused: wire.refused,
            refusal_rate: rate(wire.refused, wire.from_ms, wire.to_ms),
            mean_ms: millis(wire.mean_us),
            p50_ms: millis(wire.p50_us),
            p90_ms: millis(wire.p90_us),
            p99_ms: millis(wire.p99_us),
            ..Figures::default()
        },
    }
}
