//! Counters of what this node's clients have reported, for Prometheus. A report reaches exactly one node, so the sum
//! over all nodes counts each call once, whichever replicas are up.

use std::collections::HashMap;
use std::hash::Hash;

use quorate_proto::v1::{ServiceTraffic, TrafficCounts};
use quorate_types::ServiceKey;

use crate::counts::Counts;
use crate::name::service_key;
use crate::sums::Table;

/// Per kind, as in OpenTelemetry's default.
const MAX_SERIES: usize = 2_000;
/// After this many milliseconds without a call, a series gives up its place.
const IDLE: u64 = 15 * 60_000;

/// Counts of `admit`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Refusals {
    /// Refused by the caller lists.
    pub denied: u64,
    /// Admitted only because the caller lists are in audit mode.
    pub audited: u64,
    /// Refused by a limit.
    pub limited: u64,
}

/// The labels of a series of calls.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct SeriesTotal {
    /// The called service.
    pub service: ServiceKey,
    /// `None`: unnamed.
    pub caller: Option<ServiceKey>,
    /// Empty: none.
    pub route: String,
    /// Empty: none.
    pub subset: String,
}

/// Counters since the start, each with the time of its last change.
#[derive(Default)]
pub struct Totals {
    calls: Table<SeriesTotal, (TrafficCounts, u64)>,
    refusals: Table<(ServiceKey, String), (Refusals, u64)>,
    reports: [u64; 2],
}

impl Totals {
    pub(crate) fn begin(&mut self, now: u64, reports: [u64; 2]) {
        expire(&mut self.calls.series, now);
        expire(&mut self.refusals.series, now);
        self.reports = [0, 1].map(|kind| self.reports[kind] + reports[kind]);
    }

    pub(crate) fn add(&mut self, now: u64, service: &ServiceKey, traffic: &ServiceTraffic) {
        let mut room = usize::MAX;
        for edge in &traffic.edges {
            let key = (!edge.overflow).then(|| SeriesTotal {
                service: service.clone(),
                caller: service_key(edge.caller.as_ref()),
                route: edge.route.clone(),
                subset: edge.subset.clone(),
            });
            let (sum, changed) = self.calls.entry(key, MAX_SERIES, &mut room);
            edge.counts.iter().for_each(|counts| sum.add(counts));
            *changed = now;
        }
        for one in &traffic.admissions {
            // Not by caller: without mutual TLS that is whatever a request's header says.
            let key = Some((service.clone(), one.limit.clone()));
            let (sum, changed) = self.refusals.entry(key, MAX_SERIES, &mut room);
            sum.denied = sum.denied.saturating_add(one.denied);
            sum.audited = sum.audited.saturating_add(one.audited);
            sum.limited = sum.limited.saturating_add(one.limited);
            *changed = now;
        }
    }

    /// The calls of each series. The labels of the overflow series are `None`.
    #[must_use]
    pub fn calls(&self) -> Vec<(Option<SeriesTotal>, TrafficCounts)> {
        copy(&self.calls)
    }

    /// The refusals by service and limit. The labels of the overflow series are `None`.
    #[must_use]
    pub fn refusals(&self) -> Vec<(Option<(ServiceKey, String)>, Refusals)> {
        copy(&self.refusals)
    }

    /// How many reports were taken whole, and how many were rejected in whole or in part.
    #[must_use]
    pub fn reports(&self) -> [u64; 2] {
        self.reports
    }
}

fn expire<K: Eq + Hash, V>(series: &mut HashMap<K, (V, u64)>, now: u64) {
    series.retain(|_, (_, changed)| now < *changed + IDLE);
}

fn copy<K: Clone, V: Clone>(table: &Table<K, (V, u64)>) -> Vec<(Option<K>, V)> {
    let series = table.series.iter();
    let series = series.map(|(key, (value, _))| (Some(key.clone()), value.clone()));
    let (overflow, changed) = &table.overflow;
    let overflow = (*changed > 0).then(|| (None, overflow.clone()));
    series.chain(overflow).collect()
}
