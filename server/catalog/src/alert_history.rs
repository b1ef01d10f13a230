//! The resolved alerts in the catalog.

use quorate_proto::log::Amendment;
use quorate_proto::v1::Alert;
use quorate_store::Catalog;

use super::catalog::{self, document};
use super::history::{self, Record};
use super::holder::{Holder, namespace_in};
use super::silences;

/// Followed by `NAMESPACE SERVICE NUMBER ALERT`. The number is the catalog's version when the alert resolved.
const HISTORY: &str = "alert-history/";
pub const MAX_RECORDS: usize = 1_000;

/// The resolved alerts, sorted by namespace and service, and then oldest first.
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
        amendment.delete.extend(evicted(names, count, MAX_RECORDS));
    }
}

/// A namespace's records are grouped by service, so an alert that flaps displaces its own records first. The cluster's
/// alerts have no namespace, and are root's.
fn evicted<'a>(names: impl Iterator<Item = &'a str>, total: usize, limit: usize) -> Vec<String> {
    let mut names = Vec::from_iter(names);
    names.sort_by_key(|name| name.splitn(3, ' ').nth(2));
    let records = names.into_iter().map(|name| Record {
        name,
        holder: Holder::new("", namespace_in(name)),
        group: name.split(' ').nth(1),
        size: 1,
    });
    history::evicted(records, total, limit, |holder| {
        *holder == Holder::new("", "")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_largest_service_of_the_largest_namespace_loses_its_oldest_records() {
        let names = [
            "/  0 X",
            "/a quiet 1 X",
            "/b flaps 3 X",
            "/b flaps 4 X",
            "/b flaps 5 X",
            "/b quiet 2 X",
        ];
        let expected = [
            "/b flaps 3 X",
            "/b flaps 4 X",
            "/b quiet 2 X",
            "/a quiet 1 X",
        ];
        assert_eq!(evicted(names.into_iter(), 12, 8), expected);
    }
}
