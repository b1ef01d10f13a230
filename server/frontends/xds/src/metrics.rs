//! The metrics of the xDS server.

use std::fmt;

use prometheus_client::metrics::counter::Counter;
use quorate_server_api::sheet::Sheet;
use quorate_xds::Kind;
use quorate_xds::stream::Protocol;

use crate::service::metrics::{METRICS, protocol_name, type_name};

pub(super) fn write(to: &mut Sheet<'_>) -> fmt::Result {
    let streams = [Protocol::StateOfTheWorld, Protocol::Delta];
    let streams = streams.map(|one| {
        (
            [("protocol", protocol_name(one))],
            METRICS.streams[one as usize].get(),
        )
    });
    to.gauges("quorate_xds_streams", "Open ADS streams", streams)?;
    to.counter(
        "quorate_xds_refused_streams",
        "ADS streams that were refused for their credentials, their node or a limit",
        METRICS.refused_streams.get(),
    )?;
    let by_type = |counters: &[Counter]| {
        Kind::ALL.map(|kind| (type_name(kind), counters[kind as usize].get()))
    };
    to.counters(
        "quorate_xds_responses",
        "Responses sent on ADS streams",
        "type",
        &by_type(&METRICS.responses),
    )?;
    to.counters(
        "quorate_xds_rejections",
        "Responses that xDS clients rejected (NACK)",
        "type",
        &by_type(&METRICS.rejections),
    )?;
    to.counter(
        "quorate_xds_translations",
        "Translations of a service into xDS resources; streams with the same profile share one",
        METRICS.translations.get(),
    )?;
    to.counter(
        "quorate_xds_load_reports",
        "Load reports (LRS) that had calls",
        METRICS.load_reports.get(),
    )
}
