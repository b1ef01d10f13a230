//! The metrics of a bridge's process: the numbers of its latest report.

use axum::Router;
use axum::routing::get;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::{ConstGauge, Gauge};
use prometheus_client::registry::Registry;
use quorate_server_base::failure::Failure;
use serde_json::json;
use tokio::sync::watch;

use super::report::{Kind, Report};
use crate::metrics_server;

pub(super) async fn serve(
    address: &str,
    report: watch::Receiver<Option<Report>>,
) -> Result<(), Failure> {
    let routes = Router::new().route("/livez", get(async || "ok\n"));
    metrics_server::serve(address, routes, move || metrics(report.borrow().as_ref())).await
}

fn metrics(report: Option<&Report>) -> Registry {
    let mut registry = Registry::with_prefix("quorate_bridge");
    let flag = |is_set: bool| ConstGauge::<i64>::new(is_set.into());
    let help = "Whether this process works and has compared the registries";
    registry.register("active", help, flag(report.is_some()));
    let Some(report) = report else {
        return registry;
    };
    let help = "Whether the old registry can be turned off";
    registry.register("safe", help, flag(report.safe));

    let copies = [
        ("quorate", report.copies_in_quorate),
        ("old", report.copies_in_old),
    ];
    let help = "Copies of instances in a registry";
    registry.register("copies", help, gauges("side", copies));
    // A series for problems exists before the first one, so that an alert can compare it with 0.
    let counts = [(&Kind::Problem, &0)].into_iter().chain(&report.counts);
    let counts =
        counts.map(|(kind, count)| (json!(kind).as_str().unwrap_or_default().to_owned(), *count));
    let help = "Findings of 'quorate bridge status'";
    registry.register("findings", help, gauges("kind", counts));
    registry
}

fn gauges(
    label: &'static str,
    values: impl IntoIterator<Item = (impl Into<String>, usize)>,
) -> Family<[(&'static str, String); 1], Gauge> {
    let family = Family::<_, Gauge>::default();
    for (name, value) in values {
        family
            .get_or_create(&[(label, name.into())])
            .set(value as i64);
    }
    family
}
