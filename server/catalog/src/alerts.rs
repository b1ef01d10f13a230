//! Alerts in the catalog: the firing ones, and resolved ones until their receivers have been notified.

use quorate_proto::log::Amendment;
use quorate_proto::v1::Alert;
use quorate_store::Catalog;

use super::catalog::{self, document};
use super::silences;

const ALERTS: &str = "alert/";
/// Alerts in one amendment, and in one request to a receiver.
pub const BATCH: usize = 50;

fn name(alert: &Alert) -> String {
    let service = alert.service.clone().unwrap_or_default();
    format!(
        "{ALERTS}{} {} {}",
        alert.name, service.namespace, service.name
    )
}

/// The stored alerts, sorted by name and then by service.
pub fn all(catalog: &Catalog) -> Vec<Alert> {
    catalog::all(catalog, ALERTS)
}

/// The stored alerts, each with the silence that covers it.
pub fn with_silences(catalog: &Catalog) -> Vec<Alert> {
    let mut all = all(catalog);
    for alert in &mut all {
        alert.silence = silences::covering(catalog, alert);
    }
    all
}

/// The stored alert with the same name and service.
pub fn current(catalog: &Catalog, alert: &Alert) -> Option<Alert> {
    catalog::read(catalog, &name(alert))
}

pub fn change(catalog: &Catalog, put: &[Alert], delete: &[Alert]) -> Amendment {
    Amendment {
        version: catalog.version(),
        put: put.iter().map(|one| document(name(one), one)).collect(),
        delete: delete.iter().map(name).collect(),
    }
}
