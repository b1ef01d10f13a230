//! Checks a client's report, so that nothing behind it sees an absurd number or an unbounded name.

use quorate_proto::v1::{InstanceTraffic, ServiceTraffic, TrafficCounts, TrafficReport};
use quorate_types::instance::MAX_ID;
use quorate_types::service::MAX_NAME;
use quorate_types::{ServiceKey, worker};

use crate::counts::{Counts, timed};
use crate::name::{service_key, traffic_name};
use crate::timing::{RETENTION, Timing};

/// Maximum number of series in one report. Later ones are left out.
const MAX_SERIES: usize = 4_096;
/// The highest rate that one process can plausibly report.
const MAX_CALLS_PER_MS: u64 = 1_000;
/// Maximum length of the name of a route, a subset or a limit, in bytes.
const MAX_LABEL: usize = 128;

/// A client's role in a service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// The client may report calls.
    Caller,
    /// The calls that it reports are evidence for ejections and rollouts.
    Witness,
    /// The client may report refusals, and the calls that it has served.
    Provider,
}

/// A report that is fit to be added up.
#[derive(Debug)]
pub struct Report {
    pub(crate) number: u64,
    /// Each with whether the client is a [`Role::Witness`].
    pub(crate) services: Vec<(ServiceKey, ServiceTraffic, bool)>,
    /// Whether a part of it was left out.
    pub(crate) is_cut: bool,
}

impl Report {
    /// Keeps the parts of a report that are plausible, and for which the client `has_role`.
    #[must_use]
    pub fn check(
        report: TrafficReport,
        caller: Option<&ServiceKey>,
        timing: Timing,
        has_role: impl Fn(&ServiceKey, Role) -> bool,
    ) -> Self {
        // Not less for a short interval: a report covers more time after a stall.
        let calls = MAX_CALLS_PER_MS * timing.interval.max(10_000);
        let mut budget = Budget {
            series: MAX_SERIES,
            calls: [calls; 4],
            is_cut: false,
        };
        let mut services = Vec::new();
        for mut traffic in report.services.into_iter().take(MAX_SERIES) {
            let Some(key) = service_key(traffic.service.as_ref()) else {
                budget.is_cut = true;
                continue;
            };
            let is_caller = has_role(&key, Role::Caller);
            let is_witness = is_caller && has_role(&key, Role::Witness);
            let is_admitting = traffic.admitted > 0 || !traffic.admissions.is_empty();
            let is_provider =
                (is_admitting || !traffic.served.is_empty()) && has_role(&key, Role::Provider);
            traffic.edges.retain_mut(|edge| {
                let is_kept = budget.take(0, is_caller, size(&mut edge.counts));
                edge.caller = caller.filter(|_| is_kept).map(traffic_name);
                edge.untrusted = !is_witness;
                edge.overflow |= !fits(&edge.route, MAX_LABEL) || !fits(&edge.subset, MAX_LABEL);
                is_kept
            });
            for (kind, instances, is_allowed, is_trusted) in [
                (1, &mut traffic.instances, is_caller, is_witness),
                (3, &mut traffic.served, is_provider, true),
            ] {
                instances.retain_mut(|instance| {
                    if let Some(counts) = &mut instance.counts {
                        counts.latency = Vec::new();
                        counts.traces = Vec::new();
                    }
                    instance.untrusted = !is_trusted;
                    let is_valid = is_allowed && fits(&instance.id, MAX_ID);
                    budget.take(kind, is_valid, size(&mut instance.counts))
                });
                merge_workers(instances);
            }
            traffic.admissions.retain_mut(|one| {
                one.overflow |=
                    !fits(&one.caller, 2 * MAX_NAME + 1) || !fits(&one.limit, MAX_LABEL);
                budget.take(2, is_provider, one.denied.max(one.audited).max(one.limited))
            });
            if traffic.admitted > 0 && !budget.take(2, is_provider, traffic.admitted) {
                traffic.admitted = 0;
            }
            let series = traffic.edges.len() + traffic.instances.len() + traffic.admissions.len();
            if series > 0 || !traffic.served.is_empty() || traffic.admitted > 0 {
                services.push((key, traffic, is_witness));
            }
        }
        Self {
            number: report.number,
            services,
            is_cut: budget.is_cut,
        }
    }
}

/// For an edge node's upstream, which checks it again.
impl From<Report> for TrafficReport {
    fn from(report: Report) -> Self {
        let services = report.services.into_iter().map(|(_, traffic, _)| traffic);
        // A service without a name makes the next check count the report as cut too.
        let cut = report.is_cut.then(ServiceTraffic::default);
        Self {
            number: report.number,
            services: services.chain(cut).collect(),
        }
    }
}

/// Counts the calls to a worker under its address: a caller does not know which worker has responded.
fn merge_workers(instances: &mut Vec<InstanceTraffic>) {
    if instances
        .iter()
        .all(|one| worker::endpoint_id(&one.id) == one.id)
    {
        return;
    }
    for one in instances.iter_mut() {
        one.id = worker::endpoint_id(&one.id).into_owned();
    }
    instances.sort_unstable_by(|a, b| a.id.cmp(&b.id));
    instances.dedup_by(|next, first| {
        let is_same = next.id == first.id;
        if let Some(counts) = next.counts.as_ref().filter(|_| is_same) {
            first.counts.get_or_insert_default().add(counts);
        }
        is_same
    });
}

/// The number of series and calls that a report may still add. Repeating a series therefore gains nothing.
struct Budget {
    series: usize,
    /// For edges, instances, admissions and served calls, which count the same calls.
    calls: [u64; 4],
    is_cut: bool,
}

impl Budget {
    fn take(&mut self, kind: usize, is_valid: bool, calls: u64) -> bool {
        let is_kept = is_valid && self.series > 0 && calls <= self.calls[kind];
        if is_kept {
            self.series -= 1;
            self.calls[kind] -= calls;
        }
        self.is_cut |= !is_kept;
        is_kept
    }
}

/// The largest number of calls that the counts claim in any way. Limits their latencies to an hour each.
fn size(counts: &mut Option<TrafficCounts>) -> u64 {
    let counts = counts.get_or_insert_default();
    let longest = timed(counts).saturating_mul(RETENTION * 1_000);
    counts.latency_sum_us = counts.latency_sum_us.min(longest);
    let buckets = counts.latency.iter().copied().fold(0, u64::saturating_add);
    let statuses = counts
        .statuses
        .values()
        .copied()
        .fold(0, u64::saturating_add);
    let claims = [
        counts.calls(),
        counts.retries,
        counts.fallbacks,
        buckets,
        statuses,
        counts.with_status,
        counts.overdue,
        counts.maybe_rejected,
        counts.unnamed_rejections,
    ];
    claims.into_iter().fold(0, u64::max)
}

fn fits(text: &str, max: usize) -> bool {
    text.len() <= max && !text.contains(char::is_control)
}
