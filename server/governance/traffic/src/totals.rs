//! Counters of what this node's clients have reported, for Prometheus. A report reaches exactly one node, so the sum
//! over all nodes counts each call once, whichever replicas are up.

use crate::pool::{Holder, Pool};

use std::hash::Hash;

use quorate_proto::v1::{ServiceTraffic, TrafficCounts};
use quorate_types::ServiceKey;

use crate::counts::Counts;
use crate::name::service_key;
use crate::sums::Table;

/// Maximum series per kind, as in OpenTelemetry's default.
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

/// Counters since the start.
#[derive(Default)]
pub struct Totals {
    calls: Counters<SeriesTotal, TrafficCounts>,
    refusals: Counters<(ServiceKey, String), Refusals>,
    reports: [u64; 2],
}

impl Totals {
    pub(crate) fn begin(&mut self, now: u64, reports: [u64; 2]) {
        self.calls.expire(now);
        self.refusals.expire(now);
        self.reports = [0, 1].map(|kind| self.reports[kind] + reports[kind]);
    }

    pub(crate) fn add(
        &mut self,
        now: u64,
        holder: Holder,
        service: &ServiceKey,
        traffic: &ServiceTraffic,
    ) {
        for edge in &traffic.edges {
            let key = (!edge.overflow).then(|| SeriesTotal {
                service: service.clone(),
                caller: service_key(edge.caller.as_ref()),
                route: edge.route.clone(),
                subset: edge.subset.clone(),
            });
            // `holder` is any one of those who report the service.
            let holder = if edge.untrusted {
                Holder::READERS
            } else {
                holder
            };
            let sum = self.calls.entry(now, holder, key);
            edge.counts.iter().for_each(|counts| sum.add(counts));
        }
        for one in &traffic.admissions {
            // Not by caller: without mutual TLS that is whatever a request's header says.
            let key = Some((service.clone(), one.limit.clone()));
            let sum = self.refusals.entry(now, holder, key);
            sum.denied = sum.denied.saturating_add(one.denied);
            sum.audited = sum.audited.saturating_add(one.audited);
            sum.limited = sum.limited.saturating_add(one.limited);
        }
    }

    /// The calls of each series. The labels of the overflow series are `None`.
    #[must_use]
    pub fn calls(&self) -> Vec<(Option<SeriesTotal>, TrafficCounts)> {
        self.calls.copy()
    }

    /// The refusals by service and limit. The labels of the overflow series are `None`.
    #[must_use]
    pub fn refusals(&self) -> Vec<(Option<(ServiceKey, String)>, Refusals)> {
        self.refusals.copy()
    }

    /// How many reports were taken whole, and how many were rejected in whole or in part.
    #[must_use]
    pub fn reports(&self) -> [u64; 2] {
        self.reports
    }
}

/// The series of one kind, each with the time of its last change and its holder.
struct Counters<K, V> {
    table: Table<K, (V, u64, Holder)>,
    pool: Pool<MAX_SERIES>,
}

impl<K, V: Default> Default for Counters<K, V> {
    fn default() -> Self {
        Self {
            table: Table::default(),
            pool: Pool::default(),
        }
    }
}

impl<K: Clone + Eq + Hash, V: Clone + Default> Counters<K, V> {
    fn entry(&mut self, now: u64, holder: Holder, key: Option<K>) -> &mut V {
        let is_new = key
            .as_ref()
            .is_some_and(|key| !self.table.series.contains_key(key));
        let mut room = usize::from(is_new && self.pool.take(holder, 1));
        let (value, changed, owner) = self.table.entry(key, usize::MAX, &mut room);
        *changed = now;
        if is_new {
            *owner = holder;
        }
        value
    }

    fn expire(&mut self, now: u64) {
        let series = &mut self.table.series;
        series.retain(|_, (_, changed, _)| now < *changed + IDLE);
        self.pool = series.values().map(|(.., holder)| (*holder, 1)).collect();
    }

    fn copy(&self) -> Vec<(Option<K>, V)> {
        let series = self.table.series.iter();
        let series = series.map(|(key, (value, ..))| (Some(key.clone()), value.clone()));
        let (overflow, changed, _) = &self.table.overflow;
        let overflow = (*changed > 0).then(|| (None, overflow.clone()));
        series.chain(overflow).collect()
    }
}
