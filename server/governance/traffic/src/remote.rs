//! The part of a service's calls that goes to other regions. It comes from the statistics by instance, because a copy's
//! id names its region. Those are not kept per caller, so it belongs to a service and not to an edge.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use quorate_policy::{parse_service, qualified_name};
use quorate_proto::v1::{ServiceStatistics, TrafficQuery, TrafficResponse, TrafficRow};
use quorate_types::{DEFAULT_NAMESPACE, origin};
use serde::Serialize;
use utoipa::ToSchema;

use crate::counts::Counts;
use crate::name::service_key;
use crate::view::Row;

/// Maximum number of regions per service. Clients report the ids, so they can name any number of regions.
const MAX_REGIONS: usize = 16;

/// The calls of all callers to a service's instances in one other region.
#[derive(Debug, Serialize, ToSchema)]
#[schema(as = TrafficRemoteCalls)]
pub struct RemoteCalls {
    /// `namespace/name` of the called service.
    pub service: String,
    /// The home region of the instances.
    pub region: String,
    /// Attempts of every outcome.
    pub calls: u64,
    /// These calls as a fraction of the service's calls that were reported by instance, from 0 to 1.
    pub share: f64,
}

impl RemoteCalls {
    /// The queries by instance for the services that these edges call.
    #[must_use]
    pub fn queries(edges: &[Row], window_ms: u64) -> Vec<TrafficQuery> {
        let called = edges.iter().filter(|edge| edge.figures.calls > 0);
        let called = BTreeSet::from_iter(called.map(|edge| &*edge.service)).into_iter();
        let keys = called.flat_map(|name| parse_service(name, DEFAULT_NAMESPACE));
        keys.map(|key| TrafficQuery {
            namespace: key.namespace().to_owned(),
            service: key.name().to_owned(),
            by_instance: true,
            window_ms,
            ..TrafficQuery::default()
        })
        .collect()
    }

    /// Sums a response by instance. Within a service, the busiest region comes first.
    #[must_use]
    pub fn of(response: &TrafficResponse) -> Vec<Self> {
        let services = response.services.iter();
        services.flat_map(Self::of_service).collect()
    }

    fn of_service(statistics: &ServiceStatistics) -> Vec<Self> {
        let Some(key) = service_key(statistics.service.as_ref()) else {
            return Vec::new();
        };
        let (mut total, mut regions) = (0_u64, BTreeMap::<String, u64>::new());
        for row in statistics.rows.iter().filter(|row| !row.overflow) {
            let calls = row.counts.as_ref().map_or(0, Counts::calls);
            total = total.saturating_add(calls);
            if let Some(region) = region_of(row).filter(|_| calls > 0) {
                let sum = regions.entry(region).or_default();
                *sum = sum.saturating_add(calls);
            }
        }
        let mut regions = Vec::from_iter(regions);
        regions.sort_by_key(|(_, calls)| Reverse(*calls));
        let remote = |(region, calls): (String, u64)| Self {
            service: qualified_name(&key),
            region,
            calls,
            share: calls as f64 / total as f64,
        };
        regions.into_iter().take(MAX_REGIONS).map(remote).collect()
    }
}

/// Only a valid name, which needs no escaping.
fn region_of(row: &TrafficRow) -> Option<String> {
    let region = origin::region_in_id(row.instance.as_bytes())?;
    origin::name("region", std::str::from_utf8(region).ok()?).ok()
}

#[cfg(test)]
mod tests {
    use quorate_proto::v1::{TrafficCounts, TrafficName};

    use super::*;

    #[test]
    fn calls_are_summed_by_region_and_an_invalid_name_is_no_region() {
        let row = |(id, ok): (&str, u64)| TrafficRow {
            instance: id.to_owned(),
            overflow: id.is_empty(),
            counts: Some(TrafficCounts {
                ok,
                ..Default::default()
            }),
            ..Default::default()
        };
        let rows = [
            ("a", 4),
            ("a@region:ap", 1),
            ("a@region:eu", 1),
            ("b@region:eu", 1),
            ("a@region:\" ->", 1),
            ("", 100),
        ];
        let remote = RemoteCalls::of_service(&ServiceStatistics {
            service: Some(TrafficName {
                name: "web".to_owned(),
                ..Default::default()
            }),
            rows: rows.map(row).into(),
            ..Default::default()
        });
        let shares = Vec::from_iter(remote.iter().map(|one| (&*one.region, one.share)));
        assert_eq!(shares, [("eu", 0.25), ("ap", 0.125)]);
    }
}
