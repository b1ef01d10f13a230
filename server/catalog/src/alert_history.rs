//! The resolved alerts in the catalog.

use std::collections::{BTreeMap, VecDeque};

use quorate_proto::log::Amendment;
use quorate_proto::v1::Alert;
use quorate_store::Catalog;

use super::catalog::{self, document};
use super::silences;

/// Followed by `NAMESPACE SERVICE NUMBER ALERT`. The number is the catalog's version when the alert resolved.
const HISTORY: &str = "alert-history/";
pub const MAX_RECORDS: usize = 1_000;

/// By namespace and service; the oldest first within each.
pub fn all(catalog: &Catalog) -> Vec<Alert> {
    catalog::all(catalog, HISTORY)
}

/// Adds those of the `changed` alerts that have resolved to an amendment, and makes room for them.
pub fn record(catalog: &Catalog, changed: &[Alert], amendment: &mut Amendment) {
    let mut count = catalog.usage(HISTORY).0;
    for alert in changed.iter().filter(|alert| alert.ends_at_ms > 0) {
        let (service, number) = (alert.service.clone().unwrap_or_default(), catalog.version());
        let name = format!(
            "{HISTORY}{} {} {number:020} {}",
            service.namespace, service.name, alert.name
        );
        let record = Alert {
            deliveries: Vec::new(),
            silence: silences::covering(catalog, alert),
            ..alert.clone()
        };
        amendment.put.push(document(name, &record));
        count += 1;
    }
    if count > MAX_RECORDS {
        let names = catalog.under(HISTORY).map(|(name, _)| name);
        amendment.delete.extend(evicted(names, count - MAX_RECORDS));
    }
}

/// Each is the oldest record of the largest service in the largest namespace, so an alert that flaps displaces its own
/// records first. Of equally large ones, that with the oldest record loses it.
fn evicted<'a>(names: impl Iterator<Item = &'a str>, count: usize) -> Vec<String> {
    let mut namespaces = BTreeMap::<_, BTreeMap<_, VecDeque<_>>>::new();
    for name in names {
        let mut parts = name.splitn(3, ' ');
        let services = namespaces.entry(parts.next()).or_default();
        services
            .entry(parts.next())
            .or_default()
            .push_back((parts.next(), name));
    }
    let evict = |_| {
        let services = namespaces.values_mut().flat_map(|services| {
            let total: usize = services.values().map(VecDeque::len).sum();
            services.values_mut().map(move |records| (total, records))
        });
        let (_, largest) = services.max_by_key(|(total, records)| {
            (
                *total,
                records.len(),
                std::cmp::Reverse(records.front().copied()),
            )
        })?;
        Some(largest.pop_front()?.1.to_owned())
    };
    (0..count).filter_map(evict).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_largest_service_of_the_largest_namespace_loses_its_oldest_records() {
        let names = [
            "a quiet 1 X",
            "b flaps 3 X",
            "b flaps 4 X",
            "b flaps 5 X",
            "b quiet 2 X",
        ];
        let expected = ["b flaps 3 X", "b flaps 4 X", "b quiet 2 X", "a quiet 1 X"];
        assert_eq!(evicted(names.into_iter(), 4), expected);
        assert_eq!(evicted(names.into_iter(), 9).len(), 5);
    }
}
