//! The metrics of the calls that this member's clients report, and of rollouts. Each call is counted on one member only.

use std::fmt;

use quorate_policy::qualified_name;
use quorate_proto::v1::TrafficCounts;
use quorate_rollout::state_name;
use quorate_server_api::sheet::Sheet;
use quorate_server_catalog::{configs, rollouts};
use quorate_server_service::User;
use quorate_traffic::{Counts, Refusals, SeriesTotal};
use quorate_types::ServiceKey;

use super::Watched;

type Labels = Vec<(&'static str, String)>;

/// The figures that must be read on a blocking thread.
#[derive(Debug, Default)]
pub(super) struct ReplicaState {
    ejected: Vec<(ServiceKey, usize)>,
    history_bytes: usize,
}

impl Watched {
    pub(super) async fn replica_state(&self) -> ReplicaState {
        let state = self.member.traffic().blocking(|traffic| {
            traffic.with_replica(|replica| ReplicaState {
                ejected: replica.ejected(),
                history_bytes: replica.history_bytes(),
            })
        });
        state.await.unwrap_or_default()
    }

    /// Names only the services that the scraping user may discover.
    pub(super) fn traffic(
        &self,
        replica: &ReplicaState,
        user: Option<&User>,
        to: &mut Sheet<'_>,
    ) -> fmt::Result {
        let traffic = self.member.traffic();
        let (calls, refusals, [taken, rejected]) = {
            let totals = traffic.collector().totals();
            (totals.calls(), totals.refusals(), totals.reports())
        };
        let labels = |service: Option<&ServiceKey>| -> Option<Labels> {
            let Some(service) = service else {
                return Some(vec![("overflow", "true".to_owned())]);
            };
            user?.may_discover(Some(&service.into())).then(|| {
                vec![
                    ("service_namespace", service.namespace().to_owned()),
                    ("service_name", service.name().to_owned()),
                ]
            })
        };
        let calls = calls.into_iter().filter_map(|(series, counts)| {
            let mut labels = labels(series.as_ref().map(|series| &series.service))?;
            labels.extend(series.into_iter().flat_map(edge_labels));
            Some((labels, counts))
        });
        write_calls(&calls.collect::<Vec<_>>(), to)?;
        let refusals = refusals.into_iter().filter_map(|(series, counts)| {
            let mut labels = labels(series.as_ref().map(|(service, _)| service))?;
            labels.extend(series.map(|(_, limit)| ("limit", limit)));
            Some(by_reason(labels, counts))
        });
        to.labelled_counters(
            "quorate_traffic_refusals",
            "Calls that providers connected to this member refused by a caller list (denied) or a limit (limited), or would have refused but for audit mode (audited)",
            refusals.flatten(),
        )?;
        let ejected = replica.ejected.iter();
        let ejected = ejected.filter(|(service, _)| self.node.registry.leads(service));
        to.gauges(
            "quorate_traffic_ejected_instances",
            "Number of a service's instances that are ejected for all callers; only on its slot's primary",
            ejected.filter_map(|(service, count)| Some((labels(Some(service))?, *count))),
        )?;
        let catalog = self.member.catalog();
        let splits = rollouts::all(&catalog).filter_map(|(service, rollout)| {
            let (labels, state) = (labels(Some(&service))?, state_name(rollout.state()));
            Some((with(&labels, "state", state), i64::from(rollout.percent?)))
        });
        to.gauges(
            "quorate_traffic_rollout_percent",
            "The canary's share of its route's calls, with the rollout's state, while the rollout's split is in force; the same on every member",
            splits,
        )?;
        let releases = configs::unsettled(&catalog).filter_map(|(document, rollout)| {
            let labels = vec![
                ("document_namespace", document.namespace().to_owned()),
                ("document_name", document.name().to_owned()),
                ("state", state_name(rollout.state()).to_owned()),
            ];
            user?
                .may_read_document(&(&document).into())
                .then(|| (labels, i64::from(rollout.percent.unwrap_or(0))))
        });
        to.gauges(
            "quorate_traffic_release_percent",
            "The share of a configuration document's listeners that its release has reached, while that is running, paused, or rolled back with no newer current version; the same on every member",
            releases,
        )?;
        to.counters(
            "quorate_traffic_reports",
            "Reports from this member's clients, taken whole, or rejected in whole or in part as too frequent, too large, implausible or without the right",
            "result",
            &[("taken", taken), ("rejected", rejected)],
        )?;
        to.gauge(
            "quorate_traffic_history_bytes",
            "Size of the traffic history of this member's slots",
            replica.history_bytes,
        )
    }
}

fn edge_labels(series: SeriesTotal) -> [(&'static str, String); 3] {
    let caller = series.caller.as_ref().map(qualified_name);
    [
        ("caller", caller.unwrap_or_default()),
        ("route", series.route),
        ("subset", series.subset),
    ]
}

fn with(labels: &Labels, name: &'static str, value: &str) -> Labels {
    [&labels[..], &[(name, value.to_owned())]].concat()
}

fn by_reason(labels: Labels, counts: Refusals) -> impl Iterator<Item = (Labels, u64)> {
    let reasons = [
        ("denied", counts.denied),
        ("audited", counts.audited),
        ("limited", counts.limited),
    ];
    let reasons = reasons.into_iter().filter(|(_, count)| *count > 0);
    reasons.map(move |(reason, count)| (with(&labels, "reason", reason), count))
}

fn write_calls(calls: &[(Labels, TrafficCounts)], to: &mut Sheet<'_>) -> fmt::Result {
    let outcomes = calls.iter().flat_map(|(labels, counts)| {
        let outcomes = [
            ("ok", counts.ok),
            ("fail", counts.fail),
            ("timeout", counts.timeout),
            ("connect_fail", counts.connect_fail),
            ("overloaded", counts.overloaded),
            ("cancelled", counts.cancelled),
            ("no_endpoints", counts.no_endpoints),
            ("refused", counts.refused),
        ];
        outcomes.map(|(outcome, count)| (with(labels, "outcome", outcome), count))
    });
    to.labelled_counters(
        "quorate_traffic_calls",
        "Attempts that this member's clients reported, by outcome; sum over all members. Beyond 2000 series, the rest has the label overflow",
        outcomes,
    )?;
    let each = |count: fn(&TrafficCounts) -> u64| {
        let calls = calls.iter();
        calls.map(move |(labels, counts)| (labels.clone(), count(counts)))
    };
    to.labelled_counters(
        "quorate_traffic_retries",
        "Of those attempts, the retries",
        each(|counts| counts.retries),
    )?;
    to.labelled_counters(
        "quorate_traffic_fallbacks",
        "Of those attempts, the ones that left their target subset or lane",
        each(|counts| counts.fallbacks),
    )?;
    let histograms = calls.iter().map(|(labels, counts)| {
        let sum = counts.latency_sum_us as f64 / 1e6;
        (labels.clone(), sum, counts.doubling_buckets())
    });
    to.bucket_histograms(
        "quorate_traffic_call_duration_seconds",
        "Latency of the attempts that ended as ok, fail or timeout, as their callers measured it",
        histograms,
    )
}
