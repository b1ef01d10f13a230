//! Makes Envoy read a provider's responses as an SDK does, and turns load reports into counts.
//!
//! Envoy reports every response below 500 as a success, and retries by status alone. So a filter on each cluster adds
//! two headers before the router sees a response: one that stops the retry of a refusal, and an ORCA metric whose name
//! is `STATUS/GRPC_STATUS/REFUSED`, which load reports count. Envoy reads that metric only from a call's first response.
//!
//! gRPC reports every status but `OK` as an error, and has no such filter. It counts the metrics of [`orca`].

use quorate_policy::{REFUSED_HEADER, orca};
use quorate_proto::v1::TrafficCounts;
use quorate_types::status;

use crate::proto::core::Node;
use crate::proto::core::node::UserAgentVersionType::UserAgentVersion;
use crate::proto::endpoint::EndpointLoadMetricStats;
use crate::proto::envoy::config::common::mutation_rules::v3::{
    self as rules, header_mutation::Action,
};
use crate::proto::envoy::extensions::filters::http::header_mutation::v3::{
    HeaderMutation, Mutations,
};
use crate::proto::envoy::extensions::filters::http::upstream_codec::v3::UpstreamCodec;
use crate::proto::hcm::HttpFilter;
use crate::proxy::http;

/// ORCA's header in text form.
pub(crate) const METRICS_HEADER: &str = "endpoint-load-metrics";
/// The start of the name of each metric.
pub(crate) const METRICS: &str = "named_metrics.";
/// Envoy retries no response that has this header.
const NO_RETRY_HEADER: &str = "x-envoy-ratelimited";

/// The upstream filters of a service's clusters.
pub(crate) fn filters() -> Vec<HttpFilter> {
    let refused = format!("%RESP({REFUSED_HEADER}):1%");
    let metric = format!("TEXT {METRICS}%RESP(:status)%/%RESP(grpc-status):2%/{refused}=1");
    // Envoy leaves out a header whose value is empty.
    let headers = [(NO_RETRY_HEADER, refused), (METRICS_HEADER, metric)];
    let added = headers.map(|(name, value)| Action::Append(http::header(name, value)));
    // Envoy would read the binary header instead of ours.
    let actions = added
        .into_iter()
        .chain([Action::Remove(orca::TRAILER.to_owned())]);
    let mutations = actions.map(|action| rules::HeaderMutation {
        action: Some(action),
    });
    let mutations = Some(Mutations {
        response_mutations: mutations.collect(),
    });
    vec![
        http::filter(
            "envoy.filters.http.header_mutation",
            &HeaderMutation { mutations },
        ),
        http::filter("envoy.filters.http.upstream_codec", &UpstreamCodec {}),
    ]
}

/// The outcomes of the attempts that a client reports as `successes` and `errors`, with their `metrics`.
#[must_use]
pub fn counts<'a>(
    successes: u64,
    errors: u64,
    metrics: impl IntoIterator<Item = &'a EndpointLoadMetricStats>,
) -> TrafficCounts {
    let mut counts = TrafficCounts::default();
    let (mut refused, mut overloaded, mut failed) = (0_u64, 0_u64, 0_u64);
    let (mut grpc_refused, mut grpc_overloaded) = (0_u64, 0_u64);
    for metric in metrics {
        let add =
            |sum: &mut u64| *sum = sum.saturating_add(metric.num_requests_finished_with_metric);
        // gRPC's versions before gRFC A85 report a name without the prefix.
        match metric.metric_name.trim_start_matches(METRICS) {
            orca::REFUSED => add(&mut grpc_refused),
            orca::OVERLOADED => add(&mut grpc_overloaded),
            _ => {}
        }
        let Some((status, is_refusal)) = parse(&metric.metric_name) else {
            continue;
        };
        match status {
            403 | 429 | 7 | 8 if is_refusal => {
                add(&mut refused);
                continue;
            }
            429 | 8 => add(&mut overloaded),
            // With the gRPC codes that Envoy maps to a 5xx.
            500.. | 2 | 4 | 12..=15 => add(&mut failed),
            _ => {}
        }
        add(&mut counts.with_status);
        if status::is_error(status) {
            add(counts.statuses.entry(status).or_default());
        }
    }
    counts.refused = refused.min(successes);
    // A 429 is among the errors if it was retried, and otherwise among the successes.
    let not_retried = overloaded.saturating_add(failed).saturating_sub(errors);
    let not_retried = not_retried.min(overloaded).min(successes - counts.refused);
    let errors = errors.saturating_add(not_retried);
    counts.ok = successes - counts.refused - not_retried;
    counts.overloaded = overloaded.min(errors);
    counts.fail = errors - counts.overloaded;
    for (sum, rejected) in [
        (&mut counts.refused, grpc_refused),
        (&mut counts.overloaded, grpc_overloaded),
    ] {
        let rejected = rejected.min(counts.fail);
        counts.fail -= rejected;
        counts.unnamed_rejections += rejected;
        *sum = sum.saturating_add(rejected);
    }
    counts
}

/// Whether a gRPC client counts ORCA metrics in its load reports (gRFC A64). Node's does not.
#[must_use]
pub fn counts_metrics(node: &Node) -> bool {
    // The start of each library's name, and its first version that does. C-core's 34 is gRPC 1.57.
    const SINCE: [(&str, [u32; 2]); 3] = [
        ("gRPC C-core", [34, 0]),
        ("gRPC Go", [1, 64]),
        ("gRPC Java", [1, 57]),
    ];
    let Some(UserAgentVersion(version)) = &node.user_agent_version_type else {
        return false;
    };
    let numbers = version.split(|c: char| !c.is_ascii_digit());
    let version: Vec<u32> = numbers.filter_map(|it| it.parse().ok()).collect();
    (SINCE.iter())
        .any(|(name, since)| node.user_agent_name.starts_with(name) && version[..] >= since[..])
}

/// The gRPC or HTTP status in a metric's name, and whether the response was marked as a refusal.
fn parse(name: &str) -> Option<(u32, bool)> {
    let (http, rest) = name.strip_prefix(METRICS)?.split_once('/')?;
    let (grpc, refused) = rest.split_once('/')?;
    let status = grpc.parse().or_else(|_| http.parse()).ok()?;
    Some((status, !refused.is_empty()))
}
