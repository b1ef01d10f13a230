//! The metrics of the DNS listener.

use std::fmt;
use std::sync::atomic::Ordering::Relaxed;

use quorate_server_api::sheet::Sheet;

use crate::responder::counters;

pub(super) fn write(to: &mut Sheet<'_>) -> fmt::Result {
    let responses = counters::responses()
        .map(|(transport, code, count)| ([("transport", transport), ("code", code)], count));
    to.labelled_counters(
        "quorate_dns_responses",
        "DNS responses, by transport and response code",
        responses,
    )?;
    to.counters(
        "quorate_dns_truncated_responses",
        "DNS responses that could not hold all instances of a service",
        "transport",
        &counters::truncated(),
    )?;
    to.counter(
        "quorate_dns_connections_rejected",
        "DNS connections over TCP that were closed because too many were open",
        counters::REJECTED_CONNECTIONS.load(Relaxed),
    )
}
